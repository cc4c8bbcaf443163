import { expect } from 'chai';
import { newAgent, recover } from '../../../src/core/agent.js';
import { snapshotOf } from '../../../src/core/safety/installation.js';
import { decreeOfConfiguration, type ConfigurationEntry } from '../../../src/core/types/configuration.js';
import { decreeOf, NO_OP } from '../../../src/core/types/decree.js';
import { entry, round } from '../../../src/core/types/ids.js';
import { firstMembers } from '../../../src/core/types/membership.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { MessageType } from '../../../src/core/types/message.js';
import { decreeOfSystemEntry, type SystemEntry } from '../../../src/core/types/system-entry.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import {
  acceptRequest,
  accepted,
  accepted_at,
  addresses,
  agent,
  ask,
  config,
  heartbeat,
  hello,
  promise,
} from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

const APP = { has_app: true, app_follows: true };
const CLUSTER = { cluster: '00', format: 3 };

/** Returns a configuration entry that activates `version`, optionally from entry `from`. */
function activation(no: number, version: string, from?: number): ConfigurationEntry {
  return { ...CLUSTER, no, app: { version, ...(from !== undefined && { from: entry(from) }) } };
}

/** Submits the configuration entry to the leader and commits it. Returns whether the leader proposed it. */
function log(one: OneAgent, configuration: ConfigurationEntry): boolean {
  const { next, round } = one.state.proposer.term!;
  const proposed = one.step({ type: 'configure', configuration }).sent(MessageType.AcceptRequest).length > 0;
  if (proposed) one.message(1, accepted(next, round, decreeOfConfiguration(configuration)));
  return proposed;
}

/** Returns leader 0 of three, whose application runs the active version `old`. */
function leaderOnOldVersion(): OneAgent {
  const one = new OneAgent(0, 3, APP).step({ type: 'app-version', version: 'old' }).lead();
  one.step({ type: 'app-attached', first: entry(0), reads: true, version: 'old' });
  expect(log(one, activation(1, 'old'))).to.equal(true);
  return one.client(1, hello());
}

/** Pauses the leader, submits a request and returns the number of AcceptRequests sent. */
function proposedMeanwhile(one: OneAgent): number {
  return one.step({ type: 'hand-over' }).client(1, ask(1, 'x')).sent(MessageType.AcceptRequest).length;
}

