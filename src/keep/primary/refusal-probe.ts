/**
 * Tells a primary whose node has exited from one that is only paused or cut off: the host of the former
 * refuses connections to the node port. A firewall may refuse them too, so the port is also tried while the
 * primary works. If it has then only refused, later refusals are ignored. Without such a result they count,
 * because a node that has just started must recognize a crash as quickly as the others.
 */
import type { PortStatus } from '../../cluster/program/node/replication-peers.js';

/** The interval between attempts until the port has accepted one, and while the primary is silent. */
const FIRST_INTERVAL_MS = 1_000;
const SILENT_INTERVAL_MS = 100;

/** The last datagram of a process that has exited may be read this long after the refusal. */
const LATE_DATAGRAM_MS = 100;

/** Checks a member's node port, and returns a function that cancels the check. */
export type QueryPort = (node: number, onAnswer: (answer: PortStatus) => void) => () => void;

export interface ProbedPrimary {
  readonly node: number;
  /** The time since its last message. */
  readonly idle_ms: number;
  readonly is_silent: boolean;
}

export class RefusalProbe {
  readonly #query: QueryPort;
  #epoch = 0;
  /** What the port does while its node runs. */
  #port: 'unknown' | 'listens' | 'filtered' = 'unknown';
  /** The refusal that no message of the primary has followed, with the time of the first poll after it. */
  #refusal: { noticed_ms?: number } | undefined;
  #queried_ms = -Infinity;
  #cancel: (() => void) | undefined;

  constructor(query: QueryPort) {
    this.#query = query;
  }

  get is_refusing(): boolean {
    return this.#refusal !== undefined;
  }

  /** `primary` is undefined if it is this node, or if there is none. */
  poll(now_ms: number, epoch: number, primary: ProbedPrimary | undefined): void {
    if (epoch !== this.#epoch) {
      this.stop();
      this.#epoch = epoch;
      this.#port = 'unknown';
      this.#refusal = undefined;
      this.#queried_ms = -Infinity;
    }
    if (primary === undefined) return;
    this.#checkRefusal(now_ms, primary);
    if (this.#cancel !== undefined || this.is_refusing) return;
    if (this.#port === 'listens' && !primary.is_silent) return;
    const is_urgent = primary.is_silent && this.#port !== 'filtered';
    if (now_ms - this.#queried_ms < (is_urgent ? SILENT_INTERVAL_MS : FIRST_INTERVAL_MS)) return;
    this.#queried_ms = now_ms;
    this.#cancel = this.#query(primary.node, (answer) => {
      this.#cancel = undefined;
      if (answer === 'listens') this.#port = 'listens';
      if (answer === 'refused' && this.#port !== 'filtered') this.#refusal = {};
    });
  }

  /** A message after a refusal shows that the node is running, so a firewall has refused. */
  #checkRefusal(now_ms: number, { idle_ms }: ProbedPrimary): void {
    if (this.#refusal === undefined) return;
    this.#refusal.noticed_ms ??= now_ms;
    if (now_ms - idle_ms <= this.#refusal.noticed_ms + LATE_DATAGRAM_MS) return;
    this.#refusal = undefined;
    if (this.#port === 'unknown') this.#port = 'filtered';
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
