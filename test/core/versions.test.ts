import { expect } from 'chai';
import { newAgent, recover } from '../../src/core/agent.js';
import { snapshotOf } from '../../src/core/safety/installation.js';
import { decreeOfConfiguration, type ConfigurationEntry } from '../../src/core/types/configuration.js';
import { entry, round } from '../../src/core/types/ids.js';
import { firstMembers } from '../../src/core/types/membership.js';
import type { AgentState } from '../../src/core/state/state.js';
import { MessageType } from '../../src/core/types/message.js';
import { decreeOfSystemEntry, type SystemEntry } from '../../src/core/types/system-entry.js';
import { withMutant } from '../../src/core/types/mutants.js';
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
} from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const APP = { has_app: true, app_follows: true };
const CLUSTER = { cluster: '00', format: 3 };

/** What a leader is to log: that this version decides, from that entry on. */
function naming(no: number, version: string, from?: number): ConfigurationEntry {
  return { ...CLUSTER, no, app: { version, ...(from !== undefined && { from: entry(from) }) } };
}

/** Has a leader log it. Returns whether it has proposed anything. */
function log(one: OneAgent, configuration: ConfigurationEntry): boolean {
  const { next, round } = one.state.proposer.reign!;
  const proposed = one.step({ type: 'configure', configuration }).sent(MessageType.AcceptRequest).length > 0;
  if (proposed) one.message(1, accepted(next, round, decreeOfConfiguration(configuration)));
  return proposed;
}

/** Agent 0 of three leads with an application of the version `old`, which the log names. */
function led(): OneAgent {
  const one = new OneAgent(0, 3, APP).step({ type: 'app-version', version: 'old' }).lead();
  one.step({ type: 'app-attached', first: entry(0), reads: true, version: 'old' });
  expect(log(one, naming(1, 'old'))).to.equal(true);
  return one.client(1, hello());
}

/** What is proposed while a leader waits to be told whom to call. */
function proposedMeanwhile(one: OneAgent): number {
  return one.step({ type: 'hand-over' }).client(1, ask(1, 'x')).sent(MessageType.AcceptRequest).length;
}

