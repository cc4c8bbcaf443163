/** Reads the measurements of `probe-preload.ts`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathExists } from '../../../src/common/file-io.js';
import { eventually, PROJECT, type Program } from '../../support/process.js';
import type { Reading } from './probe-preload.js';

/** The variables that make a process write its readings to `directory`. */
export function probeEnvironment(directory: string): NodeJS.ProcessEnv {
  const preload = `${PROJECT}dist/test/system/limits/probe-preload.js`;
  return {
    PROBE_DIRECTORY: directory,
    NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import "${preload}"`,
  };
}

function readingsOf(directory: string, { pid }: Program): Reading[] {
  const path = join(directory, String(pid));
  const lines = pathExists(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [];
  return lines.map((line) => JSON.parse(line) as Reading);
}

/** Requests a reading from a running process. */
export function takeReading(directory: string, program: Program): Promise<Reading> {
  const count = readingsOf(directory, program).length;
  program.signal('SIGWINCH');
  return eventually(`a reading of ${program.name}`, () => readingsOf(directory, program)[count]);
}

/** The reading that a process wrote at its exit. */
export function finalReading(directory: string, program: Program): Reading {
  const reading = readingsOf(directory, program).at(-1);
  if (reading === undefined) throw new Error(`${program.name} exited without a reading`);
  return reading;
}
