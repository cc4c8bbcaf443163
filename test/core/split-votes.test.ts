import { expect } from 'chai';

import { CoreNode } from '../../tools/lab/core-node.js';
import { SafetyChecker } from '../../tools/lab/safety-checker.js';
import { FaultFreeRun } from '../support/fault-free-run.js';
import { config } from '../support/make.js';
import { SeededRandom } from '../support/random.js';

interface Scenario {
  readonly voters: number;
  readonly leader_timeout_ms: number;
  /** The longest delay of a message. The agents also start within this time. */
  readonly max_delay_ms: number;
}

const RUNS = 20;

/** The first leader timeout passes before any campaign, and each split vote takes another. */
const MAX_TIMEOUTS = 8;

/** Starts a bare majority, in which a campaign needs every agent. Returns the leader timeouts until one leads. */
function timeoutsUntilElected(seed: number, { voters, leader_timeout_ms, max_delay_ms }: Scenario): number {
  const random = new SeededRandom(seed);
  const checker = new SafetyChecker(voters);
  const nodes = Array.from(
    { length: Math.floor(voters / 2) + 1 },
    (_unused, i) =>
      new CoreNode({ ...config(i, voters), leader_timeout_ms }, checker, (sent) => world.sent(sent)),
  );
  const world: FaultFreeRun = new FaultFreeRun(nodes, random);
  world.max_delay_ms = max_delay_ms;
  for (const node of nodes) {
    world.applyEffects(node, node.step({ type: 'start' }));
    world.run((random.next() * 2 * max_delay_ms) / nodes.length);
  }
  while (world.counts.terms === 0 && world.now_ms <= MAX_TIMEOUTS * leader_timeout_ms) {
    world.run(leader_timeout_ms / 20);
  }
  return world.now_ms / leader_timeout_ms;
}

describe('core, split votes (spec.md, "Liveness")', () => {
  const scenarios: Scenario[] = [
    { voters: 31, leader_timeout_ms: 400, max_delay_ms: 40 },
    { voters: 31, leader_timeout_ms: 5000, max_delay_ms: 100 },
    { voters: 31, leader_timeout_ms: 5000, max_delay_ms: 500 },
    { voters: 9, leader_timeout_ms: 5000, max_delay_ms: 500 },
  ];
  for (const scenario of scenarios) {
    const { voters, leader_timeout_ms, max_delay_ms } = scenario;
    const times = `a timeout of ${leader_timeout_ms} ms and delays of up to ${max_delay_ms} ms`;
    it(`elects a leader in a bare majority of ${voters} voters, with ${times}`, () => {
      for (let seed = 1; seed <= RUNS; seed++) {
        expect(timeoutsUntilElected(seed, scenario), `seed ${seed}`).to.be.at.most(MAX_TIMEOUTS);
      }
    });
  }
});
