import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { PROJECT } from '../../support/project.js';

const SOURCES = `${PROJECT}clients/java/src/`;

/** Outside `dist`, so that it is not packaged. */
const CACHE = `${PROJECT}node_modules/.cache/paxosd/`;

let classes: string | undefined;

/**
 * Returns the class directory of the Java client and its driver. Recompiles them if the sources have changed.
 */
export function javaClasses(): string {
  classes ??= compiled();
  return classes;
}

/** Compiles one source file as a user's program and returns its command. */
export function buildJavaExample(source: string, directory: string): [string, ...string[]] {
  const [, name = ''] = /public class (\w+)/.exec(source)!;
  writeFileSync(join(directory, `${name}.java`), source);
  execFileSync('javac', ['-cp', javaClasses(), '-d', directory, join(directory, `${name}.java`)]);
  return ['java', '-cp', `${javaClasses()}:${directory}`, name];
}

function compiled(): string {
  const files = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
    // The driver is in the same package, which a module would make inaccessible.
    .filter((file) => file.endsWith('.java') && !file.endsWith('module-info.java'))
    .sort()
    .map((file) => SOURCES + file);
  const hash = createHash('sha256');
  for (const file of files) hash.update(file).update(readFileSync(file));
  const directory = `${CACHE}java-${hash.digest('hex').slice(0, 16)}`;
  if (existsSync(directory)) return directory;
  mkdirSync(CACHE, { recursive: true });
  for (const old of readdirSync(CACHE)) {
    if (old.startsWith('java-')) rmSync(join(CACHE, old), { recursive: true, force: true });
  }
  // Tests run in parallel, so compile into a private directory and rename it atomically.
  const own = mkdtempSync(`${CACHE}compiling-`);
  const { status, stderr } = spawnSync(
    'javac',
    ['-encoding', 'UTF-8', '-Xlint:all', '-Werror', '-d', own, ...files],
    {
      encoding: 'utf8',
    },
  );
  if (status !== 0) throw new Error(`the Java client can't be compiled:\n${stderr}`);
  try {
    renameSync(own, directory);
  } catch (error) {
    if (!existsSync(directory)) throw error;
    rmSync(own, { recursive: true });
  }
  return directory;
}
