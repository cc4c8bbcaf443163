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
  const recorded = readRecord(path);
  if (recorded.startsWith(textOf(activation, [])) && recorded !== textOf(activation, planned)) {
    throw new Error(CHANGED_MIGRATIONS);
  }
}

/** Records the checksums of the migrations with which a version runs. */
export function recordMigrations(path: string, activation: string, checksums: readonly string[]): void {
  const text = textOf(activation, checksums);
  if (activation !== '' && readRecord(path) !== text) replaceFile(recordPath(path), text);
}

function recordPath(path: string): string {
  return `${path}.migrations`;
}

function readRecord(path: string): string {
  return fs.existsSync(recordPath(path)) ? fs.readFileSync(recordPath(path), 'utf8') : '';
}

function textOf(activation: string, checksums: readonly string[]): string {
  return `${[activation, ...checksums].join('\n')}\n`;
}
