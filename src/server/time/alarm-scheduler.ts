import type { LeaderState } from '../../core/state/proposer-state.js';
import type { Event } from '../../core/types/event.js';
import type { Entry } from '../../core/types/ids.js';
import { isAlarm } from '../../core/types/pending-action.js';
import { decreeOfSystemEntry, type SystemEntry } from '../../core/types/system-entry.js';
import type { After } from '../../driver/ports.js';
import { deadlineOf, type PendingActions } from '../../net/log/pending-actions.js';
import { Durations } from '../../common/durations.js';
import { NO_ALARMS, type AlarmsStatus } from './format.js';

/** So many may be on their way through the log: the application hears them one after the other, and clients have their turn, too. */
const MAX_PROPOSED = 256;

/** While the application has yet to hear more of them, no more are logged: many that are logged together cost less than a few each time. */
const REFILL_THRESHOLD = MAX_PROPOSED / 2;

/** What becomes due within this time after something else is logged together: it costs little more than one alarm. */
const GATHER_MS = 5;

/**
 * What the application hasn't heard by then is logged once more. That does no harm, and the first time may have got lost, as a leader
 * that is about to hand over gives up what it hasn't proposed.
 */
const RETRY_MS = 2_000;

/** No timer waits longer: the cluster's clock may be put right meanwhile. */
const MAX_WAIT_MS = 10_000;

export interface AlarmSchedulerOptions {
  /** In which this node leads; undefined: it doesn't. */
  readonly reign: () => Pick<LeaderState, 'round' | 'gap' | 'inherited'> | undefined;
  /** The application here. */
  readonly app: {
    /** What it has wished and not heard of yet; undefined: none is there that answers clients. */
    readonly wishes: PendingActions | undefined;
    /** Every entry below this is dealt with; undefined: it is still being given the log again, and what is open there is long past. */
    readonly done: Entry | undefined;
  };
  readonly dispatch: (event: Event) => void;
  /** What the cluster's clock shows, in milliseconds since 1970, UTC. */
  readonly time_ms: () => number;
  /** Of a timer that never jumps. */
  readonly now_ms: () => number;
  readonly after: After;
}

/** An alarm, or a call whose time is over, that this leader has logged. */
interface Proposed {
  readonly at_ms: number;
  readonly is_alarm: boolean;
  /** When, by the steady timer. */
  readonly proposed_ms: number;
}

/**
 * A leader logs what is due for its application, in the order of time (spec.md, "Alarms"). Whether the application hears it is decided by
 * what is open when the entry is come to, so nothing rings twice, whoever logs it.
 */
export class AlarmScheduler {
  readonly #options: AlarmSchedulerOptions;
  /** By key, in the order of the log: what was logged here, and is still open. */
  readonly #proposed = new Map<string, Proposed>();
  #timer: { readonly at_ms: number; readonly cancel: () => void } | undefined;
  /** In which this node led when it looked last. */
  #round: number | undefined;
  /** How far the application was then. */
  #done: Entry | undefined;
  /** When something was due last, by the steady timer. */
  #gathered_ms = -Infinity;
  #is_stopped = false;
  /** From the time of an alarm until the application has heard it here. */
  readonly delay = new Durations();

  constructor(options: AlarmSchedulerOptions) {
    this.#options = options;
  }

  /**
   * What this node carries out: it leads, and its application has answered all that the reign began with. Undefined: another node does, or
   * nobody yet.
   */
  get wishes(): PendingActions | undefined {
    const { wishes } = this.#options.app;
    return wishes?.is_heard === true && this.#is_ready ? wishes : undefined;
  }

