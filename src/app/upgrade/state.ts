/** The state, the inputs and the effects of `state-machine.ts`. */
import type { ActiveVersion, VersionChange } from '../../core/types/app-version.js';
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import type { VoterVersion } from './version-step.js';

/** A voter's part in a close, as it reports it in its greetings. */
export interface CloseReport {
  /** Whether it is closing the active version itself. */
  readonly is_closing: boolean;
  /** The length of the closed log. A node that is not closing reports it once it has fetched the result. */
  readonly closed: Entry | undefined;
}

/** A voter, which may be this node. */
export interface Voter extends VoterVersion {
  readonly is_stopping: boolean;
  /** Whether its last greeting was sent after it had learnt that this node is stopping. */
  readonly is_informed: boolean;
  /** Whether leadership may be transferred to it. That includes that it reports the active version. */
  readonly is_eligible: boolean;
  /**
   * What it would run as the leader: the version that it reports, or files that have been replaced. An idle
   * node is `unchecked` until it has scanned its files.
   */
  readonly files: 'checked' | 'unchecked' | 'replaced';
  /** Whether it has started the version that it reports. A new leader may not have scanned its files yet. */
  readonly has_process: boolean;
  /** The entry of its newest snapshot; 0 if it has none. */
  readonly saved: Entry;
  /** Undefined if it takes no part in a close, like a node with `--keep`. */
  readonly close: CloseReport | undefined;
}

/**
 * Whether the local application can save the state of the active version.
 * - `busy`: not yet, because it is starting, loading, replaying or saving.
 * - `failed`: it has exited or hangs, and may recover.
 * - `unable`: it is a standby, has diverged, crashes at an entry, or does not run.
 */
export type SaveAbility = 'can-save' | 'lacks-save' | 'busy' | 'failed' | 'unable';

/** Everything that a step reads besides its state. */
export interface View {
  readonly now_ms: number;
  readonly self: AgentIndex;
  /** The preferred successors come first. */
  readonly voters: readonly Voter[];
  /** The number of voters that must stay for the service to continue: a majority, or one with a tiebreaker. */
  readonly needed_voters: number;
  readonly leader: AgentIndex | undefined;
  readonly leader_timeout_ms: number;
  readonly request_timeout_ms: number;
  /** The round in which this node leads; undefined if it does not. */
  readonly round: number | undefined;
  /** Whether this leader has applied the entries that it inherited, one of which may change the version. */
  readonly knows_version: boolean;
  /** Whether this leader admits no requests, and has responded to all that it admitted. */
  readonly is_quiesced: boolean;
  /** The length of the log when its term began; 0 if this node does not lead. */
  readonly inherited: number;
  /** Whether the effect `pause` is still waiting for the backup. */
  readonly is_pausing: boolean;
  readonly is_transferring: boolean;
  /** When this node last sent or fetched a chunk of a snapshot. */
  readonly chunk_ms: number;
  readonly committed: Entry;
  readonly active: ActiveVersion | undefined;
  /** Why the log cannot record a version change; undefined if it can. */
  readonly unsupported: string | undefined;
  /** Whether every reachable member can read an entry that names the first version, and may rely on it. */
  readonly can_name: boolean;
  /** See `Consumer.has_versions`. */
  readonly has_versions: boolean;
  /** Whether this node takes part in a close. */
  readonly closes: boolean;
  /** Whether followers run the application too. */
  readonly is_everywhere: boolean;
  readonly app: LocalApp;
}

export interface LocalApp {
  readonly version: string | undefined;
  /** Whether `version` is confirmed for the running process. */
  readonly is_confirmed: boolean;
  readonly ability: SaveAbility;
  /** Whether it is connected, and has declared `saves`. */
  readonly saves: boolean;
  /** It has processed all entries below this one; undefined if it is not connected. */
  readonly applied: Entry | undefined;
  /** True if it receives no entry, because it requests the cluster time and the log has none yet. */
  readonly lacks_time?: boolean;
  /** The entry of this node's newest snapshot; 0 if there is none. */
  readonly saved: Entry;
  /** Whether its snapshot takes only milliseconds to write. */
  readonly is_small: boolean;
  /** As a standby: whether it started from the newest snapshot of any member, and changes no read. */
  readonly may_activate: boolean;
  /** Set if it crashes at an entry, and no snapshot precedes that. */
  readonly crash: Crash | undefined;
  /**
   * The entry at which it last crashed, or else the one that it executes next. Set only if no client has a
   * response to that entry, and a restart could save the state before it.
   */
  readonly obstacle: { readonly entry: Entry; readonly has_crashed: boolean } | undefined;
  /** Whether it is waiting just before the entry of `entryLimit`. */
  readonly is_stopped: boolean;
  /** Whether its files were found replaced, so that it cannot be restarted. */
  readonly is_replaced: boolean;
}

