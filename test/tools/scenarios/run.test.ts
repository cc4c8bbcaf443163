import { expect } from 'chai';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { Scenario } from '../../../tools/lab/scenario.js';
import { PROJECT } from '../../support/project.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

/**
 * Runs the scenarios in this directory. Each has prose, commands (`> …`), and the indented result of each command.
 * `REWRITE=1` regenerates the results. Review the diff before committing it.
 */

const DIRECTORIES = {
  scenarios: `${PROJECT}test/tools/scenarios`,
  // The lessons that the laboratory shows, with their results.
  'lessons of the laboratory': `${PROJECT}tools/lab/page/lessons`,
};

/** Returns the scenario with all results regenerated. */
function replay(text: string): string {
  const scenario = new Scenario();
  const lines: string[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    if (line.startsWith('  ')) continue;
    lines.push(line);
    if (!line.startsWith('> ')) continue;
    try {
      lines.push(...scenario.run(line.slice(2)).map((shown) => `  ${shown}`));
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      throw new Error(`line ${index + 1}, "${line}": ${message}`, { cause: error });
    }
  }
  return lines.join('\n');
}

for (const [title, directory] of Object.entries(DIRECTORIES)) {
  describe(title, () => {
    const names = readdirSync(directory).filter((name) => name.endsWith('.txt'));

    it('finds at least one scenario', () => {
      expect(names).to.not.be.empty;
    });

    for (const name of names) {
      const file = join(directory, name);
      const text = readFileSync(file, 'utf8');
      const declare = text.includes('> mistake ') ? itWithMutants : it;
      declare(name.replace(/\.txt$/, '').replaceAll('-', ' '), () => {
        const replayed = replay(text);
        if (process.env['REWRITE'] !== undefined && replayed !== text) writeFileSync(file, replayed);
        else expect(replayed).to.equal(text);
      });
    }
  });
}

await loadMutantTests(import.meta.url);
