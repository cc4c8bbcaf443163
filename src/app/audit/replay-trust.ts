/**
 * Decides whether a challenged leader may take its own replay for the truth (docs/design/audits.md, "An edit or a
 * clock").
 *
 * A replay that matches the followers shows an edit only if the application is deterministic. One that reads the
 * date also matches any follower that has executed the log on the same later day.
 */
import type { Entry } from '../../core/types/ids.js';
import { basisOf, storeResult, type AuditParts } from './parts.js';

/** A leader has run alone if no other application has followed its writes for this long. It exceeds a restart. */
const ALONE_MS = 30_000;

/** An audit in which the members have agreed. The fingerprint is empty if their files could not be compared. */
export interface Agreement {
  readonly entry: Entry;
  readonly fingerprint: string;
}

export class ReplayTrust {
  #agreement: (Agreement & { readonly basis: Entry }) | undefined;
  /** The last entry that the application had executed while another one ran. */
  #witnessed: Entry | undefined;
  #alone_since_ms: number | undefined;

  constructor(private readonly parts: AuditParts) {}

  /** Whether only the operator may decide against this node's state. It outlasts a restart. */
  get is_lost(): boolean {
    return this.parts.note.distrusted_at === basisOf(this.parts.state);
  }

  /** The last one. A replay that does not reproduce it is not deterministic. */
  get agreement(): Agreement | undefined {
    return this.#agreement?.basis === basisOf(this.parts.state) ? this.#agreement : undefined;
  }

  onAgreed(agreement: Agreement): void {
    this.#agreement = { ...agreement, basis: basisOf(this.parts.state) };
    if (this.parts.note.distrusted_at !== undefined) storeResult(this.parts, { distrusted_at: undefined });
  }

  /** Call periodically. `is_alone`: the node leads, and no other member's application could be compared. */
  poll(is_alone: boolean): void {
    const { state, application, time } = this.parts;
    if (!is_alone) {
      this.#witnessed = application.last_executed;
      this.#alone_since_ms = undefined;
    } else if (application.last_executed !== this.#witnessed && !this.is_lost) {
      this.#alone_since_ms ??= time.now_ms();
      if (time.now_ms() - this.#alone_since_ms < ALONE_MS) return;
      this.#alone_since_ms = undefined;
      storeResult(this.parts, { distrusted_at: basisOf(state) });
    }
  }

  lose(): Promise<void> {
    return this.parts.note.keep({ distrusted_at: basisOf(this.parts.state) });
  }

  /** The operator has decided that the log is right. */
  restore(): Promise<void> {
    this.#agreement = undefined;
    return this.parts.note.keep({ distrusted_at: undefined });
  }
}
