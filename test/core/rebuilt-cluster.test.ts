import { expect } from 'chai';
import { newAgent } from '../../src/core/agent.js';
import { install } from '../../src/core/safety/installation.js';
import { advance, learnChosen } from '../../src/core/safety/learner.js';
import type { AgentState } from '../../src/core/state/state.js';
import { decreeOfConfiguration, type ConfigurationEntry } from '../../src/core/types/configuration.js';
import { agentIndex, entry, memberId } from '../../src/core/types/ids.js';
import { firstMembers, indexOf, type Member, type Membership } from '../../src/core/types/membership.js';
import { addresses, config } from '../support/make.js';

const member = (id: number, role: Member['role']): Member => ({
  id: memberId(id),
  address: addresses(id)[id - 1]!,
  journal: '',
  role,
});

function membership(no: number, generation: number, ...members: Member[]): Membership {
  const voters = members.filter(({ role }) => role === 'voter').map(indexOf);
  return { no, generation, next: Math.max(...members.map(({ id }) => id)) + 1, members, voters };
}

const plain = (no: number, cluster: string): ConfigurationEntry => ({ no, cluster, format: 2 });

const change = ({ no, next, members }: Membership): ConfigurationEntry => ({
  ...plain(no, 'new'),
  list: { next, members },
});

const agent = (id: number, joined: Membership): AgentState =>
  newAgent({ ...config(0, 3), self: agentIndex(id - 1), joined, cluster: 'new' });

function apply({ learner }: AgentState, ...entries: ConfigurationEntry[]): void {
  for (const one of entries) {
    learnChosen(learner, learner.committed, decreeOfConfiguration(one));
    advance(learner);
  }
}

describe('core, configuration numbers in a rebuilt cluster', () => {
  /** The numbers in the inherited log, and the number that the rebuild assigned without a log entry. */
  const HISTORIES: Record<string, readonly [inherited: number[], rebuilt: number]> = {
    'a log without configuration entries': [[], 1],
    'a log with configuration entries': [[1, 2, 3, 4], 5],
    'a log with competing entries': [[1, 1, 2, 2], 3],
    'the log of a rebuilt cluster': [[1, 3, 4], 5],
    'a log that lacks the latest membership changes': [[1], 4],
  };

  for (const [name, [inherited, no]] of Object.entries(HISTORIES)) {
    it(`let an added member become a voter after ${name}`, () => {
      const rebuilt = membership(no, 3, member(4, 'voter'));
      const added = membership(no + 1, 3, member(4, 'voter'), member(5, 'joining'));
      const promoted = membership(no + 2, 4, member(4, 'voter'), member(5, 'voter'));
      const [first, second] = [agent(4, rebuilt), agent(5, added)];
      for (const one of [first, second]) apply(one, ...inherited.map((old) => plain(old, 'old')));
      expect(first.learner.membership).to.deep.equal(rebuilt);
      expect(second.learner.membership).to.deep.equal(added);
      expect(second.learner.is_membership_ahead, 'no snapshot before its own entry').to.equal(true);
      for (const one of [first, second]) {
        apply(one, change(added));
        expect(one.learner.is_membership_ahead).to.equal(false);
        apply(one, change(promoted));
        expect(one.learner.membership).to.deep.equal(promoted);
      }
    });
  }

  it('let an added member become a voter after a snapshot of the original cluster', () => {
    const added = membership(4, 1, member(4, 'voter'), member(5, 'joining'));
    const promoted = membership(5, 2, member(4, 'voter'), member(5, 'voter'));
    const joiner = agent(5, added);
    install(joiner, {
      entry: entry(9),
      configuration: { cluster: 'old', format: 2 },
      membership: { ...firstMembers(addresses(3)), no: 2 },
      sessions: [],
      floor: 0,
      answers: [],
    });
    expect(joiner.learner.is_membership_ahead).to.equal(true);
    apply(joiner, change(added), change(promoted));
    expect(joiner.learner.membership).to.deep.equal(promoted);
  });

  it('preserve the application version and skipped entries of an earlier rebuilt cluster', () => {
    const twice = agent(5, membership(5, 2, member(5, 'voter')));
    apply(
      twice,
      { ...plain(1, 'oldest'), app: { version: 'v1' } },
      { ...plain(3, 'old'), app: { version: 'v2' } },
      { ...plain(3, 'old'), app: { version: 'lost the race' } },
      { ...plain(4, 'old'), skip: entry(2) },
    );
    expect(twice.learner.active_version).to.include({ version: 'v2' });
    expect(twice.learner.skips).to.deep.equal([{ entry: 2, at: 3 }]);
  });

  it('never skip a number beyond the known membership', () => {
    const added = membership(2, 1, member(4, 'voter'), member(5, 'joining'));
    const joiner = agent(5, added);
    apply(joiner, change(added), change(membership(4, 2, member(4, 'voter'), member(5, 'voter'))));
    expect(joiner.learner.membership).to.deep.equal(added);
  });
});
