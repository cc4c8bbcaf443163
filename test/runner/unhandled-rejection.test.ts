import { expect } from 'chai';
import { spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../support/project.js';
import { useTempDirectory } from '../support/temp-directory.js';

const MOCHA = join(PROJECT, 'node_modules/mocha/bin/mocha.js');

describe('a rejected promise in a test', () => {
  const directory = useTempDirectory();

  /** Runs one test with the project's configuration of Mocha. The test outlasts the microtasks of `statement`. */
  function runTest(statement: string, ...options: string[]): SpawnSyncReturns<string> {
    const file = join(directory(), 'rejection.cjs');
    writeFileSync(file, `it('rejects', (done) => { ${statement}; setImmediate(done); });`);
    return spawnSync(process.execPath, [MOCHA, ...options, file], { cwd: PROJECT, encoding: 'utf8' });
  }

  for (const [mode, options] of [
    ['serial', []],
    ['parallel', ['--parallel', '--jobs', '2']],
  ] as const) {
    it(`fails a ${mode} run if it is unhandled`, () => {
      const { status, stdout } = runTest("Promise.reject(new Error('planted'))", ...options);
      expect(stdout).to.include('unhandled rejection: Error: planted');
      expect(status).to.be.above(0);
    });
  }

  it('does not fail the run if it is handled', () => {
    const { status, stdout } = runTest("Promise.reject(new Error('planted')).catch(() => {})");
    expect(stdout).to.include('1 passing');
    expect(status).to.equal(0);
  });
});
