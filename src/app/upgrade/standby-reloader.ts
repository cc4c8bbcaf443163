import { respectsSkips, mayBegin, type ActiveVersion, type Skip } from '../../core/types/app-version.js';
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { RETRY_MS } from './cutover.js';
import type { Peers } from '../../cluster/members/peers.js';
import type { AgentState } from '../../core/state/state.js';

/** A snapshot that another member has. */
export interface SavedState {
  readonly member: AgentIndex;
  readonly entry: Entry;
}

/** The newest snapshot of each other reachable voter. */
export function savedStates({ config, learner }: AgentState, peers: Pick<Peers, 'peerState'>): SavedState[] {
  return learner.membership.voters.flatMap((member) => {
    if (member === config.self) return [];
    const { is_present, saved } = peers.peerState(member);
    return is_present && saved !== undefined ? [{ member, entry: saved }] : [];
  });
}

/** Selects the snapshots from which the local application should restart; undefined if it needs none. */
export type SnapshotFilter = ((state: Entry) => boolean) | undefined;

export interface ReloadInputs {
  /** Whether a prestarted process of the next version is waiting for a snapshot. */
  readonly is_fresh: boolean;
  /** The snapshot for the cutover, once the leader has announced it. */
  readonly next: Entry | undefined;
  /** The entry from which the local standby started; undefined if there is no standby. */
  readonly run: Entry | undefined;
  /** Whether the application cannot start from any local snapshot. */
  readonly lacks_state: boolean;
  readonly kept: readonly Entry[];
  /** The start of the local log. The application could not continue from an earlier snapshot. */
  readonly first: Entry;
  readonly active_version: ActiveVersion | undefined;
  /** Whether the local version is the active one. */
  readonly is_active: boolean;
  readonly skips: readonly Skip[];
}

/**
 * A standby restarts from each newer snapshot. An application that could not start needs a snapshot that this
 * node lacks.
 */
export function wantedStates(situation: ReloadInputs): SnapshotFilter {
  const { is_fresh, next, run, lacks_state, kept, first, active_version, is_active, skips } = situation;
  if (is_fresh) return next === undefined ? undefined : (saved) => saved >= next;
  const isRight = (saved: Entry): boolean =>
    saved >= first &&
    respectsSkips(skips, saved) &&
    (!is_active || active_version === undefined || mayBegin(active_version, saved));
  if (run === undefined) return lacks_state ? (saved) => isRight(saved) && !kept.includes(saved) : undefined;
  // If the standby's version is now active, it started from a snapshot of the previous version or one that
  // includes a skipped entry.
  return is_active ? isRight : (saved) => saved > run && isRight(saved);
}

export interface StandbyReloaderOptions {
  /** The entries of the local snapshots. */
  readonly kept: () => readonly Entry[];
  /** The newest snapshot of each other reachable member. */
  readonly saved: () => readonly SavedState[];
  /** The local commit index. A later snapshot cannot be used yet. */
  readonly known: () => Entry;
  readonly wanted: () => SnapshotFilter;
  /** Fetches a snapshot of entry `least` or later. */
  readonly copy: (least: Entry, from: AgentIndex) => Promise<void>;
  /** Restarts the application from the newest snapshot that it may load. */
  readonly reload: () => void;
  readonly now_ms: () => number;
  readonly log: Log;
}

/**
 * Restarts a standby from each new snapshot of the active version, so that it is ready for a cutover. Also
 * fetches a snapshot for an active version that has no usable one (spec.md, "Application versions").
 */
export class StandbyReloader {
  #is_copying = false;
  /** The last snapshot tried, and when. */
  #tried: { readonly entry: Entry; readonly at_ms: number } | undefined;

  constructor(private readonly options: StandbyReloaderOptions) {}

  /** The best snapshot to restart from, with its owner if it is not local; undefined if none is needed. */
  get #best(): { readonly entry: Entry; readonly other?: SavedState } | undefined {
    const { kept, saved, known, wanted } = this.options;
    const isWanted = wanted();
    if (isWanted === undefined) return undefined;
    const own = kept().findLast(isWanted);
    const [other] = saved()
      .filter(({ entry }) => isWanted(entry) && entry > (own ?? -1) && entry <= known())
      .sort((a, b) => b.entry - a.entry);
    if (other !== undefined) return { entry: other.entry, other };
    return own === undefined ? undefined : { entry: own };
  }

  /** Whether the local application should restart from another snapshot. */
  get is_due(): boolean {
    return this.#best !== undefined;
  }

  /** Call after each greeting from a member. */
  poll(): void {
    const { reload, now_ms } = this.options;
    const found = this.#is_copying ? undefined : this.#best;
    if (found === undefined) return;
    const { entry: best, other } = found;
    const { entry = -1, at_ms = 0 } = this.#tried ?? {};
    if (best <= entry && now_ms() - at_ms < RETRY_MS) return;
    this.#tried = { entry: best, at_ms: now_ms() };
    if (other === undefined) reload();
    else void this.#copy(other);
  }

  async #copy({ member, entry }: SavedState): Promise<void> {
    const { copy, reload, log } = this.options;
    this.#is_copying = true;
    try {
      await copy(entry, member);
      reload();
    } catch (error) {
      log(
        'debug',
        'state-not-copied',
        `cannot fetch a snapshot for the application: ${describeError(error)}`,
      );
    } finally {
      this.#is_copying = false;
    }
  }
}
