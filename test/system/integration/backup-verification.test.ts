import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { Archive } from '../../../src/backup/continuous/archive.js';
import { readCatalog } from '../../../src/backup/continuous/restore-point.js';
import { getManifest } from '../../../src/backup/continuous/snapshot-files.js';
import { verify } from '../../../src/backup/continuous/verify.js';
import { describeError } from '../../../src/common/errors.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { backupOf, installNotes, post } from '../../backup/continuous/support.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';

/** Advances the clock of a node by slightly more than `days`, but not the clocks of its children. */
const clock = (days: number): string => `delete process.env.NODE_OPTIONS;
const { now } = Date;
Date.now = () => now() + ${days * 1.1 * DAY_MS};`;

describe('the daily verification of a backup', function () {
  this.timeout(2 * TEST_TIMEOUT_MS);
  const clusters = useClusters();

  itSlow('compares a replayed directory with the next snapshot, and needs free space', async () => {
    const env = { NODE_OPTIONS: '' };
    const cluster = await clusters({ nodes: 1, starting: [], env });
    const node = cluster.nodes[0]!;
    const path = (name: string): string => join(cluster.directory, name);
    env.NODE_OPTIONS = `--require ${path('clock.cjs')}`;
    const notes = await installNotes(cluster, 'kept');
    for (let day = 0; day < 3; day++) {
      await writeFile(path('clock.cjs'), clock(day));
      await node.start(...notes.flags, '--backup-to', path('store'));
      await eventually('a write', () => post(notes.url, `first${day}`));
      await writeFile(path(`kept/new${day}`), randomBytes(2 << 20));
      await writeFile(path('kept/growing'), randomBytes(5000), { flag: 'a' });
      await symlink('data.db', path(`kept/link${day}`));
      if (day > 0) await rename(path(`kept/new${day - 1}`), path('kept/old'));
      if (day > 0) await rm(path(`kept/link${day - 1}`));
      await eventually('a write', () => post(notes.url, `second${day}`));
      const { problems } = await backupOf(
        node,
        `the verification of day ${day}`,
        (one) => (one.verified_at_ms ?? 0) > Date.now() + (day - 0.5) * DAY_MS || one.problems.length > 0,
      );
      expect(problems).to.deep.equal([]);
      await node.process.end('SIGTERM');
    }

    const archive = await Archive.open(path('store'), undefined);
    const { histories } = await readCatalog(archive);
    const history = histories[0]!;
    const [, base, newest] = history.bases;
    expect([histories.length, history.bases.length]).to.deep.equal([1, 3]);
    expect(history.timeline.verified.map(({ entry }) => entry)).to.deep.equal([0, 0, base!.entry]);

    const manifest = await getManifest(archive, newest!.key!);
    const chunks = manifest.chunks.map((chunk) => ({ ...chunk, sha256: '0'.repeat(64) }));
    await archive.putJson(newest!.key!, { ...manifest, chunks });
    const options = { history, base: base!, directory: path('verify'), has_program: true };
    expect(await verify(archive, options).catch(describeError)).to.include('differs from the result');

    const own = await getManifest(archive, base!.key!);
    const huge_chunks = own.chunks.map((chunk) => ({ ...chunk, bytes: 2 ** 48 }));
    await archive.putJson(base!.key!, { ...own, chunks: huge_chunks });
    expect(await verify(archive, options).catch(describeError)).to.include('MiB more free space');
  });
});
