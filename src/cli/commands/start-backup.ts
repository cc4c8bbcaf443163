/** The steps of `paxosd start` that precede a node with `--backup-to`. */
import { Archive } from '../../backup/continuous/archive.js';
import { readBackupKey } from '../../backup/continuous/envelope.js';
import {
  automaticRestorePoint,
  noteOfAutomaticRestore,
  testStore,
} from '../../backup/continuous/first-use.js';
import { timelinesOf } from '../../backup/continuous/layout.js';
import { removeInterruptedRestore } from '../../backup/new-directory.js';
import type { Log } from '../../common/logging.js';
import { hideCredentials, usesS3 } from '../../object-store/credentials.js';
import { openStore } from '../../object-store/open-store.js';
import { createStoreDirectory } from '../../object-store/directory-store.js';
import { describeError, hasCode } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { OptionError, type Address, type AgentOptions } from '../../index.js';
import { requireInitialisable } from '../../journal/identity.js';
import { lockDirectory } from '../../journal/lock.js';
import { identityPath } from '../../journal/segment.js';
import { readBackupNote, whyBackupIsMissing } from '../../server/backup/note.js';
import type { BackupOptions } from '../../options/backup-options.js';
import { reachableMembers } from '../arguments/values.js';
import { CommandFailure } from '../terminal/failure.js';
import { withBackup } from './backup-source.js';
import { DEFAULT_NODE } from './members-request.js';
import { createMember } from './new-member.js';

interface Flags {
  readonly dataDir: string;
  readonly listen?: Address;
  readonly address?: Address;
  readonly key?: string;
  readonly restoreIfEmpty?: true;
}

/** Call before any child process is configured. `urls` are the stores that the node uses. */
export function protectCredentials(urls: readonly (string | true | undefined)[], log: Log): void {
  if (!hideCredentials(usesS3(urls))) return;
  const text =
    'the AWS_* keys are used for the bucket and hidden from the program. If it needs them, also set PAXOSD_S3_*';
  log('info', 'backup-credentials', text);
}

/** Lets `config check` predict the node's refusal. The node itself reports an unreadable data directory. */
export async function whyBackupIsForgotten(options: AgentOptions): Promise<string | undefined> {
  return whyBackupIsMissing(await readBackupNote(options.data_dir).catch(() => ({})), options);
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
  const is_empty = !pathExists(identityPath(data_dir));
  if (!is_empty && (await readBackupNote(data_dir)).url === url) return;
  const archive = await Archive.open(url, key_file);
  const restores = is_empty && restoreIfEmpty === true;
  const refuse = (error: unknown): never => {
    throw new CommandFailure(`--backup-to: ${describeError(error)}`);
  };
  if (archive.store.is_directory === true) {
    if (restores && !pathExists(url)) throw noBackup(url);
    await createStoreDirectory(url).catch(refuse);
  }
  const catalog = await testStore(archive, retain_ms !== Infinity).catch(refuse);
  if (key !== undefined) {
    log(
      'info',
      'backup-key',
      `store a copy of ${key_file} on another machine: the backup is unreadable without it`,
    );
  }
  if (!restores) return;
  if ((await automaticRestorePoint(archive, catalog)) === undefined) throw noBackup(url);
  await restore(flags, archive, key_file, log);
}

/** An empty store may be mistyped or unmounted, so it is no evidence of a first start. */
function noBackup(url: string): CommandFailure {
  return new CommandFailure(
    `--restore-if-empty: there is no backup at ${url}. Check the URL, and that a directory is mounted. ` +
      'For a new cluster, run "paxosd init" before the first start',
  );
}

/** A new key cannot read an existing backup, so creating one is advised only for an empty store. */
async function keyAdvice(url: string): Promise<string> {
  const listing = await openStore(url)
    .list('')
    .catch((error: unknown) => (hasCode(error, 'ENOENT') ? { objects: [] } : undefined));
  if (listing === undefined) return '';
  return timelinesOf(listing.objects).length === 0
    ? '. Create a key with: openssl rand -hex 32'
    : `. ${url} contains a backup, which needs its original key`;
}

async function restore(
  flags: Flags,
  archive: Archive,
  key_file: string | undefined,
  log: Log,
): Promise<void> {
  const { dataDir: data_dir, key, listen = DEFAULT_NODE, address: self = listen } = flags;
  const { url } = archive.store;
  reachableMembers(self, []);
  const report = (line: string): void => log('info', 'backup-restore', line);
  if (!pathExists(data_dir)) await requireInitialisable(data_dir);
  const lock = await lockDirectory(data_dir);
  try {
    await removeInterruptedRestore(data_dir);
    await withBackup(url, { backupKey: key_file }, data_dir, report, async ({ source, point, progress }) => {
      const member = { listen: self, dataDir: data_dir, key, restoreIfEmpty: true } as const;
      const { entries } = await createMember(
        [source],
        member,
        progress,
        () => point && noteOfAutomaticRestore(archive, point),
      );
      report(`restored all entries below ${entries} from ${url}`);
    });
  } finally {
    await lock.release();
  }
}
