/**
 * Ensures that a version of the application has one list of migrations, which it applies only at its cutover.
 *
 * A snapshot of the same version shows that list, but the snapshot of the cutover does not, and the node may load it
 * again at any time. The list is therefore recorded in a file beside the database, which outlasts a rebuild. The
 * Python SDK stores the same file.
 */
import * as fs from 'node:fs';
import { replaceFile } from './files.js';
import { CHANGED_MIGRATIONS, type MigrationPlan } from './migrations.js';

/** Trials of other versions must not displace the active one. */
const MAX_VERSIONS = 100;

/** The fields of the node's `load` (spec.md, "LogResponse"). They are empty outside a cluster, as in a rehearsal. */
export interface SnapshotOrigin {
  readonly origin: string;
  readonly activation: string;
}

/** Throws if the active version has run with other migrations. `path` is that of the database. */
export function requireSameMigrations(
  path: string,
  { origin, activation }: SnapshotOrigin,
  { applied, planned }: MigrationPlan,
): void {
  if (origin !== 'own' && origin !== 'cutover') return;
  // This precedes the refusal, after which the node falls back to older snapshots.
  if (origin === 'own') recordMigrations(path, activation, applied);
  const recorded = readRecord(path).find((line) => isFor(activation, line));
  if (recorded === undefined || recorded === lineOf(activation, planned)) return;
  throw new Error(
    `${CHANGED_MIGRATIONS}. If the leader runs this same program, delete ${recordPath(path)} instead`,
  );
}

/** Records the checksums of the migrations with which a version runs. */
export function recordMigrations(path: string, activation: string, checksums: readonly string[]): void {
  const lines = readRecord(path);
  const line = lineOf(activation, checksums);
  if (activation === '' || lines.at(-1) === line) return;
  const others = lines.filter((other) => !isFor(activation, other));
  replaceFile(recordPath(path), `${[...others, line].slice(-MAX_VERSIONS).join('\n')}\n`);
}

function recordPath(path: string): string {
  return `${path}.migrations`;
}

/** The file has a line for each version, with the most recently loaded one last. */
function readRecord(path: string): string[] {
  return fs.existsSync(recordPath(path))
    ? fs.readFileSync(recordPath(path), 'utf8').split('\n').slice(0, -1)
    : [];
}

function lineOf(activation: string, checksums: readonly string[]): string {
  return `${activation}\t${checksums.join(',')}`;
}

function isFor(activation: string, line: string): boolean {
  return line.startsWith(`${activation}\t`);
}
