/**
 * Remembers how the program has failed on this node, and decides what follows: a longer start timeout, a
 * restart or a failover. Unlike a `PrimaryState`, this record outlasts the epoch, so that the node is the
 * last choice afterwards.
 */
import type { Member } from './events.js';
import { LostEpochs } from './lost-epochs.js';
import { RestartLimit } from './restart-limit.js';

/** A program that becomes unhealthy again within this time of a restart fails over. */
export const RELAPSE_MS = 600_000;

export class LocalFailures {
  readonly #now_ms: () => number;
  readonly lost_epochs: LostEpochs;
  readonly restart_limit: RestartLimit;
  /** Why the program failed when it last ran here; undefined once it has served again. */
  program: string | undefined;
  /** Why the last preparation failed here; undefined once the program serves on any node. */
  preparation: string | undefined;
  #start_timeout_ms: number;
  /** When this node last ended an unhealthy run. */
  #unhealthy_ms = -Infinity;

  constructor(start_timeout_ms: number, now_ms = (): number => performance.now()) {
    this.#start_timeout_ms = start_timeout_ms;
    this.#now_ms = now_ms;
    this.lost_epochs = new LostEpochs(now_ms);
    this.restart_limit = new RestartLimit(now_ms);
  }

  /** Doubles after each timeout, so that a slow program starts eventually. */
  get start_timeout_ms(): number {
    return this.#start_timeout_ms;
  }

  /** The first reason to expect that the program would fail here again. */
  get cause(): string | undefined {
    return this.program ?? this.preparation ?? this.lost_epochs.warning;
  }

  /** Call while a run has exceeded its `timeout_ms`. Returns the failure once per run. */
  onOverdue(timeout_ms: number, problem: string | undefined): string | undefined {
    if (timeout_ms !== this.#start_timeout_ms) return undefined;
    this.program = `the program did not become ready within ${timeout_ms} ms (--start-timeout-ms): ${problem}`;
    this.#start_timeout_ms *= 2;
    return this.program;
  }

  /**
   * Returns the member to which an unhealthy program fails over, or undefined if it is restarted here. It
   * moves only if a restart was tried recently, and not while that would abort a command of `paxosd exec`.
   */
  onUnhealthy(failure: string, successor: Member | undefined, has_command: boolean): Member | undefined {
    const now_ms = this.#now_ms();
    const is_relapse = now_ms - this.#unhealthy_ms < RELAPSE_MS;
    this.#unhealthy_ms = now_ms;
    if (!is_relapse || has_command || successor === undefined) return undefined;
    this.program = failure;
    return successor;
  }

  /**
   * Call while the program exits repeatedly. A cause in `lost_epochs` expires, so it is not copied to
   * `program`.
   */
  onRepeatedExits(problem: string | undefined): void {
    if (this.lost_epochs.warning === undefined) this.program ??= problem;
  }
}
