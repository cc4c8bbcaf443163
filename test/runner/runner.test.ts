import { expect } from 'chai';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT, runToEnd } from '../support/process.js';
import { reasonIn } from '../support/skipping.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { allTestFiles, filesOfPart, GROUPS, isWithin, partOf, PARTS, selectFiles } from './parts.js';

describe('the test runner', () => {
  it('puts every test file in exactly one part', () => {
    expect(allTestFiles()).to.include.members(['runner/runner', 'system/faults/disks']);
    expect([...filesOfPart('quick'), ...filesOfPart('system')].sort()).to.deep.equal(allTestFiles().sort());
  });

  it('has no directory at the top of test except the mirrors of src, the groups and its own', () => {
    const allowed = [
      ...readdirSync(`${PROJECT}src`),
      ...GROUPS,
      'runner',
      'support',
      'README.md',
      'testing.md',
    ];
    expect(readdirSync(`${PROJECT}test`).filter((name) => !allowed.includes(name))).to.deep.equal([]);
  });

  it('takes the part of the longest matching path, or else the quick one', () => {
    const parts = { keep: 'system', 'keep/proxy': 'quick', 'keep/proxy/peers': 'system' } as const;
    const names = ['keep/model', 'keep/proxy/http', 'keep/proxy/peers', 'keep/proxy-flags', 'keeper/new'];
    expect(names.map((name) => partOf(name, parts)).join(' ')).to.equal('system quick system system quick');
  });

  it('lists only paths that contain a test file', () => {
    const names = allTestFiles();
    const stale = Object.keys(PARTS).filter((path) => !names.some((name) => isWithin(name, path)));
    expect(stale).to.deep.equal([]);
  });

  it('selects a directory or a file of the source or the build, once', () => {
    const files = ['test/runner/runner.test.ts', 'dist/test/runner/runner.test.js'];
    for (const path of files) expect(selectFiles([path])).to.deep.equal(['runner/runner']);
    expect(selectFiles(['test/runner', ...files])).to.deep.equal([
      'runner/runner',
      'runner/seeded',
      'runner/unhandled-rejection',
    ]);
    expect(() => selectFiles(['test/runner', 'test/run'])).to.throw('"test/run" is not a test file');
  });

  it('names the omitted tests after a selection, and fails if Mocha does', async () => {
    const command = [
      process.execPath,
      'dist/test/runner/main.js',
      'unit',
      'test/project/codebase/bundle.test.ts',
    ];
    const env = { INIT_CWD: PROJECT, FAULTS: undefined };
    const passed = await runToEnd(command, { env });
    expect(passed.code, passed.stderr).to.equal(0);
    expect(passed.stdout).to.include('npm run test:faults -- test/project/codebase/bundle.test.ts');
    const failed = await runToEnd([...command, '--require', './missing.js'], { env });
    expect(failed.code).to.equal(1);
  });
});

describe('a slow test', () => {
  const directory = useTempDirectory();

  it('is counted once when it is omitted, even if a test loads its file in another process', async () => {
    const file = join(directory(), 'slow.mjs');
    writeFileSync(
      file,
      `import { execFileSync } from 'node:child_process';
      import { itSlow, slowRows } from '${PROJECT}dist/test/support/depth.js';
      import { itSlowUnless } from '${PROJECT}dist/test/support/skipping.js';
      itSlow('same title', () => {});
      itSlowUnless('reason')('same title', () => {});
      slowRows({ first: 1, second: 2 });
      globalThis.it?.('loads the file', () => void execFileSync(process.execPath, ['${file}']));`,
    );
    const command = [
      process.execPath,
      'dist/test/runner/main.js',
      'unit',
      'test/project/codebase/patterns.test.ts',
    ];
    const env = { INIT_CWD: PROJECT, FAULTS: undefined };
    const options = ['--spec', file, '--parallel', '--jobs', '2'];
    const { code, stdout } = await runToEnd([...command, ...options], { env });
    expect(code, stdout).to.equal(0);
    expect(stdout).to.include('loads the file').and.include(' 4 slow tests of these files');
  });
});

describe('a skipped test', () => {
  const directory = useTempDirectory();

  it('has the reason in its title, wherever it is skipped', async () => {
    const file = join(directory(), 'skips.mjs');
    writeFileSync(
      file,
      `import { describeUnless, itUnless, lacksPrograms, skipIf } from '${PROJECT}dist/test/support/skipping.js';
      const fail = () => { throw new Error('not skipped'); };
      itUnless(lacksPrograms('sh'))('runs', function () { skipIf(this, undefined); });
      itUnless(lacksPrograms('sh', 'no-such-program'))('test', fail);
      describeUnless('suite')('suite', () => it('test', fail));
      it('test', function () { skipIf(this, 'body (nested)'); fail(); });
      for (const hook of ['before', 'beforeEach']) {
        describe('suite', () => {
          globalThis[hook](function () { skipIf(this, hook); });
          describe('inner', () => it('test', fail));
          it('test', fail);
        });
      }`,
    );
    const mocha = [process.execPath, 'node_modules/mocha/bin/mocha.js', '--no-config', '--reporter', 'json'];
    const { code, stdout } = await runToEnd([...mocha, file]);
    expect(code, stdout).to.equal(0);
    const { passes, pending } = JSON.parse(stdout) as Record<'passes' | 'pending', { fullTitle: string }[]>;
    expect(passes.map(({ fullTitle }) => fullTitle)).to.deep.equal(['runs']);
    expect([...new Set(pending.map(({ fullTitle }) => reasonIn(fullTitle)))]).to.have.members([
      'needs no-such-program',
      'suite',
      'body (nested)',
      'before',
      'beforeEach',
    ]);
  });
});
