import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { applicationMetadataPath } from './segment.js';
import { readSmallFile, type Storage } from './storage.js';

interface MetadataFields {
  /** Clients were told nothing by this node about this entry, or about any later one. Only a node that ends in order can say so. */
  readonly silent_from?: Entry | undefined;
  /** An application whose version doesn't decide was given entries: files of its own may hold what that version makes of them. */
  readonly is_foreign?: boolean;
  /** Entries below this one lay there before any release that notes something: others may have answered clients. */
  readonly earlier?: Entry;
}

const MAX_BYTES = 1024;

/** What one life of a node tells the next of its application (spec.md, "Application versions"). */
export class ApplicationMetadata {
  /** What is known to be on the disk; undefined while that isn't sure, as after an error. */
  private written: string | undefined;

  private constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private noted: MetadataFields,
  ) {
    this.written = JSON.stringify(noted);
  }

  /** It says nothing if there is none, or if it can't be read. */
  static async open(storage: Storage, directory: string): Promise<ApplicationMetadata> {
    const text = await readSmallFile(storage, applicationMetadataPath(directory), MAX_BYTES).catch(
      () => undefined,
    );
    return new ApplicationMetadata(storage, directory, text === undefined ? {} : read(text));
  }

  get silent_from(): Entry | undefined {
    return this.noted.silent_from;
  }

  get is_foreign(): boolean {
    return this.noted.is_foreign === true;
  }

  /** So many entries lie there. Resolves to how many did at the first start of a release that notes something. */
  async begin(length: Entry): Promise<Entry> {
    const { earlier = length } = this.noted;
    await this.keep({ earlier });
    return earlier;
  }

  /** Notes something else, and what was noted beside it again; it is on the disk when this resolves. */
  async keep(change: MetadataFields): Promise<void> {
    this.noted = { ...this.noted, ...change };
    const text = JSON.stringify(this.noted);
    if (text === this.written) return;
    this.written = undefined;
    await this.storage.replace(applicationMetadataPath(this.directory), `${text}\n`);
    await this.storage.syncDirectory(this.directory);
    this.written = text;
  }
}

function read(text: string): MetadataFields {
  try {
    const { silent_from, is_foreign, earlier = 0 } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const isEntry = (input: unknown): boolean => Number.isSafeInteger(input) && Number(input) >= 0;
    return {
      ...(isEntry(silent_from) && { silent_from: entryOf(Number(silent_from)) }),
      ...(isEntry(earlier) && { earlier: entryOf(Number(earlier)) }),
      ...(is_foreign === true && { is_foreign }),
    };
  } catch {
    return {};
  }
}
