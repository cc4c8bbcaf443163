import { expect } from 'chai';
import { build } from 'esbuild';
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { PROJECT, urlOf } from './project.js';

const HERE = urlOf('package.json').href;

/** A piece of the sources that stands there once, and what stands there instead. */
export type SourcePatch = readonly [right: string, wrong: string];

/**
 * Some files below `src` as one module, built from the sources with these changes. So what guards a cluster has no switch in it
 * by which it could be turned off.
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
    // What is looked up from there is found as if the module stood in the project.
    define: { 'import.meta.url': JSON.stringify(HERE), __filename: JSON.stringify(HERE) },
    // Packages of the older kind ask for Node's own modules by this.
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
  if (lost.length > 0) throw new Error(`not once in these sources: ${lost.join('; ')}`);
  const text = Buffer.from(outputFiles[0]!.contents).toString('base64');
  return (await import(`data:text/javascript;base64,${text}`)) as Modules;
}

/** That tools/mutants/README.md has a row for each of these mistakes. */
export function expectInTable(mutants: readonly string[]): void {
  const rows = readFileSync(urlOf('tools/mutants/README.md'), 'utf8').split('\n');
  const lost = mutants.filter((name) => !rows.some((row) => row.startsWith(`| \`${name}\` |`)));
  expect(lost).to.eql([]);
}
