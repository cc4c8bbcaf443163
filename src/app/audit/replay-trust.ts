/**
 * Decides whether a challenged leader may take its own replay for the truth (docs/design/audits.md, "An edit or a
 * clock").
 *
 * A replay that matches the followers shows an edit only if the application is deterministic. One that reads the
 * date also matches any follower that has executed the log on the same later day.
 */
import type { Entry } from '../../core/types/ids.js';
import type { AuditReport } from '../../core/types/message.js';
import { compare } from './fingerprint-text.js';
import { basisOf, storeResult, type AuditParts } from './parts.js';

/** A leader has run alone if no other application has followed its writes for this long. It exceeds a restart. */
const ALONE_MS = 30_000;

/** An audit in which the members have agreed. The fingerprint is empty if their files could not be compared. */
export interface Agreement {
  readonly entry: Entry;
  readonly fingerprint: string;
}

/** The entries below this one have been executed elsewhere. A challenger has already shown its difference. */
export function witnessedTo(peers: readonly AuditReport[]): number {
  return Math.max(
    0,
    ...peers.map(({ applied, doubt }) => (doubt?.may_challenge === true ? Infinity : applied)),
  );
}

export class ReplayTrust {
  #witnessed_to = 0;
  #agreement: (Agreement & { readonly basis: Entry }) | undefined;
  /** A write that no other application has executed, and since when. */
  #unwitnessed: { readonly entry: number; readonly since_ms: number } | undefined;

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
    this.#unwitnessed = undefined;
    this.#agreement = { ...agreement, basis: basisOf(this.parts.state) };
    if (this.parts.note.distrusted_at !== undefined) storeResult(this.parts, { distrusted_at: undefined });
  }

  /** Call periodically in every role, with the result of `witnessedTo`. */
  poll(witnessed_to: number, is_serving: boolean): void {
    const { state, application, note, time } = this.parts;
    // After a restart of the node, any entry of the state may have been a write.
    const entry = application.last_executed ?? application.start_entry - 1;
    // A report from before a member has left or restarted still counts.
    this.#witnessed_to = Math.max(this.#witnessed_to, note.verified_to, Math.min(witnessed_to, entry + 1));
    const is_witnessed = this.#witnessed_to > (this.#unwitnessed?.entry ?? entry);
    if (is_witnessed || !is_serving || this.is_lost) {
      this.#unwitnessed = undefined;
      return;
    }
    this.#unwitnessed ??= { entry, since_ms: time.now_ms() };
    if (time.now_ms() - this.#unwitnessed.since_ms >= ALONE_MS) {
      storeResult(this.parts, { distrusted_at: basisOf(state) });
    }
  }

  /** Call when a replay has reached the agreement. If it could not be saved there, it has proved nothing. */
  async onReplayed(replayed: string | undefined, agreed: string): Promise<void> {
    if (replayed === undefined || compare(replayed, agreed) === 'different') await this.lose();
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
