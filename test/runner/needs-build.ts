/** Decides whether a test file can run from its source, which saves the build. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PROJECT } from '../support/project.js';

/** The ways in which a module starts or loads compiled code. The validators and native modules rarely change. */
const USES_BUILD = /['`}/]dist\/|'#(entry|replica|journal-opener|sqlite-reader|tools)|new Worker\(|\bfork\(/;

/** Imports of types are erased. */
const RELATIVE_IMPORT = /^(?:import|export) (?!type )[^;]*?'(\.[^']+)\.js';$/gm;

/** `file` is relative to the project. */
export function needsBuild(file: string): boolean {
  if (!existsSync(join(PROJECT, 'dist/checks.cjs'))) return true;
  const modules = new Set([join(PROJECT, file)]);
  for (const module of modules) {
    const text = readFileSync(module, 'utf8');
    if (USES_BUILD.test(text)) return true;
    for (const [, path] of text.matchAll(RELATIVE_IMPORT)) modules.add(join(dirname(module), `${path}.ts`));
  }
  return false;
}
