import { globSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'chai';
import { GROUP_NAMES } from '../../../bench/interfaces/groups.js';
import { SILENT } from '../../../bench/progress.js';
import { runBench } from '../../../bench/run.js';
import { TINY } from '../../../bench/scale.js';
import { itSlow } from '../../support/depth.js';
import { isOnPath, PROJECT } from '../../support/process.js';
import { describeUnless, lacks } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { runTool, RUST } from '../clients/native.js';
import { tables } from '../docs/markdown.js';

const CLIENTS = `${PROJECT}bench/interfaces/clients`;
const missing = (...tools: string[]) => tools.map((tool) => lacks(tool, isOnPath(tool))).find(Boolean);

describe('the benchmark of interfaces', function () {
  // A first run also compiles etcd.
  this.timeout(900_000);
  const directory = useTempDirectory();

  describeUnless(missing('cargo', 'cargo-fmt', 'cargo-clippy'))('in Rust', () => {
    it('passes rustfmt and clippy', () => {
      runTool(RUST, ['fmt', '--check'], `${CLIENTS}/rust`);
      runTool(RUST, ['clippy', '--quiet', '--locked', '--', '-D', 'warnings'], `${CLIENTS}/rust`);
    });
  });

  describeUnless(missing('javac'))('in Java', () => {
    it('compiles without warnings', () => {
      const library = globSync(`${PROJECT}clients/java/src/main/java/paxosd/**/*.java`);
      execFileSync('javac', [
        '-Xlint:all',
        '-Werror',
        '-d',
        directory(),
        ...library,
        `${CLIENTS}/ClosedLoop.java`,
      ]);
    });
  });

  describeUnless(missing('go', 'cargo', 'javac', 'python3'))('with all languages', () => {
    itSlow('reports a rate and a ratio in every row', async () => {
      const path = await runBench({
        scale: TINY,
        only: ['interfaces'],
        peers: [],
        data_dir: join(directory(), 'data'),
        out_dir: join(directory(), 'out'),
        profile: false,
        command: 'bench',
        startProgress: () => SILENT,
      });
      // The first two tables describe the machine.
      const groups = tables(await readFile(path, 'utf8')).slice(2);
      expect(groups).to.have.length(GROUP_NAMES.length);
      for (const [, , , rate, ratios] of groups.flatMap((table) => table.slice(2))) {
        expect(rate).to.match(/^[\d,.]*[1-9]/);
        expect(ratios).to.match(/^\d+\.\d\d of /);
      }
    });
  });
});
