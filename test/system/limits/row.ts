import type { Consumer, Service } from './service.js';

/** A limit of a running cluster. */
export interface Row {
  readonly name: string;
  /** The value in the manual. */
  readonly limit: number;
  /** Default: `app`. */
  readonly consumer?: Consumer;
  /** Whether the nodes have a cluster key, and the clients a token. */
  readonly has_key?: boolean;
  /** Uses `amount` of the limit, and checks the responses. It runs with a tenth of the limit, and with all of it. */
  readonly reach: (service: Service, amount: number) => Promise<void>;
  /** Runs after `reach` at the limit, goes beyond it, and checks the refusal. */
  readonly exceed: (service: Service) => Promise<void>;
  /** Whether `exceed` leaves the cluster refusing all writes, as documented. */
  readonly blocks_writes?: boolean;
}

/** The size limit of a file that an operator names. */
export interface FileRow {
  readonly name: string;
  /** The value in the manual, in bytes. */
  readonly limit: number;
  /** Returns a valid file of exactly `bytes`, with as many items as fit. */
  readonly contents: (bytes: number) => string;
  /** Reads the file as the product does, and checks the result. */
  readonly read: (path: string) => Promise<void> | void;
  /** Whether only commands and starting nodes read it, so that a long tick delays no heartbeat. */
  readonly is_offline?: boolean;
}

export const KIB = 1024;
export const MIB = 1024 * KIB;

/** Fewer than a listener's backlog, whose overflow would delay a connection by a second. */
const CONCURRENCY = 64;

/** Runs `action` for the numbers below `count`, some at a time, and returns the results in that order. */
export async function times<Result>(
  count: number,
  action: (i: number) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  while (results.length < count) {
    const first = results.length;
    const length = Math.min(CONCURRENCY, count - first);
    results.push(...(await Promise.all(Array.from({ length }, (_, i) => action(first + i)))));
  }
  return results;
}
