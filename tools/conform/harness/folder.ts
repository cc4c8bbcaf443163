import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';

/** Temporary directories in use. They are removed when the process exits. */
const used = new Set<string>();

function removeAll(): void {
  for (const folder of used) removeFolder(folder);
}

/** Creates an empty directory for a program under test. */
export function makeFolder(): string {
  if (used.size === 0) process.once('exit', removeAll);
  const folder = mkdtempSync(resolve(tmpdir(), 'paxosd-conform-'));
  used.add(folder);
  return folder;
}

export function removeFolder(folder: string): void {
  rmSync(folder, { recursive: true, force: true });
  used.delete(folder);
  if (used.size === 0) process.off('exit', removeAll);
}
