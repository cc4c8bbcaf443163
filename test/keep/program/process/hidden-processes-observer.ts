/** Prints what the checks of a node find out about a process. Its arguments are the pid and `--keep DIR`. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { findDeletedDatabases } from '../../../../src/keep/checkout/vanished-databases.js';
import { StrayDatabases } from '../../../../src/keep/databases/node/stray-database.js';
import { UnreplicatedFiles } from '../../../../src/keep/program/paths/unreplicated-files.js';
import { hasTag } from '../../../../src/process/process-tags.js';

export interface Observations {
  /** The notes in the status with `--keep DIR` and with `--keep FILE`. */
  readonly directory_notes: readonly string[];
  readonly database_notes: readonly string[];
  readonly stray: string | undefined;
  readonly deleted: readonly string[];
  readonly has_tag: boolean;
  /** Whether another process can still read the observer's descriptors, as `replacePredecessor` must. */
  readonly is_still_visible: boolean;
}

const [pid = '', directory = ''] = process.argv.slice(2);
const files = [join(directory, 'app.db')];
const common = { run: 'program', pids: () => [Number(pid)] };

async function notes(mode: 'directory' | 'databases'): Promise<readonly string[]> {
  const databases = mode === 'databases' ? files : [];
  const unreplicated = new UnreplicatedFiles({
    ...common,
    files: databases,
    names: databases,
    replica_dir: join(directory, '../node/kept'),
    responses: () => 1,
    isEmpty: () => false,
    log: () => undefined,
  });
  unreplicated.started(false, mode === 'directory' ? directory : undefined);
  // The first scan is dated back, so that it cannot postpone the second.
  await unreplicated.poll(0);
  await unreplicated.poll(Date.now());
  unreplicated.ended();
  return unreplicated.lines;
}

function findStray(): string | undefined {
  const strays = new StrayDatabases({
    ...common,
    files,
    paths: () => files,
    ignored: [join(directory, '../upload')],
  });
  strays.started();
  strays.served();
  return strays.find(files, true)?.path;
}

const deleted: string[] = [];
findDeletedDatabases(
  (path) => path.startsWith(directory),
  (path) => deleted.push(path),
);
const observations: Observations = {
  directory_notes: await notes('directory'),
  database_notes: await notes('databases'),
  stray: findStray(),
  deleted,
  has_tag: hasTag(Number(pid), 'TEST_TAG=set'),
  is_still_visible: spawnSync('readlink', [`/proc/${process.pid}/fd/1`]).status === 0,
};
process.stdout.write(JSON.stringify(observations));
