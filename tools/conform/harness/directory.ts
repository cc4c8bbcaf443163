import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';

/** Temporary directories in use. They are removed when the process exits. */
const used = new Set<string>();

function removeAll(): void {
  for (const directory of used) removeDirectory(directory);
}

/** Creates an empty directory for a program under test. */
export function makeDirectory(): string {
  if (used.size === 0) process.once('exit', removeAll);
  const directory = mkdtempSync(resolve(tmpdir(), 'paxosd-conform-'));
  used.add(directory);
  return directory;
}

export function removeDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
  used.delete(directory);
  if (used.size === 0) process.off('exit', removeAll);
}
