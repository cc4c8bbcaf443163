#!/usr/bin/env node
/** Runs a command while it holds a lock: `lock.js 7101,7102,7103 backup -- ./backup.sh` */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, hostname } from 'node:os';
import { parseArgs } from 'node:util';
import { Client } from 'paxosd/client';
import { withLock } from './with-lock.js';

const USAGE = `Usage: lock.js [--lease-ms N] [--wait-ms N] SERVERS NAME -- COMMAND…

Acquire the lock NAME, run COMMAND with the fencing token in $LOCK_TOKEN, and release the lock.

  --lease-ms N  lease duration; the lock expires if it is not renewed (default: 10000)
  --wait-ms N   timeout for acquiring the lock (default: none)

The exit code is the command's; 75 if the lock was lost, or not acquired; 2 for a usage error.`;

const Exit = { Usage: 2, NoLock: 75, NoCommand: 127, Signal: 128 };

function readArguments() {
  const { values, positionals } = parseArgs({
    options: { 'lease-ms': { type: 'string', default: '10000' }, 'wait-ms': { type: 'string' } },
    allowPositionals: true,
  });
  const [servers, name, file, ...args] = positionals;
  const lease_ms = Number(values['lease-ms']);
  const wait_ms = values['wait-ms'] === undefined ? undefined : Number(values['wait-ms']);
  if (!servers || !name || !file) throw new Error('SERVERS, NAME and COMMAND are required');
  if (![lease_ms, wait_ms ?? 1].every((each) => Number.isInteger(each) && each > 0)) {
    throw new Error('--lease-ms and --wait-ms must be positive integers');
  }
  return { client: new Client({ servers }), name, file, args, lease_ms, wait_ms };
}

/**
 * Runs the command in its own process group, so that its children can be terminated with it.
 *
 * @param {string} file
 * @param {string[]} args
 * @param {{ token: number, lease_ms: number, signal: AbortSignal }} how
 * @returns {Promise<number>} the exit code, as a shell reports it
 */
async function run(file, args, { token, lease_ms, signal }) {
  const env = { ...process.env, LOCK_TOKEN: String(token) };
  const child = spawn(file, args, { stdio: 'inherit', detached: true, env });
  /** @param {NodeJS.Signals} how */
  const end = (how) => {
    const has_ended = child.exitCode !== null || child.signalCode !== null;
    if (child.pid !== undefined && !has_ended) process.kill(-child.pid, how);
  };
  const stop = () => {
    end('SIGTERM');
    setTimeout(() => end('SIGKILL'), lease_ms / 4).unref();
  };
  if (signal.aborted) stop();
  else signal.addEventListener('abort', stop);
  await once(child, 'exit');
  return child.exitCode ?? Exit.Signal + constants.signals[child.signalCode ?? 'SIGKILL'];
}

/** @param {ReturnType<typeof readArguments>} given */
async function main({ client, name, file, args, lease_ms, wait_ms }) {
  const stopped = new AbortController();
  for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP'])) {
    process.on(signal, () => stopped.abort(new Error(`stopped by ${signal}`)));
  }
  const waited = new AbortController();
  if (wait_ms !== undefined) {
    setTimeout(() => waited.abort(new Error(`${name} was not free within ${wait_ms} ms`)), wait_ms).unref();
  }
  /** @type {Parameters<typeof withLock<number>>[2]} */
  const work = async (token, lost) => {
    const code = await run(file, args, { token, lease_ms, signal: AbortSignal.any([stopped.signal, lost]) });
    if (lost.aborted) throw lost.reason;
    return code;
  };
  const signal = AbortSignal.any([stopped.signal, waited.signal]);
  const owner = `${hostname()}, pid ${process.pid}`;
  return withLock(client, name, work, { owner, lease_ms, signal }).finally(() => client.close());
}

/** @param {unknown} error */
function complain(error) {
  const { message, code } = /** @type {NodeJS.ErrnoException} */ (error);
  process.stderr.write(`lock.js: ${message}\n`);
  return code === 'ENOENT' ? Exit.NoCommand : Exit.NoLock;
}

/** @type {ReturnType<typeof readArguments> | undefined} */
let given;
try {
  given = readArguments();
} catch (error) {
  process.stderr.write(`lock.js: ${/** @type {Error} */ (error).message}\n\n${USAGE}\n`);
}
process.exitCode = given === undefined ? Exit.Usage : await main(given).catch(complain);
