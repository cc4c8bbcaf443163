import { join } from 'node:path';
import { packageDirectory } from '../src/common/version.js';

/** The package directory. */
export const PROJECT = packageDirectory();

/**
 * The built command, so that the benchmark measures the shipped code. BENCH_CHECKOUT names another built
 * checkout, to compare releases.
 */
export const PAXOSD = paxosdIn(process.env['BENCH_CHECKOUT'] ?? PROJECT);

export function paxosdIn(checkout: string): string {
  return join(checkout, 'dist', 'src', 'cli', 'paxosd.js');
}

/** The path of a built benchmark program that runs as a separate process. */
export function benchProgram(name: string): string {
  return join(PROJECT, 'dist', 'bench', `${name}.js`);
}

export const LOOPBACK = '127.0.0.1';
