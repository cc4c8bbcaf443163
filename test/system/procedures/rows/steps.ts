/** Steps that several procedures share. */
import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { FilesMachine } from '../../../support/files-service.js';
import { initializeWithRelease } from '../../../support/releases.js';
import { commandsIn, CONFIG } from '../harness/manual.js';
import type { Uploads } from '../harness/oracle.js';
import { digestOf, type Site } from '../harness/site.js';
import type { Remedy, Trial } from '../harness/trial.js';

const SEGMENT_BYTES = 1024 * 1024;

const maintenance = commandsIn('operate.md', '## Maintaining a machine');

/** Makes `target` the primary, unless it is that already. */
export async function switchOver(trial: Trial, target: FilesMachine): Promise<void> {
  const { site } = trial;
  const values = { '2': await site.memberId(target), [CONFIG]: site.config(target) };
  const unready = { ...trial.retry, printed: /member \d+ (is|does|has) |the replica process is / };
  await trial.command(maintenance('paxosd move-program', values), { remedies: [trial.retry, unready] });
}

/** Makes a replica the primary at the moment of its return from an absence, when it still lacks writes. */
export async function switchOverToLagging(trial: Trial, replica: FilesMachine): Promise<void> {
  await trial.leaveBehind(replica);
  await trial.site.start([replica]);
  await switchOver(trial, replica);
}

/** Replaces the data directories of the stopped nodes with those of a new cluster. */
export async function initializeAgain({ machines }: Site): Promise<void> {
  const nodes = machines.map(({ node }) => node);
  for (const { directory } of nodes) rmSync(directory, { recursive: true, maxRetries: 5 });
  await initializeWithRelease(nodes, SEGMENT_BYTES);
}

/** Starts a node with an empty data directory, which joins the cluster of `member`. */
export async function joinCluster(trial: Trial, machine: FilesMachine, member: FilesMachine): Promise<void> {
  trial.site.configure(machine, '--join', member.node.name, '--listen', machine.node.name);
  await trial.site.start([machine]);
}

/** The remedy if an earlier or interrupted run has left the command's output. */
export function removeOutput(path: string): Remedy {
  return {
    printed: /Specify an empty or new directory|Remove it or specify another file/,
    removes_leftovers: true,
    follow: () => {
      rmSync(path, { recursive: true });
      return Promise.resolve(undefined);
    },
  };
}

/** The names of the uploads in a database of `files_server.py`. */
export function rowsIn(database: string): string[] {
  const query = 'pragma integrity_check; select name from uploads';
  const [check, ...names] = execFileSync('sqlite3', [database, query], { encoding: 'utf8' })
    .trim()
    .split('\n');
  expect(check, `the integrity of ${database}`).to.equal('ok');
  return names;
}

/** The uploads that have a row in `database`, with the digests of their files in `directory`. */
export function uploadsIn(directory: string, database = join(directory, 'data.db')): Uploads {
  const digest = (name: string): string | null => digestOf(join(directory, 'uploads', name[0]!, name));
  return Object.fromEntries(rowsIn(database).map((name) => [name, digest(name)]));
}

export function copyDirectory(from: string, to: string): void {
  execFileSync('cp', ['-aT', from, to]);
}
