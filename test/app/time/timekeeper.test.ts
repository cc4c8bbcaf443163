import { expect } from 'chai';
import type { LoggedTime } from '../../../src/core/state/learner-state.js';
import type { AgentState } from '../../../src/core/state/state.js';
import type { Decree } from '../../../src/core/types/decree.js';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import type { Greeting } from '../../../src/core/types/message.js';
import { systemEntryOf } from '../../../src/core/types/system-entry.js';
import { Timekeeper } from '../../../src/app/time/timekeeper.js';
import { ask, hello } from '../../support/make.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { OneAgent } from '../../support/one-agent.js';

const OLD = '127.0.0.1:7002 runs an older release; update it';

class Fixture {
  readonly state: AgentState;
  is_wanted: boolean | undefined = true;
  lacking: string | undefined;
  answered = 0;
  unanswered_from: number | undefined;
  /** The last system entry submitted. */
  last: Decree | undefined;
  now_ms = 0;
  /** The times of the submitted entries. */
  readonly submitted: (number | undefined)[] = [];
  readonly logged: string[] = [];
  readonly timekeeper: Timekeeper;

  constructor(one = new OneAgent().lead(), has_greeted = true) {
    this.state = one.state;
    this.timekeeper = new Timekeeper({
      state: this.state,
      isWanted: () => this.is_wanted,
      whyUnsupported: () => this.lacking,
      answered: () => entry(this.answered),
      unansweredFrom: () => (this.unanswered_from === undefined ? undefined : entry(this.unanswered_from)),
      dispatch: (event) => {
        if (event.type !== 'system-entry') return;
        this.last = event.decree;
        this.submitted.push(systemEntryOf(event.decree)?.time_ms);
      },
      now_ms: () => this.now_ms,
      wall_ms: () => 1_000_000 + this.now_ms,
      log: (_level, code, text) => this.logged.push(`${code}: ${text}`),
    });
    if (has_greeted) this.timekeeper.clock.record(agentIndex(1), 1_000_000);
  }

  /** Returns the time that is logged before this request, if any. */
  ahead(message = ask(1, 'x')): number | undefined {
    const decree = this.timekeeper.ahead(message);
    return decree && systemEntryOf(decree)?.time_ms;
  }

  know(time: LoggedTime): this {
    this.state.learner.time = time;
    return this;
  }
}

