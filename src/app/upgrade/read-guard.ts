/**
 * Keeps a node's reads consistent with its report of unanswered entries (spec.md, "Returning to the active
 * version").
 *
 * If no node runs the active version, a leader lets another version decide the entries whose results no member
 * has revealed. A node that has reported this, and then runs the active version again, must not show those
 * entries to a reader, because the activation may already be on some disk. So:
 *
 * 1. The report counts only after the node has durably set its guard.
 * 2. A guarded node requests a read index only from a leader that has received a later report. That leader no
 *    longer acts on the earlier one, and its read index covers any activation that was already proposed.
 * 3. Until it has such a read index, the node serves a stale read like a linearizable one.
 *
 * The guard ends with the next activation.
 */
import { knownLeader } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import { isActiveVersion } from '../../core/types/app-version.js';
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Peers } from '../../cluster/members/peers.js';
import type { ReadIndexGuard } from '../../driver/staleness.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';

/** What a greeting says about its sender's application. */
export interface ReportedApp {
  readonly version: string | undefined;
  readonly serves_reads?: boolean | undefined;
}

/**
 * Whether a node's reads may show results of the active version. A node that reports no version has no
 * application, or an unnamed one that counts as the active version.
 */
export function mayReadActive(active_version: string, { version, serves_reads }: ReportedApp): boolean {
  return version === undefined ? serves_reads === true : version === active_version;
}

export interface ReadGuardOptions {
  readonly state: AgentState;
  readonly note: Pick<ApplicationMetadata, 'guarded_version_at' | 'keep'>;
  readonly peers: () => Pick<Peers, 'peerState' | 'greeting_count' | 'greetAll'>;
  readonly log: Log;
}

export class ReadGuard implements ReadIndexGuard {
  readonly #options: ReadGuardOptions;
  /** The entry that activated the version for which the guard is durably set. */
  #guarded_at: Entry | undefined;
  #is_writing = false;
  #has_warned = false;
  /** Every greeting with a higher count reports the active version. Undefined if the next one may not. */
  #active_after_count: number | undefined;
  /** The read index requests with a higher number follow the last report of another version. */
  #active_after_request = -1;

  constructor(options: ReadGuardOptions) {
    this.#options = options;
    this.#guarded_at = options.note.guarded_version_at;
  }

  /** After a crash, the node may not have applied the activation to which the guard refers. */
  get #is_set(): boolean {
    const { active_version } = this.#options.state.learner;
    return this.#guarded_at !== undefined && this.#guarded_at >= (active_version?.at ?? 0);
  }

  #runsActive(app: ReportedApp): boolean {
    const { config, learner } = this.#options.state;
    if (learner.active_version === undefined) return true;
    return config.is_witness !== true && mayReadActive(learner.active_version.version, app);
  }

  /**
   * Call for each report of the local application, whether to peers or to this node itself. Returns true if the
   * report must not count for an activation.
   */
  onReport(app: ReportedApp): boolean {
    const { state, peers } = this.#options;
    if (this.#runsActive(app)) {
      this.#active_after_count ??= peers().greeting_count;
      return false;
    }
    this.#active_after_count = undefined;
    this.#active_after_request = state.clients.reads.read_index_requests;
    return !this.#is_set;
  }

  /** Sets the guard if a leader may need the report. A rolling upgrade does not, so it leaves no guard behind. */
  poll(app: ReportedApp): void {
    const { state } = this.#options;
    const { active_version } = state.learner;
    if (active_version === undefined || this.#is_set || this.#is_writing || this.#runsActive(app)) return;
    if (knownLeader(state) !== undefined && !this.#is_active_elsewhere) void this.#set(active_version.at);
  }

  get #is_active_elsewhere(): boolean {
    const { state, peers } = this.#options;
    const { membership, active_version } = state.learner;
    return membership.voters
      .filter((voter) => voter !== state.config.self)
      .map((voter) => peers().peerState(voter))
      .some(
        (peer) => peer.is_present && peer.witness !== true && isActiveVersion(active_version, peer.version),
      );
  }

  async #set(at: Entry): Promise<void> {
    const { note, peers, log } = this.#options;
    this.#is_writing = true;
    try {
      await note.keep({ guarded_version_at: at });
      this.#guarded_at = at;
      this.#has_warned = false;
      peers().greetAll();
    } catch (error) {
      const text = `cannot write application.json, which a version change may wait for; will retry: ${describeError(error)}`;
      if (!this.#has_warned) log('warn', 'application-notes', text);
      this.#has_warned = true;
    } finally {
      this.#is_writing = false;
    }
  }

  mayRequest(leader: AgentIndex): boolean {
    if (this.mayReuse()) return true;
    const peers = this.#options.peers();
    const { heard = 0 } = peers.peerState(leader);
    return heard > (this.#active_after_count ?? Infinity) && heard <= peers.greeting_count;
  }

  mayReuse(): boolean {
    const { last_response } = this.#options.state.clients.reads;
    return (
      !this.#is_set || (last_response !== undefined && last_response.request_no > this.#active_after_request)
    );
  }
}
