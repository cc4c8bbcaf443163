import { rmSync } from 'node:fs';

/** SIGHUP is left out, because a listener would defeat `nohup`. */
const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/** Retries are needed because the command may still be creating files there. */
const TRIES = 10;

let waits_for_exit = false;

/** For a command that stops gracefully on a signal, and would take a repeated one for a demand to stop at once. */
export function postponeCleanupUntilExit(): void {
  waits_for_exit = true;
}

/**
 * Removes `path` if the command is interrupted, so that it neither wastes space nor blocks the next attempt.
 * Returns a function that cancels this.
 */
export function removeOnSignal(path: string): () => void {
  const remove = (): void => rmSync(path, { recursive: true, force: true, maxRetries: TRIES });
  if (waits_for_exit) {
    process.once('exit', remove);
    return () => void process.removeListener('exit', remove);
  }
  const forget = (): void => {
    for (const signal of SIGNALS) process.removeListener(signal, end);
  };
  const end = (signal: NodeJS.Signals): void => {
    forget();
    remove();
    process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.on(signal, end);
  return forget;
}
