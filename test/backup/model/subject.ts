import { build } from 'esbuild';
import type { EventEmitter } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ClusterClock } from '../../../src/app/time/cluster-clock.js';
import type { readRecoverySource } from '../../../src/backup/recovery-source.js';
import type { addRebuilding } from '../../../src/cli/commands/rebuild.js';
import type { prepareBackup } from '../../../src/cli/commands/start-backup.js';
import type { standardError, standardOutput } from '../../../src/common/output.js';
import type { needsKey } from '../../../src/cluster/endpoint/security.js';
import type { initialise } from '../../../src/journal/identity.js';
import type { disk } from '../../../src/journal/storage.js';
import type { NodeBackup } from '../../../src/server/backup/node-backup.js';
import type { Snapshots } from '../../../src/snapshots/snapshots.js';
import { substitute, type Substitution } from '../../support/patterns.js';
import { PROJECT } from '../../support/project.js';
import { releaseDirectory } from '../../support/releases.js';
import { MUTANTS, type Change, type Mutant } from './mutants.js';
import { Sandbox } from './sandbox.js';

/** The code under test. */
export interface Subject {
  readonly sandbox: Sandbox;
  /** Undefined for this checkout. */
  readonly release: string | undefined;
  readonly NodeBackup: typeof NodeBackup;
  readonly ClusterClock: typeof ClusterClock;
  readonly prepareBackup: typeof prepareBackup;
  readonly addRebuilding: typeof addRebuilding;
  readonly readRecoverySource: typeof readRecoverySource;
  readonly needsKey: typeof needsKey;
  readonly initialise: typeof initialise;
  readonly Snapshots: typeof Snapshots;
  readonly disk: typeof disk;
}

interface Exports extends Omit<Subject, 'sandbox' | 'release'> {
  readonly runUploader: (process: EventEmitter) => void;
  readonly standardOutput: typeof standardOutput;
  readonly standardError: typeof standardError;
}

/** Files are named by the end of their path, because releases have different directories. */
const MODULES = [
  'backup/node-backup.ts',
  'time/cluster-clock.ts',
  'commands/start-backup.ts',
  'commands/rebuild.ts',
  'backup/recovery-source.ts',
  'security.ts',
  'journal/identity.ts',
  'snapshots/snapshots.ts',
  'journal/storage.ts',
  'continuous/main.ts',
  'common/output.ts',
];

/** All changes to the sources. None affects a decision of the backup. */
const CHANGES: readonly Change[] = [
  // The main module becomes a function, so that it can run once for each simulated process.
  ['continuous/main.ts', /^(.*\nimport [^;]*;)(.*)$/s, '$1 export function runUploader(process) {$2}'],
  // Small sizes, so that a few writes fill several segments and no restore preallocates megabytes.
  ['continuous/segment.ts', /SEGMENT_BYTES = .*/, 'SEGMENT_BYTES = 1024;'],
  ['backup/upload-source.ts', /READ_ENTRIES = .*/, 'READ_ENTRIES = 4;'],
  ['journal/segment.ts', /\bSEGMENT_BYTES = .*/, 'SEGMENT_BYTES = 64 * 1024;'],
  ['commands/running-members.ts', /'.\/members-request.js'/, "'model:members'"],
];

/** The memory limits would apply to the test's own process. Release 0.4.0 has none. */
const NO_MEMORY_LIMITS: Change = ['common/child-memory.ts', /^.*$/s, 'export function limitChildMemory() {}'];

/** The names that the simulated node uses and that release 0.4.0 spells differently. */
const RENAMES: readonly Substitution[] = [
  [/proposer\.reign/g, 'proposer.term'],
  [/type: "say"/g, 'type: "system-entry"'],
  [/makeFolder\(/g, 'makeDirectory('],
  [/hear\(member/g, 'record(member'],
  [/\{ directory, draw \}/g, '{ directory, randomSuffix: draw }'],
];

/** Bundles the sources of this checkout or of a release, and evaluates them in a sandbox. */
export async function loadSubject(release?: '0.4.0', mutant?: Mutant): Promise<Subject> {
  const checkout = release === undefined ? PROJECT : await releaseDirectory(release);
  const sources = readdirSync(join(checkout, 'src'), { recursive: true, encoding: 'utf8' });
  const pathOf = (file: string): string => {
    const [path, ...others] = sources.filter((source) => `/${source}`.endsWith(`/${file}`));
    if (path === undefined || others.length > 0) throw new Error(`expected one ${file} in ${checkout}/src`);
    return join(checkout, 'src', path);
  };
  const changes = [...CHANGES];
  if (release === undefined) changes.push(NO_MEMORY_LIMITS);
  if (mutant !== undefined) changes.push(MUTANTS[mutant]);
  const changed = new Map(
    changes.map(([file, pattern, replacement]) => {
      const text = readFileSync(pathOf(file), 'utf8');
      if (!pattern.test(text)) {
        throw new Error(`${file} no longer matches ${pattern}; update CHANGES or MUTANTS`);
      }
      return [pathOf(file), text.replace(pattern, replacement)];
    }),
  );
  const { outputFiles } = await build({
    stdin: {
      contents: MODULES.map((file) => `export * from ${JSON.stringify(pathOf(file))};`).join('\n'),
      resolveDir: checkout,
    },
    bundle: true,
    write: false,
    format: 'cjs',
    platform: 'node',
    packages: 'external',
    logLevel: 'error',
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': JSON.stringify(pathToFileURL(join(checkout, 'package.json')).href) },
    plugins: [
      {
        name: 'changes',
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, ({ path }) =>
            changed.has(path) ? { contents: changed.get(path)!, loader: 'ts' } : undefined,
          ),
      },
    ],
  });
  let code = outputFiles[0]!.text;
  if (release !== undefined) code = substitute(code, ...RENAMES);
  const sandbox = new Sandbox();
  const exports = sandbox.evaluate(code) as Exports;
  sandbox.runUploader = exports.runUploader;
  for (const output of [exports.standardOutput, exports.standardError]) {
    output.write = (text) => sandbox.host.trace(text.split('\n', 1)[0]!);
  }
  return { ...exports, sandbox, release };
}
