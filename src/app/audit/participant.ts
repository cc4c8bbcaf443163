/**
 * A member's part of audits: it saves a draft at the announced entry, reports the fingerprint, and compares it with
 * the reference. The draft then becomes a snapshot or the `SpareDraft`, is set aside by `Repair`, or is deleted.
 *
 * Invariants:
 *
 * - A draft that differs from the reference never becomes a snapshot.
 * - A verdict applies only to the process that saved the draft, and only under the same `basisOf`.
 */
import { ConditionWaiter } from '../../common/condition-waiter.js';
import { describeError } from '../../common/errors.js';
import { assertInvariant } from '../../core/state/invariants.js';
import type { Entry } from '../../core/types/ids.js';
import type { AnnouncedAudit, AuditPart } from '../../core/types/message.js';
import type { Snapshot } from '../../core/types/snapshot.js';
import { SaveError } from '../stream/app-files.js';
import { SMALL_STATE_BYTES } from '../upgrade/local-app.js';
import { compare, type Comparison } from './fingerprint-text.js';
import { basisOf, type AuditParts } from './parts.js';
import type { Sample, Sampler } from './sampler.js';
import type { SpareDraft } from './spare-draft.js';

/** A `save` that delays requests for longer is left to the followers. */
const MAX_PAUSE_MS = 100;

/** That of a small state is slow only on a busy machine, unless it exceeds this. */
const MAX_SMALL_PAUSE_MS = 1_000;

/** The leader decides long before, unless its own part hangs. */
const VERDICT_TIMEOUT_MS = 3_600_000;

export type DraftUse = 'snapshot' | 'spare' | 'none';

export interface ParticipantOptions {
  readonly sampler: Sampler;
  readonly spare: SpareDraft;
  /** The audit that the current leader announces. */
  readonly announced: () => AnnouncedAudit | undefined;
  /** Takes over the draft of a sample that is damaged or differs from the reference. */
  readonly onDifference: (sample: Sample, verdict: AnnouncedAudit | undefined) => void;
  /** Called for any other sample. Returns what becomes of its draft. */
  readonly onCompared: (comparison: Comparison, verdict: AnnouncedAudit) => DraftUse;
  /** Called when a draft has become a snapshot. */
  readonly onRetained: (verdict: AnnouncedAudit) => void;
  /** The application has reported an error instead of saving. */
  readonly onSaveFailed: (verdict: AnnouncedAudit) => void;
}