describe('logging the time (spec.md, "Time")', () => {
  it('sets `calls_from` in the first time entry to the entries that already have a response', () => {
    const one = new Fixture();
    one.timekeeper.poll();
    expect(one.last && systemEntryOf(one.last)).to.deep.equal({ time_ms: 1_000_000 });
    one.answered = 7;
    one.now_ms = 1_000;
    one.timekeeper.poll();
    expect(one.last && systemEntryOf(one.last)).to.deep.equal({ time_ms: 1_001_000, calls_from: 7 });
  });

  it('includes in `calls_from` the entries to which other members have responded', () => {
    const leader = new OneAgent().lead();
    leader.log('x', 1).log('y', 2);
    const callsFrom = (began: number, ...greetings: readonly Partial<Greeting>[]): number | undefined => {
      const one = new Fixture(leader, false);
      const { term } = one.state.proposer;
      one.state.proposer.term = term && { ...term, gap: entry(began) };
      one.lacking = OLD;
      one.unanswered_from = 0;
      for (const [i, greeting] of greetings.entries()) {
        one.timekeeper.onGreeting(agentIndex(i + 1), { time_ms: 1_000_000, ...greeting });
      }
      one.lacking = undefined;
      one.timekeeper.poll();
      return one.last && systemEntryOf(one.last)?.calls_from;
    };
    expect(callsFrom(9, { answered: entry(5) }, { answered: entry(3) })).to.equal(5);
    expect(
      callsFrom(4, { answered: entry(5) }, {}),
      'capped at the entries inherited from earlier terms',
    ).to.equal(4);
    expect(callsFrom(9, {}, {}), 'no member has responded to any entry').to.equal(undefined);
  });

  describe('without a report from a removed member', () => {
    /** A leader that has inherited requests at entries 0 to 2. Only the first has a reported response. */
    function inherit(unanswered_from: number | undefined): Fixture {
      const one = new Fixture(new OneAgent().lead().log('x', 1).log('y', 2).log('z', 3));
      one.state.proposer.term = { ...one.state.proposer.term!, gap: entry(3) };
      one.unanswered_from = unanswered_from;
      one.timekeeper.onGreeting(agentIndex(1), { time_ms: 1_000_000, answered: entry(1) });
      return one;
    }

    it('waits for the unanswered index of the voters, and allows calls from there on', () => {
      const one = inherit(undefined);
      expect(one.submitted).to.be.empty;
      expect(one.timekeeper.problem).to.include('the voters have not yet reported');
      one.unanswered_from = 1;
      one.timekeeper.poll();
      expect(systemEntryOf(one.last!)).to.include({ calls_from: 1 });
      expect(one.logged).to.be.empty;
    });

    it('gives calls an outcome if that member may have responded, and names their requests', () => {
      const one = inherit(9);
      expect(systemEntryOf(one.last!)).to.include({ calls_from: 1 });
      one.now_ms += 1_000;
      one.timekeeper.poll();
      expect([one.submitted.length, one.logged.length], 'a retry logs no second warning').to.eql([2, 1]);
      expect(one.logged.join()).to.match(/^calls-omitted: .* entries 1 to 2 .* "unknown"/);
      one.know({ began_ms: one.submitted[0]!, now_ms: 0 });
      expect([2, 3].map((at) => one.timekeeper.mayHaveResponded(at))).to.eql([true, false]);
    });

    itWithMutants('reveals the mutants that omit or make a call in doubt', () => {
      expect(withMutant('calls_in_doubt_omitted', () => systemEntryOf(inherit(9).last!))).to.include({
        calls_from: 3,
      });
      expect(withMutant('calls_in_doubt_made', () => inherit(9).timekeeper.mayHaveResponded(2))).to.equal(
        false,
      );
    });

    it('doubts every earlier entry if another leader has logged the first time', () => {
      const one = inherit(1);
      expect(one.know({ began_ms: one.submitted[0]!, now_ms: 0 }).timekeeper.mayHaveResponded(2)).to.equal(
        false,
      );
      expect(one.know({ began_ms: 7, now_ms: 7 }).timekeeper.mayHaveResponded(2)).to.equal(true);
    });
  });

  describe('while a member is unreachable', () => {
    /** A leader that has committed requests at entries 0 and 1, and whose term started at `began`. */
    function inherit(began: number): Fixture {
      const one = new Fixture(new OneAgent().lead().log('x', 1).log('y', 2));
      one.state.proposer.term = { ...one.state.proposer.term!, gap: entry(began) };
      return one;
    }

    function logsTime(one: Fixture, answered_by_peer: number): boolean {
      one.timekeeper.onGreeting(agentIndex(1), { time_ms: 1_000_000, answered: entry(answered_by_peer) });
      return one.submitted.length > 0;
    }

    it('waits only briefly for its report', () => {
      const one = inherit(2);
      expect(logsTime(one, 1)).to.equal(false);
      one.now_ms += 2_000;
      expect(logsTime(one, 1)).to.equal(true);
      expect(systemEntryOf(one.last!)).to.include({ calls_from: 1 });
    });

    it('does not wait if each inherited request has a reported response', () => {
      const one = inherit(2);
      expect(logsTime(one, 1)).to.equal(false);
      expect(logsTime(one, 2)).to.equal(true);
      expect(systemEntryOf(one.last!)).to.include({ calls_from: 2 });
    });

    it("counts the leader's own responses", () => {
      const one = inherit(2);
      one.answered = 2;
      expect(logsTime(one, 0)).to.equal(true);
    });

    it('needs no response for an entry that is compacted or is not executed', () => {
      const one = inherit(2);
      one.state.learner.first = entry(1);
      expect(logsTime(one, 0)).to.equal(false);
      one.state.learner.skipped.add(entry(1));
      expect(logsTime(one, 0)).to.equal(true);
    });

    it('waits for an inherited entry that is not committed yet', () => {
      expect(logsTime(inherit(3), 2)).to.equal(false);
    });
  });

  it('reports its responded entries in the greeting only until a time is logged', () => {
    const one = new Fixture();
    one.answered = 7;
    expect(one.timekeeper.greeting).to.include({ answered: 7 });
    expect(one.know({ began_ms: 0, now_ms: 0 }).timekeeper.greeting).not.to.have.property('answered');
  });

  it('logs the time once all members support it, and names a member that does not', () => {
    const one = new Fixture();
    one.lacking = OLD;
    one.timekeeper.poll();
    expect(one.logged, 'other members may still be starting').to.be.empty;
    one.now_ms = 2_000;
    one.timekeeper.poll();
    one.timekeeper.poll();
    expect(one.submitted).to.be.empty;
    expect(one.logged).to.deep.equal([
      `no-time: the cluster time is not available to the application yet: ${OLD}`,
    ]);
    expect(one.timekeeper.problem).to.equal(
      `the cluster time is not available to the application yet: ${OLD}`,
    );
    one.lacking = undefined;
    one.timekeeper.poll();
    one.now_ms += 10;
    one.timekeeper.poll();
    expect(one.submitted, 'once, until the retry timeout').to.deep.equal([1_002_000]);
    one.now_ms += 1_000;
    one.timekeeper.poll();
    expect(one.submitted).to.deep.equal([1_002_000, 1_003_010]);
    one.know({ began_ms: 1_000_000, now_ms: 1_000_000 }).timekeeper.poll();
    expect(one.submitted).to.have.length(2);
    expect(one.timekeeper.problem).to.equal(undefined);
  });

  it('logs nothing on a follower', () => {
    const one = new Fixture(new OneAgent());
    one.timekeeper.poll();
    expect(one.submitted).to.be.empty;
  });

  it('logs the time before a client request, at most every 10 ms', () => {
    const one = new Fixture().know({ began_ms: 0, now_ms: 0 });
    expect(one.ahead()).to.equal(1_000_000);
    one.now_ms += 9;
    expect(one.ahead()).to.equal(undefined);
    one.now_ms += 1;
    expect(one.timekeeper.ahead(hello())).to.equal(undefined);
    expect(one.ahead()).to.equal(1_000_010);
  });

  it('logs the time before a read only if the read is logged', () => {
    const agent = new OneAgent(0, 3, { has_app: true }).lead();
    const one = new Fixture(agent).know({ began_ms: 0, now_ms: 0 });
    const read = { ...ask(1, 'x'), read: true };
    agent.step({ type: 'app-attached', first: entry(0), reads: false });
    expect(one.ahead(read), 'the application has no read handler').to.equal(1_000_000);
    one.now_ms += 10;
    agent.step({ type: 'app-attached', first: entry(0), reads: true });
    expect(one.ahead(read)).to.equal(undefined);
  });

  it("logs the time only if the local application or a peer's standby version requires it", () => {
    const one = new Fixture();
    one.is_wanted = false;
    one.timekeeper.poll();
    expect(one.timekeeper.greeting).to.deep.equal({ time_ms: 1_000_000 });
    expect(one.submitted).to.be.empty;
    const greeting = { time_ms: 1_000_000, later: true } as Greeting;
    one.timekeeper.onGreeting(agentIndex(1), greeting);
    expect(one.submitted).to.have.length(1);
    one.know({ began_ms: 0, now_ms: 0 }).now_ms += 10;
    expect(one.ahead()).to.equal(1_000_010);
    one.timekeeper.onGreeting(agentIndex(1), greeting);
    one.now_ms += 20_000;
    expect(one.ahead(), "the peer's report has expired").to.equal(undefined);
    one.timekeeper.onGreeting(agentIndex(1), greeting);
    expect(one.ahead()).to.be.a('number');
    one.timekeeper.onGreeting(agentIndex(1), { ...greeting, later: false });
    one.now_ms += 10;
    expect(one.ahead()).to.equal(undefined);
  });

  it('keeps logging the time before the application connects, if the log already has a time', () => {
    const one = new Fixture();
    one.is_wanted = undefined;
    one.timekeeper.poll();
    expect(one.ahead(), 'no application has ever required the time').to.equal(undefined);
    expect(one.submitted).to.be.empty;
    one.know({ began_ms: 0, now_ms: 0 });
    expect(one.ahead()).to.equal(1_000_000);
    expect(one.timekeeper.greeting, 'the greeting does not report the assumption').to.deep.equal({
      time_ms: 1_000_000,
    });
    one.is_wanted = false;
    one.now_ms += 10;
    expect(one.ahead()).to.equal(undefined);
  });

  it("logs the time for an early request as soon as a peer's greeting arrives", () => {
    const one = new Fixture(new OneAgent(), false).know({ began_ms: 0, now_ms: 0 });
    expect(one.ahead(), 'the local clock may be wrong').to.equal(undefined);
    one.timekeeper.poll();
    expect(one.submitted).to.be.empty;
    one.now_ms = 500;
    for (let i = 0; i < 2; i++) one.timekeeper.onGreeting(agentIndex(1), { time_ms: 1_000_500 });
    expect(one.submitted).to.deep.equal([1_000_500]);
  });
});

await loadMutantTests(import.meta.url);