  get #is_ready(): boolean {
    const { app, reign: reignOf } = this.#options;
    const reign = reignOf();
    return reign !== undefined && app.done !== undefined && app.done >= reign.gap + reign.inherited.length;
  }

  /** Where another node has the alarms ring, there are none. */
  get status(): AlarmsStatus {
    const { app, time_ms } = this.#options;
    const { wishes } = app;
    if (wishes === undefined || wishes.alarms === 0 || !this.#is_ready) return NO_ALARMS;
    const { alarms: open, next_alarm_ms: next_ms = null, is_heard } = wishes;
    const late_ms = next_ms === null ? 0 : Math.max(0, time_ms() - next_ms);
    return { open, next_ms, late_ms, is_heard };
  }

  /** Has something logged about a wish. It may get lost. */
  say(own: Omit<SystemEntry, 'time_ms'>): void {
    this.#options.dispatch(this.#eventOf(own));
  }

  #eventOf(own: Omit<SystemEntry, 'time_ms'>): Event {
    return { type: 'say', decree: decreeOfSystemEntry({ ...own, time_ms: this.#options.time_ms() }) };
  }

  /** To be called when events were handled: something may be due that wasn't. */
  poll(): void {
    const { wishes } = this;
    const round = this.#options.reign()?.round;
    // What an earlier reign has logged may have got lost with it.
    if (this.#is_stopped || wishes === undefined || round !== this.#round) this.#reset();
    this.#round = round;
    if (this.#is_stopped || wishes === undefined) return;
    const { app, time_ms, now_ms } = this.#options;
    if (app.done !== this.#done) this.#removeDelivered(wishes, 1);
    this.#done = app.done;
    const { next_ms } = wishes;
    if (next_ms === undefined) return this.#reset();
    const look_ms = Math.max(next_ms - time_ms(), this.#gathered_ms + GATHER_MS - now_ms());
    this.#pollAfter(look_ms > 0 ? look_ms : this.#proposeDue(wishes));
  }

  /** `most`: after so many that are open none is looked for. As a rule, those behind are heard later. */
  #removeDelivered(wishes: PendingActions, most: number): void {
    let open = 0;
    for (const [key, { at_ms, is_alarm }] of this.#proposed) {
      if (wishes.open.has(key)) {
        if (++open === most) return;
        continue;
      }
      this.#proposed.delete(key);
      if (is_alarm) this.delay.note(Math.max(0, this.#options.time_ms() - at_ms));
    }
  }

  /** Returns after how long there is more to say. */
  #proposeDue(wishes: PendingActions): number {
    const { time_ms, now_ms, dispatch } = this.#options;
    this.#gathered_ms = now_ms();
    if (this.#proposed.size > REFILL_THRESHOLD) this.#removeDelivered(wishes, Infinity);
    const [oldest] = this.#proposed.values();
    const mayBeLost = oldest !== undefined && now_ms() - oldest.proposed_ms >= RETRY_MS;
    if (this.#proposed.size > REFILL_THRESHOLD && !mayBeLost) return GATHER_MS;
    const events: Event[] = [];
    const { due, next_ms = Infinity } = wishes.due(time_ms(), MAX_PROPOSED);
    for (const wish of due) {
      const said = this.#proposed.get(wish.key);
      if (said !== undefined && now_ms() - said.proposed_ms < RETRY_MS) continue;
      const about = { at_ms: deadlineOf(wish), is_alarm: isAlarm(wish) };
      this.#proposed.set(wish.key, { ...about, proposed_ms: now_ms() });
      events.push(this.#eventOf({ of: wish.key }));
    }
    // Together they are written to the disk once.
    if (events.length > 0) dispatch({ type: 'several', events });
    return Math.min(RETRY_MS, Math.max(GATHER_MS, next_ms - time_ms()));
  }

  #reset(): void {
    this.#proposed.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #pollAfter(wait_ms: number): void {
    const { now_ms, after } = this.#options;
    const at_ms = now_ms() + Math.min(wait_ms, MAX_WAIT_MS);
    if (this.#timer !== undefined && this.#timer.at_ms <= at_ms) return;
    this.#timer?.cancel();
    const cancel = after(at_ms - now_ms(), () => {
      this.#timer = undefined;
      this.poll();
    });
    this.#timer = { at_ms, cancel };
  }

  /** Nothing is logged any more. */
  stop(): void {
    this.#is_stopped = true;
    this.#reset();
  }
}
