/**
 * Why a data directory cannot be used.
 * - `missing`: it is not initialised, or a file is missing.
 * - `foreign`: it belongs to another node, cluster or release.
 * - `corrupt`: its contents are damaged.
 * - `in-use`: another process has locked it.
 * - `not-a-file`: a path has the wrong file type.
 * - `not-empty`: it cannot be initialised because it contains files.
 * - `unreadable`: a system call failed.
 * - `unsupported`: it cannot be locked on this platform.
 */
export type JournalErrorCode =
  | 'missing'
  | 'foreign'
  | 'corrupt'
  | 'in-use'
  | 'not-a-file'
  | 'not-empty'
  | 'unreadable'
  | 'unsupported';

/** A data directory cannot be used. The message gives the cause, the location and a remedy. */
export class JournalError extends Error {
  override readonly name = 'JournalError';

  constructor(
    readonly code: JournalErrorCode,
    message: string,
    /** The affected file. */
    readonly file?: string,
    /** The byte offset in that file. */
    readonly offset?: number,
  ) {
    super(message);
  }
}

/** The remedy for a node whose votes may be lost. */
export const RESTORE_ADVICE =
  'Restore the whole data directory from a backup of this same node taken after it last stopped, or replace the ' +
  'member by running "paxosd replace" on another node: a member must not vote without its journal.';

/** Builds the error for damage at an offset of a file. */
export function corruption(file: string, offset: number, what: string): JournalError {
  const message = `The journal is damaged: ${file}, offset ${offset}: ${what}. ${RESTORE_ADVICE}`;
  return new JournalError('corrupt', message, file, offset);
}
