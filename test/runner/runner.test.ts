import { expect } from 'chai';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT, runToEnd } from '../support/process.js';
import { reasonIn } from '../support/skipping.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { needsBuild } from './needs-build.js';
import { allTestFiles, filesOfPart, GROUPS, partOf, selectFiles, sourcePath } from './parts.js';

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
      'smoke',
      'support',
      'README.md',
      'testing.md',
    ];
    expect(readdirSync(`${PROJECT}test`).filter((name) => !allowed.includes(name))).to.deep.equal([]);
  });

  it('takes the part from the suffix, or from the directory of the whole system', () => {
    const names = ['keep/proxy/peers.system', 'system/faults/disks', 'keep/system', 'systemd/unit'];
    expect(names.map(partOf).join(' ')).to.equal('system system quick quick');
  });

  it('selects the mirror of a source file or directory', () => {
    expect(selectFiles(['src/core/types/quorum.ts'])).to.eql(['core/types/quorum']);
    expect(selectFiles(['src/net/log/fetch-log.ts'])).to.eql(['net/log/fetch-log.system']);
    expect(selectFiles(['src/core/types'])).to.include('core/types/round');
    expect(() => selectFiles(['src/index.ts'])).to.throw('has no test of its own');
  });

  it('runs a test from source only if it uses no compiled code', () => {
    const files = ['wire/codec/codec', 'smoke/failover', 'core/convergence'].map(sourcePath);
    expect(files.map(needsBuild)).to.eql([false, true, true]);
  });

  it('selects a directory or a file of the source or the build, once', () => {
    const files = ['test/runner/runner.test.ts', 'dist/test/runner/runner.test.js'];
    for (const path of files) expect(selectFiles([path])).to.deep.equal(['runner/runner']);
    expect(selectFiles(['test/runner', ...files])).to.deep.equal([
      'runner/runner',
      'runner/seeded.system',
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
