import { expect } from 'chai';

import { RandomNetwork, DEFAULT_ODDS, type Odds } from '../support/random-network.js';
import { SeededRandom } from '../support/random.js';

/** Runs a random network, and adds the seed to any failure. */
function runNetwork(seed: number, agents: number, deliveries: number, odds: Odds): RandomNetwork {
  const network = new RandomNetwork(new SeededRandom(seed), agents, odds);
  try {
    network.run(deliveries);
  } catch (error) {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    throw new Error(
      `with SEED=${seed}, ${agents} agents, after ${network.counts.deliveries} deliveries: ${text}`,
      { cause: error },
    );
  }
  return network;
}

/** Set `SEED` to run a different seed. */
const FIRST_SEED = Number(process.env['SEED'] ?? 20260731);

describe('core, random message delivery (docs/design/safety-proof.md)', function () {
  this.timeout(60_000);

  const runs: RandomNetwork[] = [];
  const worlds: [string, number, number, Odds][] = [
    ['3 agents', 3, 50_000, DEFAULT_ODDS],
    ['5 agents', 5, 30_000, { ...DEFAULT_ODDS, fresh: 0.7 }],
    ['3 agents that crash often', 3, 20_000, { ...DEFAULT_ODDS, crash: 0.004 }],
    ['2 agents', 2, 10_000, DEFAULT_ODDS],
    ['4 agents', 4, 20_000, { ...DEFAULT_ODDS, fresh: 0.7 }],
    ['3 agents that compact their logs', 3, 40_000, { ...DEFAULT_ODDS, compact: 0.1, stream: 0.03 }],
    ['3 agents with membership changes', 3, 40_000, { ...DEFAULT_ODDS, members: 0.01 }],
    ['a cluster that starts with 1 agent', 1, 20_000, { ...DEFAULT_ODDS, members: 0.01, compact: 0.05 }],
  ];
  for (const [name, agents, deliveries, odds] of worlds) {
    it(`stays safe over ${deliveries} deliveries among ${name}`, () => {
      const network = runNetwork(FIRST_SEED, agents, deliveries, odds);
      runs.push(network);
      const { counts, watch } = network;
      if (process.env['SHOW'] !== undefined) console.log(name, counts, watch.seen, watch.chosen.size);
      expect(watch.chosen.size, 'entries chosen').to.be.above(20);
      expect(counts.terms, 'changes of leader').to.be.above(3);
      expect(counts.crashes, 'crashes').to.be.above(5);
      expect(counts.old_values_again, 'old values proposed again').to.be.above(0);
      expect(watch.seen.chosen_above_round_0, 'entries chosen above round 0').to.be.above(10);
    });
  }

  it('covers no-ops, catch-up, step-downs, lost records, snapshots and batches across these runs', () => {
    const sum = (count: (network: RandomNetwork) => number): number =>
      runs.reduce((total, network) => total + count(network), 0);
    expect(runs).to.have.length(worlds.length);
    expect(
      sum((network) => network.watch.seen.no_ops_chosen),
      'no-ops chosen',
    ).to.be.above(0);
    expect(
      sum((network) => network.counts.no_ops),
      'no-ops proposed',
    ).to.be.above(0);
    expect(
      sum((network) => network.counts.learnt),
      'entries learned by catch-up',
    ).to.be.above(0);
    expect(
      sum((network) => network.counts.step_downs),
      'step-downs',
    ).to.be.above(20);
    expect(
      sum((network) => network.counts.records_lost),
      'records lost in crashes',
    ).to.be.above(20);
    expect(
      sum((network) => network.counts.answers),
      'responses to clients',
    ).to.be.above(100);
    expect(
      sum((network) => network.counts.installed),
      'snapshots installed',
    ).to.be.above(5);
    expect(
      sum((network) => network.counts.batches),
      'messages delivered in batches',
    ).to.be.above(1_000);
  });
});
