/**
 * Divides the test files between `npm test` and `npm run test:system`. Every file is in exactly one part: that of its
 * longest path in `PARTS`, or the quick part if none matches. A new file therefore needs no entry to be run.
 */
import { filesBelow } from '../project/codebase/source-files.js';

export type Part = 'quick' | 'system';

const ENDING = '.test.ts';

/** The directories of `test` that group other subjects than `src` (test/README.md). */
export const GROUPS = ['system', 'tools', 'project'];

/**
 * Directories and files, relative to `test` and without the ending. A file belongs in the system part if it needs
 * Python, a compiler, the Git history or a registry, or takes more than a few seconds of CPU time.
 */
export const PARTS: Readonly<Record<string, Part>> = {
  // Real nodes, other languages and external programs.
  backup: 'system',
  'project/bench': 'system',
  cli: 'system',
  system: 'system',
  'project/clients': 'system',
  'tools/conform': 'system',
  'project/examples': 'system',
  'tools/mutants': 'system',
  pages: 'system',
  'project/codebase/linters': 'system',

  // The real failovers of `npm test`, and a short simulation.
  'system/simulator/command': 'quick',
  'system/integration/failover': 'quick',
  'system/integration/keep-failover': 'quick',

  // These pages are executed. The other tests of the documentation only read it.
  'project/docs/bank': 'system',
  'project/docs/gateway': 'system',
  'project/docs/quick-starts': 'system',
  'project/docs/readme': 'system',
  'project/docs/recipes': 'system',
  'project/docs/tutorials': 'system',

  // Most tests of replication write SQLite databases with Python.
  keep: 'system',
  'keep/candidates': 'quick',
  'keep/client-traffic': 'quick',
  'keep/control': 'quick',
  'keep/database-names': 'quick',
  'keep/directory/attachments': 'quick',
  'keep/directory/directory-marker': 'quick',
  'keep/directory/extract': 'quick',
  'keep/directory/failed-flush': 'quick',
  'keep/directory/kept-directory': 'quick',
  'keep/directory/readiness': 'quick',
  'keep/directory/unusual-files': 'quick',
  'keep/exposed-ports': 'quick',
  'keep/health-check': 'quick',
  'keep/idle-primary': 'quick',
  'keep/local-failures': 'quick',
  'keep/log-client': 'quick',
  'keep/log-entries': 'quick',
  'keep/lost-epochs': 'quick',
  'keep/marker': 'quick',
  'keep/migration': 'quick',
  'keep/model': 'quick',
  'keep/pause-reporter': 'quick',
  'keep/poller': 'quick',
  'keep/primary-monitor': 'quick',
  'keep/program-paths': 'quick',
  'keep/proxy': 'quick',
  'keep/proxy/peers': 'system',
  'keep/proxy/slow-clients': 'system',
  'keep/slow-primary': 'quick',
  'keep/state-machine': 'quick',
  'keep/stats': 'quick',
  'keep/unreplicated-files': 'quick',
  'keep/volume-monitor': 'quick',

  // Sweeps, searches and large inputs.
  'cluster/tiebreaker/claim': 'system',
  'common/child-memory': 'system',
  'core/long-campaign': 'system',
  'journal/crash': 'system',
  'journal/damage': 'system',
  'journal/entry-index': 'system',
  'journal/system-faults': 'system',
  'net/fetch-log': 'system',
  'runner/seeded': 'system',
  'server/recorder': 'system',
  'snapshots/sparse-objects': 'system',
  'snapshots/system-faults': 'system',
  'wire/malformed-input': 'system',
};

/** These start first, so that no worker begins a long file when the others have nothing left to do. */
const LONG_RUNNING = [
  'project/clients/transcript',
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

export function partOf(name: string, parts = PARTS): Part {
  const [longest = ''] = Object.keys(parts)
    .filter((path) => isWithin(name, path))
    .sort((a, b) => b.length - a.length);
  return parts[longest] ?? 'quick';
}

export function filesOfPart(part: Part): string[] {
  return allTestFiles().filter((name) => partOf(name) === part);
}

/** The test files at or below project-relative paths, of the source or of the build. Throws if a path has none. */
export function selectFiles(paths: readonly string[]): string[] {
  const names = allTestFiles();
  const selected = paths.flatMap((path) => {
    const source = path.replace(/^dist\//, '').replace(/\.test\.js$/, ENDING);
    const found = names.filter((name) => isWithin(`test/${name}${ENDING}`, source));
    if (found.length === 0) throw new Error(`"${path}" is not a test file, or a directory that contains one`);
    return found;
  });
  return [...new Set(selected)];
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
