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
  'keep/common/log-entries': 'quick',
  'keep/common/poller': 'quick',
  'keep/databases/database-names': 'quick',
  'keep/directory/attachments': 'quick',
  'keep/directory/directory-marker': 'quick',
  'keep/directory/extract': 'quick',
  'keep/directory/failed-flush': 'quick',
  'keep/directory/kept-directory': 'quick',
  'keep/directory/readiness': 'quick',
  'keep/directory/unusual-files': 'quick',
  'keep/model/model': 'quick',
  'keep/primary/candidates': 'quick',
  'keep/primary/idle-primary': 'quick',
  'keep/primary/local-failures': 'quick',
  'keep/primary/log-client': 'quick',
  'keep/primary/lost-epochs': 'quick',
  'keep/primary/migration': 'quick',
  'keep/primary/pause-reporter': 'quick',
  'keep/primary/primary-monitor': 'quick',
  'keep/primary/slow-primary': 'quick',
  'keep/primary/state-machine': 'quick',
  'keep/program/files/volume-monitor': 'quick',
  'keep/program/health/client-traffic': 'quick',
  'keep/program/health/exposed-ports': 'quick',
  'keep/program/health/health-check': 'quick',
  'keep/program/locks/marker': 'quick',
  'keep/program/paths/program-paths': 'quick',
  'keep/program/paths/unreplicated-files': 'quick',
  'keep/proxy': 'quick',
  'keep/proxy/peers': 'system',
  'keep/proxy/slow-clients': 'system',
  'keep/replica/control': 'quick',
  'keep/stats': 'quick',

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
