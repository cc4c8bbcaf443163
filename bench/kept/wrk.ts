import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LOOPBACK, PROJECT } from '../paths.js';
import { treeCpu_us } from '../proc.js';
import { BenchError, pause } from '../wait.js';

const SCRIPT = join(PROJECT, 'bench', 'kept', 'wrk.lua');

export interface HttpLoad {
  readonly name: string;
  readonly method: 'GET' | 'POST' | 'PUT';
  /** The action of `program.py`. */
  readonly path: string;
  readonly clients: number;
  readonly body_bytes?: number;
}

export const WRITES: readonly HttpLoad[] = [
  { name: 'write', method: 'POST', path: 'write', clients: 1 },
  { name: 'write', method: 'POST', path: 'write', clients: 16 },
];

export const LOADS: readonly HttpLoad[] = [
  ...WRITES,
  { name: 'read', method: 'GET', path: 'read', clients: 1 },
  { name: 'read', method: 'GET', path: 'read', clients: 16 },
  { name: '1 MiB response', method: 'GET', path: 'large', clients: 2 },
  { name: '20 kB upload', method: 'PUT', path: 'upload', clients: 4, body_bytes: 20_000 },
];

export interface System {
  readonly name: string;
  readonly port: number;
  /** The roots of all processes, including the program. */
  readonly pids: readonly number[];
}

export interface Sample {
  readonly responses: number;
  readonly seconds: number;
  /** The CPU time of the system. */
  readonly cpu_us: number;
}

/** wrk notices a signal at the next multiple of this time. */
const STOP_CHECK_MS = 100;

/** The replicas apply the last writes within this time, which must not overlap with the next turn. */
const REST_MS = 100;

/**
 * Runs a closed loop with wrk, which uses far less CPU than a Node.js client would. Its own duration is in whole
 * seconds, so a signal ends it. `for_ms` should be a multiple of 100.
 */
export async function runWrk({ port, pids }: System, load: HttpLoad, for_ms: number): Promise<Sample> {
  const { method, path, clients, body_bytes = 0 } = load;
  const before_us = treeCpu_us(pids);
  const url = `http://${LOOPBACK}:${port}/${path}`;
  const limit = `-d${Math.ceil(for_ms / 1000) + 1}s`;
  const words = ['-t1', `-c${clients}`, limit, '--timeout', '60s', '-s', SCRIPT, url];
  const running = promisify(execFile)('wrk', [...words, '--', method, String(body_bytes)]);
  running.child.stdout?.once('data', () => {
    setTimeout(() => running.child.kill('SIGINT'), for_ms - STOP_CHECK_MS / 2);
  });
  const { stdout } = await running;
  const [responses = 0, duration_us = 0, errors] = (stdout.trim().split('\n').at(-1) ?? '')
    .split(' ')
    .map(Number);
  if (errors !== 0) throw new BenchError(`requests to ${url} failed:\n${stdout}`);
  await pause(REST_MS);
  return { responses, seconds: duration_us / 1e6, cpu_us: treeCpu_us(pids) - before_us };
}
