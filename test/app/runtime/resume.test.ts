import { expect } from 'chai';
import { withMutant } from '../../../tools/mutants/switches.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';
import {
  decideEmptyStart,
  decideResume,
  decideStart,
  type StartDecision,
  type StartInputs,
} from '../../../src/app/runtime/resume.js';
import { entry } from '../../../src/core/types/ids.js';

/** The active version restarts with the database that it has written. */
const RESTART: StartInputs = {
  first: entry(50),
  files: 'trusted',
  is_damaged: false,
  is_active: true,
  may_begin: true,
  active_version: { version: 'v1', at: entry(1) },
  log_start: entry(0),
  committed: entry(60),
  is_named_or_exempt: true,
  offer: 'none',
  may_share_files: false,
  has_versions: true,
};

const EMPTY = { first: entry(0) };
const SHARED = { files: 'unknown', may_share_files: true } as const;
const UPGRADED = { version: 'v2', from: entry(50), at: entry(55) };

const CASES: Readonly<Record<StartDecision, Readonly<Record<string, Partial<StartInputs>>>>> = {
  resume: {
    'trusted files': {},
    'trusted files that are ahead of the commit index': { committed: entry(10) },
    'trusted files from after an activation': { active_version: UPGRADED, first: entry(56) },
  },
  'prefer-snapshot': {
    'an application without files': EMPTY,
    'the first start in a new cluster': { ...EMPTY, files: 'unknown', offer: 'unknown' },
    'entry 0 with foreign files, if no member has a snapshot': { ...EMPTY, files: 'foreign' },
    'files from before the start of the log': { log_start: entry(51) },
    'a standby that finds the files of the active version': { is_active: false },
    'the shared files of an earlier leader, if no member has a snapshot': SHARED,
    'the replica of a managed program': { files: 'foreign', has_versions: false },
  },
  'require-snapshot': {
    'foreign files': { files: 'foreign' },
    'a standby that finds foreign files': { files: 'foreign', is_active: false },
    'damaged files': { is_damaged: true },
    'files that include a skipped entry': { may_begin: false },
    'a replay that the active version must not make': { ...EMPTY, may_begin: false },
    'files that resume exactly where the active version began': { active_version: UPGRADED },
    'entry 0 with foreign files, if a member has a snapshot': {
      ...EMPTY,
      files: 'foreign',
      offer: 'offered',
    },
    'entry 0 with foreign files, before the leader has reported': {
      ...EMPTY,
      files: 'foreign',
      offer: 'unknown',
    },
    'the files that a new cluster finds': { files: 'unknown' },
    'shared files that are ahead of the log': { ...SHARED, committed: entry(0) },
    'shared files from before the first name, although the log has grown': {
      ...SHARED,
      is_named_or_exempt: false,
    },
    'shared files, if a member has a snapshot': { ...SHARED, offer: 'offered' },
  },
};

describe('the start of an application that can load snapshots', () => {
  for (const [decision, cases] of Object.entries(CASES)) {
    for (const [title, inputs] of Object.entries(cases)) {
      it(`is "${decision}" for ${title}`, () => {
        expect(decideStart({ ...RESTART, ...inputs })).to.equal(decision);
      });
    }
  }
});

describe('the start of an application that presents a token', () => {
  const CHECKPOINT = entry(50);
  const INCLUDES_SKIP = { ...RESTART, may_begin: false };

  it('resumes at a checkpoint, even one that is ahead of the commit index', () => {
    expect(decideResume(RESTART, CHECKPOINT)).to.equal('resume');
    expect(decideResume({ ...RESTART, committed: entry(10) }, CHECKPOINT)).to.equal('resume');
  });

  it('requires a snapshot without a checkpoint', () => {
    expect(decideResume(RESTART, undefined)).to.equal('require-snapshot');
  });

  for (const [title, change] of Object.entries<Partial<StartInputs>>({
    'foreign files': { files: 'foreign' },
    'shared files in a new cluster': SHARED,
    'damaged files': { is_damaged: true },
    'a standby': { is_active: false },
    'a compacted entry': { log_start: entry(51) },
    'a skipped entry': INCLUDES_SKIP,
    'a later rewrite': { active_version: { version: 'v1', at: entry(55), void_from: entry(40) } },
  })) {
    it(`requires a snapshot despite a checkpoint with ${title}`, () => {
      expect(decideResume({ ...RESTART, ...change }, CHECKPOINT)).to.equal('require-snapshot');
    });
  }

  it('replays the log into an empty database only if there can be no snapshot', () => {
    expect(decideEmptyStart(RESTART, false)).to.equal('prefer-snapshot');
    expect(decideEmptyStart({ ...RESTART, files: 'unknown', offer: 'unknown' }, false)).to.equal(
      'prefer-snapshot',
    );
    expect(decideEmptyStart({ ...RESTART, offer: 'offered' }, false)).to.equal('require-snapshot');
    expect(decideEmptyStart({ ...RESTART, offer: 'unknown' }, false)).to.equal('require-snapshot');
    expect(decideEmptyStart(RESTART, true)).to.equal('require-snapshot');
  });

  itWithMutants('reveals the mutants checkpoint_ignores_skips and empty_token_replays', () => {
    expect(withMutant('checkpoint_ignores_skips', () => decideResume(INCLUDES_SKIP, CHECKPOINT))).to.equal(
      'resume',
    );
    expect(withMutant('empty_token_replays', () => decideEmptyStart(RESTART, true))).to.equal(
      'prefer-snapshot',
    );
  });
});

await loadMutantTests(import.meta.url);
