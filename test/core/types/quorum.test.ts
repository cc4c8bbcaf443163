import { expect } from 'chai';
import * as fc from 'fast-check';

import { agentIndex } from '../../../src/core/types/ids.js';
import { MAX_AGENTS } from '../../../src/core/types/limits.js';
import {
  countVoters,
  hasVoter,
  NO_VOTES,
  othersSuffice,
  outcome,
  quorumSize,
  withVoter,
  type Outcome,
  type Voters,
} from '../../../src/core/types/quorum.js';

const voters = (...agents: number[]): Voters =>
  agents.reduce<Voters>((sum, agent) => withVoter(sum, agentIndex(agent)), NO_VOTES);

describe('core, quorums (spec.md, "Roles")', () => {
  it('requires half of the agents, rounded down, plus one', () => {
    const sizes = [1, 2, 3, 4, 5, 6, 7, 30, 31].map((n) => [n, quorumSize(n)]);
    expect(sizes).to.deep.equal([
      [1, 1],
      [2, 2],
      [3, 2],
      [4, 3],
      [5, 3],
      [6, 4],
      [7, 4],
      [30, 16],
      [31, 16],
    ]);
  });

  // Agents, votes for, votes against, outcome, and whether one more vote would complete a quorum.
  const table: [number, number[], number[], Outcome, boolean][] = [
    [1, [], [], 'open', true],
    [1, [0], [], 'won', true],
    [2, [], [], 'open', false],
    [2, [0], [], 'open', true],
    [2, [0, 1], [], 'won', true],
    [2, [], [1], 'lost', false],
    [3, [0], [], 'open', true],
    [3, [0, 0, 0], [], 'open', true],
    [3, [0, 2], [], 'won', true],
    [3, [0], [1], 'open', true],
    [3, [0], [1, 2], 'lost', true],
    [4, [0, 1], [], 'open', true],
    [4, [0, 1], [2], 'open', true],
    [4, [0], [2, 3], 'lost', false],
    [4, [0, 1, 3], [2], 'won', true],
    [5, [1, 3], [], 'open', true],
    [5, [1, 3], [0, 2], 'open', true],
    [5, [1], [0, 2, 4], 'lost', false],
    [5, [1, 3, 4], [0, 2], 'won', true],
    [7, [1, 2, 3], [4, 5, 6], 'open', true],
    [31, [...Array(15).keys()], [], 'open', true],
    [31, [...Array(15).keys(), 30], [], 'won', true],
  ];
  for (const [agents, in_favor, against, expected, others] of table) {
    it(`with ${agents} agents, votes for {${in_favor.join()}} and against {${against.join()}} give ${expected}`, () => {
      expect(outcome(agents, voters(...in_favor), voters(...against))).to.equal(expected);
      expect(othersSuffice(agents, voters(...in_favor))).to.equal(others);
    });
  }

  it('counts each voter once, up to the maximum number of agents', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 0, max: MAX_AGENTS - 1 })), (agents) => {
        const all = voters(...agents);
        expect(countVoters(all)).to.equal(new Set(agents).size);
        for (let i = 0; i < MAX_AGENTS; i++) {
          expect(hasVoter(all, agentIndex(i))).to.equal(agents.includes(i));
        }
      }),
    );
  });

  it('makes any two quorums intersect, for every cluster size', () => {
    for (let n = 1; n <= MAX_AGENTS; n++) expect(2 * quorumSize(n)).to.be.above(n);
  });
});
