import { expect } from 'chai';
import type { LoggedTime } from '../../../src/core/state/learner-state.js';
import type { AgentState } from '../../../src/core/state/state.js';
import type { Decree } from '../../../src/core/types/decree.js';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import type { Greeting } from '../../../src/core/types/message.js';
import { systemEntryOf } from '../../../src/core/types/system-entry.js';
import { Timekeeper } from '../../../src/app/time/timekeeper.js';
import { ask, hello } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const OLD = '127.0.0.1:7002 runs an older release; update it';

class Fixture {
  readonly state: AgentState;
  is_wanted: boolean | undefined = true;
  lacking: string | undefined;
  answered = 0;
  /** What the log is to say last. */
  last: Decree | undefined;
  now_ms = 0;
  /** The times that were to be logged. */
  readonly said: (number | undefined)[] = [];
  readonly logged: string[] = [];
  readonly keeper: Timekeeper;

  constructor(one = new OneAgent().lead(), has_greeted = true) {
    this.state = one.state;
    this.keeper = new Timekeeper({
      state: this.state,
      isWanted: () => this.is_wanted,
      whyNotAll: () => this.lacking,
      answered: () => entry(this.answered),
      dispatch: (event) => {
        if (event.type !== 'say') return;
        this.last = event.decree;
        this.said.push(systemEntryOf(event.decree)?.time_ms);
      },
      now_ms: () => this.now_ms,
      wall_ms: () => 1_000_000 + this.now_ms,
      log: (_level, code, text) => this.logged.push(`${code}: ${text}`),
    });
    if (has_greeted) this.keeper.clock.hear(agentIndex(1), 1_000_000);
  }

  /** The time that is to be logged ahead of a request. */
  ahead(message = ask(1, 'x')): number | undefined {
    const decree = this.keeper.ahead(message);
    return decree && systemEntryOf(decree)?.time_ms;
  }

  know(time: LoggedTime): this {
    this.state.learner.time = time;
    return this;
  }
}

