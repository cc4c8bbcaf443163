import { expect } from 'chai';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import { Timers } from '../../../src/driver/timers.js';
import { NO_EPOCH } from '../../../src/keep/common/log-entries.js';
import { VirtualTicks } from '../../support/virtual-ticks.js';
import { FAILOVER_DELAY_MS, step } from '../../../src/keep/primary/state-machine.js';
import { newProgramState } from '../../../src/keep/primary/state.js';
import type { ProgramEffect, ProgramEvent, ProgramTimer } from '../../../src/keep/primary/events.js';

const { heartbeat_ms, leader_timeout_ms } = DEFAULT_TIMES;

/** A primary that is also the leader, in virtual time. Its captures and log requests complete immediately. */
class Primary {
  readonly time = new VirtualTicks();
  readonly #state = newProgramState(1);
  readonly #timers = new Map<ProgramTimer, () => void>();
  readonly #events: ProgramEvent[] = [];
  readonly #effects: { readonly type: string; readonly at_ms: number }[] = [];
  has_commit = false;
  is_watched = true;
  is_partitioned = false;

  constructor() {
    const { time } = this;
    time.runUntil(37);
    const timers = new Timers({
      onTimer: (timer) => {
        this.#effects.push({ type: timer, at_ms: time.now_ms });
        timers.set(timer, heartbeat_ms, heartbeat_ms);
      },
      drain: (done) => done(),
      random: () => 0,
      now_ms: () => time.now_ms,
      after: time.after,
      atNextTick: time.ticks.next,
      heartbeat_ms,
    });
    timers.set('heartbeat', heartbeat_ms, heartbeat_ms);
    this.dispatch({ type: 'session', session: 7 });
    this.dispatch({ type: 'epoch', epochs: { ...NO_EPOCH, epoch: 1, node: 1, session: 7, has_files: true } });
    this.dispatch({ type: 'prepared', epoch: 1 });
    time.runUntil(1_000);
    time.wakeups.length = this.#effects.length = 0;
  }

  /** The times of the effects of this type since the first second. */
  timesOf(type: ProgramEffect['type'] | 'heartbeat'): number[] {
    return this.#effects.filter((effect) => effect.type === type).map(({ at_ms }) => at_ms);
  }

  dispatch(event: ProgramEvent): void {
    this.#events.push(event);
    for (let next; (next = this.#events.shift()) !== undefined;) {
      for (const effect of step(this.#state, next)) this.#execute(effect);
    }
  }

  #execute(effect: ProgramEffect): void {
    this.#effects.push({ type: effect.type, at_ms: this.time.now_ms });
    if (effect.type === 'capture') {
      const chunks = Number(this.has_commit);
      const is_idle = this.is_watched && chunks === 0;
      this.has_commit = false;
      this.#events.push({
        type: 'captured',
        request_id: effect.request_id,
        chunks,
        is_latest: true,
        is_idle,
      });
    } else if ((effect.type === 'check-epoch' || effect.type === 'send') && !this.is_partitioned) {
      const { request_id } = effect;
      this.#events.push({ type: 'answered', request_id, answer: '{"counts":1}', is_latest: true });
    } else if (effect.type === 'set-timer') {
      const { timer, after_ms } = effect;
      const after = timer === 'idle' ? this.time.ticks.next : this.time.after;
      this.#timers.get(timer)?.();
      this.#timers.set(
        timer,
        after(after_ms, () => this.dispatch({ type: 'timer', timer })),
      );
    } else if (effect.type === 'clear-timer') this.#timers.get(effect.timer)?.();
  }
}

describe('keep, an idle primary', () => {
  it('wakes up once per heartbeat, for one capture and one epoch check, and logs nothing', () => {
    const primary = new Primary();
    primary.time.runUntil(11_000);
    const heartbeats = primary.timesOf('heartbeat');
    expect(heartbeats).to.have.length(50);
    expect(primary.time.wakeups).to.deep.equal(heartbeats);
    expect(primary.timesOf('capture')).to.deep.equal(heartbeats);
    expect(primary.timesOf('check-epoch')).to.deep.equal(heartbeats);
    expect([...primary.timesOf('send'), ...primary.timesOf('pause')]).to.deep.equal([]);
  });

  it('replicates a commit without output one poll interval after its event, and becomes idle again', () => {
    const primary = new Primary();
    primary.time.runUntil(1_010);
    primary.has_commit = true;
    primary.dispatch({ type: 'changed' });
    primary.time.runUntil(1_800);
    expect(primary.timesOf('send')).to.deep.equal([1_060]);
    expect(primary.timesOf('capture')).to.deep.equal([1_060, 1_110, 1_160, 1_200, 1_400, 1_600, 1_800]);
  });

  it('keeps polling while changes would not be reported', () => {
    const primary = new Primary();
    primary.is_watched = false;
    primary.time.runUntil(1_400);
    expect(primary.timesOf('capture')).to.deep.equal([1_200, 1_250, 1_300, 1_350, 1_400]);
  });

  it('pauses the program after a partition, before another node can be promoted', () => {
    const primary = new Primary();
    primary.is_partitioned = true;
    primary.time.runUntil(1_000 + leader_timeout_ms + FAILOVER_DELAY_MS);
    expect(primary.timesOf('pause')).to.deep.equal([1_000 + leader_timeout_ms]);
  });
});
