/**
 * The two modes of `--keep`, and the choice between them.
 *
 * Normally the flags decide: `--keep DIR` replicates the directory, and `--keep FILE` only the named SQLite
 * databases. A node that has both flags follows the log. It replicates the databases for as long as the log
 * has only those, because the other files may differ between the machines until a `Migration` has chosen one
 * copy.
 */
import type { Condition } from '../../../cluster/conditions/condition.js';
import type { CopyProgress } from '../../../cluster/program/program-status.js';
import type { LogContents } from '../../common/log-entries.js';
import type { UpgradeSettings } from '../../legacy/mixed-cluster.js';
import type { EpochState } from '../locks/marker.js';
import type { Lockable } from '../locks/start-lock.js';

export type Mode = 'databases' | 'directory';

/** The kinds of paths that `--keep` names on this node. */
export type KeepFlags = Mode | 'both';

/**
 * If the flags contradict the log, they still decide the mode, and `ProgramData.mismatch` prevents a
 * promotion.
 */
export function chooseMode(flags: KeepFlags, contents: LogContents): Mode {
  if (flags !== 'both') return flags;
  switch (contents) {
    case 'changesets':
    case 'databases':
      return 'databases';
    case 'empty':
    case 'directory':
      return 'directory';
  }
}

/** `stopped`: the node shuts down, and no other has taken over. */
export type EpochEnd = Extract<EpochState, 'stopped' | 'superseded'>;

/** The program's files on this machine in either mode: `KeptDirectory` or `KeptDatabases`. */
export interface KeptData extends Lockable {
  /**
   * Gives the files the replica's state, and starts the capture. Resolves to false if the replica is not in
   * `epoch`.
   */
  promote(epoch: number, upgrade: UpgradeSettings): Promise<boolean>;
  /** Records the node's role beside the files, for `paxosd copy`. */
  record(state: EpochState): Promise<void> | void;
  /**
   * Ends the capture, once the program has exited. A stalled volume is not touched, because that would block
   * the node.
   */
  endEpoch(end: EpochEnd, is_stalled: boolean): Promise<void>;
  /** Why a new cluster must not start from these files (foreign-copy.ts). */
  whyForeign(isMemberJournal: (journal: string) => boolean): string | undefined;
  /** Why the files cannot be brought up to date. */
  readonly ineligible: Condition | undefined;
  /**
   * Set until a replica's files have been equal to its store. A promotion would first have to complete them.
   */
  readonly checkout_wait: Condition | undefined;
  /** One line for each replaced file that another process still has open. */
  readonly in_use: readonly string[];
  readonly copy: CopyProgress | undefined;
}
