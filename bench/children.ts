import type { ChildProcess } from 'node:child_process';

const running = new Set<ChildProcess>();

/** Kills the child processes however the benchmark exits. */
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** Registers a child process to be killed when the benchmark exits. */
export function endWithBench<T extends ChildProcess>(child: T): T {
  running.add(child);
  child.once('exit', () => running.delete(child));
  return child;
}
