import { expect } from 'chai';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import {
  REPORT_TIMEOUT_MS,
  rolloutState,
  type RolloutInputs,
  type StandbyProgress,
} from '../../../src/app/upgrade/rollout-state.js';
import type { VoterVersion } from '../../../src/app/upgrade/version-step.js';

const REPORT = { state: entry(0), agreed: entry(9), is_alike: true, loads: true, is_fresh: false };
const OLD = { version: 'old', standby: undefined };
const NEW = { version: 'new', standby: REPORT };
const LOADS: StandbyProgress = { state: entry(4), loads: true };
const REPLAYS: StandbyProgress = { state: entry(0), loads: false };
const STALLED = { stalled_ms: REPORT_TIMEOUT_MS };

function voters(...members: readonly Partial<VoterVersion>[]): Pick<RolloutInputs, 'voters'> {
  const common = { is_here: true, is_ineligible: false, ...OLD };
  return { voters: members.map((member, i) => ({ index: agentIndex(i), ...common, ...member })) };
}

/** Member 3 is the first to run `new`, and member 1 leads. */
const CANARY: RolloutInputs = {
  ...voters(OLD, OLD, NEW),
  non_voters: [],
  version: 'new',
  active_version: 'old',
  is_replaced: false,
  leader: agentIndex(0),
  run: LOADS,
  failure: undefined,
  startup: undefined,
  crashed_at: undefined,
  awaits_acceptance: false,
  is_announced: false,
  cutover_failure: undefined,
  stalled_ms: 0,
  command: (words) => `paxosd ${words} --ask here`,
};

const MAJORITY = voters(OLD, NEW, NEW);
const ALL = voters(NEW, NEW, NEW);
const IN_DOUBT = { ...ALL, ...STALLED, run: { ...LOADS, unverified: entry(4) } };

/** Each case: its description, its difference from `CANARY`, and the expected state with its reason. */
const CASES: readonly [string, Partial<RolloutInputs>, RegExp][] = [
  [
    'an entry in doubt, and a learner that is down',
    { ...IN_DOUBT, non_voters: [{ index: agentIndex(3), is_here: false, version: 'old' }] },
    /^blocked: .*\(1\) Start member 4 again; \(2\) Start one member/,
  ],
  [
    'an entry in doubt, and a learner that has the old version',
    { ...IN_DOUBT, non_voters: [{ index: agentIndex(3), is_here: true, version: 'old' }] },
    /^blocked: .*\(1\) Restart member 4 with this version; \(2\) Start one member/,
  ],
  [
    'an entry in doubt, and a learner whose external application serves reads',
    {
      ...IN_DOUBT,
      non_voters: [{ index: agentIndex(3), is_here: true, version: undefined, serves_reads: true }],
    },
    /^blocked: .*\(1\) Restart member 4 with this version; \(2\) Start one member/,
  ],
  [
    'a replay that diverges after a skip',
    { run: { ...REPLAYS, differs_at: entry(5) }, last_skip_at: entry(3) },
    /^veto: .*has received entry 3, which records the last skip, and then start it with --app-version old$/,
  ],
  ['differences', { awaits_acceptance: true }, /^veto: .*: paxosd accept-version new --ask here$/],
  ['differences in a majority', { ...MAJORITY, awaits_acceptance: true }, /^veto: .*accept-version/],
  ['differences, without the active version', { ...ALL, awaits_acceptance: true }, /^veto: .*accept-version/],
  ['differences of the replaced version', { awaits_acceptance: true, is_replaced: true }, /^able: /],
  ['the first upgraded node', {}, /^able: .* 1 more member runs it/],
  ['different responses, with a snapshot', { run: { ...LOADS, differs_at: entry(5) } }, /^able/],
  ['the last node of a rollout', { is_replaced: true }, /^able: version old has replaced it/],
  ['a starting application', { run: undefined, startup: 'loading' }, /^comparing: loading/],
  ['no known leader', { leader: undefined }, /^comparing/],
  ['a load error', { run: undefined, failure: 'bad format', startup: 'loading' }, /^blocked: bad format/],
  ['an earlier crash', { crashed_at: entry(3) }, /^veto: it crashed at entry 3/],
  ['a majority', MAJORITY, /^taking-over: it is replacing version old/],
  ['a majority with a starting member', voters(OLD, { version: 'new' }, NEW), /^taking-over: .* member 2$/],
  ['a prestarted process', { ...MAJORITY, is_announced: true, startup: 'starting' }, /^taking-over/],
  ['a failed cutover', { ...MAJORITY, cutover_failure: 'cannot save' }, /^blocked: .*cannot save/],
  ['its next attempt', { ...MAJORITY, cutover_failure: 'x', startup: 'starting' }, /^blocked: the cutover/],
  ['a failed cutover to another version', { cutover_failure: 'cannot save' }, /^able/],
  ['a matching replay', { run: REPLAYS }, /^able/],
  [
    'a diverging replay',
    { run: { ...REPLAYS, differs_at: entry(2) } },
    /^veto: .*entry 2.*--app-version old$/,
  ],
  [
    'a divergence from a version that cannot save',
    { ...voters({ lacks_save: true }, OLD, NEW), run: { ...REPLAYS, loads: true, differs_at: entry(2) } },
    /^veto: .*diverges at entry 2/,
  ],
  ['a replay, with reads', { ...voters({ serves_reads: true }, OLD, NEW), run: REPLAYS }, /^veto: .*reads/],
  ['a snapshot, with reads', voters({ serves_reads: true }, OLD, NEW), /^able/],
  ['its own state', { run: { state: entry(4), loads: false } }, /^veto: .*Stop all nodes/],
  ['a digest in transit', { run: { ...REPLAYS, unverified: entry(1) } }, /^comparing/],
  ['a lost digest', { run: { ...REPLAYS, unverified: entry(1) }, ...STALLED }, /^blocked: .*entry 1\./],
  ['a lost digest, with a snapshot', { run: { ...LOADS, unverified: entry(5) }, ...STALLED }, /^able/],
  ['no active version', ALL, /^taking-over/],
  ['no active version, and an earlier crash', { ...ALL, crashed_at: entry(3) }, /^taking-over/],
  [
    'no active version, and a divergence',
    { ...ALL, run: { ...LOADS, differs_at: entry(5) } },
    /^blocked: .*Start one member with version old.*: paxosd rewrite 5 --ask here$/,
  ],
  [
    'an absent member that may have the active version',
    { ...voters(NEW, { is_here: false }, NEW), run: { ...LOADS, differs_at: entry(5) } },
    /^comparing/,
  ],
  [
    'an active version that cannot lead',
    { ...voters(NEW, { is_ineligible: true }, NEW), run: { ...LOADS, differs_at: entry(5) }, ...STALLED },
    /^blocked: member 2 runs the active version old, but cannot lead/,
  ],
  [
    'no majority for any version',
    { ...voters({ ...NEW, version: 'third' }, { is_here: false }, NEW), ...STALLED },
    /^blocked: .*the same --app-version$/,
  ],
];

describe('the rollout state (spec.md, "Rollout states")', () => {
  for (const [description, changes, expected] of CASES) {
    it(`with ${description}`, () => {
      const { state, reason, is_veto } = rolloutState({ ...CANARY, ...changes });
      expect(`${is_veto && state === 'blocked' ? 'veto' : state}: ${reason}`).to.match(expected);
    });
  }
});
