import { expect } from 'chai';
import { build } from 'esbuild';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { PROJECT, urlOf } from './project.js';

const HERE = urlOf('package.json').href;

/** A text that occurs exactly once in the sources, and its replacement. */
export type SourcePatch = readonly [right: string, wrong: string];

/**
 * Bundles files below `src` into one module with the patches applied, so that the product needs no switch to disable a
 * safeguard.
 */
export async function buildMutant<Modules>(
  files: readonly string[],
  changes: readonly SourcePatch[],
): Promise<Modules> {
  const found = changes.map(() => 0);
  const { outputFiles } = await build({
    stdin: {
      contents: files.map((file) => `export * from './src/${file}.ts';`).join('\n'),
      resolveDir: PROJECT,
    },
    bundle: true,
    write: false,
    format: 'esm',
    platform: 'node',
    // Resolve paths as if the module were stored in the project.
    define: { 'import.meta.url': JSON.stringify(HERE), __filename: JSON.stringify(HERE) },
    // CommonJS packages load Node.js modules with `require`.
    banner: {
      js: `import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(${JSON.stringify(HERE)});`,
    },
    plugins: [
      {
        name: 'changes',
        setup(building) {
          building.onLoad({ filter: /\/src\/[\w/-]+\.ts$/ }, async ({ path }) => {
            let contents = await readFile(path, 'utf8');
            for (const [index, [original, replacement]] of changes.entries()) {
              found[index]! += contents.split(original).length - 1;
              contents = contents.replace(original, () => replacement);
            }
            return { contents, loader: 'ts' };
          });
        },
      },
    ],
  });
  const lost = changes.filter((_, index) => found[index] !== 1).map(([original]) => original);
  if (lost.length > 0) throw new Error(`these patches do not match exactly once: ${lost.join('; ')}`);
  const text = Buffer.from(outputFiles[0]!.contents).toString('base64');
  return (await import(`data:text/javascript;base64,${text}`)) as Modules;
}

/** Expects a row in tools/mutants/README.md for each mutant. */
export function expectInTable(mutants: readonly string[]): void {
  const rows = readFileSync(urlOf('tools/mutants/README.md'), 'utf8').split('\n');
  const lost = mutants.filter((name) => !rows.some((row) => row.startsWith(`| \`${name}\` |`)));
  expect(lost).to.eql([]);
}
