import { entry as entryOf } from '../../../../src/core/types/ids.js';
import type { Ports } from '../../../../src/driver/ports.js';
import { AlarmScheduler } from '../../../../src/app/time/alarm-scheduler.js';
import { Timekeeper } from '../../../../src/app/time/timekeeper.js';
import type { NodeApp } from './node-app.js';
import type { Core, Process } from './process.js';

/** Interval at which machines exchange their clock readings. */
const BEAT_MS = 500;

/** Probability of logging a pending alarm that is not due. */
const EARLY_ALARM_RATE = 0.2;

/** Number of alarms remembered to be logged again later. */
const REMEMBERED = 4;

/** Runs the real timekeeping and alarm code. Only the exchange of clock readings is simulated. */
export class ProcessTime {
  readonly timekeeper: Timekeeper;
  readonly #due: AlarmScheduler;
  /** Recently pending alarms. */
  readonly #last: string[] = [];

  constructor(
    private readonly process: Process,
    core: Core,
    private readonly ports: Ports,
    program: () => NodeApp['program'],
  ) {
    const { machine, world } = process;
    this.timekeeper = new Timekeeper({
      state: core.state,
      isWanted: () => true,
      whyUnsupported: () => undefined,
      answered: () => entryOf(0),
      unansweredFrom: () => entryOf(0),
      dispatch: (event) => core.driver.dispatch(event),
      now_ms: ports.clock.now_ms,
      wall_ms: () => world.time_ms + (world.clocks.get(machine.index) ?? 0),
      log: () => undefined,
    });
    this.#due = new AlarmScheduler({
      term: () => core.state.proposer.term,
      app: {
        get pending_actions() {
          return program()?.pending_actions;
        },
        get done() {
          const { first_unanswered, next } = program()?.progress ?? {};
          return first_unanswered ?? next;
        },
      },
      dispatch: (event) => core.driver.dispatch(event),
      time_ms: () => this.timekeeper.time_ms,
      now_ms: ports.clock.now_ms,
      after: ports.after,
    });
  }

  /** Logs alarms early or twice. Even so, none may fire early or twice. */
  #err(): void {
    const { world } = this.process;
    const { pending_actions } = this.#due;
    if (pending_actions === undefined || world.calm) return;
    for (const of of pending_actions.open.keys()) {
      if (world.random.chance(EARLY_ALARM_RATE)) this.#due.propose({ of });
    }
    this.#last.push(...pending_actions.open.keys());
    for (const of of this.#last.splice(0, this.#last.length - REMEMBERED)) this.#due.propose({ of });
  }

  /** Called after each batch of events. */
  poll(): void {
    this.timekeeper.poll();
    this.#due.poll();
  }

  stop(): void {
    this.#due.stop();
  }

  /** Periodically sends the clock reading to the peers. */
  beat(): void {
    const { machine, world } = this.process;
    const { network, schedule } = world;
    const reading = this.timekeeper.greeting;
    for (const [peer, listener] of network.machines.entries()) {
      if (peer === machine.index || network.isCut(machine.index, peer)) continue;
      schedule.after(network.delay_ms(), () => listener.onClockReading(machine.self, reading));
    }
    this.#err();
    this.poll();
    this.ports.after(BEAT_MS, () => this.beat());
  }
}
