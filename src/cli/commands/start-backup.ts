/** The steps of `paxosd start` that precede a node with `--backup-to`. */
import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Archive } from '../../backup/continuous/archive.js';
import { readBackupKey } from '../../backup/continuous/envelope.js';
import { testStore } from '../../backup/continuous/first-use.js';
import { timelinesOf } from '../../backup/continuous/layout.js';
import { hasLostLog } from '../../backup/continuous/restore-point.js';
import { SCRATCH_PREFIX } from '../../backup/new-directory.js';
import { rebuild } from '../../backup/rebuild.js';
import { readRecoverySource } from '../../backup/recovery-source.js';
import { hideCredentials } from '../../backup/store/credentials.js';
import { openStore } from '../../backup/store/open-store.js';
import { describeError } from '../../common/errors.js';
import { OptionError, type Address, type Log } from '../../index.js';
import { initialise, readIdentity } from '../../journal/identity.js';
import { identityPath } from '../../journal/segment.js';
import { readBackupNote, writeBackupNote } from '../../server/backup/note.js';
import type { BackupOptions } from '../../cluster/common/backup-options.js';
import { reachableMembers } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { scratchParent, withBackup } from './backup-source.js';
import { DEFAULT_NODE } from './members-request.js';

interface Flags {
  readonly dataDir: string;
  readonly listen?: Address;
  readonly address?: Address;
  readonly restoreIfEmpty?: true;
}

/** Call before any child process is configured. `urls` are the stores that the node uses. */
export function protectCredentials(urls: readonly (string | true | undefined)[], log: Log): void {
  if (!hideCredentials(urls.some((url) => typeof url === 'string' && url.startsWith('s3:')))) return;
  const text =
    'the AWS_* keys are used for the bucket and hidden from the program. If it needs them, also set PAXOSD_S3_*';
  log('info', 'backup-credentials', text);
}

/** Tests a store that this node has not used before, and restores an empty data directory if requested. */
export async function prepareBackup(
  flags: Flags,
  backup: BackupOptions | undefined,
  log: Log,
): Promise<void> {
  if (backup === undefined) return;
  const { dataDir: data_dir, restoreIfEmpty } = flags;
  const { url, key_file, retain_ms } = backup;
  const key = await readBackupKey(key_file).catch(async (error: unknown) => {
    throw new OptionError(`--backup-key: ${describeError(error)}${await keyAdvice(url)}`);
  });
  const is_empty = !existsSync(identityPath(data_dir));
  if (!is_empty && (await readBackupNote(data_dir)).url === url) return;
  const catalog = await testStore(await Archive.open(url, key_file), retain_ms !== Infinity).catch(
    (error: unknown) => {
      throw new CommandFailure(`--backup-to: ${describeError(error)}`);
    },
  );
  if (key !== undefined)
    log(
      'info',
      'backup-key',
      `store a copy of ${key_file} on another machine: the backup is unreadable without it`,
    );
  const has_backup = catalog.histories.length > 0 || catalog.timelines.some(hasLostLog);
  if (is_empty && restoreIfEmpty) await (has_backup ? restore(flags, backup, log) : create(flags, log));
  else if (!is_empty && has_backup && (await isNewCluster(data_dir)))
    throw new CommandFailure(
      `--backup-to: ${url} contains a backup, but ${data_dir} is a new, empty cluster. ` +
        'Remove the data directory and run "paxosd restore", or choose another URL',
    );
}

/** An empty cluster must not become the newest timeline, which a restore would choose. */
async function isNewCluster(data_dir: string): Promise<boolean> {
  const { agents, joined } = await readIdentity(data_dir);
  if (agents.length > 1 || joined !== undefined) return false;
  const source = await readRecoverySource(data_dir);
  await source.close();
  return source.state.acceptor.length === 0 && source.state.learner.committed === 0;
}

/** A new key cannot read an existing backup, so creating one is advised only for an empty store. */
async function keyAdvice(url: string): Promise<string> {
  const listing = await openStore(url)
    .list('')
    .catch(() => undefined);
  if (listing === undefined) return '';
  return timelinesOf(listing.objects).length === 0
    ? '. Create a key with: openssl rand -hex 32'
    : `. ${url} contains a backup, which needs its original key`;
}

function addressesOf({ listen = DEFAULT_NODE, address: self = listen }: Flags): {
  self: Address;
  listen: Address;
} {
  reachableMembers(self, []);
  return { self, listen };
}

async function create(flags: Flags, log: Log): Promise<void> {
  const { self, listen } = addressesOf(flags);
  await initialise(flags.dataDir, { self, listen, agents: [self] });
  log('info', 'backup-restore', 'the store contains no backup; created a single-node cluster');
}

async function restore(flags: Flags, { url, key_file }: BackupOptions, log: Log): Promise<void> {
  const { dataDir: data_dir } = flags;
  const { self } = addressesOf(flags);
  // An earlier attempt may have been killed.
  for (const name of await readdir(data_dir).catch(() => []))
    if (name.startsWith(SCRATCH_PREFIX)) await rm(join(data_dir, name), { recursive: true, force: true });
  const report = (line: string): void => log('info', 'backup-restore', line);
  await withBackup(
    url,
    { backupKey: key_file },
    scratchParent(data_dir),
    report,
    async ({ source, timeline }) => {
      const { entries } = await rebuild([source], self, data_dir);
      await writeBackupNote(data_dir, { timeline });
      report(`restored all entries below ${entries} from ${url}`);
    },
  );
}
