import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { IgnoreRules, journalPatterns } from '../../../src/keep/fs/ignore.js';
import { KeptDirectory, type KeptDirectoryOptions } from '../../../src/keep/program/files/kept-directory.js';
import { describeWithReleases, releaseDirectory } from '../../support/releases.js';
import { usePair } from './support.js';
import { loggedPattern } from '../../../src/keep/legacy/logged-patterns.js';

function ignored(patterns: string[], paths: string[], is_directory = false): string[] {
  const rules = new IgnoreRules(patterns.map(loggedPattern));
  return paths.filter((path) => rules.matches(path, () => is_directory));
}

describe('keep, directory: patterns that match SQLite journals', () => {
  const newPair = usePair();
  const JOURNALS = ['a/app.db-wal', 'a/app.db-journal', 'a/app.db-mj0A1B2C93D'];

  for (const pattern of ['*.db-*', '*-wal', '*l', 'app.db?*', '/a/*-*', '**/app.db-???', 'a/**-journal']) {
    it(`spare the journals of a replicated database: ${pattern}`, () => {
      expect(ignored([pattern], JOURNALS)).to.deep.equal([]);
    });
  }

  it('ignore everything else that they match', () => {
    expect(ignored(['*.db-*', '*.db'], JOURNALS)).to.deep.equal(JOURNALS);
    expect(ignored(['*.db-*'], ['app.db', 'app.db-old'])).to.deep.equal(['app.db-old']);
    expect(ignored(['*-journal'], ['systemd-journal'], true)).to.have.length(1);
    expect(ignored(['*-wal'], ['-wal', 'a/-wal'])).to.have.length(2);
    for (const pattern of ['a/**', '/a/*', '*.db*', 'app*', '*']) {
      expect(ignored([pattern], [...JOURNALS, 'a/app-wal']), pattern).to.include.members(JOURNALS);
    }
  });

  it('are the only ones whose logged form differs from that of 0.4.0', () => {
    const patterns = ['log/**', '/x/*', '*.log', '*.log.*', 'tmp*', '*.db*', 'cache', '*-wal/', '**/ü'];
    expect(patterns.map(loggedPattern)).to.deep.equal(patterns);
  });

  it('cause one warning, unless the databases are ignored too or the match is accidental', () => {
    expect(journalPatterns(['*.db', '*.db-*', 'cache-*', 'log/**'])).to.deep.equal([]);
    const { path, replica_dir: directory } = newPair().primary;
    const logged: string[] = [];
    const log = (_level: string, code: string): unknown => logged.push(code);
    const options = { path, replica_dir: directory, patterns: ['*.sqlite3-*'], log };
    const node = new KeptDirectory(options as unknown as KeptDirectoryOptions);
    expect([node.check(), node.check(), logged]).to.deep.equal([undefined, undefined, ['keep-ignore']]);
  });

  it('keep the WAL that a primary of 0.4.0 has ignored, and replicate it after the upgrade', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    primary.ignore = ['*.db-*'];
    for (const name of ['app.db', 'app.db-wal', 'app.db-old']) fs.writeFileSync(primary.at(name), name);
    await pair.promote();
    expect(await pair.replicated()).to.have.keys('', '/app.db');
    primary.ignore = primary.ignore.map(loggedPattern);
    await pair.promote();
    await pair.replicated();
    expect(fs.readdirSync(replica.path)).to.have.members(['app.db', 'app.db-wal']);
  });

  it('leave no outdated WAL next to a database that a primary of 0.4.0 has changed', async () => {
    const pair = newPair();
    const [first, second] = pair.machines;
    [first.ignore, second.ignore] = [[loggedPattern('*.db-*')], ['*.db-*']];
    for (const name of ['app.db', 'app.db-wal']) fs.writeFileSync(first.at(name), name);
    await pair.promote();
    await pair.cut();
    await pair.promote(second);
    fs.writeFileSync(second.at('app.db'), 'checkpointed');
    expect(await pair.replicated()).to.have.keys('', '/app.db');
  });

  describeWithReleases('on a replica of 0.4.0', () => {
    it('match no journal', async () => {
      const module = join(await releaseDirectory('0.4.0'), 'dist/src/keep/files/ignore.js');
      const released = (await import(module)) as { IgnoreRules: typeof IgnoreRules };
      const rules = new released.IgnoreRules(['*.db-*', '/a/*-wal'].map(loggedPattern));
      expect(JOURNALS.filter((path) => rules.matches(path, () => false))).to.deep.equal([]);
    }).timeout(600_000);
  });
});
