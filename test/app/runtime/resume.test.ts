import { expect } from 'chai';
import { decideStart, type StartDecision, type StartInputs } from '../../../src/app/runtime/resume.js';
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
