import { expect } from 'chai';
import { readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

import { Archive } from '../../../src/backup/continuous/archive.js';
import { readLog } from '../../../src/backup/continuous/history.js';
import { chooseRestorePoint, readCatalog } from '../../../src/backup/continuous/restore-point.js';
import { timeOfLine } from '../../../src/backup/continuous/segment.js';
import { paxosd, PROJECT, runToEnd } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { notesIn, succeed } from './support.js';

const FIXTURES = `${PROJECT}test/backup/fixtures`;

describe('continuous backups of each release (make-fixture.ts)', () => {
  const directory = useTempDirectory();

  for (const name of readdirSync(FIXTURES)) {
    it(`restores ${name} to a past time, and never overwrites the result`, async () => {
      await runToEnd(['tar', '-xzf', join(FIXTURES, name), '-C', directory()]);
      const expected = JSON.parse(await readFile(join(directory(), 'expected.json'), 'utf8')) as {
        at: string;
        notes: string[];
        large?: { text: string; count: number };
      };
      const is_directory = name.includes('directory');
      const target = join(directory(), 'restored');
      const words = [
        'restore',
        join(directory(), 'store'),
        '--backup-key',
        join(directory(), 'key'),
        '--at',
        expected.at,
        is_directory ? '--directory' : '--database',
        target,
      ];
      await succeed(...words);
      expect(await notesIn(is_directory ? join(target, 'data.db') : target)).to.deep.equal(expected.notes);
      if (expected.large !== undefined) {
        expect(await readFile(join(target, 'large'), 'utf8')).to.equal(
          expected.large.text.repeat(expected.large.count),
        );
      }
      expect((await runToEnd(paxosd(...words))).stderr).to.include(
        `${target} ${is_directory ? 'is not empty' : 'exists'}`,
      );
    });
  }

  for (const name of readdirSync(FIXTURES)) {
    it(`stops ${name} before the first timestamp after each of its times`, async () => {
      await runToEnd(['tar', '-xzf', join(FIXTURES, name), '-C', directory()]);
      const archive = await Archive.open(join(directory(), 'store'), join(directory(), 'key'));
      const catalog = await readCatalog(archive);
      const { history } = await chooseRestorePoint(archive, catalog, {});
      const base = history.bases[0]!;
      const times: number[] = [];
      for await (const { lines } of readLog(archive, history, base, history.end)) {
        times.push(...lines.map((line) => timeOfLine(line) ?? 0));
      }
      const later = times.filter((time_ms) => time_ms > base.time_ms);
      expect(later).to.not.be.empty;
      for (const at_ms of [base.time_ms, ...later.flatMap((time_ms) => [time_ms - 1, time_ms])]) {
        const next = times.findIndex((time_ms) => time_ms > at_ms);
        const { end } = await chooseRestorePoint(archive, catalog, { at_ms });
        expect(end).to.equal(next < 0 ? history.end : base.entry + next);
      }
    });
  }
});
