/**
 * The process that reads one SQLite database for `readInProcess`. A call into SQLite can block for minutes,
 * so a worker thread makes those, and the main thread stays free to end the process when the node is gone.
 */
import { getPriority, setPriority } from 'node:os';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { limitChildMemory } from '../../../common/child-memory.js';
import { describeError } from '../../../common/errors.js';
import { writeFullySync } from '../../../common/file-io.js';
import type { Report, Task, Verdict } from '../reading.js';

/** Leaves about a tenth of a contended core, so that a busy machine still completes its audits. */
const NICE_INCREMENT = 10;
const MAX_NICE = 19;

/** The pipe to the node. */
const REPORT_FD = 1;

function finish(report: Report): void {
  writeFullySync(REPORT_FD, Buffer.from(JSON.stringify(report)), null);
  process.exit(0);
}

function supervise(task: Task): void {
  try {
    // On Linux this affects only the calling thread, and those that it starts later.
    setPriority(Math.min(getPriority() + NICE_INCREMENT, MAX_NICE));
  } catch {
    // The unit's `SystemCallFilter` may forbid it, and the result does not depend on it.
  }
  // `process.exit` would wait for the worker.
  const kill = (): boolean => process.kill(process.pid, 'SIGKILL');
  process.stdin.on('error', kill).on('close', kill).resume();
  // Piping the worker's output would open `process.stdout`, which makes `REPORT_FD` non-blocking.
  const worker = new Worker(new URL(import.meta.url), { workerData: task, stdout: true, stderr: true });
  worker.on('message', (verdict: Verdict) => {
    const { user, system } = process.cpuUsage();
    finish({ verdict, cpu_ms: (user + system) / 1000 });
  });
  worker.on('error', (error: NodeJS.ErrnoException) =>
    finish({ error: describeError(error), code: error.code }),
  );
}

if (isMainThread) {
  limitChildMemory();
  supervise(JSON.parse(process.argv[2] ?? '') as Task);
} else {
  const { readDatabase } = await import('./database.js');
  parentPort?.postMessage(readDatabase(workerData as Task));
}
