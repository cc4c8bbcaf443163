import {
  respondToEpochCheck,
  applyEntry,
  NO_EPOCH,
  parseResponse,
  type Epochs,
} from '../../../src/keep/common/log-entries.js';
import type { Judge } from './judge.js';
import type { Counters } from '../../simulator/report/counters.js';
import type { Random } from '../../simulator/world/random.js';
import type { Schedule } from '../../simulator/world/schedule.js';

export interface Entry {
  readonly value: string;
  readonly session: number;
}

/** Who asks, and whether it is heard and hears now. */
export interface Asker {
  readonly session: number;
  readonly is_cut: boolean;
}

/** Above this a client gives a request up, and reports an error. */
const TIMEOUT_MS = 80;

/**
 * The log as its clients know it: one list, which takes a value at some time between the request and the answer. It answers late or
 * never, takes a value twice, and takes one whose sender was told of an error long ago.
 */
export class Log {
  readonly entries: Entry[] = [];
  epochs: Epochs = NO_EPOCH;
  /** While too few members are there. */
  is_silent = false;

  constructor(
    private readonly random: Random,
    private readonly schedule: Schedule,
    private readonly judge: Judge,
    private readonly counters: Counters,
    private readonly onLogged: () => void,
  ) {}

  /** `done` hears of an answer, or of `undefined` for an error; sometimes of an answer after an error. */
  request(asker: Asker, value: string, isRead: boolean, done: (answer: string | undefined) => void): void {
    const { random, schedule } = this;
    const asked_at = schedule.now_ms;
    let isGivenUp = false;
    let isAnswered = false;
    const patience = schedule.after(TIMEOUT_MS, () => {
      isGivenUp = true;
      done(undefined);
    });
    const reply = (answer: string): void => {
      if (asker.is_cut || isAnswered || random.chance(0.01)) return;
      isAnswered = true;
      if (isGivenUp) this.counters.add('answers after an error');
      patience.cancelled = true;
      const heard = parseResponse(answer);
      if (heard?.type === 'counts') this.judge.confirmed(heard.epoch, asked_at);
      done(answer);
    };
    const { session } = asker;
    const arrive = (tries: number): void => {
      if ((asker.is_cut && tries === 0) || this.is_silent) {
        // It may be held up on its way, and arrive when nobody expects it any more.
        if (tries < 4 && random.chance(0.5)) schedule.after(random.between(20, 300), () => arrive(tries + 1));
        return;
      }
      const answer = isRead ? respondToEpochCheck(this.epochs, value) : this.append(value, session);
      schedule.after(this.#delay(), () => reply(answer));
    };
    schedule.after(this.#delay(), () => arrive(0));
    if (!isRead && random.chance(0.03)) schedule.after(random.between(1, 400), () => arrive(1));
  }

  append(value: string, session: number): string {
    const { epochs, answer, action } = applyEntry(this.epochs, value, session);
    if (action === undefined && answer.startsWith('{"counts":')) this.counters.add('entries that came twice');
    if (action?.type === 'begin' && this.epochs.unfinished > 0)
      this.counters.add('changes cut by a takeover');
    this.epochs = epochs;
    this.entries.push({ value, session });
    this.judge.logged(value, session, answer);
    this.onLogged();
    return answer;
  }

  #delay(): number {
    return this.random.chance(0.03) ? this.random.between(5, 150) : this.random.between(0.2, 2);
  }
}
