import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LOOPBACK, PROJECT } from '../paths.js';
import { treeCpu_us } from '../proc.js';
import { BenchError } from '../wait.js';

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
  readonly per_s: number;
  /** The CPU time of the system per response. */
  readonly cpu_us: number;
}

/** Runs a closed loop with wrk, which uses far less CPU than a Node.js client would. It measures whole seconds. */
export async function runWrk({ port, pids }: System, load: HttpLoad, for_ms: number): Promise<Sample> {
  const { method, path, clients, body_bytes = 0 } = load;
  const seconds = Math.ceil(for_ms / 1000);
  const before_us = treeCpu_us(pids);
  const url = `http://${LOOPBACK}:${port}/${path}`;
  const words = ['-t1', `-c${clients}`, `-d${seconds}s`, '--timeout', '60s', '-s', SCRIPT, url];
  const { stdout } = await promisify(execFile)('wrk', [...words, '--', method, String(body_bytes)]);
  const [responses = 0, duration_us = 0, errors] = (stdout.trim().split('\n').at(-1) ?? '')
    .split(' ')
    .map(Number);
  if (errors !== 0) throw new BenchError(`requests to ${url} failed:\n${stdout}`);
  return {
    per_s: (1e6 * responses) / duration_us,
    cpu_us: (treeCpu_us(pids) - before_us) / Math.max(1, responses),
  };
}
