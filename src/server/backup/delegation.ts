/**
 * Has the other members upload the entries that the leader lacks (docs/design/backup.md, "A leader without
 * the log").
 *
 * A member that has caught up from a snapshot has no log before it. As the leader, it could neither upload
 * those entries nor compare them with the end of the backup.
 */
import { setTimeout } from 'node:timers/promises';
import type { AgentState } from '../../core/state/state.js';
import type { Greeting } from '../../core/types/message.js';
import type { MemberSettings } from './member-settings.js';

/** The leader starts a new timeline if no member has uploaded anything for this long. It covers a restart. */
const STALL_MS = 60_000;
const POLL_MS = 100;

export class Delegation {
  /** For the leader's greetings: the end of a backup that it cannot continue, or 0. */
  #wanted = 0;
  /** The same value from the leader's last greeting. */
  #asked = 0;

  constructor(
    private readonly state: AgentState,
    private readonly members: Pick<MemberSettings, 'mayHaveLogFrom' | 'uploaded'>,
    private readonly now_ms: () => number,
  ) {}

  get greeting(): Pick<NonNullable<Greeting['backup']>, 'log_from' | 'wanted'> {
    return { log_from: this.state.learner.first, wanted: this.#wanted };
  }

  /** Call with `wanted` from each greeting of the leader, and with 0 while there is no other leader. */
  asked(wanted: number): void {
    this.#asked = wanted;
  }

  /** Whether this follower should upload now. */
  get is_asked(): boolean {
    return this.#asked > 0 && this.state.learner.first <= this.#asked;
  }

  /**
   * Asks the members to continue a backup that ends at `end`. Resolves when one has uploaded the entries that
   * are chosen now, or when none can. Rejects if this node ceases to lead.
   */
  async request(end: number): Promise<void> {
    const { state, members, now_ms } = this;
    const { committed } = state.learner;
    let progress = { uploaded: members.uploaded, at_ms: now_ms() };
    try {
      while (progress.uploaded < committed && now_ms() - progress.at_ms < STALL_MS) {
        // The responses of a sole voter may wait for the backup, so it waits for no one.
        if (state.learner.membership.voters.length === 1 || !members.mayHaveLogFrom(end)) return;
        if (state.proposer.term === undefined) throw new Error('this node is no longer the leader');
        this.#wanted = end;
        await setTimeout(POLL_MS, undefined, { ref: false });
        const { uploaded } = members;
        if (uploaded > progress.uploaded) progress = { uploaded, at_ms: now_ms() };
      }
    } finally {
      this.#wanted = 0;
    }
  }
}
