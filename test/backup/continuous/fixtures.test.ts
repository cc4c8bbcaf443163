import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { paxosd, PROJECT, runToEnd } from '../../support/process.js';
import { notesIn, succeed } from './support.js';

const FIXTURES = `${PROJECT}test/backup/fixtures`;

describe('continuous backups of each release (make-fixture.ts)', () => {
  let folder: string;
  beforeEach(async () => (folder = await mkdtemp(join(tmpdir(), 'paxosd-fixture-'))));
  afterEach(() => rm(folder, { recursive: true }));

  for (const name of readdirSync(FIXTURES))
    it(`restores ${name} to a past time, and never overwrites the result`, async () => {
      await runToEnd(['tar', '-xzf', join(FIXTURES, name), '-C', folder]);
      const expected = JSON.parse(await readFile(join(folder, 'expected.json'), 'utf8')) as {
        at: string;
        notes: string[];
      };
      const is_directory = name.includes('directory');
      const target = join(folder, 'restored');
      const words = [
        'restore',
        join(folder, 'store'),
        '--backup-key',
        join(folder, 'key'),
        '--at',
        expected.at,
        is_directory ? '--directory' : '--database',
        target,
      ];
      await succeed(...words);
      expect(await notesIn(is_directory ? join(target, 'data.db') : target)).to.deep.equal(expected.notes);
      expect((await runToEnd(paxosd(...words))).stderr).to.include(
        `${target} ${is_directory ? 'is not empty' : 'exists'}`,
      );
    });
});
