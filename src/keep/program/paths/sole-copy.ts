/**
 * Remembers which member has the only copy of some of the program's data, because that is outside the replicated
 * directory. That member withholds all responses, and no other may be promoted, since it would serve without the data.
 *
 * The member reports the file in its greetings. Every node stores the record in its data directory, so that it also
 * applies while that member is down, and after any restart. It ends when the member no longer reports the file, and
 * does not apply on a node that ignores or replicates the file.
 */
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { IMPORT_GUIDE } from '../../../cluster/program/program-status.js';
import { describeError, hasCode } from '../../../common/errors.js';
import { readWholeText } from '../../../common/file-io.js';
import type { Log } from '../../../common/logging.js';
import { disk } from '../../../journal/storage.js';
import type { OutsideData, UnreplicatedFiles } from './unreplicated-files.js';

export interface SoleCopyRecord extends OutsideData {
  readonly node: number;
}

/** The last greeting of another member. */
export interface SoleCopyReport {
  readonly node: number;
  readonly unreplicated?: string | undefined;
}

export interface SoleCopyFacts {
  readonly self: number;
  /** The data that the program has written on this node. */
  readonly found: OutsideData | undefined;
  /** Whether earlier data of this node still exists, and is still outside the replicated files. */
  readonly remains: (data: OutsideData) => boolean;
  readonly reports: readonly SoleCopyReport[];
}

/** Only a member itself ends its record, so that its silence changes nothing. */
export function nextRecord(
  record: SoleCopyRecord | undefined,
  { self, found, remains, reports }: SoleCopyFacts,
): SoleCopyRecord | undefined {
  if (found !== undefined) return { node: self, file: found.file, is_in_use: found.is_in_use };
  if (record?.node === self && remains(record)) return record;
  const others = reports.filter(({ node }) => node !== self);
  for (const { node, unreplicated } of others) {
    if (unreplicated !== undefined) return { node, file: unreplicated, is_in_use: true };
  }
  const has_ended = record?.node === self || others.some(({ node }) => node === record?.node);
  return has_ended ? undefined : record;
}

export interface SoleCopyPeers {
  readonly self: number;
  readonly members: readonly SoleCopyReport[];
  hasMember(node: number): boolean;
}

type Files = Pick<UnreplicatedFiles, 'findData' | 'remains' | 'isExempt'>;

export class SoleCopy {
  readonly #path: string;
  readonly #files: Files;
  readonly #log: Log;
  #peers: SoleCopyPeers | undefined;
  #record: SoleCopyRecord | undefined;
  /** The record that the file has, or that is being written to it, as JSON; null after a failed write. */
  #stored: string | undefined | null;
  #has_logged_failure = false;
  #storing: Promise<void> = Promise.resolve();

  constructor(data_dir: string, files: Files, log: Log) {
    this.#path = join(data_dir, 'unreplicated.json');
    this.#files = files;
    this.#log = log;
  }

  /** Call before the node's first report. Rejects if the stored record is unreadable. */
  async begin(peers: SoleCopyPeers): Promise<void> {
    const text = await readWholeText(this.#path).catch((error: unknown) => {
      if (hasCode(error, 'ENOENT')) return undefined;
      throw error;
    });
    this.#stored = text;
    this.#record = text === undefined ? undefined : this.#parse(text);
    this.#peers = peers;
  }

  #parse(text: string): SoleCopyRecord {
    try {
      return JSON.parse(text) as SoleCopyRecord;
    } catch (error) {
      const remedy =
        'It names a member with unreplicated data. Once "paxosd status" on another node reports none, delete it';
      throw new Error(`${this.#path} is damaged. ${remedy}`, { cause: error });
    }
  }

  /** Resolves when the last change of the record is on disk, or has failed to be written. */
  get stored(): Promise<void> {
    return this.#storing;
  }

  /** Updates the record from the files and the members' reports. Returns the file, if it is on this node. */
  poll(): string | undefined {
    const peers = this.#peers;
    if (peers === undefined) return undefined;
    this.#update(peers);
    return this.#record?.node === peers.self ? this.#record.file : undefined;
  }

  /** Why responses must be withheld; undefined if they need not. */
  get withholding(): string | undefined {
    // This precedes each response, so the usual case does not read the members' reports.
    if (this.#record === undefined && this.#files.findData() === undefined) return undefined;
    const file = this.poll();
    return (
      file &&
      `responses are withheld, because ${file} is not replicated. If the program needs it, see ` +
        `${IMPORT_GUIDE}; otherwise add it to --keep-ignore. After an import, move it away`
    );
  }

  /** Why this node must not be promoted; undefined if it may. */
  get ineligible(): string | undefined {
    const record = this.#record;
    if (record === undefined || record.node === this.#peers?.self) return undefined;
    if (this.#peers?.hasMember(record.node) !== true || this.#files.isExempt(record.file)) return undefined;
    return `only node ${record.node} has ${record.file}, which is not replicated. See ${IMPORT_GUIDE}, or add it to --keep-ignore`;
  }

  #update({ self, members }: SoleCopyPeers): void {
    const found = this.#files.findData();
    const remains = (data: OutsideData): boolean => this.#files.remains(data);
    this.#record = nextRecord(this.#record, { self, found, remains, reports: members });
    const text = this.#record && JSON.stringify(this.#record);
    if (text === this.#stored) return;
    this.#stored = text;
    this.#storing = this.#storing
      .then(() => this.#store(text))
      .catch((error: unknown) => {
        // The next update writes the record again.
        this.#stored = null;
        if (this.#has_logged_failure) return;
        this.#has_logged_failure = true;
        this.#log('warn', 'keep-failed', `cannot write ${this.#path}: ${describeError(error)}`);
      });
  }

  async #store(text: string | undefined): Promise<void> {
    await (text === undefined ? rm(this.#path, { force: true }) : disk.replace(this.#path, text));
    await disk.syncDirectory(dirname(this.#path));
    this.#has_logged_failure = false;
  }
}
