import { inheritedEnd } from '../core/state/proposer-state.js';
import { ownRound } from '../core/liveness/election.js';
import type { AgentState } from '../core/state/state.js';
import type { Event } from '../core/types/event.js';
import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { entryOfKey } from '../core/types/pending-action.js';
import type { Clock } from '../driver/clock.js';
import type { Identity } from '../journal/identity.js';
import type { ResponseDigests } from '../journal/response-digests.js';
import type { Application } from './runtime/application.js';
import type { CallTarget } from './calls/target.js';
import type { AgentOptions } from '../options/options.js';
import { AlarmScheduler } from './time/alarm-scheduler.js';
import { callKey } from './calls/call-key.js';
import { Calls, type CallsOptions } from './calls/calls.js';
import { ClusterName } from '../cluster/members/cluster-name.js';
import type { Peers } from '../cluster/members/peers.js';
import type { AlarmsStatus } from './time/format.js';
import { MAX_PENDING_BYTES } from './time/pending-limit.js';
import { limitedLog, type Log } from '../common/logging.js';
import { Timekeeper } from './time/timekeeper.js';
import { whyVersionsUnsupported } from './upgrade/format-support.js';
import type { Time } from '../common/time.js';

export interface SchedulerOptions {
  readonly options: Pick<AgentOptions, 'max_pending_bytes'>;
  readonly state: AgentState;
  readonly identity: Pick<Identity, 'before'>;
  readonly application: Application;
  /** The programs that the application may call, by name. */
  readonly programs: ReadonlyMap<string, CallTarget>;
  /** Digests of the responses that clients received. */
  readonly record: ResponseDigests;
  /** Entries below this index existed before the first start of a release that records this index. */
  readonly earlier: Entry;
  readonly clock: Clock;
  readonly log: Log;
}

/** The other components, and the system services, that time, alarms and calls need. */
export interface SchedulerHost {
  readonly peers: Pick<Peers, 'peerState' | 'whyNotAll'>;
  readonly unansweredFrom: () => Entry | undefined;
  readonly dispatch: (event: Event) => void;
  /** The monotonic time comes from the driver's `Clock` instead, which is cheaper within a batch. */
  readonly time: Pick<Time, 'after' | 'wall_ms'>;
  readonly randomHex: (bytes: number) => string;
  readonly runCall: CallsOptions['run'];
}

/**
 * Provides the cluster time, alarms and outbound calls to an application that requests them (spec.md, "Time"
 * and "Alarms").
 */
export class Scheduler {
  readonly time: Timekeeper;
  readonly due: AlarmScheduler;
  readonly calls: Calls;
  readonly #max_pending_bytes: number;
  readonly #log: Log;
  #is_full = false;

  constructor(
    { options, state, identity, application, programs, record, earlier, clock, log }: SchedulerOptions,
    { peers, unansweredFrom, dispatch, time: { after, wall_ms }, randomHex, runCall }: SchedulerHost,
  ) {
    const { now_ms } = clock;
    this.#max_pending_bytes = options.max_pending_bytes ?? MAX_PENDING_BYTES;
    this.#log = limitedLog(log, now_ms);
    this.time = new Timekeeper({
      state,
      now_ms,
      wall_ms,
      log,
      dispatch,
      isWanted: () => application.wants_time,
      whyUnsupported: () => whyVersionsUnsupported(state, peers),
      answered: () => entryOf(Math.max(earlier, record.end)),
      unansweredFrom,
    });
    this.due = new AlarmScheduler({
      app: application,
      now_ms,
      after,
      dispatch,
      term: () => state.proposer.term,
      time_ms: () => this.time.time_ms,
    });
    const name = new ClusterName({ state, dispatch, now_ms, randomHex });
    this.calls = new Calls({
      programs,
      now_ms,
      after,
      run: runCall,
      log,
      round: () => ownRound(state),
      open: () => {
        const calls = this.due.pending_actions?.calls;
        // The idempotency key of a call includes the cluster name, so that must be logged first.
        return calls === undefined || calls.size === 0 || name.isLogged() ? calls : undefined;
      },
      time_ms: () => this.time.time_ms,
      isDivergent: ({ key }) => {
        const is_untimed = this.due.pending_actions?.precedesTime(key) === true;
        if (is_untimed && this.time.mayHaveResponded(entryOfKey(key))) return true;
        const { divergence } = application;
        const { term } = state.proposer;
        if (divergence === undefined || term === undefined) return false;
        // Later entries had no response before this run and this term.
        const replayed = Math.max(divergence.replay_to, inheritedEnd(term));
        return entryOfKey(key) >= divergence.from && entryOfKey(key) < replayed;
      },
      propose: (entry) => this.due.proposeSoon(entry),
      keyOf: (call) => callKey(call, state.learner.configuration?.cluster ?? '', identity.before),
    });
  }

  get status(): AlarmsStatus {
    const pending_bytes = this.due.pending_actions?.bytes ?? 0;
    const time_ahead_ms = this.time.excess_ms;
    return {
      ...this.due.status,
      ...(pending_bytes > 0 && { pending_bytes, max_pending_bytes: this.#max_pending_bytes }),
      ...(time_ahead_ms > 0 && { time_ahead_ms }),
    };
  }

  /**
   * Why this leader refuses new writes; undefined while the pending alarms and calls are below their limit.
   */
  get why_full(): string | undefined {
    if (!this.#is_full) return undefined;
    return (
      `pending alarms and calls have reached the limit of ${this.#max_pending_bytes} bytes; ` +
      'writes resume when enough of them have completed, or with a higher --max-pending-bytes'
    );
  }

  /** Call after each batch of events. */
  poll(): void {
    this.time.poll();
    // An application cannot schedule alarms or calls until the log contains a time.
    if (this.time.logged === undefined) return;
    this.time.reportExcess();
    this.due.poll();
    this.calls.poll();
    const was_full = this.#is_full;
    this.#is_full = (this.due.pending_actions?.bytes ?? 0) >= this.#max_pending_bytes;
    if (!was_full && this.why_full !== undefined) this.#log('warn', 'pending-limit', this.why_full);
  }

  stop(): void {
    this.due.stop();
    this.calls.stop();
  }
}