export interface Crash {
  readonly entry: Entry;
  /** Whether it lies between a skipped entry and the record of the skip, where no snapshot may be used. */
  readonly is_within_skip?: boolean;
}

/** One attempt to activate `version`. It fails at `until_ms`, which a trial extends, or when the term of `round` ends. */
export interface CutoverAttempt {
  readonly version: string;
  readonly round: number;
  readonly began_ms: number;
  readonly until_ms: number;
  /**
   * The state from which the new version starts: a final snapshot, the replayed log, or, if this leader runs
   * the new version itself, whatever that has loaded.
   */
  readonly source: 'snapshot' | 'log' | 'standby';
  readonly trial: Trial;
  /** Whether its trial uses a snapshot of the previous attempt. */
  readonly is_resumed?: boolean;
}

/** The snapshot of a trial, and the time that saving and loading it took. */
export interface Trial {
  readonly entry: Entry;
  readonly ms: number;
}

export interface CutoverFailure {
  readonly version: string;
  readonly reason: string;
  /** The number of consecutive failures. */
  readonly count: number;
  /** The trial that the next attempt may resume. */
  readonly trial?: Trial | undefined;
}

export type CutoverPhase = { readonly purpose: 'cutover'; readonly attempt: CutoverAttempt } & (
  | { readonly name: 'trial'; readonly step: 'saving' | 'loading' | 'calls' | 'prestarting' }
  | { readonly name: 'draining' | 'saving' }
  | { readonly name: 'distributing'; readonly from: Entry }
  | {
      readonly name: 'activating';
      readonly from: Entry | undefined;
      readonly successor: AgentIndex | undefined;
    }
);

export type ClosePhase = {
  readonly purpose: 'stop';
  /** The term in which the close began. */
  readonly round: number;
  /** From `rewinding` on, the entry before which the log is closed, because the application cannot execute it. */
  readonly limit?: Entry | undefined;
} & (
  | {
      readonly name: 'draining';
      readonly is_paused: boolean;
      /** When the application last made progress, and its position then. */
      readonly progress: { readonly at_ms: number; readonly applied: Entry | undefined };
    }
  | { readonly name: 'rewinding'; readonly limit: Entry }
  | { readonly name: 'saving' }
  /** `end` is the length of the log. */
  | { readonly name: 'distributing' | 'closed'; readonly end: Entry }
);

export interface CrashPhase {
  readonly purpose: 'crash';
  readonly name: 'draining' | 'saving';
  readonly entry: Entry;
}

/** `round` is the term in which it began, and `version` has the provisional name. */
export type UnifyingPhase = {
  readonly purpose: 'unify';
  readonly round: number;
  readonly version: string;
} & (
  | { readonly name: 'draining'; readonly is_paused: boolean }
  /** The name is logged again at `from` or later. */
  | { readonly name: 'marking'; readonly from: Entry }
  | { readonly name: 'saving' }
  /** `end` is the entry of the snapshot. */
  | { readonly name: 'distributing' | 'activating'; readonly end: Entry }
);

export type Phase =
  | { readonly purpose: 'none'; readonly name: 'serving' | 'exited' }
  /** A stopping node saves a snapshot that only shortens its next start. */
  | { readonly purpose: 'restart'; readonly name: 'saving' }
  | CutoverPhase
  | UnifyingPhase
  | ClosePhase
  | CrashPhase;

/** The progress of this node's orderly stop. */
export interface Stop {
  readonly began_ms: number;
  /** The node exits at this time, whatever is left to do, unless the final snapshot is in transit (`hasOvertime`). */
  readonly until_ms: number;
  /** Set for Done, which neither waits for the running calls nor transfers leadership. */
  readonly is_prompt: boolean;
  /** When it last had a reason to expect a close by another node. */
  readonly expected_ms: number;
  /** The round in which it has tried a leadership transfer before a close, and after one. */
  readonly transferred_in: number | undefined;
  readonly released_in: number | undefined;
  readonly has_saved: boolean;
}

