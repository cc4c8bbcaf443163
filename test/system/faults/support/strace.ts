import { spawnSync } from 'node:child_process';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import type { Program } from '../../../support/process.js';
import { lacks, type SkipReason } from '../../../support/skipping.js';

/** Whether strace is installed and permitted. */
export const STRACE = spawnSync('strace', ['-f', '-qq', '-o', '/dev/null', 'true']).status === 0;

/** The reason to skip a test that traces a process. */
export const NO_STRACE: SkipReason = lacks('strace', STRACE);

/**
 * strace counts system calls per thread. With one I/O thread in the node's environment, the count covers all of its
 * disk calls.
 */
export const ONE_DISK_THREAD = { UV_THREADPOOL_SIZE: '1' } as const;

/** A command prefix that injects faults into a node's system calls; see `inject` in strace(1). */
export function under(calls: string, how: string): string[] {
  return [...tracing(calls), '-o', '/dev/null', '-e', `inject=${calls}:${how}`];
}

/** A command prefix that records a node's system calls in a file. */
export function recording(calls: string, file: string): string[] {
  return [...tracing(calls), '-o', file];
}

function tracing(calls: string): string[] {
  const env = Object.entries(ONE_DISK_THREAD).map(([name, value]) => `${name}=${value}`);
  // With -D, the node is our child instead of the tracer's, so signals and exit codes are its own. --seccomp-bpf would
  // be faster, but miscounts the calls.
  return ['env', ...env, 'strace', '-D', '-f', '-qq', '-e', `trace=${calls}`];
}

/** Returns, for each system call in the trace, the highest count of any thread. */
export async function countCalls(file: string): Promise<Map<string, number>> {
  const perThread = new Map<string, number>();
  for (const line of (await readFile(file, 'latin1')).split('\n')) {
    const [, thread, call] = /^(\d+) +(\w+)\(/.exec(line) ?? [];
    if (call === undefined) continue;
    const key = `${thread ?? ''} ${call}`;
    perThread.set(key, (perThread.get(key) ?? 0) + 1);
  }
  const most = new Map<string, number>();
  for (const [key, count] of perThread) {
    const call = key.slice(key.indexOf(' ') + 1);
    most.set(call, Math.max(count, most.get(call) ?? 0));
  }
  return most;
}

/** Injects faults into the system calls of a running node until the returned process is stopped. */
export function tamper(all: Cluster, node: TestNode, calls: string, how: string): Promise<Program> {
  return tamperWithProcess(all, node.process.pid, calls, how);
}

/** Like `tamper`, for any process of a node. */
export async function tamperWithProcess(
  all: Cluster,
  pid: number,
  calls: string,
  how: string,
  trace_file = '/dev/null',
): Promise<Program> {
  const words = ['-f', '-o', trace_file, '-e', `trace=${calls}`, '-e', `inject=${calls}:${how}`];
  const strace = all.run('strace', ['strace', ...words, '-p', String(pid)]);
  await strace.until('the attachment to the node', () => /attached/.test(strace.stderr) || undefined);
  return strace;
}

/** Like `tamperWithProcess`. Returns a function that ends the fault, and resolves to the number of affected calls. */
export async function tamperAndCount(
  all: Cluster,
  pid: number,
  calls: string,
  how: string,
): Promise<() => Promise<number>> {
  const file = join(all.directory, `strace-${pid}.txt`);
  const strace = await tamperWithProcess(all, pid, calls, how, file);
  return async () => {
    await strace.end('SIGTERM');
    const trace = await readFile(file, 'latin1');
    await rm(file);
    return trace.match(/ \((INJECTED|DELAYED)\)$/gm)?.length ?? 0;
  };
}

/** Returns up to `count` evenly spaced numbers from 1 to `last`. */
export function spread(last: number, count: number): number[] {
  if (last <= count) return Array.from({ length: last }, (_, i) => i + 1);
  if (count === 1) return [Math.ceil(last / 2)];
  const step = (last - 1) / (count - 1);
  return Array.from({ length: count }, (_, i) => 1 + Math.round(i * step));
}
