import { expect } from 'chai';
import { generatePlan } from './generate-plan.js';
import { Counters } from './report/counters.js';
import { SimulationFailure } from './report/failure.js';
import { shrink } from './shrink.js';
import type { RunResult } from './simulation.js';
import { CALM_NETWORK, type Plan } from './world/plan.js';

function resultOf(plan: Plan, failure: SimulationFailure | undefined): RunResult {
  const counters = new Counters();
  return {
    plan,
    hash: '',
    events: 0,
    virtual_ms: plan.duration_ms,
    healed_ms: 0,
    counters,
    failure,
    trace: [],
  };
}

/** A fake bug that appears only if a node crashes on a lossy network. */
function crashAndLoss(plan: Plan): RunResult {
  const fails = plan.network.loss > 0 && plan.actions.some(({ kind }) => kind === 'crash');
  return resultOf(plan, fails ? new SimulationFailure('1 agreement', 'two values') : undefined);
}

function failsWithCrashAndLoss(plan: Plan): Promise<RunResult> {
  return Promise.resolve(crashAndLoss(plan));
}

describe('the shrinker', () => {
  const original = Array.from({ length: 1000 }, (_, seed) => generatePlan(seed)).find(
    (plan) => plan.nodes === 5 && plan.actions.length > 20 && crashAndLoss(plan).failure !== undefined,
  )!;

  it('reduces a plan to the faults that cause the failure', async () => {
    const { plan, result } = await shrink(crashAndLoss(original), failsWithCrashAndLoss);
    expect(result.failure?.kind).to.equal('1 agreement');
    expect(plan.actions.map(({ kind }) => kind)).to.deep.equal(['crash']);
    expect(plan.network.loss).to.be.greaterThan(0);
    expect(plan.clients.count).to.equal(1);
    expect(plan.disk).not.to.deep.equal(original.disk);
    expect(plan.seed).to.equal(original.seed);
  });

  it('rejects a smaller plan that fails in a different way', async () => {
    const other = (plan: Plan): Promise<RunResult> => {
      const { failure } = crashAndLoss(plan);
      const calm = plan.network.spike === 0 && plan.network.replay === 0;
      return Promise.resolve(
        resultOf(plan, failure && calm ? new SimulationFailure('liveness', '0 leaders') : failure),
      );
    };
    const busy = { ...original, network: { ...CALM_NETWORK, loss: 0.1, replay: 0.1, spike: 0.1 } };
    const { result } = await shrink(await other(busy), other);
    expect(result.failure?.kind).to.equal('1 agreement');
  });
});
