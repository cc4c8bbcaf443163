import { expect } from 'chai';

import { agentIndex, connectionId, type AgentIndex, type ConnectionId } from '../../src/core/types/ids.js';
import { MAX_VOTED_LENGTH } from '../../src/core/types/limits.js';
import { withMutant } from '../../tools/mutants/switches.js';
import { EVERY } from '../support/depth.js';
import { RandomNetwork, DEFAULT_ODDS, type Odds } from '../support/random-network.js';
import { FaultFreeRun } from '../support/fault-free-run.js';
import { ask, hello } from '../support/make.js';
import { SeededRandom } from '../support/random.js';
import type { CoreNode } from '../../tools/lab/core-node.js';
import { itWithMutants, loadMutantTests } from '../support/mutants.js';

/** Covers the longest back-off, several campaigns and catch-up. */
const HEALING_MS = 30_000;

/** More terms than this indicate that elections do not converge. */
const MAX_TERMS_WHILE_HEALING = 12;

/** Whether the agent has a timer that makes it act again even if it receives no message. */
function hasPendingTimer({ state, timers }: CoreNode): boolean {
  const { term, candidate } = state.proposer;
  // A single voter waits only for its disk.
  if ((term ?? candidate)?.electorate.voters.length === 1) return true;
  if (term !== undefined) return timers.has('heartbeat') && timers.has('progress') && timers.has('accept');
  if (candidate !== undefined) return timers.has('try') && timers.has('prepare');
  if (state.election.leader !== undefined) return timers.has('leader');
  return timers.has('leader') || timers.has('election');
}

/**
 * Runs with faults, crashes the first `down` agents, and then runs without faults. If `older` is given, that agent is
 * downgraded to a basic member and the others compact their logs.
 */
function heal(
  seed: number,
  agents: number,
  down: number,
  odds: Odds,
  older?: AgentIndex,
): { network: RandomNetwork; world: FaultFreeRun } {
  const random = new SeededRandom(seed);
  const network = new RandomNetwork(random, agents, odds);
  network.onStep = (node) => {
    if (!hasPendingTimer(node)) throw new Error(`agent ${node.self} has no pending timer`);
  };
  network.run(200 + random.below(1500));
  for (const node of network.nodes.slice(0, down)) node.crash();
  if (older !== undefined) for (const node of network.nodes) if (node.self !== older) compactLog(node);
  const world = new FaultFreeRun(network.nodes, random, older);
  network.onSent = (sent) => world.sent(sent);
  world.begin();
  world.run(HEALING_MS);
  return { network, world };
}

function compactLog(node: CoreNode): void {
  node.flush();
  node.save();
  node.compact(node.snapshots.at(-1));
  node.state.learner.configuration = { cluster: 'bag', format: 2 };
}

function expectHealthy(nodes: readonly CoreNode[]): CoreNode {
  const leaders = nodes.filter(({ state }) => state.proposer.term !== undefined);
  expect(leaders, 'leaders').to.have.length(1);
  const leader = leaders[0]!;
  const term = leader.state.proposer.term!.round;
  for (const { self, state } of nodes) {
    expect(state.learner.committed, `commit index of ${self}`).to.equal(leader.state.learner.committed);
    // Values accepted by a minority in an earlier term may remain beyond the commit index, but none of this term.
    const open = [...state.acceptor.accepted].filter(
      ([e, { round }]) => e >= state.learner.committed && round === term,
    );
    expect(open, `uncommitted entries on ${self}`).to.be.empty;
    expect(state.catchup.source, `catch-up source of ${self}`).to.equal(undefined);
    if (self !== leader.self) expect(state.election.leader, `leader of ${self}`).to.equal(leader.self);
  }
  return leader;
}

function expectNoTraces({ self, state }: CoreNode): void {
  const { connections, bound, proposed, queue, waiting_connections, answers } = state.clients;
  const left = [connections, bound, proposed, waiting_connections, answers.waiters].map(({ size }) => size);
  expect([...left, queue.length], `state of closed connections on ${self}`).to.deep.equal([0, 0, 0, 0, 0, 0]);
  expect(state.proposer.own_votes, `own votes of ${self}`).to.have.length(0);
}

