import { mkdtempSync, readdirSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { useTempDirectory } from '../support/temp-directory.js';

/** Returns a function that creates empty directories, which are removed after each test. */
export function useDirectories(): () => string {
  const top = useTempDirectory();
  return () => mkdtempSync(join(top(), 'data-'));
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
