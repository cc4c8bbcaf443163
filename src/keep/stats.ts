/**
 * Counters and latencies of the managed program, for status output and metrics. The metrics count every part
 * of the output since the node started, and `traffic` has the recent responses. `problem` is the last logged
 * reason why the program is not running, and each start clears it.
 */
import { Durations } from '../common/durations.js';
import type { Log } from '../common/logging.js';
import type { ProgramReport } from '../cluster/program/program-status.js';
import { replicaBytes } from './legacy/changeset-replica.js';
import { ClientTraffic } from './program/health/client-traffic.js';
import { forStatus } from './common/for-status.js';

/** The log codes that explain why the program is not running. */
const PROBLEMS = new Set(['keep-waits', 'keep-sends', 'keep-ended', 'keep-failed', 'keep-lost']);

export class Stats {
  /** Writes to the node's log, and updates `problem`. */
  readonly log: Log;
  /** The last logged reason why the program is not running. */
  problem: string | undefined;
  #missed_write: string | undefined;
  #starts = 0;
  #drill_crashes = 0;
  readonly #held_back = new Durations();
  readonly traffic = new ClientTraffic(() => performance.now());

  constructor(log: Log) {
    this.log = (level, code, text, ...more) => {
      if (PROBLEMS.has(code)) this.problem = text;
      if (code === 'keep-missed') this.#missed_write = text;
      log(level, code, text, ...more);
    };
  }

  started(): void {
    this.#starts++;
    this.problem = undefined;
  }

  /** Logs a kill for `paxosd drill` or `paxosd move-program --force`, and counts the former. */
  crashed(successor: number, cause: 'drill' | 'force'): void {
    const purpose = cause === 'drill' ? 'a drill' : 'a forced move';
    this.log('info', 'keep-drill', `killing the program for ${purpose}; member ${successor} starts it next`);
    if (cause === 'drill') this.#drill_crashes++;
  }

  /** Records how long output waited in the output gate. */
  released(waited_ms: number): void {
    this.#held_back.note(waited_ms);
  }

  /** `replica_dir` is the directory of this node's replica. */
  report(
    about: Omit<ProgramReport, 'bytes' | 'starts' | 'held_back' | 'lately' | 'problem'>,
    replica_dir: string,
  ): ProgramReport {
    return {
      ...about,
      bytes: forStatus(() => replicaBytes(replica_dir), 0),
      starts: this.#starts,
      drill_crashes: this.#drill_crashes,
      held_back: this.#held_back,
      lately: this.traffic.recent_delay,
      response_time: this.traffic.recent_total ?? undefined,
      traffic: this.traffic,
      problem: this.problem,
      ...(this.#missed_write !== undefined && { missed_write: this.#missed_write }),
    };
  }
}
