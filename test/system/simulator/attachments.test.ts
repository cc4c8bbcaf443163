import { expect } from 'chai';
import { withMutantAsync, type Mutant } from '../../../tools/mutants/switches.js';
import { EVERY } from '../../support/depth.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import { generateAttachmentsPlan } from './generate-attachments.js';
import { Counters } from './report/counters.js';
import { simulate } from './simulation.js';
import { CALM_DISK, CALM_NETWORK, type Plan, type Target, type TimedAction } from './world/plan.js';

const LONGEST_MS = 8_000;
const SEEDS = EVERY ? 100 : 6;

/** The seeds tried for each mutant, because any change to the node alters the random choices of a run. */
const CANDIDATES = 100;

/** Three nodes that take frequent snapshots, with only these faults. */
function planWith(seed: number, actions: readonly TimedAction[], raise_ms: number): Plan {
  const usual = { ask_again: 0, query: 0, leave: 0, half_close: 0, long_values: false };
  return {
    seed,
    nodes: 3,
    has_app: true,
    prehistory: 0,
    duration_ms: 3_000,
    network: { ...CALM_NETWORK, loss: 0.1, most_ms: 10 },
    disk: CALM_DISK,
    clients: { ...usual, count: 2, depth: 4, think_ms: 30, patience_ms: 500 },
    timers_first: 0,
    skew: 0,
    snapshots: { log_bytes: 4_000, state_bytes: 100, failures: 0 },
    attachments: { share: 0.5, raise_ms },
    actions,
  };
}

function crash(node: Target, at_ms: number, down_ms: number): TimedAction {
  return { kind: 'crash', node, power: true, effects: 3, at_ms, down_ms };
}

const LEADER_CRASHES = [1_200, 1_900, 2_600].map((at_ms) => crash('leader', at_ms, 100));

/** For each mutant: the violation, the faults that expose it, the time of the format change, and the first seed. */
const DETECTED: readonly (readonly [Mutant, RegExp, readonly TimedAction[], number, number?])[] = [
  ['attachment_unflushed', /accepts entry/, [], 0],
  ['promise_without_attachment', /proposes entry/, LEADER_CRASHES, 0, 10],
  ['fetched_without_attachment', /learns entry/, [], 0],
  ['attachment_deleted_at_first_entry', /stores entry/, [], 0],
  ['format_lag_ignored', /accepts entry/, [crash(2, 0, 1_500)], 0, 5],
  ['snapshot_format_ignored', /(accepts|learns) entry/, [crash(2, 1_100, 1_700)], 1_300],
];

/** At the lowest rate that a leader accepts, this takes 50 s. */
const UPLOAD_BYTES = 2_000_000;
const SLOW_DOWNLOAD_MS = 30_000;

/** Three voters, or two with a tiebreaker, that have no fault before one large upload. */
function uploadPlan(seed: number, nodes: 2 | 3, download_ms: number | undefined): Plan {
  const upload = { bytes: UPLOAD_BYTES, ...(download_ms !== undefined && { download_ms }) };
  return {
    ...planWith(seed, [], 0),
    nodes,
    ...(nodes === 2 && { spares: 0, bucket: { faults: 0 } }),
    network: CALM_NETWORK,
    attachments: { share: 0.1, raise_ms: 0, upload },
  };
}

/** For each kind of download: its duration, the mutant that treats it wrongly, and the violation. */
const DOWNLOADS = [
  ['wait for a slow download', SLOW_DOWNLOAD_MS, 'download_not_awaited', /has not waited/],
  ['give up a download that delivers no data', undefined, 'restarted_download_awaited', /still waits/],
] as const;

describe('simulated clusters with attachments', function () {
  this.timeout(400_000);

  it(`satisfy every invariant and recover after the faults, over ${SEEDS} seeds`, async () => {
    const counters = new Counters();
    for (let seed = 1; seed <= SEEDS; seed++) {
      const result = await simulate(generateAttachmentsPlan(seed, LONGEST_MS));
      expect(result.failure?.message, `seed ${seed}`).to.equal(undefined);
      counters.merge(result.counters);
    }
    for (const action of ['proposes', 'accepts', 'learns']) {
      expect(counters.get(`attachments: a node ${action} one`), action).to.be.greaterThan(0);
    }
  });

  for (const [mutant, violation, actions, raise_ms, first = 1] of DETECTED) {
    itWithMutants(`detect ${mutant}`, async () => {
      for (let seed = first; seed < first + CANDIDATES; seed++) {
        const plan = planWith(seed, actions, raise_ms);
        const { failure } = await withMutantAsync(mutant, () => simulate(plan));
        if (failure?.kind !== '20 attachments' || !violation.test(failure.message)) continue;
        expect((await simulate(plan)).failure?.message).to.equal(undefined);
        return;
      }
      expect.fail(`survives ${CANDIDATES} seeds`);
    });
  }

  for (const [behaviour, download_ms, mutant, violation] of DOWNLOADS) {
    for (const nodes of [2, 3] as const) {
      it(`${behaviour}, with ${nodes} voters`, async () => {
        for (let seed = 1; seed <= (EVERY ? 10 : 1); seed++) {
          const { failure } = await simulate(uploadPlan(seed, nodes, download_ms));
          expect(failure?.message, `seed ${seed}`).to.equal(undefined);
        }
      });

      itWithMutants(`detect ${mutant} with ${nodes} voters`, async () => {
        const { failure } = await withMutantAsync(mutant, () => simulate(uploadPlan(1, nodes, download_ms)));
        expect(failure?.message).to.match(violation);
      });
    }
  }
});

await loadMutantTests(import.meta.url);
