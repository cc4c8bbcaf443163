import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Returns the package root: the nearest ancestor directory that contains a package.json. */
export function packageDirectory(): string {
  for (let directory = dirname(fileURLToPath(import.meta.url)); ; directory = dirname(directory)) {
    try {
      readFileSync(join(directory, 'package.json'));
      return directory;
    } catch (error) {
      if (directory === dirname(directory)) throw error;
    }
  }
}

/** The version of paxosd. */
export const VERSION: string = (
  JSON.parse(readFileSync(join(packageDirectory(), 'package.json'), 'utf8')) as { version: string }
).version;
