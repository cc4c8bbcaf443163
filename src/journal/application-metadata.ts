import { hasCode } from '../common/errors.js';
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

interface MetadataFields {
  /**
   * This node sent no client a response to this entry or any later one. Only a clean shutdown can record
   * this.
   */
  readonly silent_from?: Entry | undefined;
  /** The voters when `silent_from` was recorded. It covers the responses of all voters removed before. */
  readonly voters?: readonly AgentIndex[] | undefined;
  /**
   * The number of groups in the journal when `silent_from` was recorded. Releases up to 0.2.0 send responses
   * without clearing that index, but never without writing to the journal.
   */
  readonly groups?: number | undefined;
  /** See `FileTrust`. Release 1.0.0 reads `is_foreign` too. */
  readonly is_foreign?: boolean | undefined;
  readonly is_unknown?: boolean | undefined;
  /** The only version that has used the files since they last matched the log; see `FileGuard`. */
  readonly used_by?: string | undefined;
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
}

const MAX_BYTES = 1024;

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

  get groups(): number | undefined {
    return this.noted.groups;
  }

  get files(): FileTrust {
    if (this.noted.is_foreign === true) return 'foreign';
    return this.noted.is_unknown === true ? 'unknown' : 'trusted';
  }

  get used_by(): string | undefined {
    return this.noted.used_by;
  }

  /** Changes `files` and `used_by` at once. The change is durable when this resolves. */
  markFiles(files: FileTrust, used_by: string | undefined): Promise<void> {
    return this.keep(fieldsOf(files, used_by));
  }

  get dependencies(): string | undefined {
    return this.noted.dependencies;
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
    await this.keep({ earlier, ...(files && fieldsOf(files)) });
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

function read(text: string): MetadataFields {
  try {
    const {
      silent_from,
      voters,
      groups,
      is_foreign,
      is_unknown,
      used_by,
      dependencies,
      guarded_version_at,
      earlier = 0,
    } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const isIndex = (input: unknown): boolean => Number.isSafeInteger(input) && Number(input) >= 0;
    return {
      ...(isIndex(silent_from) && { silent_from: entryOf(Number(silent_from)) }),
      ...(Array.isArray(voters) && voters.every(isIndex) && { voters: voters.map(Number).map(agentIndex) }),
      ...(isIndex(groups) && { groups: Number(groups) }),
      ...(isIndex(earlier) && { earlier: entryOf(Number(earlier)) }),
      ...(is_foreign === true && { is_foreign }),
      ...(is_unknown === true && { is_unknown }),
      ...(typeof used_by === 'string' && { used_by }),
      ...(typeof dependencies === 'string' && { dependencies }),
      ...(isIndex(guarded_version_at) && { guarded_version_at: entryOf(Number(guarded_version_at)) }),
    };
  } catch {
    return {};
  }
}
