/**
 * Divides the test files between `npm test` and `npm run test:system`. The latter runs those in `test/system`, and
 * those that end in `.system.test.ts` because they need Python, a compiler, the Git history or a registry, or take more
 * than a few seconds of CPU time.
 */
import { filesBelow } from '../project/codebase/source-files.js';

export type Part = 'quick' | 'system';

const ENDING = '.test.ts';

/** The directories of `test` that group other subjects than `src` (test/README.md). */
export const GROUPS = ['system', 'tools', 'project'];

/** These start first, so that no worker begins a long file when the others have nothing left to do. */
const LONG_RUNNING = [
  'project/clients/transcript.system',
  'smoke',
  'system/faults',
  'system/integration',
  'tools/mutants',
  'system/operations',
  'system/simulator',
];

/** The names of all test files, such as `core/sessions`, with the long ones first. */
export function allTestFiles(): string[] {
  const names = filesBelow('test', ENDING).map((path) => path.slice('test/'.length, -ENDING.length));
  const long = LONG_RUNNING.flatMap((path) => names.filter((name) => isWithin(name, path)));
  return [...new Set([...long, ...names])];
}

export function partOf(name: string): Part {
  return isWithin(name, 'system') || name.endsWith('.system') ? 'system' : 'quick';
}

export function filesOfPart(part: Part): string[] {
  return allTestFiles().filter((name) => partOf(name) === part);
}

/**
 * The test files at or below project-relative paths, of the source or of the build. A path in `src` selects its
 * mirror in `test`. Throws if a path has none.
 */
export function selectFiles(paths: readonly string[]): string[] {
  const names = allTestFiles();
  const selected = paths.flatMap((path) => {
    const wanted = path.replace(/^(dist\/)?(src|test)(\/|$)/, '').replace(/(\.system)?(\.test)?\.[jt]s$/, '');
    const is_file = /\.[jt]s$/.test(path);
    const found = names.filter((name) =>
      is_file ? name.replace(/\.system$/, '') === wanted : wanted === '' || name.startsWith(`${wanted}/`),
    );
    if (found.length > 0) return found;
    throw new Error(
      path.startsWith('src/')
        ? `"${path}" has no test of its own. Name its directory, or a file in test`
        : `"${path}" is not a test file, or a directory that contains one`,
    );
  });
  return [...new Set(selected)];
}

export function sourcePath(name: string): string {
  return `test/${name}${ENDING}`;
}

export function compiledPath(name: string): string {
  return `dist/test/${name}.test.js`;
}

export function isWithin(name: string, path: string): boolean {
  return name === path || name.startsWith(`${path}/`);
}

/** The directory by which a test file is counted: `keep` for `keep/proxy/http`, and `system/faults` within a group. */
export function directoryOf(name: string): string {
  const segments = name.split('/');
  return segments.slice(0, GROUPS.includes(segments[0] ?? '') ? 2 : 1).join('/');
}

/** Lists the directories of some test files, each with its share of files, as in "keep (20 of 70 files)". */
export function summarize(names: readonly string[]): string[] {
  const all = allTestFiles();
  const directories = new Set(names.map(directoryOf));
  return [...directories].sort().map((directory) => {
    const countIn = (files: readonly string[]): number =>
      files.filter((name) => isWithin(name, directory)).length;
    const [count, total] = [countIn(names), countIn(all)];
    return count === total ? directory : `${directory} (${count} of ${total} files)`;
  });
}
