import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { urlOf } from '../support/project.js';
import { useTempDirectory } from '../support/temp-directory.js';

/** The entry points of the processes that a node starts. */
const ENTRY_POINTS = readdirSync(urlOf('src'), { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('main.ts') && !path.startsWith('cli/'))
  .map((path) => path.replace(/\.ts$/, '.js'));

/** Prints the first limit on the growth of the heap, and exits. */
const OBSERVER = `
  import { writeSync } from 'node:fs';
  import { syncBuiltinESMExports } from 'node:module';
  import v8 from 'node:v8';
  v8.setFlagsFromString = (flag) => {
    if (!flag.startsWith('--heap-growing-percent')) return;
    writeSync(1, flag);
    process.exit(0);
  };
  syncBuiltinESMExports();
`;

describe('the child processes of a node', () => {
  const directory = useTempDirectory();

  it('include the uploader and the replica process', () => {
    expect(ENTRY_POINTS).to.include.members(['backup/continuous/main.js', 'keep/replica/main.js']);
  });

  for (const path of ENTRY_POINTS) {
    it(`limit their memory before any work: ${path}`, () => {
      const observer = `data:text/javascript,${encodeURIComponent(OBSERVER)}`;
      const args = ['--import', observer, fileURLToPath(urlOf(`dist/src/${path}`)), directory()];
      const { stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
      expect(stdout).to.equal('--heap-growing-percent=30');
    });
  }
});
