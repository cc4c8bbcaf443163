import { mkdtempSync, readdirSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Returns a function that creates empty directories, which are removed after each test. */
export function useDirectories(): () => string {
  let top: string;
  beforeEach(() => (top = mkdtempSync(join(tmpdir(), 'paxosd-disk-'))));
  afterEach(() => rmSync(top, { recursive: true }));
  return () => mkdtempSync(join(top, 'data-'));
}

/** The files in `directory` that this process has open. */
export function openFilesIn(directory: string): string[] {
  const paths = readdirSync('/proc/self/fd').map((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`);
    } catch {
      // The descriptor of the listing itself is closed by now.
      return '';
    }
  });
  return paths.filter((path) => path.startsWith(directory));
}
