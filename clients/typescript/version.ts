import { existsSync, readFileSync } from 'node:fs';

/** Returns the version of the enclosing package. */
export function readVersion(): string {
  let file = new URL('package.json', import.meta.url);
  while (!existsSync(file) && file.pathname !== '/package.json') file = new URL('../package.json', file);
  return (JSON.parse(readFileSync(file, 'utf8')) as { version: string }).version;
}

/**
 * Handles `--help` and `--version` for a program without other options. Returns false if neither is given.
 */
export function handleHelp(help: string): boolean {
  const [word] = process.argv.slice(2);
  if (word === '--help' || word === '-h') process.stdout.write(help);
  else if (word === '--version' || word === '-V') process.stdout.write(`${readVersion()}\n`);
  else return false;
  return true;
}
