import { expect } from 'chai';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { Scenario } from '../../tools/lab/scenario.js';
import { PROJECT } from '../support/project.js';
import { itWithMutants, loadMutantTests } from '../support/mutants.js';

/**
 * Runs the scenarios beside this file: each is a text of prose, commands (`> …`) and, indented under each command, what
 * it brought about. `REWRITE=1` writes down what happens now; read the difference before you keep it.
 */

const FOLDERS = {
  scenarios: `${PROJECT}test/scenarios`,
  // What the laboratory tells, with what becomes of it.
  'lessons of the laboratory': `${PROJECT}tools/lab/page/lessons`,
};

/** The text as it would read if everything under each command were written down afresh. */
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
      const what = error instanceof Error ? error.message : String(error);
      throw new Error(`line ${index + 1}, "${line}": ${what}`, { cause: error });
    }
  }
  return lines.join('\n');
}

for (const [title, folder] of Object.entries(FOLDERS))
  describe(title, () => {
    const names = readdirSync(folder).filter((name) => name.endsWith('.txt'));

    it('are there', () => {
      expect(names).to.not.be.empty;
    });

    for (const name of names) {
      const file = join(folder, name);
      const text = readFileSync(file, 'utf8');
      const declare = text.includes('> mistake ') ? itWithMutants : it;
      declare(name.replace(/\.txt$/, '').replaceAll('-', ' '), () => {
        const replayed = replay(text);
        if (process.env['REWRITE'] !== undefined && replayed !== text) writeFileSync(file, replayed);
        else expect(replayed).to.equal(text);
      });
    }
  });

await loadMutantTests(import.meta.url);
