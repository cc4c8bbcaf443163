/** Prints what the checks of a node find out about a process. Its arguments are the pid and `--keep DIR`. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { findDeletedDatabases } from '../../../../src/keep/checkout/vanished-databases.js';
import { UnreplicatedFiles } from '../../../../src/keep/program/paths/unreplicated-files.js';
import { hasTag } from '../../../../src/process/process-tags.js';

export interface Observations {
  /** The notes in the status. */
  readonly notes: readonly string[];
  readonly deleted: readonly string[];
  readonly has_tag: boolean;
  /** Whether another process can still read the observer's descriptors, as `replacePredecessor` must. */
  readonly is_still_visible: boolean;
}

const [pid = '', directory = ''] = process.argv.slice(2);

async function notes(): Promise<readonly string[]> {
  const unreplicated = new UnreplicatedFiles({
    run: 'program',
    pids: () => [Number(pid)],
    directory,
    replica_dir: join(directory, '../node/kept'),
    responses: () => 1,
    isEmpty: () => false,
    log: () => undefined,
  });
  unreplicated.started(false);
  // The first scan is dated back, so that it cannot postpone the second.
  await unreplicated.poll(0);
  await unreplicated.poll(Date.now());
  unreplicated.ended();
  return unreplicated.lines;
}

const deleted: string[] = [];
findDeletedDatabases(
  (path) => path.startsWith(directory),
  (path) => deleted.push(path),
);
const observations: Observations = {
  notes: await notes(),
  deleted,
  has_tag: hasTag(Number(pid), 'TEST_TAG=set'),
  is_still_visible: spawnSync('readlink', [`/proc/${process.pid}/fd/1`]).status === 0,
};
process.stdout.write(JSON.stringify(observations));
