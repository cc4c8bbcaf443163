import { inheritedEnd, type LeaderState } from '../../core/state/proposer-state.js';
import type { Event } from '../../core/types/event.js';
import type { Entry } from '../../core/types/ids.js';
import { isAlarm } from '../../core/types/pending-action.js';
import { decreeOfSystemEntry, type SystemEntry } from '../../core/types/system-entry.js';
import type { After } from '../../common/platform.js';
import { deadlineOf, type PendingActions } from '../stream/pending-actions.js';
import { Durations } from '../../common/durations.js';
import { NO_ALARMS, type AlarmsStatus } from './format.js';

/**
 * Maximum number of alarms in flight. The application processes them sequentially, and client requests must
 * not starve.
 */
const MAX_PROPOSED = 256;

/** No more alarms are proposed while more than this many are in flight, because large batches are cheaper. */
const REFILL_THRESHOLD = MAX_PROPOSED / 2;

/** Alarms that become due within this interval are proposed as one batch, and so are entries about calls. */
const GATHER_MS = 5;

/**
 * An undelivered alarm is proposed again after this time. Duplicates are harmless, and a leader drops its
 * queued proposals during a leadership transfer.
 */
const RETRY_MS = 2_000;

/** Maximum timer duration, because the cluster time may be corrected meanwhile. */
const MAX_WAIT_MS = 10_000;

export interface AlarmSchedulerOptions {
  /** The current leadership term; undefined if this node does not lead. */
  readonly term: () => Pick<LeaderState, 'round' | 'gap' | 'inherited'> | undefined;
  /** The local application. */
  readonly app: {
    /** Its pending alarms and calls; undefined if no active application is connected. */
    readonly pending_actions: PendingActions | undefined;
    /**
     * It has processed all entries below this one. Undefined during replay, when its pending actions are out
     * of date.
     */
    readonly done: Entry | undefined;
  };
  readonly dispatch: (event: Event) => void;
  /** The cluster time, in Unix milliseconds. */
  readonly time_ms: () => number;
  /** A monotonic clock. */
  readonly now_ms: () => number;
  readonly after: After;
}

/** An alarm or a call timeout that this leader has proposed. */
interface Proposed {
  readonly at_ms: number;
  readonly is_alarm: boolean;
  /** Monotonic time of the proposal. */
  readonly proposed_ms: number;
}

/**
 * Proposes the application's due alarms and call timeouts in time order while this node leads (spec.md,
 * "Alarms"). An entry is delivered only if its action is still pending when the entry is applied, so no alarm
 * fires twice, whichever leader proposed it.
 */
export class AlarmScheduler {
  readonly #options: AlarmSchedulerOptions;
  /** Proposed actions that are still pending, by key, in log order. */
  readonly #proposed = new Map<string, Proposed>();
  #timer: { readonly at_ms: number; readonly cancel: () => void } | undefined;
  /** The leadership round at the last poll. */
  #round: number | undefined;
  /** The application's progress at the last poll. */
  #done: Entry | undefined;
  /** Monotonic time of the last batch. */
  #gathered_ms = -Infinity;
  /** Entries about calls that wait for the next batch. */
  readonly #gathered: Omit<SystemEntry, 'time_ms'>[] = [];
  #is_stopped = false;
  /** Latency from an alarm's due time to its delivery to the local application. */
  readonly delay = new Durations();

  constructor(options: AlarmSchedulerOptions) {
    this.#options = options;
  }

  /**
   * The pending actions that this node must execute. Undefined unless it leads and its application has
   * processed all entries from earlier terms.
   */
  get pending_actions(): PendingActions | undefined {
    const { pending_actions } = this.#options.app;
    return pending_actions?.is_enabled === true && this.#is_ready ? pending_actions : undefined;
  }

