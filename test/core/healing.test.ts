import { expect } from 'chai';

import { agentIndex, connectionId, type AgentIndex, type ConnectionId } from '../../src/core/types/ids.js';
import { MAX_VOTED_LENGTH } from '../../src/core/types/limits.js';
import { withMutant } from '../../src/core/types/mutants.js';
import { Bag, USUAL, type Odds } from '../support/bag.js';
import { HealedWorld } from '../support/healed.js';
import { ask, hello } from '../support/make.js';
import { SeededRandom } from '../support/random.js';
import type { CoreNode } from '../../tools/lab/core-node.js';

/** Long enough for the longest back-off, a few tries, and catching up. */
const HEALING_MS = 30_000;

/** Past this, one more leader every second would be a quarrel without end. */
const MAX_REIGNS_WHILE_HEALING = 12;

/** Whether something will make this agent act again, though nobody speaks to it. */
function isAwake({ state, timers }: CoreNode): boolean {
  const { reign, candidate } = state.proposer;
  // Alone it waits for nobody but its disk.
  if ((reign ?? candidate)?.electorate.voters.length === 1) return true;
  if (reign !== undefined) return timers.has('heartbeat') && timers.has('progress') && timers.has('accept');
  if (candidate !== undefined) return timers.has('try') && timers.has('prepare');
  if (state.election.leader !== undefined) return timers.has('leader');
  return timers.has('leader') || timers.has('election');
}

/**
 * Chaos first, then healing with the first `down` agents dead; returns what is left of it. With `older`, that one goes back to the
 * first release, and the others give up all of the log that they can.
 */
function heal(
  seed: number,
  agents: number,
  down: number,
  odds: Odds,
  older?: AgentIndex,
): { bag: Bag; world: HealedWorld } {
  const random = new SeededRandom(seed);
  const bag = new Bag(random, agents, odds);
  bag.onStep = (node) => {
    if (!isAwake(node)) throw new Error(`agent ${node.self} sleeps for ever`);
  };
  bag.run(200 + random.below(1500));
  for (const node of bag.nodes.slice(0, down)) node.crash();
  if (older !== undefined) for (const node of bag.nodes) if (node.self !== older) giveUpLog(node);
  const world = new HealedWorld(bag.nodes, random, older);
  bag.onSent = (sent) => world.sent(sent);
  world.begin();
  world.run(HEALING_MS);
  return { bag, world };
}

function giveUpLog(node: CoreNode): void {
  node.flush();
  node.save();
  node.compact(node.snapshots.at(-1));
  node.state.learner.configuration = { cluster: 'bag', format: 2 };
}

function expectHealthy(nodes: readonly CoreNode[]): CoreNode {
  const leaders = nodes.filter(({ state }) => state.proposer.reign !== undefined);
  expect(leaders, 'leaders').to.have.length(1);
  const leader = leaders[0]!;
  const reign = leader.state.proposer.reign!.round;
  for (const { self, state } of nodes) {
    expect(state.learner.committed, `commit index of ${self}`).to.equal(leader.state.learner.committed);
    // What only a dead reign's minority accepted may lie beyond the log's end; of this reign all is chosen.
    const open = [...state.acceptor.accepted].filter(
      ([e, { round }]) => e >= state.learner.committed && round === reign,
    );
    expect(open, `left open at ${self}`).to.be.empty;
    expect(state.catchup.source, `stream of ${self}`).to.equal(undefined);
    if (self !== leader.self) expect(state.election.leader, `leader of ${self}`).to.equal(leader.self);
  }
  return leader;
}

function expectNoTraces({ self, state }: CoreNode): void {
  const { connections, bound, proposed, queue, patient, answers } = state.clients;
  const left = [connections, bound, proposed, patient, answers.waiters].map(({ size }) => size);
  expect([...left, queue.length], `what ${self} keeps of clients that are gone`).to.deep.equal([
    0, 0, 0, 0, 0, 0,
  ]);
  expect(state.proposer.own_votes, `own votes of ${self}`).to.have.length(0);
}

function logOne(
  world: HealedWorld,
  leader: CoreNode,
  connection: ConnectionId,
  value = 'after the storm',
): void {
  const before = leader.state.learner.committed;
  world.did(leader, leader.step({ type: 'client', connection, message: hello() }));
  world.did(leader, leader.step({ type: 'client', connection, message: ask(1, value) }));
  world.did(leader, leader.step({ type: 'client-closed', connection }));
  world.run(1000);
  expect(leader.state.learner.committed, 'one request more').to.equal(before + 1);
}

const FIRST_SEED = Number(process.env['SEED'] ?? 417);

describe('core, healing (spec.md, "Liveness")', function () {
  this.timeout(60_000);

  const worlds: [string, number, number, number][] = [
    ['3 agents', 3, 0, 60],
    ['3 agents of which one is dead', 3, 1, 60],
    ['5 agents of which two are dead', 5, 2, 40],
    ['4 agents', 4, 0, 20],
    ['2 agents', 2, 0, 20],
  ];
  for (const [name, agents, down, runs] of worlds) {
    it(`brings ${name} to one leader and one log, from ${runs} states that chaos left`, () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + runs; seed++) {
        try {
          const { bag, world } = heal(seed, agents, down, USUAL);
          const up = bag.nodes.slice(down);
          const leader = expectHealthy(up);
          expect(world.counts.reigns, 'reigns while healing').to.be.at.most(MAX_REIGNS_WHILE_HEALING);
          logOne(world, leader, connectionId(1_000_000));
          for (const node of up) expectNoTraces(node);
        } catch (error) {
          const text = error instanceof Error ? error.message : String(error);
          throw new Error(`with SEED=${seed}, ${name}: ${text}`, { cause: error });
        }
      }
    });
  }

  it('brings those who vote to one leader and one log, however members have come and gone', () => {
    let changes = 0;
    for (let seed = FIRST_SEED; seed < FIRST_SEED + 40; seed++) {
      const { bag, world } = heal(seed, 1 + (seed % 3), 0, { ...USUAL, members: 0.05, compact: 0.02 });
      const memberships = bag.nodes.map(({ state }) => state.learner.membership);
      const { generation, voters } = memberships.reduce((a, b) => (a.no > b.no ? a : b));
      changes += generation;
      const leader = expectHealthy(bag.nodes.filter(({ self }) => voters.includes(self)));
      logOne(world, leader, connectionId(1_000_000));
    }
    expect(changes, 'changes of voters').to.be.above(40);
  });

  /** Heals clusters of which one member has gone back to the first release. Returns how often that one came to lead. */
  function serveBesideOlder(): number {
    let led = 0;
    for (let seed = FIRST_SEED; seed < FIRST_SEED + 30; seed++) {
      const older = agentIndex(seed % 3);
      const { bag, world } = heal(seed, 3, 0, USUAL, older);
      // It may lack for ever what the others have in snapshots only.
      const others = bag.nodes.filter(
        ({ self, state }) => self !== older || state.proposer.reign !== undefined,
      );
      const leader = expectHealthy(others);
      if (leader.self === older) led++;
      logOne(world, leader, connectionId(1_000_000), 'x'.repeat(MAX_VOTED_LENGTH + 1));
    }
    return led;
  }

  it('finds a leader that can serve beside a member that has gone back to the first release', () => {
    expect(serveBesideOlder(), 'reigns of the older one').to.be.above(0);
    expect(() => withMutant('releases_taken_for_one', serveBesideOlder)).to.throw();
  });
});