describe('core, versions of an application', () => {
  it('log the time for one that waits, which is given nothing before, and nothing that it wishes', () => {
    const one = led().step({ type: 'app-version', version: 'new' });
    const say = (own: SystemEntry): number =>
      one.step({ type: 'say', decree: decreeOfSystemEntry(own) }).sent(MessageType.AcceptRequest).length;
    expect(say({ time_ms: 1000 })).to.be.above(0);
    expect(say({ time_ms: 1000, of: '0.3af4868b88fae430' })).to.equal(0);
    expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
  });

  it('log no more than the first time while nobody is answered, however often clients ask', () => {
    const one = led().step({ type: 'app-version', version: 'new' });
    const say = (time_ms: number): OneAgent =>
      one.step({ type: 'say', decree: decreeOfSystemEntry({ time_ms }) });
    const { next, round } = one.state.proposer.reign!;
    say(1000).message(1, accepted(next, round, decreeOfSystemEntry({ time_ms: 1000 })));
    expect(say(2000).sent(MessageType.AcceptRequest)).to.be.empty;
    one.step({ type: 'app-version', version: 'old' }).client(1, ask(1, 'x'));
    expect(one.state.learner.time?.now_ms).to.equal(1000);
    expect(say(3000).sent(MessageType.AcceptRequest), 'somebody answers again').not.to.be.empty;
  });

  it('has another version take over between requests only', () => {
    const one = led();
    expect(log(one, naming(2, 'new', 1)), 'while it takes up requests').to.equal(false);
    expect(one.step({ type: 'hand-over' }).of('finished')).to.have.length(1);
    expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
    expect(log(one, naming(2, 'new', 1))).to.equal(true);
    expect(one.state.learner.deciding).to.deep.equal({ version: 'new', from: 1, at: 1 });
    expect(one.state.clients.answers.app).to.equal('expected');
    one.step({ type: 'hand-over', successor: agent(1) });
    expect(one.of('send').some(({ message }) => 'successor' in message)).to.equal(true);
    expect(one.message(1, heartbeat(1, 4)).told(), 'who has waited goes on there').to.deep.equal([
      'redirected to 7002',
    ]);
  });

  it('goes on with what has waited if nothing came of it', () => {
    const one = led();
    expect(proposedMeanwhile(one)).to.equal(0);
    expect(one.step({ type: 'lead-on' }).sent(MessageType.AcceptRequest)).to.have.length(2);
  });

  it('takes up nothing where another version decides', () => {
    const one = led();
    one.step({ type: 'app-version', version: 'new' });
    expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
    expect(log(one, naming(2, 'new', 0)), 'nobody is answered meanwhile').to.equal(true);
    expect(one.of('send').length, 'what has waited is proposed').to.be.above(0);
  });

  it('reads nothing from an application whose version is known only after it has come, and isn’t the one that decides', () => {
    const one = led().message(1, heartbeat(1, 4)).step({ type: 'app-version', version: 'new' });
    const read = { ...ask(1, 'x'), read: true };
    expect(one.client(2, read).told(2)).to.deep.equal(['redirected to 7002']);
  });

  /** Whether an application is relied on that has begun with a state of that entry, where `new` decides from entry 1 on. */
  function isReliedOn(version: string, first: number, state?: number): boolean {
    const one = led();
    one.step({ type: 'hand-over' });
    log(one, naming(2, 'new', 1));
    const begun = state === undefined ? {} : { state: entry(state) };
    one.step({ type: 'app-attached', first: entry(first), version, ...begun });
    return one.state.clients.answers.app === 'attached';
  }

  it('relies on an application of that version only, which has begun with a state of that version', () => {
    expect(isReliedOn('new', 1)).to.equal(true);
    expect(isReliedOn('new', 2)).to.equal(true);
    expect(isReliedOn('new', 2, 1)).to.equal(true);
    expect(isReliedOn('new', 0)).to.equal(false);
    expect(isReliedOn('new', 2, 0)).to.equal(false);
    expect(isReliedOn('old', 1)).to.equal(false);
  });

  it('tells nobody what it has answered to entries that another version decides', () => {
    const one = led().log('x', 1).log('y', 2);
    for (const e of [1, 2]) one.step({ type: 'app-response', entry: entry(e), value: `answer ${e}` });
    // An agent that was cut off learns it from the next leader.
    const round = one.state.proposer.reign!.round + 1;
    one.message(1, acceptRequest(3, round, decreeOfConfiguration(naming(2, 'new', 2))));
    one.message(1, heartbeat(1, round, 4));
    expect(one.state.learner.deciding?.version).to.equal('new');
    const { given } = one.state.clients.answers;
    expect([1, 2].map((e) => given.get(entry(e)))).to.deep.equal(['answer 1', undefined]);
  });

  it('leaves what clients were told before the first entry that an operator has decided anew, also in snapshots', () => {
    const one = led().log('x', 1).log('y', 2);
    for (const e of [1, 2]) one.step({ type: 'app-response', entry: entry(e), value: `answer ${e}` });
    one.step({ type: 'app-version', version: 'new' });
    const app = { version: 'new', from: entry(0), void_from: entry(2) };
    expect(log(one, { ...CLUSTER, no: 2, app })).to.equal(true);
    const answers = [[1, 'answer 1']];
    expect([...one.state.clients.answers.given]).to.deep.equal(answers);
    const snapshot = snapshotOf(one.state, CLUSTER, one.state.clients.answers.given);
    const other = new OneAgent(1, 3, APP).step({ type: 'app-version', version: 'old' });
    other.step({ type: 'installed', snapshot });
    expect([...other.state.clients.answers.given]).to.deep.equal(answers);
  });

  /** An agent that was added when the members had changed twice reads the log from its beginning, up to `entries`. */
  function added(entries: readonly ConfigurationEntry[]): AgentState {
    const joined = { ...firstMembers(addresses(3)), no: 2 };
    const state = newAgent({ ...config(3, 3), joined });
    entries.forEach((said, i) => {
      const decree = decreeOfConfiguration(said);
      recover(state, { verdict: 'accepted', entry: entry(i), round: round(0), owner: agent(0), decree });
    });
    recover(state, { verdict: 'committed', committed: entry(entries.length) });
    return state;
  }

  it('are known to an agent that was added later, as is what is passed over', () => {
    const skip = { ...CLUSTER, no: 2, skip: entry(0) };
    const { learner } = added([naming(1, 'old'), skip]);
    expect(learner.deciding).to.deep.equal({ version: 'old', at: 0 });
    expect(learner.skips).to.deep.equal([{ entry: 0, at: 1 }]);
    const rival = added([naming(1, 'old'), naming(1, 'new'), naming(3, 'newer')]);
    expect(rival.learner.deciding?.version).to.equal('old');
  });

  /** How many requests a new leader proposes that runs `old`, and has yet to learn that the log names `new`. */
  function proposedUnread(): number {
    const one = new OneAgent(0, 3, APP).step({ type: 'app-version', version: 'old' }).stand();
    const { round } = one.state.proposer.candidate!;
    const roundvalue = accepted_at(0, decreeOfConfiguration(naming(1, 'new')));
    one.message(1, promise(0, round, { roundvalue, length: 1 }));
    one.client(1, hello()).client(1, ask(1, 'x'));
    return one.sent(MessageType.AcceptRequest).length;
  }

  /** The version that decides after an entry that says nothing of versions, and the one that a snapshot names. */
  function remembered(): (string | undefined)[] {
    const one = led();
    const { deciding } = snapshotOf(one.state, CLUSTER, []);
    expect(log(one, { ...CLUSTER, no: 2 })).to.equal(true);
    return [one.state.learner.deciding?.version, deciding?.version];
  }

  it('takes up requests when it has read which version decides, and tells others in snapshots', () => {
    expect(proposedUnread()).to.equal(0);
    expect(remembered()).to.deep.equal(['old', 'old']);
  });

  it('would see an application that answers all the same, and requests between two versions', () => {
    expect(withMutant('version_unread', proposedUnread)).to.be.above(0);
    expect(withMutant('members_forget_version', remembered)).to.deep.equal([undefined, 'old']);
    expect(withMutant('snapshot_names_no_version', remembered)).to.deep.equal(['old', undefined]);
    expect(withMutant('any_version_decides', () => isReliedOn('old', 1))).to.equal(true);
    expect(withMutant('older_state_answers', () => isReliedOn('new', 0))).to.equal(true);
    expect(withMutant('version_taken_in_between', () => log(led(), naming(2, 'new', 1)))).to.equal(true);
  });
});
