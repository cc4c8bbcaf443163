import type { Writable } from 'node:stream';

/** Prevents a closed pipe or a full disk on stdout or stderr from terminating the process. */
export function surviveOutput(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
}

/** Writes text and waits until it is flushed. Resolves with the error, if any. */
export function print(stream: Writable, text: string): Promise<NodeJS.ErrnoException | undefined> {
  return new Promise((resolve) => {
    stream.write(text, (error) => resolve(error ?? undefined));
  });
}

/**
 * Exits after stdout and stderr are flushed, which depends on the reader of a pipe. Does not wait for other
 * pending work, such as a DNS lookup.
 */
export async function exit(code: number): Promise<never> {
  for (const stream of [process.stdout, process.stderr]) if (stream.writable) await print(stream, '');
  process.exit(code);
}
