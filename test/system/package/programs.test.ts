import { readdirSync } from 'node:fs';
import type { RealProgram } from './programs/program.js';
import { describePrograms } from './programs/runner.js';

/** Runs each program of the directory "programs". Select one with `--grep 'image of NAME'`. */

const SUPPORT = new Set(['client.ts', 'program.ts', 'runner.ts']);

const programs = new Map<string, RealProgram>();
for (const file of readdirSync('test/system/package/programs').filter((name) => !SUPPORT.has(name))) {
  const name = file.replace(/\.ts$/, '');
  const module = (await import(`./programs/${name}.js`)) as { default: RealProgram };
  programs.set(name, module.default);
}

describePrograms(programs);
