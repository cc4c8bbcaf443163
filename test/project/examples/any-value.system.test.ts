/** Sends unusual values to every application of the pages, the examples and the SDKs, also across a snapshot. */
import { join } from 'node:path';
import { expect } from 'chai';
import { appSuite } from '../../../tools/conform/apps/suite.js';
import { run } from '../../../tools/conform/run.js';
import { PROJECT } from '../../support/project.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { LONG_TIMEOUT_MS } from '../../tools/conform/support.js';
import { LANGUAGES, PYTHON } from '../clients/languages.js';
import { BUILD_TIMEOUT_MS } from '../clients/native.js';
import {
  createWorkingDirectory,
  EXAMPLES,
  FENCES,
  json,
  PAGE_APPLICATIONS,
  PAGE_SAMPLES,
} from './published.js';

describe('every published application survives any value', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  const directory = useTempDirectory();

  /** Each check has its own working directory, because an application may keep a database there. */
  async function expectSurvives(
    build: (directory: string) => readonly string[],
    values: readonly string[],
  ): Promise<void> {
    for (const check of ['any-value', 'snapshot-any-value']) {
      const cwd = join(directory(), check);
      const environment = createWorkingDirectory(cwd);
      const suite = appSuite({
        command: [...environment, ...build(cwd)],
        values,
        timeout_ms: LONG_TIMEOUT_MS,
      });
      const [{ outcome, why, transcript } = { transcript: [] }] = await run(suite, {
        only: [check],
        jobs: 1,
      });
      if (why?.includes('did not declare `saves`') === true) return;
      expect(outcome, `${check}: ${why}\n${transcript.slice(-12).join('\n')}`).to.equal('kept');
    }
  }

  it('finds the applications of each language in the pages', () => {
    const found = new Set(PAGE_APPLICATIONS.map(({ fence }) => fence));
    expect([...found]).to.have.members(Object.values(FENCES));
  });

  for (const { title, source, fence } of PAGE_APPLICATIONS) {
    const declare = fence.is_compiled === true ? itSlowUnless : itUnless;
    const programs = source.includes('jq ') ? [...fence.programs, 'jq'] : fence.programs;
    declare(lacksPrograms(...programs))(title, () =>
      expectSurvives((cwd) => fence.build(source, cwd), PAGE_SAMPLES),
    );
  }

  for (const [name, { command, samples }] of Object.entries(EXAMPLES)) {
    itUnless(lacksPrograms(command[0]!))(`examples/${name}`, () => expectSurvives(() => command, samples));
  }

  for (const language of LANGUAGES) {
    for (const program of ['kvapp', 'printapp'] as const) {
      const declare = language === PYTHON ? itUnless : itSlowUnless;
      declare(language.missing)(`${program} in ${language.name}`, () => {
        // The paths in the commands are relative to the project.
        const command = ['env', '-C', PROJECT, ...language.command(program)];
        return expectSurvives(
          () => command,
          json({ op: 'put', key: 'k', value: 'v' }, { op: 'get', key: 'k' }),
        );
      });
    }
  }
});
