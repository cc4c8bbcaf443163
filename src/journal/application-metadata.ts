import { hasCode } from '../common/errors.js';
import {
  count,
  falseByDefault,
  object,
  oneOf,
  optional,
  text as textOrEmpty,
  type ReadersOf,
} from '../common/tolerant-readers.js';
import { agentIndex, entry as entryOf, type AgentIndex, type Entry } from '../core/types/ids.js';
import { applicationMetadataPath } from './segment.js';
import { readSmallFile, type Storage } from './storage.js';

/**
 * What a node knows about the files in which its application may store its state, such as a database.
 * - `trusted`: only the active version has written them, starting from a state of this log.
 * - `unknown`: the cluster is new, and the application has not run on this node.
 * - `foreign`: another version has used them, or the data directory has joined or was restored.
 */
export type FileTrust = 'trusted' | 'unknown' | 'foreign';

/** The versions that await `paxosd accept-version` while the version that entry `at` activated is active. */
export interface BlockedVersions {
  readonly at: Entry;
  readonly versions: readonly string[];
}

export const DOUBT_STAGES = ['rebuilding', 'reproduced', 'unexplained', 'adopted'] as const;

/** A difference of the application's state that is not repaired yet (docs/design/audits.md, "Repair"). */
export interface Finding {
  readonly stage: (typeof DOUBT_STAGES)[number];
  /** The state before this entry has differed. */
  readonly entry: Entry;
  /** The last entry that had activated a version or skipped another. A later one replaces all states. */
  readonly basis: Entry;
  /** The node's fingerprint, and the one from which it differed. Either is empty if there is none. */
  readonly result: string;
  readonly reference: string;
  /** What has differed, for display. */
  readonly detail: string;
  readonly may_challenge: boolean;
  /** The node led, and `result` was the reference, so reproducing it ends the doubt. */
  readonly is_challenged: boolean;
  /** The entry of the snapshot that it has adopted. */
  readonly source?: Entry | undefined;
}

const FINDING: ReadersOf<Finding> = {
  stage: (value) => oneOf(DOUBT_STAGES)(value) ?? 'rebuilding',
  entry: (value) => entryOf(count(value)),
  basis: (value) => entryOf(count(value)),
  result: textOrEmpty,
  reference: textOrEmpty,
  detail: textOrEmpty,
  may_challenge: falseByDefault,
  is_challenged: falseByDefault,
  source: optional((value) => entryOf(count(value))),
};

interface MetadataFields {
  /**
   * This node sent no client a response to this entry or any later one. Only a clean shutdown can record
   * this.
   */
  readonly silent_from?: Entry | undefined;
  /** The voters when `silent_from` was recorded. It covers the responses of all voters removed before. */
  readonly voters?: readonly AgentIndex[] | undefined;
  /** See `FileTrust`. */
  readonly is_foreign?: boolean | undefined;
  readonly is_unknown?: boolean | undefined;
  /** No application has started on this log with the files, so they may be those of another log. */
  readonly is_unchecked?: boolean | undefined;
  /** The only version that has used the files since they last matched the log; see `FileGuard`. */
  readonly used_by?: string | undefined;
  /** Set from an orderly stop until the application's next start; see `recordStoppedFiles`. */
  readonly files_stamp?: string | undefined;
  /**
   * The entries below this predate the first release that wrote this file. Earlier releases may have sent
   * responses to them.
   */
  readonly earlier?: Entry;
  /**
   * The digest of the application's dependencies when this node first computed one. While it is unchanged, a
   * version name from a release that ignored dependencies still applies.
   */
  readonly dependencies?: string;
  /**
   * While the version that this entry activated is active, a leader may have acted on this node's report of
   * another one (spec.md, "Returning to the active version").
   */
  readonly guarded_version_at?: Entry;
  /**
   * The cluster has had an application, so a node without one must not respond in its place. Absent if nothing is
   * known: before the first start, after a restore, and in the data of releases up to 1.1.0.
   */
  readonly needs_app?: boolean | undefined;
  readonly blocked?: BlockedVersions | undefined;
  /** An audit has verified the snapshots up to this entry. */
  readonly verified_to?: Entry;
  readonly finding?: Finding | undefined;
  /** Set from when a leader has set its state aside until it passes an audit: the `basis` at that time. */
  readonly conceded_at?: Entry | undefined;
  /** Set while a replay would not tell an edit from a clock reading (`ReplayTrust`): the `basis` at that time. */
  readonly distrusted_at?: Entry | undefined;
  /** The newest snapshot may be that of a stopping leader, so an audit of this node's state says nothing about it. */
  readonly has_borrowed?: boolean | undefined;
  /** Set from when a node leads until its state is verified as a follower's: a `basis` under which it led. */
  readonly led_at?: Entry | undefined;
}

/** Enough for four version names and a finding, in any script. */
const MAX_BYTES = 4096;

/**
 * The contents of `application.json`: metadata about the application that a node keeps across restarts
 * (spec.md, "Application versions").
 */
export class ApplicationMetadata {
  /** The text known to be on disk; undefined if that is uncertain, for example after an error. */
  private written: string | undefined;
  /** The last write, which the next one waits for. */
  private writing: Promise<unknown> = Promise.resolve();

