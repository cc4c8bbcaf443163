import { join } from 'node:path';
import type { Cluster } from '../../../support/cluster.js';
import { must } from '../../../support/violation.js';
import { applicationFlags } from './operator.js';
import { StaticTable } from './static-table.js';
import { read } from './traffic.js';

const REPLAY_TIMEOUT_MS = 300_000;

async function mustRun(cluster: Cluster, ...words: string[]): Promise<void> {
  const { code, stderr } = await cluster.command(...words);
  must(code === 0, `paxosd ${words.join(' ')} exited with code ${code}: ${stderr}`);
}

export function oneOffBackupOf({ directory }: Cluster): string {
  return join(directory, 'one-off-backup');
}

export function takeOneOffBackup(cluster: Cluster): Promise<void> {
  return mustRun(cluster, 'backup', oneOffBackupOf(cluster), '--ask', cluster.nodes[0]!.name);
}

/** Restores a backup as a new cluster, and reads its state. */
export async function readRestored(
  cluster: Cluster,
  backup: string,
  release: number,
): Promise<{ work_done: number; digest: string }> {
  const node = await cluster.another();
  await mustRun(cluster, 'restore', backup, '--listen', node.name, '--data-dir', node.directory);
  // A continuous backup may have no snapshot after the last cutover, so the replay can be long.
  const database = `${node.directory}.json`;
  const variables = ['WRITE_MS=0', `DATABASE=${database}`];
  await node.launchUnder(['env', ...variables], ...applicationFlags(release)).logged('started');
  const client = cluster.client({ servers: node.name, timeout_ms: REPLAY_TIMEOUT_MS });
  const state = { work_done: Number(await read(client, 'work-done')), digest: await read(client, 'digest') };
  await node.kill();
  must(new StaticTable(database).is_unchanged, `${backup} has a changed row`);
  return state;
}
