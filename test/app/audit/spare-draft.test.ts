import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import type { AuditParts } from '../../../src/app/audit/parts.js';
import type { AuditDraft } from '../../../src/app/audit/sampler.js';
import { SpareDraft } from '../../../src/app/audit/spare-draft.js';
import { Drafts } from '../../../src/cluster/snapshots/drafts.js';
import {
  SnapshotScheduler,
  type SnapshotSchedulerOptions,
} from '../../../src/cluster/snapshots/snapshot-scheduler.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { entry } from '../../../src/core/types/ids.js';
import { disk } from '../../../src/journal/storage.js';
import { Snapshots } from '../../../src/snapshots/snapshots.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('SpareDraft', () => {
  const directory = useTempDirectory();

  it('does not wait for a save, which only the restart of an application in doubt may end', async () => {
    const log = (): void => undefined;
    const state = { learner: { skips: [], first: 0 } } as unknown as AgentState;
    const randomSuffix = (): string => randomBytes(4).toString('hex');
    const snapshots = await Snapshots.open({ storage: disk, directory: directory(), randomSuffix, log });
    const options = { state, snapshots, journal: { bytesSince: () => 1 }, log_bytes: 1, random: () => 0 };
    const scheduler = new SnapshotScheduler(options as unknown as SnapshotSchedulerOptions);
    const drafts = new Drafts(state, snapshots, scheduler);
    const spare = new SpareDraft({ state, snapshots: { drafts, newest: 0 }, log } as unknown as AuditParts);
    await drafts.prepare();
    const draft = await drafts.save(entry(10), (file) => writeFile(file, 'state').then(() => ({ open: [] })));
    await spare.keep(draft as unknown as AuditDraft);
    expect(existsSync(draft.app_file)).to.equal(true);

    void scheduler.exclusively(() => new Promise(() => undefined));
    expect(await spare.retain()).to.equal(undefined);
    expect(existsSync(draft.app_file)).to.equal(false);
  });
});
