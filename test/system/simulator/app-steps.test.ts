import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { simulate } from './simulation.js';
import { APP_STEPS, CALM_DISK, CALM_NETWORK, type Plan, type StepFaultPlan } from './world/plan.js';

/** By this time every node has a snapshot, and a log after it. */
const FAULT_AT_MS = 20_000;
const FAULT_MS = 60_000;

/** The default timeout of a step, and the polls before it starts. */
const HANG_MS = 140_000;

/** Enough for a slow step that began just before the end of the fault. */
const RECOVERY_MS = 50_000;

const IN_CI = ['save is hung on all nodes', 'write is hung on the leader', 'connect is slow on all nodes'];

/** The seed selects an application that serves reads and runs on every node. */
function planOf(fault: Pick<StepFaultPlan, 'step' | 'effect' | 'on'>): Plan {
  const duration_ms = FAULT_AT_MS + FAULT_MS + (fault.effect === 'hung' ? HANG_MS : RECOVERY_MS);
  return {
    ...{ seed: 2, nodes: 3, has_app: true, prehistory: 0, duration_ms, timers_first: 0, skew: 0 },
    ...{ network: CALM_NETWORK, disk: CALM_DISK, actions: [] },
    clients: {
      ...{ count: 2, depth: 2, think_ms: 400, patience_ms: 3_000, reads: 0.2, readers: 1 },
      ...{ ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false },
    },
    snapshots: { log_bytes: 4_000, state_bytes: 100, failures: 0 },
    versions: { rules: [{ salt: 0, one_of: 1 }], deaths: 0, heals_all: true },
    step_fault: { ...fault, at_ms: FAULT_AT_MS, for_ms: FAULT_MS },
  };
}

describe('a simulated application loses nothing, is replaced or reported, and recovers if its', function () {
  this.timeout(300_000);

  for (const step of APP_STEPS) {
    const fatal = step === 'exit' ? [] : (['crashed', 'out of memory'] as const);
    for (const effect of ['slow', 'hung', ...fatal] as const) {
      for (const on of ['the leader', 'a follower', 'all nodes'] as const) {
        const title = `${step} is ${effect} on ${on}`;
        (IN_CI.includes(title) ? it : itSlow)(title, async () => {
          expect((await simulate(planOf({ step, effect, on }))).failure?.message).to.equal(undefined);
        });
      }
    }
  }
});

describe('a simulated application that is far behind the log', function () {
  this.timeout(300_000);

  it('does not keep the leadership while another is up to date', async () => {
    const plan = planOf({ step: 'write', effect: 'slow', on: 'a follower' });
    // Node 1 is the first follower when the fault begins, and is elected once it has a backlog.
    const { failure } = await simulate({
      ...plan,
      duration_ms: 85_000,
      clients: { ...plan.clients, think_ms: 100 },
      step_fault: { step: 'write', effect: 'slow', on: 'a follower', at_ms: 5_000, for_ms: 70_000 },
      snapshots: { log_bytes: 1_000_000, state_bytes: 100, failures: 0 },
      actions: [
        { kind: 'hand-over', node: 'leader', to: 0, at_ms: 3_000 },
        { kind: 'hand-over', node: 'leader', to: 1, at_ms: 45_000 },
      ],
    });
    expect(failure?.message).to.equal(undefined);
  });
});