function logOne(
  world: FaultFreeRun,
  leader: CoreNode,
  connection: ConnectionId,
  value = 'after the storm',
): void {
  const before = leader.state.learner.committed;
  world.applyEffects(leader, leader.step({ type: 'client', connection, message: hello() }));
  world.applyEffects(leader, leader.step({ type: 'client', connection, message: ask(1, value) }));
  world.applyEffects(leader, leader.step({ type: 'client-closed', connection }));
  world.run(1000);
  expect(leader.state.learner.committed, 'one more request is committed').to.equal(before + 1);
}

const FIRST_SEED = Number(process.env['SEED'] ?? 417);

describe('core, convergence after faults (spec.md, "Liveness")', function () {
  this.timeout(60_000);

  const worlds: [string, number, number, number][] = [
    ['3 agents', 3, 0, 60],
    ['3 agents of which one is dead', 3, 1, 60],
    ['5 agents of which two are dead', 5, 2, 40],
    ['4 agents', 4, 0, 20],
    ['2 agents', 2, 0, 20],
  ];
  for (const [name, agents, down, all_runs] of worlds) {
    const runs = EVERY ? all_runs : all_runs / 4;
    it(`converges to one leader and one log with ${name}, in ${runs} random runs`, () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + runs; seed++) {
        try {
          const { network, world } = heal(seed, agents, down, DEFAULT_ODDS);
          const up = network.nodes.slice(down);
          const leader = expectHealthy(up);
          expect(world.counts.terms, 'terms after the faults ended').to.be.at.most(MAX_TERMS_WHILE_HEALING);
          logOne(world, leader, connectionId(1_000_000));
          for (const node of up) expectNoTraces(node);
        } catch (error) {
          const text = error instanceof Error ? error.message : String(error);
          throw new Error(`with SEED=${seed}, ${name}: ${text}`, { cause: error });
        }
      }
    });
  }

  it('converges to one leader and one log among the voters after random membership changes', () => {
    let changes = 0;
    for (let seed = FIRST_SEED; seed < FIRST_SEED + 40; seed++) {
      const { network, world } = heal(seed, 1 + (seed % 3), 0, {
        ...DEFAULT_ODDS,
        members: 0.05,
        compact: 0.02,
      });
      const memberships = network.nodes.map(({ state }) => state.learner.membership);
      const { generation, voters } = memberships.reduce((a, b) => (a.no > b.no ? a : b));
      changes += generation;
      const leader = expectHealthy(network.nodes.filter(({ self }) => voters.includes(self)));
      logOne(world, leader, connectionId(1_000_000));
    }
    expect(changes, 'changes of voters').to.be.above(40);
  });

  /** Runs clusters with one member downgraded to a basic member. Returns how often that member became leader. */
  function serveBesideOlder(): number {
    let led = 0;
    for (let seed = FIRST_SEED; seed < FIRST_SEED + 30; seed++) {
      const older = agentIndex(seed % 3);
      const { network, world } = heal(seed, 3, 0, DEFAULT_ODDS, older);
      // The downgraded member may never get the entries that the others have only in snapshots.
      const others = network.nodes.filter(
        ({ self, state }) => self !== older || state.proposer.term !== undefined,
      );
      const leader = expectHealthy(others);
      if (leader.self === older) led++;
      logOne(world, leader, connectionId(1_000_000), 'x'.repeat(MAX_VOTED_LENGTH + 1));
    }
    return led;
  }

  itWithMutants('elects a working leader when one member has been downgraded to a basic member', () => {
    expect(serveBesideOlder(), 'terms led by the downgraded member').to.be.above(0);
    expect(() => withMutant('releases_taken_for_one', serveBesideOlder)).to.throw();
  });
});

await loadMutantTests(import.meta.url);