  get #is_ready(): boolean {
    const { app, term: termOf } = this.#options;
    const term = termOf();
    return term !== undefined && app.done !== undefined && app.done >= inheritedEnd(term);
  }

  /** A follower reports no alarms. */
  get status(): AlarmsStatus {
    const { app, time_ms } = this.#options;
    const { pending_actions } = app;
    if (pending_actions === undefined || pending_actions.alarms === 0 || !this.#is_ready) return NO_ALARMS;
    const { alarms: open, next_alarm_ms: next_ms = null, is_enabled } = pending_actions;
    const late_ms = next_ms === null ? 0 : Math.max(0, time_ms() - next_ms);
    return { open, next_ms, late_ms, is_heard: is_enabled };
  }

  /** Proposes a system entry about a scheduled action. The proposal may be lost. */
  propose(own: Omit<SystemEntry, 'time_ms'>): void {
    this.#options.dispatch(this.#eventOf(own));
  }

  /** Like `propose`, but entries of the same interval share one journal write. */
  proposeSoon(own: Omit<SystemEntry, 'time_ms'>): void {
    if (this.#gathered.push(own) > 1) return;
    const { after, term, dispatch } = this.#options;
    after(GATHER_MS, () => {
      const events = this.#gathered.splice(0).map((one) => this.#eventOf(one));
      if (!this.#is_stopped && term() !== undefined) dispatch({ type: 'several', events });
    });
  }

  #eventOf(own: Omit<SystemEntry, 'time_ms'>): Event {
    return {
      type: 'system-entry',
      decree: decreeOfSystemEntry({ ...own, time_ms: this.#options.time_ms() }),
    };
  }

  /** Call after each batch of events. */
  poll(): void {
    const { pending_actions } = this;
    const round = this.#options.term()?.round;
    // Proposals of an earlier term may have been lost.
    if (this.#is_stopped || pending_actions === undefined || round !== this.#round) this.#reset();
    this.#round = round;
    if (this.#is_stopped || pending_actions === undefined) return;
    const { app, time_ms, now_ms } = this.#options;
    if (app.done !== this.#done) this.#removeDelivered(pending_actions, 1);
    this.#done = app.done;
    const { next_ms } = pending_actions;
    if (next_ms === undefined) return this.#reset();
    const poll_ms = Math.max(next_ms - time_ms(), this.#gathered_ms + GATHER_MS - now_ms());
    this.#pollAfter(poll_ms > 0 ? poll_ms : this.#proposeDue(pending_actions));
  }

  /** Stops after `most` actions that are still pending, because later ones are usually pending too. */
  #removeDelivered(pending_actions: PendingActions, most: number): void {
    let open = 0;
    for (const [key, { at_ms, is_alarm }] of this.#proposed) {
      if (pending_actions.open.has(key)) {
        open++;
        if (open === most) return;
        continue;
      }
      this.#proposed.delete(key);
      if (is_alarm) this.delay.note(Math.max(0, this.#options.time_ms() - at_ms));
    }
  }

  /** Proposes the due actions. Returns the delay until the next poll. */
  #proposeDue(pending_actions: PendingActions): number {
    const { time_ms, now_ms, dispatch } = this.#options;
    this.#gathered_ms = now_ms();
    if (this.#proposed.size > REFILL_THRESHOLD) this.#removeDelivered(pending_actions, Infinity);
    const [oldest] = this.#proposed.values();
    const may_be_lost = oldest !== undefined && now_ms() - oldest.proposed_ms >= RETRY_MS;
    if (this.#proposed.size > REFILL_THRESHOLD && !may_be_lost) return GATHER_MS;
    const events: Event[] = [];
    const { due, next_ms = Infinity } = pending_actions.due(time_ms(), MAX_PROPOSED);
    for (const action of due) {
      const proposed = this.#proposed.get(action.key);
      if (proposed !== undefined && now_ms() - proposed.proposed_ms < RETRY_MS) continue;
      const about = { at_ms: deadlineOf(action), is_alarm: isAlarm(action) };
      this.#proposed.set(action.key, { ...about, proposed_ms: now_ms() });
      events.push(this.#eventOf({ of: action.key }));
    }
    // One event, so that they share one journal write.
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

  /** Stops proposing. */
  stop(): void {
    this.#is_stopped = true;
    this.#reset();
  }
}
