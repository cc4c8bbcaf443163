import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** Ticks per second in /proc. */
const TICKS_PER_S = Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));

const US_PER_S = 1_000_000;

/** Cumulative CPU time of a process, or 0 if it has exited. */
export function cpu_us(pid: number): number {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The parenthesized name may contain any character. User and system time are the 12th and 13th fields
    // after it.
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    return ((Number(fields[11]) + Number(fields[12])) * US_PER_S) / TICKS_PER_S;
  } catch {
    return 0;
  }
}

/** Resident memory of a process, or 0 if it has exited. */
export function rss_bytes(pid: number): number {
  try {
    const text = readFileSync(`/proc/${pid}/status`, 'latin1');
    return Number(/^VmRSS:\s+(\d+) kB/m.exec(text)?.[1] ?? 0) * 1024;
  } catch {
    return 0;
  }
}

const BLOCK_BYTES = 512;

/** Disk usage of a directory. */
export async function disk_bytes(folder: string): Promise<number> {
  let total = 0;
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (entry.isFile()) total += (await stat(join(entry.parentPath, entry.name))).blocks * BLOCK_BYTES;
  }
  return total;
}