describe('core, application versions', () => {
  it('logs the time, but no alarm or request, while the leader runs an inactive version', () => {
    const one = leaderOnOldVersion().step({ type: 'app-version', version: 'new' });
    const submit = (own: SystemEntry): number =>
      one.step({ type: 'system-entry', decree: decreeOfSystemEntry(own) }).sent(MessageType.AcceptRequest)
        .length;
    expect(submit({ time_ms: 1000 })).to.be.above(0);
    expect(submit({ time_ms: 1000, of: '0.3af4868b88fae430' })).to.equal(0);
    expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
  });

  it('logs only the first time entry while the leader runs an inactive version', () => {
    const one = leaderOnOldVersion().step({ type: 'app-version', version: 'new' });
    const submit = (time_ms: number): OneAgent =>
      one.step({ type: 'system-entry', decree: decreeOfSystemEntry({ time_ms }) });
    const { next, round } = one.state.proposer.term!;
    submit(1000).message(1, accepted(next, round, decreeOfSystemEntry({ time_ms: 1000 })));
    expect(submit(2000).sent(MessageType.AcceptRequest)).to.be.empty;
    one.step({ type: 'app-version', version: 'old' }).client(1, ask(1, 'x'));
    expect(one.state.learner.time?.now_ms).to.equal(1000);
    expect(submit(3000).sent(MessageType.AcceptRequest), 'the leader runs the active version again').not.to.be
      .empty;
  });

  it('activates another version only while proposals are paused', () => {
    const one = leaderOnOldVersion();
    expect(log(one, activation(2, 'new', 1)), 'while proposals are not paused').to.equal(false);
    expect(one.step({ type: 'hand-over' }).of('finished')).to.have.length(1);
    expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
    expect(log(one, activation(2, 'new', 1))).to.equal(true);
    expect(one.state.learner.active_version).to.deep.equal({ version: 'new', from: 1, at: 1 });
    expect(one.state.clients.answers.app).to.equal('expected');
    one.step({ type: 'hand-over', successor: agent(1) });
    expect(one.of('send').some(({ message }) => 'successor' in message)).to.equal(true);
    expect(one.message(1, heartbeat(1, 4)).replyTexts(), 'the queued request is redirected').to.deep.equal([
      'redirected to 7002',
    ]);
  });

  it('activates no version during a leadership transfer, even if the leader is a standby', () => {
    const one = leaderOnOldVersion().step({ type: 'app-version', version: 'new' });
    one.step({ type: 'hand-over', successor: agent(1) });
    expect(log(one, activation(2, 'new', 1))).to.equal(false);
    expect(one.timer('hand-over').of('handed-over')).to.deep.equal([{ type: 'handed-over', leader: 0 }]);
    expect(log(one, activation(2, 'new', 1)), 'after the transfer has failed').to.equal(true);
  });

  it('proposes queued requests when the pause is cancelled', () => {
    const one = leaderOnOldVersion();
    expect(proposedMeanwhile(one)).to.equal(0);
    expect(one.step({ type: 'lead-on' }).sent(MessageType.AcceptRequest)).to.have.length(2);
  });

  it("queues requests until the leader's version becomes the active one", () => {
    const one = leaderOnOldVersion();
    one.step({ type: 'app-version', version: 'new' });
    expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
    expect(log(one, activation(2, 'new', 0)), 'no pause is needed while requests are queued').to.equal(true);
    expect(one.of('send').length, 'the queued request is proposed').to.be.above(0);
  });

  it('redirects a read if the attached application turns out to run an inactive version', () => {
    const one = leaderOnOldVersion()
      .message(1, heartbeat(1, 4))
      .step({ type: 'app-version', version: 'new' });
    const read = { ...ask(1, 'x'), read: true };
    expect(one.client(2, read).replyTexts(2)).to.deep.equal(['redirected to 7002']);
  });

  describe('after a failover, while an absent voter may have accepted an activation', () => {
    /** Returns a new leader whose application has executed request 1 at entry 1, and the next free entry is 2. */
    function newLeader(): OneAgent {
      const one = leaderOnOldVersion().client(1, ask(1, 'x'));
      const { request, round, value } = one.sent(MessageType.AcceptRequest)[0]!;
      one.message(1, accepted(entry(1), round, decreeOf(request, value)));
      one.step({ type: 'app-response', entry: entry(1), value: 'by old' });
      return one.message(1, heartbeat(1, 4)).lead().client(2, hello(request.id));
    }

    function commitNoOp(one: OneAgent): OneAgent {
      return one.message(1, accepted(entry(2), one.state.proposer.term!.round, NO_OP));
    }

    it('responds to a retry only once a no-op has taken its entry', () => {
      const one = newLeader().client(2, ask(1, 'x'));
      expect(one.replyTexts(2)).to.be.empty;
      expect(commitNoOp(one).replyTexts(2).join()).to.include('by old');
    });

    it('executes a read only after that no-op', () => {
      const one = newLeader().client(2, { ...ask(2, 'x'), read: true });
      expect(one.state.clients.reads.submitted.size).to.equal(0);
      expect(one.state.proposer.term!.inherited).to.eql([NO_OP]);
    });
  });

  it('starts a term with a no-op although the log names no version, because a skip needs none', () => {
    const one = new OneAgent(0, 3, { ...APP, has_versions: true }).lead();
    expect(one.state.proposer.term!.inherited, 'an empty log has nothing to skip').to.be.empty;
    const { request, round, value } = one
      .client(1, hello())
      .client(1, ask(1, 'x'))
      .sent(MessageType.AcceptRequest)[0]!;
    one.message(1, accepted(entry(0), round, decreeOf(request, value)));
    expect(one.message(1, heartbeat(1, 4)).lead().state.proposer.term!.inherited).to.eql([NO_OP]);
  });

  describe('while a version change is open', () => {
    /** Returns a standby leader whose previous application has had request 1 accepted only locally. */
    function standbyLeader(): { one: OneAgent; commitRequest: () => void } {
      const one = leaderOnOldVersion().client(1, ask(1, 'x'));
      const { request, round, value } = one.sent(MessageType.AcceptRequest)[0]!;
      one.step({ type: 'app-version', version: 'new' });
      return {
        one,
        commitRequest: () => one.message(1, accepted(entry(1), round, decreeOf(request, value))),
      };
    }

    /** Returns that leader after it has proposed the activation and returned to the old version. */
    function returnedLeader(): OneAgent {
      const { one, commitRequest } = standbyLeader();
      commitRequest();
      one.step({ type: 'configure', configuration: activation(2, 'new', 0) });
      one.step({ type: 'app-version', version: 'old' });
      one.step({ type: 'app-attached', first: entry(0), reads: true, version: 'old' });
      return one.step({ type: 'app-response', entry: entry(1), value: 'by old' });
    }

    it('proposes an activation only when all earlier entries are chosen', () => {
      const { one, commitRequest } = standbyLeader();
      expect(log(one, activation(2, 'new', 0))).to.equal(false);
      commitRequest();
      expect(log(one, activation(2, 'new', 0))).to.equal(true);
    });

    it('proposes a skip once all earlier entries are chosen, ahead of the entries that arrived meanwhile', () => {
      const time = decreeOfSystemEntry({ time_ms: 1 });
      const one = leaderOnOldVersion().step({ type: 'system-entry', decree: time });
      const { round } = one.state.proposer.term!;
      one.message(1, accepted(entry(1), round, time)).client(1, ask(1, 'x'));
      const { request, value } = one.sent(MessageType.AcceptRequest)[0]!;
      const skip = { ...CLUSTER, no: 2, skip: entry(2) };
      expect(log(one, skip)).to.equal(false);
      one.step({ type: 'system-entry', decree: decreeOfSystemEntry({ time_ms: 2 }) });
      expect(one.sent(MessageType.AcceptRequest)).to.be.empty;
      expect(one.client(1, ask(2, 'y')).sent(MessageType.AcceptRequest)).to.be.empty;

      one.message(1, accepted(entry(2), round, decreeOf(request, value)));
      const proposed = one.sent(MessageType.AcceptRequest).map((message) => message.value);
      expect(new Set(proposed)).to.eql(new Set([decreeOfConfiguration(skip).value]));
      one.message(1, accepted(entry(3), round, decreeOfConfiguration(skip)));
      expect(one.sent(MessageType.AcceptRequest).map((message) => message.value)).to.include('y');
    });

    it('reveals no result to a client that was already waiting', () => {
      const replies = returnedLeader().replyTexts(1).join();
      expect(replies).to.not.include('by old');
      expect(replies).to.include('timeout');
    });

    it('responds to no retry', () => {
      expect(returnedLeader().client(1, ask(1, 'x')).replyTexts(1)).to.be.empty;
    });

    it('executes a read only after that entry', () => {
      const one = returnedLeader().client(1, { ...ask(2, 'x'), read: true });
      expect(one.state.clients.reads.check?.index).to.equal(3);
    });
  });

  /** Whether the core uses an application that attaches with the given state, when `new` is active from entry 1. */
  function isReliedOn(version: string, first: number, state?: number): boolean {
    const one = leaderOnOldVersion();
    one.step({ type: 'hand-over' });
    log(one, activation(2, 'new', 1));
    const initial = state === undefined ? {} : { state: entry(state) };
    one.step({ type: 'app-attached', first: entry(first), version, ...initial });
    return one.state.clients.answers.app === 'attached';
  }

  it('uses only an application of the active version whose state is not older than the activation', () => {
    expect(isReliedOn('new', 1)).to.equal(true);
    expect(isReliedOn('new', 2)).to.equal(true);
    expect(isReliedOn('new', 2, 1)).to.equal(true);
    expect(isReliedOn('new', 0)).to.equal(false);
    expect(isReliedOn('new', 2, 0)).to.equal(false);
    expect(isReliedOn('old', 1)).to.equal(false);
  });

  it('discards cached responses from the entry at which another version became active', () => {
    const one = leaderOnOldVersion().log('x', 1).log('y', 2);
    for (const e of [1, 2]) one.step({ type: 'app-response', entry: entry(e), value: `answer ${e}` });
    // The agent was partitioned, and learns of the activation from the next leader.
    const round = one.state.proposer.term!.round + 1;
    one.message(1, acceptRequest(3, round, decreeOfConfiguration(activation(2, 'new', 2))));
    one.message(1, heartbeat(1, round, 4));
    expect(one.state.learner.active_version?.version).to.equal('new');
    const { cache } = one.state.clients.answers;
    expect([1, 2].map((e) => cache.get(entry(e)))).to.deep.equal(['answer 1', undefined]);
  });

  it('keeps cached responses below the first rewritten entry, also in a snapshot', () => {
    const one = leaderOnOldVersion().log('x', 1).log('y', 2);
    for (const e of [1, 2]) one.step({ type: 'app-response', entry: entry(e), value: `answer ${e}` });
    one.step({ type: 'app-version', version: 'new' });
    const app = { version: 'new', from: entry(0), void_from: entry(2) };
    expect(log(one, { ...CLUSTER, no: 2, app })).to.equal(true);
    const answers = [[1, 'answer 1']];
    expect([...one.state.clients.answers.cache]).to.deep.equal(answers);
    const snapshot = snapshotOf(one.state, CLUSTER, one.state.clients.answers.cache);
    const other = new OneAgent(1, 3, APP).step({ type: 'app-version', version: 'old' });
    other.step({ type: 'installed', snapshot });
    expect([...other.state.clients.answers.cache]).to.deep.equal(answers);
  });

  /** Returns an agent that joined at configuration 2 and has replayed `entries` from the start of the log. */
  function added(entries: readonly ConfigurationEntry[]): AgentState {
    const joined = { ...firstMembers(addresses(3)), no: 2 };
    const state = newAgent({ ...config(3, 3), joined });
    entries.forEach((configuration, i) => {
      const decree = decreeOfConfiguration(configuration);
      recover(state, { verdict: 'accepted', entry: entry(i), round: round(0), owner: agent(0), decree });
    });
    recover(state, { verdict: 'committed', committed: entry(entries.length) });
    return state;
  }

  it('restores the active version and skipped entries on a member that was added later', () => {
    const skip = { ...CLUSTER, no: 2, skip: entry(0) };
    const { learner } = added([activation(1, 'old'), skip]);
    expect(learner.active_version).to.deep.equal({ version: 'old', at: 0 });
    expect(learner.skips).to.deep.equal([{ entry: 0, at: 1 }]);
    const rival = added([activation(1, 'old'), activation(1, 'new'), activation(3, 'newer')]);
    expect(rival.learner.active_version?.version).to.equal('old');
  });

  /**
   * Returns the AcceptRequests sent by a new leader that runs `old` and has inherited an entry that activates `new`.
   */
  function proposedUnread(): number {
    const one = new OneAgent(0, 3, APP).step({ type: 'app-version', version: 'old' }).campaign();
    const { round } = one.state.proposer.candidate!;
    const roundvalue = accepted_at(0, decreeOfConfiguration(activation(1, 'new')));
    one.message(1, promise(0, round, { roundvalue, length: 1 }));
    one.client(1, hello()).client(1, ask(1, 'x'));
    return one.sent(MessageType.AcceptRequest).length;
  }

  /** Returns the active version after a configuration entry without a version, and the version in a snapshot. */
  function remembered(): (string | undefined)[] {
    const one = leaderOnOldVersion();
    const { active_version } = snapshotOf(one.state, CLUSTER, []);
    expect(log(one, { ...CLUSTER, no: 2 })).to.equal(true);
    return [one.state.learner.active_version?.version, active_version?.version];
  }

  it('delays requests until the active version is known, and keeps that version in the state and in snapshots', () => {
    expect(proposedUnread()).to.equal(0);
    expect(remembered()).to.deep.equal(['old', 'old']);
  });

  itWithMutants('detects each mutant of the version rules', () => {
    expect(withMutant('version_unread', proposedUnread)).to.be.above(0);
    expect(withMutant('members_forget_version', remembered)).to.deep.equal([undefined, 'old']);
    expect(withMutant('snapshot_names_no_version', remembered)).to.deep.equal(['old', undefined]);
    expect(withMutant('any_version_decides', () => isReliedOn('old', 1))).to.equal(true);
    expect(withMutant('older_state_answers', () => isReliedOn('new', 0))).to.equal(true);
    expect(
      withMutant('version_taken_in_between', () => log(leaderOnOldVersion(), activation(2, 'new', 1))),
    ).to.equal(true);
  });
});

await loadMutantTests(import.meta.url);
