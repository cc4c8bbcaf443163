/**
 * Has the application save its state at a given entry, and computes the fingerprint of that file.
 *
 * Invariant: from the call of `save` until the application has been asked, it receives no later entry (`limit`). The
 * commit index advances in batches, and would otherwise carry it past that entry.
 */
import type { SavedDraft } from '../../cluster/snapshots/drafts.js';
import { ConditionWaiter } from '../../common/condition-waiter.js';
import type { Entry } from '../../core/types/ids.js';
import type { DraftResult } from '../runtime/child-application.js';
import { EMPTY_DATABASE } from '../stream/committer.js';
import { nameFingerprint, sumOfActions, type NamedFingerprint } from './fingerprint-text.js';
import type { AuditParts } from './parts.js';

/** A node that needs longer to reach the entry gives up, and a repair tries again. */
const MAX_WAIT_MS = 60_000;

export type AuditDraft = SavedDraft<DraftResult>;

export interface Sample {
  readonly draft: AuditDraft;
  readonly fingerprint: NamedFingerprint;
  /** Why the file is damaged, if it is. */
  readonly damage: string | undefined;
  readonly cost_ms: number;
}

/** The application has not been asked to save, so this says nothing about it. */
export class SkippedError extends Error {}

export class Sampler {
  readonly #waiter: ConditionWaiter;
  #wanted: { readonly entry: Entry } | undefined;

  constructor(private readonly parts: AuditParts) {
    this.#waiter = new ConditionWaiter(parts.time.after);
  }

  get limit(): Entry | undefined {
    return this.#wanted?.entry;
  }

  /** Call when the application has responded, and periodically. */
  poll(): void {
    this.#waiter.poll();
  }

  /** With `is_patient`, it waits for the application's start and for other snapshots, instead of giving up. */
  async save(entry: Entry, signal: AbortSignal, is_patient: boolean): Promise<AuditDraft> {
    const { application, snapshots } = this.parts;
    const { drafts } = snapshots;
    const wanted = { entry };
    const isReady = (): boolean => application.can_save_draft && !drafts.is_busy;
    // A request that waits behind a hanging entry would hide that hang, and block the snapshot of a stop.
    const isDue = (): boolean => (application.applied ?? 0) >= entry && (isReady() || !is_patient);
    let saving: Promise<AuditDraft>;
    this.#wanted = wanted;
    try {
      await drafts.prepare();
      const is_due = await this.#waiter.waitFor(() => signal.aborted || isDue(), MAX_WAIT_MS);
      if (!is_due || signal.aborted || !isReady()) throw new SkippedError('the application is not ready');
      if ((application.next ?? 0) > entry) {
        throw new SkippedError(`the application has passed entry ${entry}`);
      }
      saving = drafts.save(entry, (file) => application.saveDraft(entry, file));
    } finally {
      if (this.#wanted === wanted) this.#wanted = undefined;
      application.reassess();
    }
    return saving;
  }

  /** Like `save`, with the fingerprint. After a failure, the draft is gone. */
  async take(entry: Entry, signal: AbortSignal, is_patient: boolean): Promise<Sample> {
    const { snapshots, inspector } = this.parts;
    const draft = await this.save(entry, signal, is_patient);
    const { open, digest, token, save_ms } = draft.result;
    try {
      if (draft.bytes === 0 || token === EMPTY_DATABASE) throw new SkippedError('the state is empty');
      const found = await inspector.fingerprintOf(draft.app_file, { digest, token, signal });
      const is_damaged = found.kind === 'damaged';
      return {
        draft,
        fingerprint: nameFingerprint(found, await sumOfActions(open)),
        damage: is_damaged ? found.reason : undefined,
        cost_ms: Math.round(save_ms + (is_damaged ? 0 : found.cpu_ms)),
      };
    } catch (error) {
      await snapshots.drafts.discard(draft);
      throw error;
    }
  }

  stop(): void {
    this.#waiter.stop();
  }
}
