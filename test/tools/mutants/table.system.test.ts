import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { instrument, INSTRUMENTED_FILES } from '../../../tools/mutants/instrument.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import { PROJECT } from '../../support/project.js';

const QUORUM = 'src/core/types/quorum.ts';

const read = (file: string): string => readFileSync(`${PROJECT}${file}`, 'utf8');

describe('the table of mutants', () => {
  it('still applies after the source is reformatted', () => {
    expect(instrument(QUORUM, read(QUORUM).replaceAll(' ', '\n  '))).to.include('mutants.quorum_one_short');
  });

  it('refuses to enable a mutant in the clean code', () => {
    expect(() => withMutant('quorum_one_short', () => 0)).to.throw('this code is not instrumented');
  });

  it('produces code that passes the type check', () => {
    const copy = mkdtempSync(`${tmpdir()}/paxosd-mutants-`);
    try {
      for (const path of ['src', 'tools/mutants', 'schema', 'package.json']) {
        cpSync(`${PROJECT}${path}`, `${copy}/${path}`, { recursive: true });
      }
      symlinkSync(`${PROJECT}node_modules`, `${copy}/node_modules`);
      for (const file of INSTRUMENTED_FILES) writeFileSync(`${copy}/${file}`, instrument(file, read(file)));
      const config = {
        extends: `${PROJECT}tsconfig.json`,
        compilerOptions: {
          rootDir: '.',
          noEmit: true,
          incremental: false,
          tsBuildInfoFile: null,
          declaration: false,
        },
        include: [...INSTRUMENTED_FILES],
      };
      writeFileSync(`${copy}/tsconfig.json`, JSON.stringify(config));
      const compiler = `${PROJECT}node_modules/typescript/bin/tsc`;
      const { status, stdout } = spawnSync(process.execPath, [compiler], { cwd: copy, encoding: 'utf8' });
      expect(status, `update the rows of tools/mutants for these lines:\n${stdout}`).to.equal(0);
    } finally {
      rmSync(copy, { recursive: true });
    }
  });
});
