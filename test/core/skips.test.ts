import { expect } from 'chai';
import {
  decreeOfConfiguration,
  formatFor,
  type ConfigurationEntry,
} from '../../src/core/types/configuration.js';
import { entry } from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import { withMutant } from '../../tools/mutants/switches.js';
import type { Snapshot } from '../../src/core/types/snapshot.js';
import { snapshotOf } from '../../src/core/safety/installation.js';
import { wasExecuted } from '../../src/core/safety/learner.js';
import { accepted, ask, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';
import { itWithMutants, loadMutantTests } from '../support/mutants.js';

const APP = { has_app: true, app_follows: true };
const CLUSTER = { cluster: '00', format: 3 };

const skipping = (no: number, skip: number): ConfigurationEntry => ({ ...CLUSTER, no, skip: entry(skip) });

/** Submits the configuration entry to the leader and commits it. Returns whether the leader proposed it. */
function log(one: OneAgent, configuration: ConfigurationEntry): boolean {
  const { next, round } = one.state.proposer.term!;
  const proposed = one.step({ type: 'configure', configuration }).sent(MessageType.AcceptRequest).length > 0;
  if (proposed) one.message(1, accepted(next, round, decreeOfConfiguration(configuration)));
  return proposed;
}

function attached(one: OneAgent, first = 0): OneAgent {
  return one.step({ type: 'app-attached', first: entry(first) });
}

const answered = (one: OneAgent, at: number): OneAgent =>
  one.step({ type: 'app-response', entry: entry(at), value: `answer ${at}` });

/** Returns leader 0 of three, whose application has responded to entry 0 but not to entries 1 and 2. */
function leaderWithPendingEntries(): OneAgent {
  const one = attached(new OneAgent(0, 3, APP).lead());
  one.log('well', 1).log('deadly', 2).log('behind', 3);
  return answered(one, 0);
}

/** Returns the agent's snapshot in the form that a reader gets. */
function saved(one: OneAgent): Snapshot {
  const { cache } = one.state.clients.answers;
  const snapshot = snapshotOf(one.state, one.state.learner.configuration!, cache);
  return { ...snapshot, sessions: [...snapshot.sessions], answers: [...snapshot.answers] };
}

describe('core, skipped entries', () => {
  it('returns skipped for the request and its retries, and responds to later entries', () => {
    const one = leaderWithPendingEntries().step({ type: 'app-detached', expected: true });
    expect(log(one, skipping(1, 1))).to.equal(true);
    expect(one.replyTexts()).to.deep.equal(['2: skipped']);
    expect(wasExecuted(one.state.learner, entry(1))).to.equal(false);
    expect(answered(attached(one), 2).replyTexts()).to.deep.equal(['3: answer 2 at 2']);
    expect(one.client(1, ask(2, 'deadly')).replyTexts()).to.deep.equal(['2: skipped']);
    expect(one.client(1, ask(2, 'another')).replyTexts(), 'the number cannot be reused').to.deep.equal([
      '2: skipped',
    ]);
  });

  it('returns skipped for a retry after the snapshot is installed on another node', () => {
    const one = leaderWithPendingEntries().step({ type: 'app-detached', expected: true });
    log(one, skipping(1, 1));
    const other = new OneAgent(1, 3, APP).step({ type: 'installed', snapshot: saved(one) });
    expect(other.state.learner.skips).to.deep.equal([{ entry: 1, at: 3 }]);
    attached(other.lead(), 4);
    expect(other.client(1, hello(one.session)).client(1, ask(2, 'deadly')).replyTexts()).to.deep.equal([
      '2: skipped',
    ]);
  });

  it('ignores a repeated skip and a skip of a future entry', () => {
    const one = leaderWithPendingEntries().step({ type: 'app-detached', expected: true });
    log(one, skipping(1, 1));
    log(one, skipping(2, 1));
    log(one, skipping(3, 70));
    expect(one.state.learner.skips).to.deep.equal([{ entry: 1, at: 3 }]);
    expect(one.state.learner.membership.no).to.equal(3);
  });

  it('rejects an application whose state includes the skipped entry but predates the skip', () => {
    const one = leaderWithPendingEntries();
    expect(log(one, skipping(1, 1))).to.equal(true);
    const isAccepted = (state: number): boolean => {
      one.step({ type: 'app-detached', expected: true });
      return attached(one, state).state.clients.answers.app === 'attached';
    };
    expect([0, 1, 2, 3, 4].map(isAccepted)).to.deep.equal([true, true, false, false, true]);
  });

  /** A member executes entry 1 while the leader logs the skip. */
  it('detaches an application that has executed the skipped entry, and discards its later responses', () => {
    const leader = leaderWithPendingEntries().step({ type: 'app-detached', expected: true });
    log(leader, skipping(1, 1));
    const one = answered(answered(leaderWithPendingEntries(), 1), 2).step({
      type: 'installed',
      snapshot: saved(leader),
    });
    const { app, cache } = one.state.clients.answers;
    expect(app).to.equal('expected');
    expect([...cache].map(([at]) => at)).to.deep.equal([0]);
  });

  /** Whether the leader proposes to skip an entry to which its application has responded. */
  const skipsExecutedEntry = (): boolean => log(answered(leaderWithPendingEntries(), 1), skipping(1, 1));

  itWithMutants('refuses to skip an entry that the application has executed', () => {
    expect(skipsExecutedEntry()).to.equal(false);
    expect(withMutant('skip_past_executed', skipsExecutedEntry)).to.equal(true);
  });

  it('requires format 3', () => {
    expect(formatFor(decreeOfConfiguration(skipping(1, 1)))).to.equal(3);
  });
});

await loadMutantTests(import.meta.url);
