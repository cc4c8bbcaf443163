import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkKeepFlags } from '../../../src/cli/arguments/keep-flags.js';
import { IgnoreRules } from '../../../src/keep/fs/ignore.js';
import { KeptDirectory, type KeptDirectoryOptions } from '../../../src/keep/program/files/kept-directory.js';
import { PAXOSD, runToEnd } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';

describe('cli: --keep-ignore', () => {
  const top = useTempDirectory('suite');

  const check = (keep: string, value: string) => (): void =>
    checkKeepFlags({ keep: [join(top(), keep)], keepIgnore: [value], run: 'true', front: [] });
  const directoryWith = (...patterns: string[]): KeptDirectory =>
    new KeptDirectory({
      path: top(),
      replica_dir: '/missing/kept',
      patterns,
    } as unknown as KeptDirectoryOptions);

  for (const [value, cause] of [
    ['!orders.log', 'negation'],
    ['*.py[cod]', 'character classes'],
    ['*.{log,tmp}', 'alternatives'],
    ['cache/\ntmp/\n', 'line break'],
    ['cache/\r', 'line break'],
    ['cache/, tmp/', 'several patterns'],
    ['cache/ tmp/', 'several patterns'],
    ['*.log *.tmp', 'several patterns'],
    ['cache # rebuilt', 'comment'],
    ['cache ', 'space'],
    ["'*.log'", 'quotes'],
    ['~/cache', 'not expanded'],
    ['.*\\.log', 'backslash'],
    ['a\\*', 'backslash'],
    ['', 'empty'],
  ] as const) {
    it(`refuses ${JSON.stringify(value)}`, () => expect(check('data/', value)).to.throw(cause));
  }

  it('accepts ordinary patterns', () => {
    for (const value of ['log/**', '*.pyc', '/a b/c d', 'Copy of *', '~*', 'a!b', '../x', 'ü#?', '{x}']) {
      check('data/', value)();
    }
  });

  it('matches escaped characters literally, in the form that 0.4.0 has logged', () => {
    const values = ['\\!a', '\\[id\\]', 'a\\,b', 'c\\\\d'];
    for (const value of values) check('data/', value)();
    const { patterns } = directoryWith(...values);
    expect(patterns).to.deep.equal(['!a', '[id]', 'a,b', 'c\\d']);
    const rules = new IgnoreRules(patterns);
    expect([...patterns, 'a', 'i'].filter((name) => rules.matches(name, () => false))).to.deep.equal(
      patterns,
    );
  });

  it('rejects an invalid pattern with the same error in start, cluster and config check', async () => {
    const [keep, file] = [join(top(), 'data/'), join(top(), 'node.yaml')];
    writeFileSync(file, `data-dir: a\nrun: sleep 1\nkeep: ${keep}\nfront: 1=2\nkeep-ignore: ['!a']\n`);
    const flags = ['--data-dir', join(top(), 'node'), '--run', 'sleep 1', '--keep', keep, '--front', '1=2'];
    for (const args of [
      ['start', ...flags, '--keep-ignore', '!a'],
      ['cluster', '--nodes', '1', '--base-port', '7001', ...flags, '--keep-ignore', '!a'],
      ['config', 'check', file],
    ]) {
      const { code, stderr } = await runToEnd([process.execPath, PAXOSD, ...args]);
      expect(stderr).to.include('keep-ignore: "!a" starts with "!"');
      expect(code).to.equal(2);
    }
  }).timeout(60_000);
});
