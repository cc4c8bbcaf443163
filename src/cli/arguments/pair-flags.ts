import { Option, type Command } from 'commander';
import type { AgentOptions } from '../../index.js';
import { wholeNumber } from './values.js';

/** One hour. The cluster has a single copy of new writes for this long. */
const MAX_READMIT_MS = 3_600_000;

/** The flags of `paxosd start` for clusters with two full machines (docs/guides/small-clusters.md). */
export interface PairFlags {
  readonly tiebreaker?: string | true;
  readonly readmitMs?: number;
  readonly backupSync?: true;
  readonly witness?: true;
}

export function addPairFlags(command: Command): Command {
  return command
    .option(
      '--tiebreaker [url]',
      'S3 bucket that lets one of two voters continue alone when the other fails (default URL: that of --backup-to)',
    )
    .option(
      '--readmit-ms <ms>',
      'with --tiebreaker: time that a failed member must stay reachable before it votes again; ' +
        'doubles if it fails again soon (default: 25 leader timeouts)',
      wholeNumber(1, MAX_READMIT_MS),
    )
    .option(
      '--backup-sync',
      'while this node is the only voter, respond only after the backup has received the write',
    )
    .addOption(
      new Option('--witness', 'vote and store the log, but run no program and never lead').conflicts([
        'app',
        'run',
        'keep',
        'front',
        'tiebreaker',
      ]),
    );
}

export function pairOptionsFrom({
  tiebreaker,
  readmitMs,
  backupSync,
  witness,
}: PairFlags): Partial<AgentOptions> {
  return {
    ...(tiebreaker !== undefined && { tiebreaker }),
    ...(readmitMs !== undefined && { readmit_ms: readmitMs }),
    ...(backupSync && { backup_sync: true }),
    ...(witness && { witness }),
  };
}