export interface UpgradeState {
  readonly phase: Phase;
  readonly stop: Stop | undefined;
  /** No outbound call starts unless they are `running`. */
  readonly calls: 'running' | 'draining' | 'drained';
  /** This node's copy of another node's close, by the length of the closed log. */
  readonly copy: { readonly end: Entry; readonly is_over: boolean } | undefined;
  /** The last failed cutover, while a majority runs that version. */
  readonly failure: CutoverFailure | undefined;
  readonly retry_at_ms: number;
  /** The last entry before which a crash snapshot was saved or failed. */
  readonly crash_entry: Entry | undefined;
}

export const SERVING: Phase = { purpose: 'none', name: 'serving' };

export const INITIAL_STATE: UpgradeState = {
  phase: SERVING,
  stop: undefined,
  calls: 'running',
  copy: undefined,
  failure: undefined,
  retry_at_ms: -Infinity,
  crash_entry: undefined,
};

export type UpgradeEvent =
  /** The view or the time has changed. */
  | { readonly type: 'poll' }
  /** This node has announced that it stops, and must exit within `limit_ms`. See `Stop.is_prompt`. */
  | { readonly type: 'stop'; readonly limit_ms: number; readonly is_prompt: boolean }
  | { readonly type: 'calls-drained' }
  /** The outcome of the latest `save`. */
  | { readonly type: 'saved'; readonly entry: Entry }
  | { readonly type: 'save-failed'; readonly reason: string }
  | { readonly type: 'fetched'; readonly end: Entry };

export type UpgradeEffect =
  /** Starts no further outbound call. `calls-drained` follows. */
  | { readonly type: 'drain-calls' }
  /** Admits no further request. With `is_final`, the backup may log its entry first. */
  | { readonly type: 'pause'; readonly is_final: boolean }
  /** Undoes `drain-calls` and `pause`. */
  | { readonly type: 'resume' }
  /** Saves a snapshot at the commit index. Its responses before `answers_from` are omitted. */
  | { readonly type: 'save'; readonly answers_from?: Entry }
  /** The same when this node stops. Unless it `is_required`, it is abandoned if it makes no progress. */
  | { readonly type: 'save-final'; readonly until_ms: number; readonly is_required: boolean }
  | { readonly type: 'save-before'; readonly entry: Entry }
  /** Fetches the snapshot `saved` and the digests up to `end` from a member. `fetched` follows in any case. */
  | { readonly type: 'fetch'; readonly from: AgentIndex; readonly saved: Entry; readonly end: Entry }
  | { readonly type: 'propose'; readonly change: VersionChange }
  /** Transfers leadership. With `drains_calls`, the running calls finish first. */
  | { readonly type: 'transfer'; readonly to: AgentIndex; readonly drains_calls: boolean }
  | {
      readonly type: 'activated';
      readonly version: string;
      readonly from: Entry | undefined;
      readonly ms: number;
    }
  /** Every application now starts from the snapshot of entry `from`. */
  | { readonly type: 'unified'; readonly from: Entry }
  | { readonly type: 'warn'; readonly code: 'version-waits' | 'state-not-saved'; readonly text: string }
  /** The node may end its application and exit. */
  | { readonly type: 'exit' };

/** The result of a step. `state` is the same object as before if nothing has changed. */
export interface Transition {
  readonly state: UpgradeState;
  readonly effects: readonly UpgradeEffect[];
}

export function transition(
  state: UpgradeState,
  change: Partial<UpgradeState> | undefined,
  ...effects: readonly UpgradeEffect[]
): Transition {
  return { state: change === undefined ? state : { ...state, ...change }, effects };
}

export function unchanged(state: UpgradeState): Transition {
  return { state, effects: [] };
}

/** Returns to `serving`. A stopping node admits no more requests, and starts no more calls. */
export function backToServing(state: UpgradeState, ...effects: readonly UpgradeEffect[]): Transition {
  if (state.stop !== undefined) return transition(state, { phase: SERVING }, ...effects);
  return transition(state, { phase: SERVING, calls: 'running' }, { type: 'resume' }, ...effects);
}