describe('the time in the log (spec.md, "Time")', () => {
  it('says at first for which entries nobody is to be called, as clients were answered them before', () => {
    const one = new Fixture();
    one.keeper.poll();
    expect(one.last && systemEntryOf(one.last)).to.deep.equal({ time_ms: 1_000_000 });
    one.answered = 7;
    one.now_ms = 1_000;
    one.keeper.poll();
    expect(one.last && systemEntryOf(one.last)).to.deep.equal({ time_ms: 1_001_000, calls_from: 7 });
  });

  it('says so too of entries that other members have answered, and no leader since', () => {
    const leader = new OneAgent().lead();
    leader.log('x', 1).log('y', 2);
    const callsFrom = (began: number, ...told: readonly Partial<Greeting>[]): number | undefined => {
      const one = new Fixture(leader, false);
      const { reign } = one.state.proposer;
      one.state.proposer.reign = reign && { ...reign, gap: entry(began) };
      one.lacking = OLD;
      for (const [i, greeting] of told.entries())
        one.keeper.heard(agentIndex(i + 1), { time_ms: 1_000_000, ...greeting });
      one.lacking = undefined;
      one.keeper.poll();
      return one.last && systemEntryOf(one.last)?.calls_from;
    };
    expect(callsFrom(9, { answered: entry(5) }, { answered: entry(3) })).to.equal(5);
    expect(callsFrom(4, { answered: entry(5) }, {}), 'it had proposed more than it told').to.equal(4);
    expect(callsFrom(9, {}, {}), 'requests that have waited for the time').to.equal(undefined);
    expect(callsFrom(9, { answered: entry(5) }), 'one was removed, and can’t say').to.equal(9);
  });

  it('is missed by members that say what they have answered without it', () => {
    const one = new Fixture();
    one.answered = 7;
    expect(one.keeper.greeting).to.include({ answered: 7 });
    expect(one.know({ began_ms: 0, now_ms: 0 }).keeper.greeting).not.to.have.property('answered');
  });

  it('is logged as soon as all members know it, and names the one that does not', () => {
    const one = new Fixture();
    one.lacking = OLD;
    one.keeper.poll();
    expect(one.logged, 'others may be about to start').to.be.empty;
    one.now_ms = 2_000;
    one.keeper.poll();
    one.keeper.poll();
    expect(one.said).to.be.empty;
    expect(one.logged).to.deep.equal([
      `no-time: the cluster time is not available to the application yet: ${OLD}`,
    ]);
    expect(one.keeper.obstacle).to.equal(`the cluster time is not available to the application yet: ${OLD}`);
    one.lacking = undefined;
    one.keeper.poll();
    one.now_ms += 10;
    one.keeper.poll();
    expect(one.said, 'once, until it may have got lost').to.deep.equal([1_002_000]);
    one.now_ms += 1_000;
    one.keeper.poll();
    expect(one.said).to.deep.equal([1_002_000, 1_003_010]);
    one.know({ began_ms: 1_000_000, now_ms: 1_000_000 }).keeper.poll();
    expect(one.said).to.have.length(2);
    expect(one.keeper.obstacle).to.equal(undefined);
  });

  it('is left to the leader', () => {
    const one = new Fixture(new OneAgent());
    one.keeper.poll();
    expect(one.said).to.be.empty;
  });

  it('comes along with what clients want logged, every 10 ms at most', () => {
    const one = new Fixture().know({ began_ms: 0, now_ms: 0 });
    expect(one.ahead()).to.equal(1_000_000);
    one.now_ms += 9;
    expect(one.ahead()).to.equal(undefined);
    one.now_ms += 1;
    expect(one.keeper.ahead(hello())).to.equal(undefined);
    expect(one.ahead()).to.equal(1_000_010);
  });

  it('comes along with a read only if that is logged', () => {
    const agent = new OneAgent(0, 3, { has_app: true }).lead();
    const one = new Fixture(agent).know({ began_ms: 0, now_ms: 0 });
    const read = { ...ask(1, 'x'), read: true };
    agent.step({ type: 'app-attached', first: entry(0), reads: false });
    expect(one.ahead(read), 'the application answers none').to.equal(1_000_000);
    one.now_ms += 10;
    agent.step({ type: 'app-attached', first: entry(0), reads: true });
    expect(one.ahead(read)).to.equal(undefined);
  });

  it('is not logged where nobody asks for it, and is for a version that waits at another member', () => {
    const one = new Fixture();
    one.is_wanted = false;
    one.keeper.poll();
    expect(one.keeper.greeting).to.deep.equal({ time_ms: 1_000_000 });
    expect(one.said).to.be.empty;
    const greeting = { time_ms: 1_000_000, later: true } as Greeting;
    one.keeper.heard(agentIndex(1), greeting);
    expect(one.said).to.have.length(1);
    one.know({ began_ms: 0, now_ms: 0 }).now_ms += 10;
    expect(one.ahead()).to.equal(1_000_010);
    one.keeper.heard(agentIndex(1), greeting);
    one.now_ms += 20_000;
    expect(one.ahead(), 'it is gone').to.equal(undefined);
    one.keeper.heard(agentIndex(1), greeting);
    expect(one.ahead()).to.be.a('number');
    one.keeper.heard(agentIndex(1), { ...greeting, later: false });
    one.now_ms += 10;
    expect(one.ahead()).to.equal(undefined);
  });

  it('is logged after a start also before the application asks for the log, as that may go by it', () => {
    const one = new Fixture();
    one.is_wanted = undefined;
    one.keeper.poll();
    expect(one.ahead(), 'no application has ever wanted it').to.equal(undefined);
    expect(one.said).to.be.empty;
    one.know({ began_ms: 0, now_ms: 0 });
    expect(one.ahead()).to.equal(1_000_000);
    expect(one.keeper.greeting, 'others need not go by a guess').to.deep.equal({ time_ms: 1_000_000 });
    one.is_wanted = false;
    one.now_ms += 10;
    expect(one.ahead()).to.equal(undefined);
  });

  it('is logged ahead of requests that have come before the others have greeted', () => {
    const one = new Fixture(new OneAgent(), false).know({ began_ms: 0, now_ms: 0 });
    expect(one.ahead(), 'this clock may be the one that is off').to.equal(undefined);
    one.keeper.poll();
    expect(one.said).to.be.empty;
    one.now_ms = 500;
    for (let i = 0; i < 2; i++) one.keeper.heard(agentIndex(1), { time_ms: 1_000_500 });
    expect(one.said).to.deep.equal([1_000_500]);
  });
});