export class Participant {
  /** Its part in the last audit that it has learnt of. */
  part: AuditPart | undefined;
  /** The number of consecutive audits in which its state was compared with no other. */
  misses = 0;
  readonly #waiter: ConditionWaiter;
  #current: { readonly abort: AbortController; readonly isValid: () => boolean } | undefined;
  #working: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly parts: AuditParts,
    private readonly options: ParticipantOptions,
  ) {
    this.#waiter = new ConditionWaiter(parts.time.after);
  }

  /** Whether it has a draft, or is about to save one. */
  get is_busy(): boolean {
    return this.#current !== undefined;
  }

  /** Reports that this node takes no part in an audit. */
  decline({ id }: AnnouncedAudit): void {
    this.part = { cost_ms: 0, is_slow: false, ...this.part, id, is_pending: false, fingerprint: '' };
  }

  takePart(announced: AnnouncedAudit): void {
    const { state, application } = this.parts;
    const { id } = announced;
    const { runs } = application;
    const basis = basisOf(state);
    const isValid = (): boolean =>
      this.options.announced()?.id === id && application.runs === runs && basisOf(state) === basis;
    const current = { abort: new AbortController(), isValid };
    this.cancel();
    this.#current = current;
    this.part = { cost_ms: 0, is_slow: false, ...this.part, id, is_pending: true, fingerprint: '' };
    const working = this.#work(announced, current.abort.signal).finally(() => {
      if (this.#current === current) this.#current = undefined;
    });
    this.#working = Promise.all([this.#working, working]).then(() => undefined);
  }

  poll(): void {
    if (this.#current?.isValid() === false) this.cancel();
    this.#waiter.poll();
  }

  cancel(): void {
    this.#current?.abort.abort();
    this.#current = undefined;
    this.options.sampler.poll();
    this.#waiter.poll();
  }

  /** Resolves when it uses no file any more. */
  async stop(): Promise<void> {
    this.cancel();
    await this.#working;
  }

  /** Never rejects. */
  async #work(announced: AnnouncedAudit, signal: AbortSignal): Promise<void> {
    const { snapshots, log } = this.parts;
    const { id, entry } = announced;
    const base = announced.is_snapshot ? this.#captureBase(entry) : undefined;
    let sample: Sample;
    try {
      sample = await this.options.sampler.take(entry, signal, false);
    } catch (error) {
      log('debug', 'audit-skipped', `cannot take part in an audit: ${describeError(error)}`, { entry });
      this.#report(id, undefined);
      this.misses++;
      const verdict = error instanceof SaveError ? await this.#awaitVerdict(signal) : undefined;
      if (verdict !== undefined) this.options.onSaveFailed(verdict);
      return;
    }
    this.#report(id, sample);
    if (sample.damage !== undefined && !signal.aborted) {
      this.options.onDifference(sample, undefined);
      return;
    }
    const verdict = await this.#awaitVerdict(signal);
    if (verdict === undefined) return snapshots.drafts.discard(sample.draft);
    await this.#conclude(sample, verdict, base);
  }

  #captureBase(entry: Entry): Snapshot | undefined {
    const { state, snapshots } = this.parts;
    return state.learner.committed <= entry ? snapshots.drafts.captureBase() : undefined;
  }

  #report(id: string, sample: Sample | undefined): void {
    if (this.part?.id !== id) return;
    this.part = { ...this.part, is_pending: false, ...(sample && partOf(sample)) };
    this.parts.peers.greetAll();
  }

  async #awaitVerdict(signal: AbortSignal): Promise<AnnouncedAudit | undefined> {
    const isDecided = (): boolean => this.options.announced()?.is_decided === true;
    await this.#waiter.waitFor(() => signal.aborted || isDecided(), VERDICT_TIMEOUT_MS);
    const is_valid = !signal.aborted && this.#current?.isValid() === true && isDecided();
    return is_valid ? this.options.announced() : undefined;
  }

  async #conclude(sample: Sample, verdict: AnnouncedAudit, base: Snapshot | undefined): Promise<void> {
    const { snapshots, log } = this.parts;
    const { draft } = sample;
    assertInvariant(draft.entry === verdict.entry, 'states are compared at one entry', {
      entry: draft.entry,
    });
    const comparison = compare(sample.fingerprint.text, verdict.reference);
    this.misses = verdict.reference === '' ? this.misses + 1 : 0;
    if (comparison === 'different') {
      this.options.onDifference(sample, verdict);
      return;
    }
    const use = this.options.onCompared(comparison, verdict);
    if (use === 'none') return snapshots.drafts.discard(draft);
    if (use === 'spare') return this.options.spare.keep(draft);
    try {
      await snapshots.drafts.retain(draft, base);
      this.options.onRetained(verdict);
    } catch (error) {
      this.misses++;
      log('warn', 'snapshot-failed', `cannot save a snapshot: ${describeError(error)}; will retry later`);
    }
  }
}

function partOf({ draft, fingerprint, cost_ms }: Sample): Omit<AuditPart, 'id' | 'is_pending'> {
  const limit_ms = draft.bytes <= SMALL_STATE_BYTES ? MAX_SMALL_PAUSE_MS : MAX_PAUSE_MS;
  const is_slow = draft.result.pause_ms > limit_ms;
  return { fingerprint: fingerprint.text, cost_ms: Math.max(1, cost_ms), is_slow };
}
