/** Copies the compiled code to `dist/instrumented`, with a switch for each mutant (tools/mutants/README.md). */
import { transformSync } from 'esbuild';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { instrument, INSTRUMENTED_FILES } from '../dist/tools/mutants/instrument.js';

const COPY = 'dist/instrumented';

for (const directory of ['src', 'tools', 'clients', 'bench', 'test']) {
  for (const name of readdirSync(`dist/${directory}`, { recursive: true })) {
    if (!name.endsWith('.js')) continue;
    mkdirSync(dirname(`${COPY}/${directory}/${name}`), { recursive: true });
    copyFileSync(`dist/${directory}/${name}`, `${COPY}/${directory}/${name}`);
  }
}

for (const file of [...INSTRUMENTED_FILES].filter(existsSync)) {
  const source = instrument(file, readFileSync(file, 'utf8'));
  const { code } = transformSync(source, { loader: 'ts', sourcefile: `${file} with tools/mutants` });
  writeFileSync(`${COPY}/${file.replace(/\.ts$/, '.js')}`, code);
}
