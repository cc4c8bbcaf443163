/**
 * Runs the process that reads a SQLite database (reader/main.ts). A thread would not do: it cannot be stopped
 * during an integrity check, a crash in SQLite would end the node, and its memory would stay with the node.
 */
import { spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import { resolve as resolvePath } from 'node:path';
import type { Reading, Report, Task } from './reading.js';

/** Settles only after the process has ended, so that the caller may then delete the file. */
export async function readInProcess(task: Task, signal: AbortSignal | undefined): Promise<Reading> {
  const main = createRequire(import.meta.url).resolve('#sqlite-reader');
  // Options such as `--inspect` and `--require` are meant for the node.
  const env = { ...process.env, NODE_OPTIONS: '' };
  const argument = JSON.stringify({ ...task, path: resolvePath(task.path) });
  const child = spawn(process.execPath, [main, argument], {
    env,
    // The process ends itself when its input closes, which the kernel does if the node is killed.
    stdio: ['pipe', 'pipe', 'ignore'],
    signal,
    killSignal: 'SIGKILL',
  });
  const chunks: Buffer[] = [];
  let failure: Error | undefined;
  const onError = (error: Error): void => {
    failure ??= error;
  };
  child.on('error', onError);
  // Without a pid, the start has failed, and the pipes may be missing.
  if (child.pid !== undefined) {
    child.stdout.on('error', onError).on('data', (chunk: Buffer) => chunks.push(chunk));
  }
  await new Promise((resolve) => child.once('close', resolve));
  signal?.throwIfAborted();
  const prefix = `cannot read the database ${task.path}`;
  if (failure !== undefined) throw new Error(`${prefix}: ${failure.message}`, { cause: failure });
  if (child.exitCode !== 0) {
    throw new Error(`${prefix}: its reader ended with ${child.signalCode ?? `exit code ${child.exitCode}`}`);
  }
  const report = JSON.parse(Buffer.concat(chunks).toString()) as Report;
  if ('error' in report) throw Object.assign(new Error(`${prefix}: ${report.error}`), { code: report.code });
  return report;
}
