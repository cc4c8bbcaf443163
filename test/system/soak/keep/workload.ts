/** A program for the soak test, and the records that its clients write. Each client appends to its own stream. */
import { createHash } from 'node:crypto';
import type { HttpClient } from '../../faults/support/program-cluster.js';
import { SeededRandom } from '../../../support/random.js';

/** The settings of the streams that a program stores in the same way. */
export interface StreamKind {
  readonly kind: string;
  readonly clients: number;
  /** The number of records of a stream that the program retains. */
  readonly retained: number;
  readonly max_bytes: number;
  /** The time between a response and the client's next request. */
  readonly pause_ms: number;
}

export interface Stream extends StreamKind {
  readonly name: string;
  acknowledged: number;
}

/** The records in a copy of the program's directory. */
export interface Contents {
  /** By the name of the stream. */
  readonly ranges: Record<string, { readonly last: number; readonly count: number }>;
  /** The damage and the gaps. */
  readonly problems: string[];
}

export interface Workload {
  readonly kinds: readonly StreamKind[];
  /** A part of the path of the program's executable. */
  readonly executable: string;
  /** The names of the SQLite databases in the program's directory. */
  readonly databases: readonly string[];
  /** Creates the files that the program needs beside its directory `path`. */
  install?(path: string): void;
  command(path: string, port: number): string[];
  /**
   * Appends the next record and deletes the oldest. Resolves to the losses that it finds. If it rejects, the client
   * repeats it, so a repeated or late request must add nothing.
   */
  append(client: HttpClient, stream: Stream): Promise<string[]>;
  /** It may checkpoint the databases, so it gets a copy. */
  contentsOf(copy: string): Promise<Contents>;
}

export const SMALL_RECORDS = { clients: 16, retained: 150, max_bytes: 5_000, pause_ms: 0 };

/** Uploads are paced, because the continuous backup retains every byte of them. */
export const UPLOADS = { kind: 'uploads', clients: 4, retained: 50, max_bytes: 200_000, pause_ms: 500 };

/** Every 50th record is 15 times the usual maximum, so that an upload needs several log entries. */
const LARGE_INTERVAL = 50;
const LARGE_FACTOR = 15;

export function streamsOf(kinds: readonly StreamKind[]): Stream[] {
  return kinds.flatMap((kind) =>
    Array.from({ length: kind.clients }, (_, i) => ({ ...kind, name: `${kind.kind}${i}`, acknowledged: 0 })),
  );
}

/** The data of a stream's record, which follows from its number. */
export function recordOf({ name, max_bytes }: Stream, number: number): Buffer {
  const is_large = number % LARGE_INTERVAL === 0;
  const length = is_large ? LARGE_FACTOR * max_bytes : 1 + new SeededRandom(number).below(max_bytes);
  return createHash('shake128', { outputLength: length }).update(`${name}/${number}/${length}`).digest();
}
