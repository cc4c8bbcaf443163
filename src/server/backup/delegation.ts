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
/** The same for a leader that is stopping, which needs the rest of its time to start that timeline. */
const STOPPING_STALL_MS = 3_000;
const POLL_MS = 100;

export interface DelegationOptions {
  readonly state: AgentState;
  readonly members: Pick<MemberSettings, 'mayHaveLogFrom' | 'uploaded'>;
  readonly now_ms: () => number;
  readonly isStopping: () => boolean;
}

export class Delegation {
  /** For the leader's greetings: the end of a backup that it cannot continue, or 0. */
  #wanted = 0;
  /** The same value from the leader's last greeting. */
  #asked = 0;

  constructor(private readonly options: DelegationOptions) {}

  get greeting(): Pick<NonNullable<Greeting['backup']>, 'log_from' | 'wanted'> {
    return { log_from: this.options.state.learner.first + 1, wanted: this.#wanted };
  }

  /** Call with `wanted` from each greeting of the leader, and with 0 while there is no other leader. */
  asked(wanted: number): void {
    this.#asked = wanted;
  }

  /** Whether this follower should upload now. */
  get is_asked(): boolean {
    return this.#asked > 0 && this.options.state.learner.first <= this.#asked;
  }

  /**
   * Asks the members to continue a backup that ends at `end`. Resolves when one has uploaded the entries that
   * are chosen now, or when none can. Rejects if this node ceases to lead.
   */
  async request(end: number): Promise<void> {
    const { state, members, now_ms, isStopping } = this.options;
    const { committed } = state.learner;
    let progress = { uploaded: members.uploaded, at_ms: now_ms() };
    const isStalled = (): boolean =>
      now_ms() - progress.at_ms >= (isStopping() ? STOPPING_STALL_MS : STALL_MS);
    try {
      while (progress.uploaded < committed && !isStalled()) {
        // A member compacts what it has uploaded, so the request follows the end of the backup.
        const wanted = Math.max(end, progress.uploaded);
        // The responses of a sole voter may wait for the backup, so it waits for no one.
        if (state.learner.membership.voters.length === 1 || !members.mayHaveLogFrom(wanted)) return;
        if (state.proposer.term === undefined) throw new Error('this node is no longer the leader');
        this.#wanted = wanted;
        await setTimeout(POLL_MS, undefined, { ref: false });
        const { uploaded } = members;
        if (uploaded > progress.uploaded) progress = { uploaded, at_ms: now_ms() };
      }
    } finally {
      this.#wanted = 0;
    }
  }
}
