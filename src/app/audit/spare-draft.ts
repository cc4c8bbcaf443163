/**
 * Keeps the last verified draft of a small state, so that a repair replays only the log since that audit. The draft
 * becomes a snapshot only for a repair, because a snapshot per audit would shorten the retained log.
 *
 * It is only a shortcut. A restart deletes it, and a repair then begins at the last verified snapshot.
 *
 * Invariant: the file becomes a snapshot only with the checksums that it had at its audit, which may be long ago.
 */
import { describeError } from '../../common/errors.js';
import type { Entry } from '../../core/types/ids.js';
import type { AppFile } from '../../snapshots/text.js';
import { SMALL_STATE_BYTES } from '../upgrade/local-app.js';
import { basisOf, type AuditParts } from './parts.js';
import type { AuditDraft } from './sampler.js';

export class SpareDraft {
  #kept: { readonly draft: AuditDraft; readonly basis: Entry; readonly checksums: AppFile } | undefined;

  constructor(private readonly parts: AuditParts) {}

  /** Takes over a verified draft that does not become a snapshot. Never rejects. */
  async keep(draft: AuditDraft): Promise<void> {
    const { state, snapshots } = this.parts;
    if (draft.bytes > SMALL_STATE_BYTES || !snapshots.drafts.is_replay_long) {
      return snapshots.drafts.discard(draft);
    }
    const basis = basisOf(state);
    const checksums = await snapshots.drafts.checksumsOf(draft).catch(() => undefined);
    if (checksums === undefined) return snapshots.drafts.discard(draft);
    const discarding = this.discard();
    this.#kept = { draft, basis, checksums };
    await discarding;
  }

  get #is_useful(): boolean {
    const { state, snapshots } = this.parts;
    return this.#kept?.basis === basisOf(state) && this.#kept.draft.entry > snapshots.newest;
  }

  poll(): void {
    if (!this.#is_useful) void this.discard();
  }

  /** Makes the draft a snapshot, and resolves to its entry; undefined if there is none. Never rejects. */
  async retain(): Promise<Entry | undefined> {
    const { snapshots, log } = this.parts;
    this.poll();
    if (this.#kept === undefined) return undefined;
    const { draft, checksums } = this.#kept;
    this.#kept = undefined;
    try {
      await snapshots.drafts.requireUnchanged(draft, checksums);
      // A pending save may need entries that an application in doubt no longer receives. Only the rebuild ends it.
      if (snapshots.drafts.is_busy) {
        await snapshots.drafts.discard(draft);
        return undefined;
      }
      await snapshots.drafts.retain(draft);
    } catch (error) {
      log('warn', 'snapshot-failed', `cannot save a snapshot: ${describeError(error)}; using an earlier one`);
      await snapshots.drafts.discard(draft);
      return undefined;
    }
    return snapshots.newest === draft.entry ? draft.entry : undefined;
  }

  /** Never rejects. */
  async discard(): Promise<void> {
    const draft = this.#kept?.draft;
    this.#kept = undefined;
    if (draft !== undefined) await this.parts.snapshots.drafts.discard(draft);
  }
}
