import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { TEST_TIMEOUT_MS } from '../../../support/cluster-hooks.js';
import { PROJECT, runToEnd } from '../../../support/process.js';
import { itUnless, lacksPrograms } from '../../../support/skipping.js';
import { useTempDirectory } from '../../../support/temp-directory.js';
import { codeBlocks, readText } from '../../docs/markdown.js';
import { createWorkingDirectory } from '../../examples/published.js';

describe('TestDriver in a program', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const directory = useTempDirectory();
  const itWithPython = itUnless(lacksPrograms('python3'));

  async function expectSuccess(...command: string[]): Promise<void> {
    const { code, stderr } = await runToEnd([...createWorkingDirectory(directory()), ...command]);
    expect(code, stderr).to.equal(0);
  }

  /** Writes the reference's application and its test. */
  function writeExamples(language: string, extension: string): void {
    const [app = '', test = ''] = codeBlocks(readText('docs/reference/sqlite-adapter.md'), language);
    expect(test).to.include('TestDriver');
    writeFileSync(join(directory(), `words.${extension}`), app);
    writeFileSync(join(directory(), `check.${extension}`), test);
  }

  itWithPython('passes its cases in Python', () =>
    expectSuccess('python3', `${PROJECT}test/project/clients/sqlite/test_driver.py`),
  );

  itWithPython('runs the Python example of the reference', () => {
    writeExamples('python', 'py');
    return expectSuccess('python3', 'check.py');
  });

  it('runs the JavaScript example of the reference', () => {
    writeExamples('js', 'js');
    return expectSuccess(process.execPath, 'check.js');
  });
});
