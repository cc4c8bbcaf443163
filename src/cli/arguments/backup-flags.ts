import { resolve, sep } from 'node:path';
import { InvalidArgumentError, Option } from 'commander';
import { parseLocation } from '../../object-store/location.js';
import { describeError } from '../../common/errors.js';
import { OptionError, type AgentOptions } from '../../index.js';
import { resolveLinks } from '../../keep/sqlite/paths.js';
import { DAY_MS } from '../../server/backup/status.js';
import { checkRequirements, type FlagTable, type FlagValues } from './flag.js';
import type { KeepFlags } from './keep-flags.js';
import { readDuration } from './times.js';

const DEFAULT_RETAIN_MS = 7 * DAY_MS;
const MIN_INTERVAL_MS = 100;
const MAX_INTERVAL_MS = 3_600_000;

/** The flags of `start` for continuous backup. */
export const BACKUP_FLAGS = {
  backupTo: {
    value: '<url>',
    help: 'back up continuously to s3://BUCKET/PREFIX[?endpoint=URL&region=REGION] or a directory; identical on all nodes',
    is_basic: true,
  },
  backupKey: {
    value: '<file>',
    help: 'encrypt the backup with this key, which S3 requires; store a copy elsewhere, because a restore needs it',
    is_basic: true,
    requires: ['--backup-to'],
  },
  backupUnencrypted: {
    help: 'upload to S3 without --backup-key, so that access to the bucket suffices to read all data',
    requires: ['--backup-to'],
    conflicts: ['backupKey'],
  },
  backupEvery: {
    value: '<duration>',
    help: 'interval between uploads, such as 500ms or 1m',
    default: '1s with one voter, otherwise 10s',
    parse: (text) =>
      duration(text, MIN_INTERVAL_MS, MAX_INTERVAL_MS, 'Expected a duration from 100ms to 1h.'),
    requires: ['--backup-to'],
  },
  backupRetain: {
    value: '<duration>',
    help: 'period that stays restorable, such as 30d, or "forever"',
    default: `${DEFAULT_RETAIN_MS / DAY_MS}d`,
    parse: (text) =>
      text === 'forever'
        ? Infinity
        : duration(text, 3_600_000, Infinity, 'Expected at least 1h, such as 30d, or "forever".'),
    requires: ['--backup-to'],
  },
  backupPing: {
    value: '<url>',
    help: 'URL of a heartbeat monitor, requested every minute while the backup is healthy',
    requires: ['--backup-to'],
  },
  backupSync: {
    help: 'while this node is the only voter, respond only after the backup has received the write; this is the default',
    sets: 'backup_sync',
  },
  backupAsync: {
    help: "respond without waiting for the backup; the loss of a sole voter's disk then loses acknowledged writes",
    requires: ['--backup-to'],
    conflicts: ['backupSync'],
  },
  backupOff: {
    help: 'run without a backup although this node has had one',
    conflicts: ['backupTo'],
    sets: 'backup_off',
  },
  restoreIfEmpty: {
    help: 'if the data directory is empty, restore a single-node cluster from --backup-to',
    requires: ['--backup-to'],
    is_own: true,
  },
} as const satisfies FlagTable;

export type BackupFlags = FlagValues<typeof BACKUP_FLAGS>;

/** `--backup-key` for the commands that read a backup. */
export function backupKeyOption(help = 'key of an encrypted continuous backup'): Option {
  return new Option('--backup-key <file>', help);
}

function duration(text: string, min_ms: number, max_ms: number, expected: string): number {
  const ms = readDuration(text) ?? NaN;
  if (ms >= min_ms && ms <= max_ms) return ms;
  throw new InvalidArgumentError(expected);
}

/** Returns the canonical URL. It is not an argument parser, whose errors would quote a secret in the URL. */
export function storeUrl(text: string, what: string): string {
  try {
    return parseLocation(text).url;
  } catch (error) {
    throw new OptionError(`${what}: ${describeError(error)}`);
  }
}

/** The store of the continuous backup, if it is a local directory. */
export function backupDirectories({ backupTo }: BackupFlags): string[] {
  if (backupTo === undefined) return [];
  const url = storeUrl(backupTo, '--backup-to');
  return url.startsWith(sep) ? [url] : [];
}

/** Validates the flags and converts them to library options. */
export function backupOptions(
  flags: BackupFlags & KeepFlags,
  data_dir: string,
): Pick<AgentOptions, 'backup' | 'backup_sync'> {
  const { backupTo, backupEvery, backupRetain, backupKey, backupPing, backupAsync } = flags;
  checkRequirements(BACKUP_FLAGS, flags);
  if (backupTo === undefined) return {};
  const url = storeUrl(backupTo, '--backup-to');
  for (const path of url.startsWith(sep) ? [data_dir, ...(flags.keep ?? [])] : []) {
    if ((resolveLinks(url) + sep).startsWith(resolveLinks(path) + sep)) {
      throw new OptionError(`--backup-to: ${url} is inside ${path}. Choose a directory on another disk`);
    }
  }
  if (backupPing !== undefined && !(/^https?:\/\//.test(backupPing) && URL.canParse(backupPing))) {
    throw new OptionError('--backup-ping: expected an http:// or https:// URL');
  }
  return {
    ...(backupAsync && { backup_sync: false }),
    backup: {
      url,
      interval_ms: backupEvery,
      retain_ms: backupRetain ?? DEFAULT_RETAIN_MS,
      key_file: backupKey && resolve(backupKey),
      unencrypted: flags.backupUnencrypted,
      ping_url: backupPing,
      has_program: flags.keep !== undefined,
    },
  };
}