  private constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private noted: MetadataFields,
  ) {
    this.written = JSON.stringify(noted);
  }

  /**
   * A missing or invalid file counts as empty. An unreadable one is rejected, because `keep` would replace
   * it.
   */
  static async open(storage: Storage, directory: string): Promise<ApplicationMetadata> {
    const text = await readSmallFile(storage, applicationMetadataPath(directory), MAX_BYTES).catch(
      (error: unknown) => {
        if (hasCode(error, 'corrupt')) return undefined;
        throw error;
      },
    );
    return new ApplicationMetadata(storage, directory, text === undefined ? {} : read(text));
  }

  get silent_from(): Entry | undefined {
    return this.noted.silent_from;
  }

  get voters(): readonly AgentIndex[] | undefined {
    return this.noted.voters;
  }

  get files(): FileTrust {
    if (this.noted.is_foreign === true) return 'foreign';
    return this.noted.is_unknown === true ? 'unknown' : 'trusted';
  }

  get is_unchecked(): boolean {
    return this.noted.is_unchecked === true;
  }

  get used_by(): string | undefined {
    return this.noted.used_by;
  }

  get files_stamp(): string | undefined {
    return this.noted.files_stamp;
  }

  /** Changes `files` and `used_by` at once. The change is durable when this resolves. */
  markFiles(files: FileTrust, used_by: string | undefined): Promise<void> {
    return this.keep({
      ...fieldsOf(files, used_by),
      ...(files === 'trusted' && { is_unchecked: undefined }),
    });
  }

  get dependencies(): string | undefined {
    return this.noted.dependencies;
  }

  get needs_app(): boolean | undefined {
    return this.noted.needs_app;
  }

  get blocked(): BlockedVersions | undefined {
    return this.noted.blocked;
  }

  get verified_to(): Entry {
    return this.noted.verified_to ?? entryOf(0);
  }

  get finding(): Finding | undefined {
    return this.noted.finding;
  }

  get led_at(): Entry | undefined {
    return this.noted.led_at;
  }

  get has_borrowed(): boolean {
    return this.noted.has_borrowed === true;
  }

  get distrusted_at(): Entry | undefined {
    return this.noted.distrusted_at;
  }

  get conceded_at(): Entry | undefined {
    return this.noted.conceded_at;
  }

  get guarded_version_at(): Entry | undefined {
    return this.noted.guarded_version_at;
  }

  /**
   * Records the current log length as `earlier` unless that is already set, together with any new value of
   * `files`. Resolves to `earlier`.
   */
  async begin(length: Entry, files?: FileTrust): Promise<Entry> {
    const { earlier = length } = this.noted;
    await this.keep({ earlier, ...(files && { ...fieldsOf(files), is_unchecked: true }) });
    return earlier;
  }

  /** Merges `change` into the metadata, which is durable when this resolves. */
  keep(change: MetadataFields): Promise<void> {
    this.noted = { ...this.noted, ...change };
    const writing = this.writing.then(() => this.write());
    this.writing = writing.catch(() => undefined);
    return writing;
  }

  private async write(): Promise<void> {
    const text = JSON.stringify(this.noted);
    if (text === this.written) return;
    this.written = undefined;
    await this.storage.replace(applicationMetadataPath(this.directory), `${text}\n`);
    await this.storage.syncDirectory(this.directory);
    this.written = text;
  }
}

function fieldsOf(files: FileTrust, used_by?: string): MetadataFields {
  return {
    is_foreign: files === 'foreign' || undefined,
    is_unknown: files === 'unknown' || undefined,
    used_by,
  };
}

function isIndex(input: unknown): boolean {
  return Number.isSafeInteger(input) && Number(input) >= 0;
}

function readBlocked(input: unknown): MetadataFields {
  const { at, versions } = (input ?? {}) as Readonly<Record<string, unknown>>;
  if (!isIndex(at) || !Array.isArray(versions)) return {};
  return { blocked: { at: entryOf(Number(at)), versions: versions.map(String) } };
}

function readAudits({
  verified_to,
  finding,
  conceded_at,
  distrusted_at,
  has_borrowed,
  led_at,
}: Readonly<Record<string, unknown>>): MetadataFields {
  return {
    ...(isIndex(verified_to) && { verified_to: entryOf(Number(verified_to)) }),
    ...(finding !== undefined && { finding: object(FINDING)(finding) }),
    ...(isIndex(conceded_at) && { conceded_at: entryOf(Number(conceded_at)) }),
    ...(isIndex(distrusted_at) && { distrusted_at: entryOf(Number(distrusted_at)) }),
    ...(has_borrowed === true && { has_borrowed }),
    ...(isIndex(led_at) && { led_at: entryOf(Number(led_at)) }),
  };
}

function read(text: string): MetadataFields {
  try {
    const {
      silent_from,
      voters,
      is_foreign,
      is_unknown,
      is_unchecked,
      used_by,
      files_stamp,
      dependencies,
      guarded_version_at,
      needs_app,
      blocked,
      earlier = 0,
      ...others
    } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    return {
      ...(isIndex(silent_from) && { silent_from: entryOf(Number(silent_from)) }),
      ...(Array.isArray(voters) && voters.every(isIndex) && { voters: voters.map(Number).map(agentIndex) }),
      ...(isIndex(earlier) && { earlier: entryOf(Number(earlier)) }),
      ...(is_foreign === true && { is_foreign }),
      ...(is_unknown === true && { is_unknown }),
      ...(is_unchecked === true && { is_unchecked }),
      ...(typeof needs_app === 'boolean' && { needs_app }),
      ...readBlocked(blocked),
      ...readAudits(others),
      ...(typeof used_by === 'string' && { used_by }),
      ...(typeof files_stamp === 'string' && { files_stamp }),
      ...(typeof dependencies === 'string' && { dependencies }),
      ...(isIndex(guarded_version_at) && { guarded_version_at: entryOf(Number(guarded_version_at)) }),
    };
  } catch {
    return {};
  }
}
