import { expect } from 'chai';
import { PROJECT, runToEnd } from './process.js';

export interface DeclaredTest {
  readonly title: string;
  /** The absolute path of the compiled file. */
  readonly file: string;
}

/** Lists the tests in compiled files or patterns without running them, including the slow and the skipped ones. */
export async function declaredTests(specs: readonly string[]): Promise<DeclaredTest[]> {
  const words = ['--no-config', '--dry-run', '--reporter', 'json', ...specs];
  const mocha = `${PROJECT}node_modules/mocha/bin/mocha.js`;
  const { code, stdout, stderr } = await runToEnd([process.execPath, mocha, ...words], {
    env: { FAULTS: 'every' },
  });
  expect(code, stderr).to.equal(0);
  return (JSON.parse(stdout) as { tests: DeclaredTest[] }).tests;
}
