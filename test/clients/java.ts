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
import { PROJECT } from '../support/project.js';

const SOURCES = `${PROJECT}clients/java/src/`;

/** Outside of what is built for users. */
const CACHE = `${PROJECT}node_modules/.cache/paxosd/`;

let classes: string | undefined;

/** The folder with the classes of the Java client and its driver, which are compiled when their sources have changed. */
export function javaClasses(): string {
  classes ??= compiled();
  return classes;
}

/** Compiles one file as somebody's own program, and returns how it is started. */
export function buildJavaExample(source: string, folder: string): [string, ...string[]] {
  const [, name = ''] = /public class (\w+)/.exec(source)!;
  writeFileSync(join(folder, `${name}.java`), source);
  execFileSync('javac', ['-cp', javaClasses(), '-d', folder, join(folder, `${name}.java`)]);
  return ['java', '-cp', `${javaClasses()}:${folder}`, name];
}

function compiled(): string {
  const files = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
    // The driver belongs to the same package, which a module would close to it.
    .filter((file) => file.endsWith('.java') && !file.endsWith('module-info.java'))
    .sort()
    .map((file) => SOURCES + file);
  const hash = createHash('sha256');
  for (const file of files) hash.update(file).update(readFileSync(file));
  const folder = `${CACHE}java-${hash.digest('hex').slice(0, 16)}`;
  if (existsSync(folder)) return folder;
  mkdirSync(CACHE, { recursive: true });
  for (const old of readdirSync(CACHE)) {
    if (old.startsWith('java-')) rmSync(join(CACHE, old), { recursive: true, force: true });
  }
  // Tests run side by side: whoever is first has made it, and nobody sees half of it.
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
    renameSync(own, folder);
  } catch (error) {
    if (!existsSync(folder)) throw error;
    rmSync(own, { recursive: true });
  }
  return folder;
}
