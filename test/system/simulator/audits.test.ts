import { expect } from 'chai';
import { withMutantAsync } from '../../../tools/mutants/switches.js';
import { itSlow } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { auditPlan, generateAuditPlan, withDeployment } from './generate-audits.js';
import type { Counters } from './report/counters.js';
import { simulate } from './simulation.js';
import type { Plan, StateEdit, TimedAction } from './world/plan.js';

const SEEDS = 300;

const EDIT_MS = 15_000;

function edited(nodes: number, edit: Omit<StateEdit, 'at_ms'>): Plan {
  return auditPlan(1, nodes, { edits: [{ ...edit, at_ms: EDIT_MS }] });
}

/** A follower is down while another has an edited row, and the log is compacted meanwhile. */
function laggingMember(): Plan {
  const down = {
    kind: 'crash',
    node: 2,
    effects: 0,
    power: false,
    down_ms: 20_000,
    at_ms: EDIT_MS - 500,
  } as const;
  const lead = { kind: 'hand-over', node: 'leader', to: 0, at_ms: 1_000 } as const;
  const plan = auditPlan(1, 3, { edits: [{ nodes: 1, kind: 'edited', at_ms: EDIT_MS }] }, [lead, down]);
  return { ...plan, duration_ms: 40_000, snapshots: { log_bytes: 5_000, state_bytes: 100, failures: 0 } };
}

/** A follower misses the audit that finds the leader's edit, and returns while the other follower rebuilds. */
function separateAudits(down_ms: number, log_bytes: number, ...actions: TimedAction[]): Plan {
  const lead = { kind: 'hand-over', node: 'leader', to: 0, at_ms: 1_000 } as const;
  const down = { kind: 'crash', node: 2, effects: 0, power: false, down_ms, at_ms: EDIT_MS - 500 } as const;
  const plan = auditPlan(1, 3, { edits: [{ nodes: 'leader', kind: 'edited', at_ms: EDIT_MS }] }, [
    lead,
    down,
    ...actions,
  ]);
  const snapshots = { log_bytes, state_bytes: 100, failures: 0, load_ms: 4_000 };
  return { ...plan, duration_ms: 45_000, snapshots };
}

/** The leader loses its majority, so it caches a wrong response without sending it. Its client retries later. */
function retryAfterChallenge(): Plan {
  const lead = { kind: 'hand-over', node: 'leader', to: 0, at_ms: 1_000 } as const;
  const crashes = [
    { node: 1, power: false, down_ms: 3_049, at_ms: 14_904 },
    { node: 2, power: true, down_ms: 2_406, at_ms: 15_493 },
    { node: 3, power: true, down_ms: 3_448, at_ms: 15_341 },
  ].map((crash): TimedAction => ({ kind: 'crash', effects: 0, ...crash }));
  const edits = [{ nodes: 'leader', kind: 'revealed', at_ms: EDIT_MS }] as const;
  const snapshots = { log_bytes: 1e9, state_bytes: 100, failures: 0, load_ms: 400 };
  return { ...auditPlan(1024, 5, { edits }, [lead, ...crashes]), snapshots };
}

/** Node 1 leads first, and adopts the state of its successor. It is then the first to receive the fix. */
function fixAfterFailover(): Plan {
  const crash = {
    kind: 'crash',
    node: 'leader',
    effects: 0,
    power: false,
    down_ms: 3_000,
    at_ms: 1_200,
  } as const;
  return withDeployment(auditPlan(1, 3, { edits: [], random_one_of: 1 }, [crash]), [1, 2, 0], 30_000);
}

/** The leader of a nondeterministic application never returns. */
function lostLeader(seed: number): Plan {
  return auditPlan(seed, 3, { edits: [], random_one_of: 1 }, [
    { kind: 'hand-over', node: 'leader', to: 0, at_ms: 500 },
    { kind: 'lose', node: 0, at_ms: 20_000 },
  ]);
}

const PLANS = {
  'an edit on a follower': edited(3, { nodes: 1, kind: 'edited' }),
  'an edit on the leader': edited(3, { nodes: 'leader', kind: 'edited' }),
  "an edit that the leader's responses show": edited(3, { nodes: 'leader', kind: 'revealed' }),
  'an edit on a leader that is killed as it finds it': edited(3, {
    nodes: 'leader',
    kind: 'edited',
    kill_after_ms: 0.1,
  }),
  'an edit on the leader of two': edited(2, { nodes: 'leader', kind: 'edited' }),
  'the same edit on two of five': edited(5, { nodes: 2, kind: 'edited' }),
  'damage on the leader': edited(3, { nodes: 'leader', kind: 'damaged' }),
  'an edit on the leader and a new version': withDeployment(
    edited(3, { nodes: 'leader', kind: 'edited' }),
    [1, 2, 0],
    30_000,
  ),
  'an edit beside a lagging member': laggingMember(),
  'an edit on the leader that its followers find in separate audits': separateAudits(7_000, 20_000),
  'an edit on the leader and much further log before its rebuild': separateAudits(4_000, 5_000),
  'the same with a restart of the leader': separateAudits(4_000, 5_000, {
    kind: 'crash',
    node: 0,
    effects: 0,
    power: false,
    down_ms: 1_500,
    at_ms: 20_500,
  }),
  'files that are saved in a random order': auditPlan(1, 3, { edits: [], has_unordered_files: true }),
};

