import { mkdtemp, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { RecoverySource } from '../../src/backup/recovery-source.js';
import { agentIndex, clientId, entry, requestNumber, round } from '../../src/core/types/ids.js';
import { newAgent, recover, restore } from '../../src/core/agent.js';
import { decreeOf, type Decree } from '../../src/core/types/decree.js';
import { JournalSummaryBuilder } from '../../src/core/types/journal-summary.js';
import { disk } from '../../src/journal/storage.js';
import { appPath, nameOf, nodePath, snapshotsPath, writeNodePart } from '../../src/snapshots/files.js';
import { addresses, config } from '../support/make.js';

/** Creates a backup of these requests in `parent`. A positive `first` adds a snapshot of the count `counted`. */
export async function mockBackup(
  parent: string,
  values: readonly (string | Decree)[],
  first = 0,
  counted = 0,
): Promise<RecoverySource> {
  const directory = await mkdtemp(join(parent, 'backup-'));
  const state = newAgent(config(0, 1));
  const snapshots: string[] = [];
  if (first > 0) {
    const name = nameOf(entry(first), '00000000');
    snapshots.push(name);
    await mkdir(snapshotsPath(directory));
    await writeFile(appPath(directory, name), String(counted));
    const configuration = { cluster: 'c', format: 2 };
    const snapshot = {
      entry: entry(first),
      configuration,
      sessions: [],
      floor: 0,
      answers: [],
    };
    await writeNodePart(disk, nodePath(directory, name), { snapshot, app_bytes: 0, parts: [] });
    restore(state, new JournalSummaryBuilder(), snapshot);
  }
  const stored = values.map((value, i) => {
    const request = { id: clientId(1), no: requestNumber(i + 1), noset: false };
    const decree = typeof value === 'string' ? decreeOf(request, value) : value;
    const at = { entry: entry(first + i), round: round(0) };
    recover(state, { verdict: 'accepted', ...at, owner: agentIndex(0), decree });
    return { ...at, decree };
  });
  recover(state, { verdict: 'committed', committed: entry(first + values.length) });
  const read: RecoverySource['read'] = (from, limit) =>
    Promise.resolve(stored.slice(from - first, from - first + (limit?.entries ?? stored.length)));
  const identity = { self: addresses(1)[0]!, agents: addresses(1), journal: 'j', cluster: 'c' };
  const entries = async function* () {
    yield await read(entry(first));
  };
  return {
    journal: { batches: 0, notes: new Map() },
    attachments: { run: () => Promise.resolve() },
    directory,
    identity,
    state,
    snapshots,
    read,
    entries,
    close: async () => {},
  };
}
