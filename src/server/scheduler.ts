import { ownRound } from '../core/liveness/election.js';
import type { Event } from '../core/types/event.js';
import { entry as entryOf } from '../core/types/ids.js';
import { entryOfKey } from '../core/types/pending-action.js';
import { AlarmScheduler } from './time/alarm-scheduler.js';
import { callKey } from './calls/call-key.js';
import { Calls } from './calls/calls.js';
import { afterTimeout, drawHex } from './common/platform.js';
import { ClusterName } from './members/cluster-name.js';
import type { Peers } from './members/peers.js';
import type { Recovered } from './recovery.js';
import { Timekeeper } from './time/timekeeper.js';

/**
 * Provides the cluster time, alarms and outbound calls to an application that requests them (spec.md, "Time"
 * and "Alarms").
 */
export class Scheduler {
  readonly time: Timekeeper;
  readonly due: AlarmScheduler;
  readonly calls: Calls;

  constructor(
    { state, identity, application, programs, record, earlier, clock, log }: Recovered,
    peers: () => Pick<Peers, 'whyNotAll'>,
    dispatch: (event: Event) => void,
  ) {
    const { now_ms } = clock;
    this.time = new Timekeeper({
      state,
      now_ms,
      wall_ms: Date.now,
      log,
      dispatch,
      isWanted: () => application.wants_time,
      whyNotAll: (format) => peers().whyNotAll(format),
      answered: () => entryOf(Math.max(earlier, record.end)),
    });
    this.due = new AlarmScheduler({
      app: application,
      now_ms,
      after: afterTimeout,
      dispatch,
      reign: () => state.proposer.reign,
      time_ms: () => this.time.time_ms,
    });
    const name = new ClusterName({ state, dispatch, now_ms, drawHex });
    this.calls = new Calls({
      programs,
      now_ms,
      after: afterTimeout,
      log,
      round: () => ownRound(state),
      open: () => {
        const calls = this.due.wishes?.calls;
        // The idempotency key of a call includes the cluster name, so that must be logged first.
        return calls === undefined || calls.size === 0 || name.isLogged() ? calls : undefined;
      },
      time_ms: () => this.time.time_ms,
      isDivergent: ({ key }) => {
        const { divergence } = application;
        const { reign } = state.proposer;
        if (divergence === undefined || reign === undefined) return false;
        // Later entries had no response before this run and this term.
        const replayed = Math.max(divergence.replay_to, reign.gap + reign.inherited.length);
        return entryOfKey(key) >= divergence.from && entryOfKey(key) < replayed;
      },
      propose: (entry) => this.due.propose(entry),
      keyOf: (call) => callKey(call, state.learner.configuration?.cluster ?? '', identity.before),
    });
  }

  /** Call after each batch of events. */
  poll(): void {
    this.time.poll();
    // An application cannot schedule alarms or calls until the log contains a time.
    if (this.time.logged === undefined) return;
    this.due.poll();
    this.calls.poll();
  }

  stop(): void {
    this.due.stop();
    this.calls.stop();
  }
}