describe('simulated audits', function () {
  this.timeout(1_200_000);

  async function expectSuccess(plan: Plan): Promise<Counters> {
    const { failure, counters } = await simulate(plan);
    expect(failure?.message, `seed ${plan.seed}`).to.equal(undefined);
    return counters;
  }

  for (const [title, plan] of Object.entries(PLANS)) {
    it(`end with equal states after ${title}, and copy no state`, async () => {
      expect((await expectSuccess(plan)).get('note: state-adopted')).to.equal(0);
    });
  }

  it("report a nondeterministic state, and give the followers the leader's", async () => {
    const counters = await expectSuccess(auditPlan(1, 3, { edits: [], random_one_of: 1 }));
    expect(counters.get('note: state-adopted')).to.be.at.least(2);
  });

  for (const nodes of [2, 3, 5]) {
    it(`keep the leader's clock reading if ${nodes - 1} of ${nodes} nodes have read the next second`, async () => {
      const counters = await expectSuccess(auditPlan(1, nodes, { edits: [], tick_ms: EDIT_MS }));
      expect(counters.get('note: state-adopted')).to.equal(nodes - 1);
    });
  }

  itWithMutants('reveal the mutant majority_is_always_right through such a reading', async () => {
    const plan = auditPlan(1, 3, { edits: [], tick_ms: EDIT_MS });
    const { failure } = await withMutantAsync('majority_is_always_right', () => simulate(plan));
    expect(failure?.message).to.include('lacks the clock reading');
  });

  it('wait for the operator if the only state that clients saw is lost', async () => {
    const counters = await expectSuccess(lostLeader(2));
    expect(counters.get('operator accepted a lost state')).to.equal(1);
  });

  it('end with equal states if the nondeterminism is fixed in a new version after a failover', async () => {
    expect((await expectSuccess(fixAfterFailover())).get('note: state-adopted')).to.be.at.least(2);
  });

  itWithMutants('reveal the mutant standby_loads_adopted_state through that fix', async () => {
    const { failure } = await withMutantAsync('standby_loads_adopted_state', () =>
      simulate(fixAfterFailover()),
    );
    expect(failure?.kind).to.equal('liveness');
  });

  it('print a remedy if a new version is deployed after the state that clients saw was lost', async () => {
    // With this seed, the operator chooses the first remedy.
    const counters = await expectSuccess(withDeployment(lostLeader(6), [1, 2], 25_000));
    expect(counters.get('operator restored the previous version')).to.equal(1);
    expect(counters.get('operator accepted a lost state')).to.equal(1);
  });

  it('withhold a response that the leader computes after it has been challenged', async () => {
    const counters = await expectSuccess(generateAuditPlan(444));
    expect(counters.get('fault: state edited on the leader')).to.equal(1);
  });

  itWithMutants('reveal the mutant challenged_response_is_cached through a retry', async () => {
    await expectSuccess(retryAfterChallenge());
    const { failure } = await withMutantAsync('challenged_response_is_cached', () =>
      simulate(retryAfterChallenge()),
    );
    expect(failure?.kind).to.equal('23 containment');
  });

  it('repair a challenged leader that is killed before its finding is durable', async () => {
    const counters = await expectSuccess(generateAuditPlan(123));
    expect(counters.get('fault: state revealed on the leader')).to.be.at.least(1);
  });

  it('offer no snapshot that a repaired leader has saved between the audit and its challenge', async () => {
    await expectSuccess(generateAuditPlan(426));
  });

  it('resume the state of a challenged leader that is killed before it has set that aside', async () => {
    const counters = await expectSuccess(generateAuditPlan(483));
    expect(counters.get('operator accepted a lost state')).to.equal(0);
  });

  it('deploy a new version from a former leader that has adopted a state and leads again', async () => {
    await expectSuccess(generateAuditPlan(831));
  });

  it('verify no edit of two nodes while two others are down', async () => {
    await expectSuccess(generateAuditPlan(1022));
  });

  it('verify no edit of two nodes while two others are down, and the correct one misses an audit', async () => {
    const down = (node: number, at_ms: number, down_ms: number): TimedAction => {
      return { kind: 'crash', node, effects: 0, power: false, down_ms, at_ms };
    };
    const edits = (['leader', 1] as const).map((nodes): StateEdit => ({
      nodes,
      kind: 'edited',
      at_ms: EDIT_MS,
    }));
    const plan = auditPlan(1, 5, { edits }, [
      { kind: 'hand-over', node: 'leader', to: 0, at_ms: 1_000 },
      down(3, 14_000, 30_000),
      down(4, 14_000, 30_000),
      down(2, 24_000, 800),
    ]);
    const snapshots = { log_bytes: 1e9, state_bytes: 100, failures: 0 };
    await expectSuccess({ ...plan, duration_ms: 85_000, snapshots });
  });

  it('verify no edit of two nodes while two others rebuild', async () => {
    await expectSuccess(generateAuditPlan(180));
  });

  itSlow(`keep their properties over ${SEEDS} seeds`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) await expectSuccess(generateAuditPlan(seed));
  });

  for (const [mutant, plan, violation] of [
    ['idle_audits_only', 'an edit on a follower', 'liveness'],
    ['unequal_bytes_differ', 'files that are saved in a random order', '23 false alarm'],
    ['leader_is_always_right', 'an edit on the leader', '23 containment'],
    ['challenge_is_ignored', 'an edit on the leader of two', '23 containment'],
    ['repair_destroys_state', 'an edit on the leader', '23 repair'],
    ['doubted_state_serves', 'damage on the leader', '23 containment'],
    ['different_draft_is_retained', 'an edit beside a lagging member', '23 containment'],
  ] as const) {
    itWithMutants(`reveal the mutant ${mutant} through ${plan}`, async () => {
      expect((await withMutantAsync(mutant, () => simulate(PLANS[plan]))).failure?.kind).to.equal(violation);
    });
  }
});

await loadMutantTests(import.meta.url);
