import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LOOPBACK, PROJECT } from '../paths.js';
import { BenchError } from '../wait.js';

const SCRIPT = join(PROJECT, 'bench', 'kept', 'wrk.lua');

export interface HttpLoad {
  /** The action of `program.py`. */
  readonly path: string;
  readonly clients: number;
  readonly body_bytes?: number;
}

export interface HttpResult {
  readonly responses: number;
  readonly duration_us: number;
}

/** Runs a closed loop with wrk, which uses far less CPU than a Node.js client would. */
export async function runWrk(port: number, load: HttpLoad, seconds: number): Promise<HttpResult> {
  const { path, clients, body_bytes = 0 } = load;
  const url = `http://${LOOPBACK}:${port}/${path}`;
  const words = ['-t1', `-c${clients}`, `-d${seconds}s`, '--timeout', '60s', '-s', SCRIPT, url];
  const { stdout } = await promisify(execFile)('wrk', [...words, '--', String(body_bytes)]);
  const [responses = 0, duration_us = 0, errors] = (stdout.trim().split('\n').at(-1) ?? '')
    .split(' ')
    .map(Number);
  if (errors !== 0) throw new BenchError(`requests to ${url} failed:\n${stdout}`);
  return { responses, duration_us };
}
