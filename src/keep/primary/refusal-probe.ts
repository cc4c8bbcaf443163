/**
 * Tells a primary whose node has exited from one that is only paused or cut off: the host of the former
 * refuses connections to the node port. A refusal counts only if the port has accepted a connection in the
 * same epoch, because a firewall may refuse all of them.
 */
import type { PortStatus } from '../../cluster/members/replication-peers.js';

/** The interval between attempts until the port has accepted one, and while the primary is silent. */
const FIRST_INTERVAL_MS = 1_000;
const SILENT_INTERVAL_MS = 100;

/** Checks a member's node port, and returns a function that cancels the check. */
export type QueryPort = (node: number, onAnswer: (answer: PortStatus) => void) => () => void;

export class RefusalProbe {
  readonly #query: QueryPort;
  #epoch = 0;
  #port: PortStatus = 'unknown';
  #queried_ms = -Infinity;
  #cancel: (() => void) | undefined;

  constructor(query: QueryPort) {
    this.#query = query;
  }

  get is_refusing(): boolean {
    return this.#port === 'refused';
  }

  /** `primary` is undefined if it is this node, or if there is none. */
  poll(now_ms: number, epoch: number, primary: number | undefined, is_silent: boolean): void {
    if (epoch !== this.#epoch) {
      this.stop();
      this.#epoch = epoch;
      this.#port = 'unknown';
      this.#queried_ms = -Infinity;
    }
    if (this.#port === 'refused' && !is_silent) this.#port = 'listens';
    if (primary === undefined || this.#cancel !== undefined) return;
    const is_first = this.#port === 'unknown';
    if (!is_first && (!is_silent || this.is_refusing)) return;
    if (now_ms - this.#queried_ms < (is_first ? FIRST_INTERVAL_MS : SILENT_INTERVAL_MS)) return;
    this.#queried_ms = now_ms;
    this.#cancel = this.#query(primary, (answer) => {
      this.#cancel = undefined;
      if (answer === (is_first ? 'listens' : 'refused')) this.#port = answer;
    });
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
