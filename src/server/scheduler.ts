import { ownRound } from '../core/liveness/election.js';
import type { Event } from '../core/types/event.js';
import { entry as entryOf } from '../core/types/ids.js';
import { AlarmScheduler } from './time/alarm-scheduler.js';
import { callKey } from './calls/call-key.js';
import { Calls } from './calls/calls.js';
import { afterTimeout, drawHex } from './common/platform.js';
import { ClusterName } from './members/cluster-name.js';
import type { Peers } from './members/peers.js';
import type { Recovered } from './recovery.js';
import { Timekeeper } from './time/timekeeper.js';

/** What a node does for an application that is told the time, and hears later what it has wished (spec.md, "Time" and "Alarms"). */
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
        // Whoever is called knows a call by the cluster's name, too.
        return calls === undefined || calls.size === 0 || name.isLogged() ? calls : undefined;
      },
      say: (said) => this.due.say(said),
      keyOf: (call) => callKey(call, state.learner.configuration?.cluster ?? '', identity.before),
    });
  }

  /** To be called when events were handled. */
  poll(): void {
    this.time.poll();
    // An application that isn't told the time wishes nothing.
    if (this.time.logged === undefined) return;
    this.due.poll();
    this.calls.poll();
  }

  /** Nothing is logged any more. */
  stop(): void {
    this.due.stop();
    this.calls.stop();
  }
}
