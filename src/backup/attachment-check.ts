import { FIRST_FORMAT } from '../core/types/configuration.js';
import type { JournalRecord } from '../core/types/record.js';
import { readBase } from '../journal/base.js';
import { membersOf, type Identity } from '../journal/identity.js';
import { disk } from '../journal/storage.js';
import { attachmentBytes, attachmentOf, readAttachment } from '../snapshots/attachments.js';
import { NO_PROGRESS } from './progress.js';

/** Collects the attachments that the records of a journal name, and verifies their files. */
export class AttachmentCheck {
  /** The last entry that names each. */
  readonly #entries = new Map<string, number>();

  constructor(
    private readonly directory: string,
    private readonly identity: Identity,
  ) {}

  add(record: JournalRecord): void {
    if (!('decree' in record)) return;
    const name = attachmentOf(record.decree.value, this.identity.format ?? FIRST_FORMAT);
    if (name !== undefined) this.#entries.set(name, Math.max(record.entry, this.#entries.get(name) ?? 0));
  }

  /** Rejects with a JournalError at the first missing or damaged one. The node may be running. */
  async run(progress = NO_PROGRESS): Promise<void> {
    const { directory, identity } = this;
    const onProgress = progress.of('checking the attachments');
    const total_bytes = [...this.#entries.keys()].reduce((sum, name) => sum + attachmentBytes(name), 0);
    let done_bytes = 0;
    for (const [name, entry] of this.#entries) {
      onProgress(done_bytes, total_bytes);
      done_bytes += attachmentBytes(name);
      await readAttachment(disk, directory, name).catch(async (error: unknown) => {
        // The attachment of a compacted entry is deleted.
        if (entry >= (await readBase(disk, directory, membersOf(identity))).first) throw error;
      });
    }
  }
}
