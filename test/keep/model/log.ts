import {
  respondToEpochCheck,
  applyEntry,
  NO_EPOCH,
  parseResponse,
  type Epochs,
} from '../../../src/keep/common/log-entries.js';
import type { Checker } from './checker.js';
import type { Counters } from '../../system/simulator/report/counters.js';
import type { Random } from '../../system/simulator/world/random.js';
import type { Schedule } from '../../system/simulator/world/schedule.js';

export interface Entry {
  readonly value: string;
  readonly session: number;
}

/** The sender of a request, and whether it is partitioned from the log. */
export interface Sender {
  readonly session: number;
  readonly is_cut: boolean;
}

/** After this time, a client abandons a request and reports an error. */
const TIMEOUT_MS = 80;

/**
 * The log as its clients see it: a list that accepts a value at some time between request and response. It
 * responds late or never, accepts duplicates, and accepts values long after their sender timed out.
 */
export class Log {
  readonly entries: Entry[] = [];
  epochs: Epochs = NO_EPOCH;
  /** Set while there is no quorum. */
  is_unavailable = false;
  /** The time of a flush. An entry may wait for one that is in progress, and then for its own. */
  flush_ms = 0;

  constructor(
    private readonly random: Random,
    private readonly schedule: Schedule,
    private readonly checker: Checker,
    private readonly counters: Counters,
    private readonly onLogged: () => void,
  ) {}

  /**
   * Calls `done` with the response, or with undefined on a timeout. A response may still follow the timeout.
   */
  request(
    sender: Sender,
    value: string,
    is_read: boolean,
    done: (response: string | undefined) => void,
  ): void {
    const { random, schedule } = this;
    const sent_at = schedule.now_ms;
    let is_timed_out = false;
    let has_response = false;
    const timeout = schedule.after(TIMEOUT_MS + 2 * this.flush_ms, () => {
      is_timed_out = true;
      done(undefined);
    });
    const reply = (response: string): void => {
      if (sender.is_cut || has_response || random.chance(0.01)) return;
      has_response = true;
      if (is_timed_out) this.counters.add('responses after a timeout');
      timeout.cancelled = true;
      const parsed = parseResponse(response);
      if (parsed?.type === 'accepted') this.checker.confirmed(parsed.epoch, sent_at);
      done(response);
    };
    const { session } = sender;
    const arrive = (tries: number): void => {
      if ((sender.is_cut && tries === 0) || this.is_unavailable) {
        // The request may be delayed and arrive after its timeout.
        if (tries < 4 && random.chance(0.5)) schedule.after(random.between(20, 300), () => arrive(tries + 1));
        return;
      }
      const response = is_read ? respondToEpochCheck(this.epochs, value) : this.append(value, session);
      const flushes = is_read || this.flush_ms === 0 ? 0 : random.between(1, 2);
      schedule.after(this.#delay() + flushes * this.flush_ms, () => reply(response));
    };
    schedule.after(this.#delay(), () => arrive(0));
    if (!is_read && random.chance(0.03)) schedule.after(random.between(1, 400), () => arrive(1));
  }

  append(value: string, session: number): string {
    const { epochs, answer, action } = applyEntry(this.epochs, value, session);
    if (action === undefined && answer.startsWith('{"counts":')) this.counters.add('duplicate entries');
    if (action?.type === 'begin' && this.epochs.unfinished > 0) {
      this.counters.add('changesets interrupted by a failover');
    }
    this.epochs = epochs;
    this.entries.push({ value, session });
    this.checker.logged(value, session, answer);
    this.onLogged();
    return answer;
  }

  #delay(): number {
    return this.random.chance(0.03) ? this.random.between(5, 150) : this.random.between(0.2, 2);
  }
}
