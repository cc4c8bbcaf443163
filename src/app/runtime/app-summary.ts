import type { Entry } from '../../core/types/ids.js';
import type { AppStatus } from './runner/app-process.js';
import { describeWait } from './runner/step-watch.js';
import type { LogReaders } from '../stream/app-readers.js';
import type { Comparisons } from './divergence/standby.js';
import { suggesting, type Condition } from '../../cluster/conditions/condition.js';
import type { Consumer } from '../../options/consumer.js';
import type { AgentState } from '../../core/state/state.js';
import { isAppAbsent } from '../../core/state/versions.js';
import type { SnapshotOffer } from './resume.js';

/**
 * The state of a node's application: none, one that connected on its own, or the process started by `--app`.
 */
export type AppSummary = AppWork & {
  /** The version that runs or would run on this node; absent if unknown. */
  readonly version?: string;
  /**
   * For a standby version: how its responses compare with those that clients received. Absent for the active
   * version.
   */
  readonly standby?: Comparisons;
};

type AppWork =
  | { readonly state: 'none' }
  | {
      readonly state: 'connected';
      readonly next: number;
      readonly done: number;
      readonly unanswered: number;
      readonly hanging_entry: number | null;
      readonly obstacle: string | null;
    }
  | (Omit<AppStatus, 'next' | 'done' | 'busy' | 'failing_entry' | 'hanging_entry'> & {
      readonly next: number | null;
      readonly done: number | null;
      /** Whether it is loading or saving a snapshot, during which it may not respond. */
      readonly busy: 'loading' | 'saving' | null;
      /** The size of the snapshot that it is loading, if any. */
      readonly state_bytes?: number;
      /** The end of the log replay in progress; absent when replay is complete. */
      readonly replay_to?: number;
      readonly failing_entry: number | null;
      readonly hanging_entry: number | null;
      /** Why the application could not serve a request now; null if it could. */
      readonly obstacle: string | null;
      /** The entry at which its response or its state has differed from that of the others. */
      readonly differs_at?: number;
    });

/** Inputs shared by both kinds of application. */
interface CommonInputs {
  readonly version: string | undefined;
  readonly standby: Comparisons | undefined;
  /** The length of the log when the application connected. */
  readonly replay_to: Entry;
  /** Why the application could not serve a request now; undefined if it could. */
  readonly condition: Condition | undefined;
}

/** The part of `Application` from which the node's conditions are derived. */
export interface LocalApp {
  readonly summary: AppSummary;
  readonly condition: Condition | undefined;
  /** Whether followers run it too. */
  readonly is_everywhere: boolean;
  /** Whether it is connected, and receives no entry only because the log names no version yet. */
  readonly is_held_for_name?: boolean;
  readonly consumer: Consumer;
}

function versionOf({ version, standby }: CommonInputs): Pick<AppSummary, 'version' | 'standby'> {
  const { compared = 0, different = 0, first } = standby ?? {};
  const comparisons = standby && { standby: { compared, different, ...(first && { first }) } };
  return version === undefined ? { ...comparisons } : { version, ...comparisons };
}

/** Summarizes the process started by `--app`. */
export function summaryOfProcess(
  status: AppStatus,
  about: CommonInputs & {
    readonly differs_at: Entry | undefined;
    readonly state_bytes: number;
  },
): AppSummary {
  const { next = null, done = null, busy = null, failing_entry = null, hanging_entry = null } = status;
  const { replay_to, state_bytes, differs_at } = about;
  const reason = about.condition?.text ?? null;
  return {
    ...status,
    next,
    done,
    busy,
    failing_entry,
    hanging_entry,
    obstacle: reason,
    ...(busy === 'loading' && { state_bytes }),
    ...(done !== null && done < replay_to && { replay_to }),
    ...(differs_at !== undefined && { differs_at }),
    ...versionOf(about),
  };
}

/** Summarizes an application that connected on its own. `app` is undefined if none is connected. */
export function summaryOfConnection(app: LogReaders['app'], about: CommonInputs): AppSummary {
  if (app === undefined) return { state: 'none', ...versionOf(about) };
  const { next, done, unanswered, hanging } = app;
  const state = 'connected';
  const reason = about.condition?.text ?? null;
  return {
    state,
    next,
    done,
    unanswered,
    hanging_entry: hanging ?? null,
    obstacle: reason,
    ...versionOf(about),
  };
}

/** The progress of either kind of application. */
export interface AppProgress extends Partial<Pick<AppStatus, 'last_end' | 'failing_entry' | 'stalled_step'>> {
  readonly state: AppStatus['state'];
  /** It has processed all entries below this one; undefined while it is not connected. */
  readonly done: Entry | undefined;
  readonly hanging_entry: Entry | undefined;
  readonly busy?: 'loading' | 'saving' | undefined;
  /** The length of the log when it connected. It serves new requests only after replaying up to here. */
  readonly replay_to: Entry;
  /**
   * Whether another version is active. That version has already processed any entry that crashes this one.
   */
  readonly is_other?: boolean;
  /** What `failing_entry` is, if no client can have received a response to it. */
  readonly skippable?: string | undefined;
  readonly consumer: Consumer;
}

/** Why the application could not serve a request now; undefined if it could. */
export function progressCondition(app: AppProgress): Condition | undefined {
  const { done = 0, replay_to, last_end = '', hanging_entry } = app;
  const of = (code: Condition['code'], predicate: string): Condition => ({
    code,
    text: `${app.consumer.subject} ${predicate}`,
  });
  const stall = app.state === 'stopped' || app.state === 'failing' ? undefined : stallText(app);
  if (stall !== undefined) return of('app-hanging', stall);
  switch (app.state) {
    case 'stopped':
      return undefined;
    case 'starting': {
      const before = last_end === '' ? '' : `${last_end}; it `;
      return of('app-starting', `${before}has been started and has not requested the log yet`);
    }
    case 'restarting':
      return of('app-starting', `${last_end}; restarting it`);
    case 'failing':
      return crashCondition(app);
    case 'connected':
      if (app.busy === 'loading' && last_end !== '') {
        return of('app-starting', `${last_end}; it is reloading its snapshot`);
      }
      if (app.busy !== undefined) {
        return of(app.busy === 'saving' ? 'app-saving' : 'app-starting', `is ${app.busy} a snapshot`);
      }
      if (hanging_entry !== undefined) {
        return of('app-hanging', `is not responding to entry ${hanging_entry}`);
      }
      if (done >= replay_to) return undefined;
      return of('app-starting', `is replaying the log: ${done} of ${replay_to} entries applied`);
  }
}

/** Completes "the application …" for a stalled step that delays requests, other than its start or an entry. */
function stallText({ stalled_step: step, busy }: AppProgress): string | undefined {
  const is_file = (step === 'load' || step === 'save') && busy !== undefined;
  const is_other = step === 'read' || step === 'commit' || step === 'exit';
  return is_file || is_other ? `${describeWait({ step })} in time` : undefined;
}

function crashCondition(app: AppProgress): Condition {
  const { failing_entry = 0, last_end = '' } = app;
  const code = 'app-crashing';
  const cause = `${app.consumer.subject} crashes repeatedly at entry ${failing_entry}: it ${last_end}`;
  if (app.is_other === true) return { code, text: `${cause}. Fix it` };
  const { crash_advice } = app.consumer;
  if (crash_advice !== undefined) return { code, text: `${cause}. ${crash_advice}` };
  if (app.skippable === undefined) return { code, text: `${cause}. Fix it or its machine, or roll it back` };
  const text = `${cause}. The entry is ${app.skippable}. Fix the application or roll it back`;
  return { code, ...suggesting(text, `skip ${failing_entry}`) };
}

/** Why an application waits for a snapshot, although it has requested the log. */
export function foreignFilesCondition({ subject }: Consumer, offer: SnapshotOffer): Condition {
  const cause = `${subject} must load a snapshot, because its own files may not match the log`;
  if (offer !== 'none') {
    return { code: 'app-reloading', text: `${cause}; waiting for one from another member` };
  }
  const text =
    `${cause}, but no reachable member has one. Start a member that does. If there is none, stop ` +
    "this node, move the application's database away, and restart it to replay the log";
  return { code: 'app-snapshot-missing', text };
}

/** Why an application that cannot load snapshots receives no entry. */
export const UNCHECKED_FILES: Condition = {
  code: 'app-snapshot-missing',
  text:
    "the application's database may belong to another log, and it cannot load a snapshot. Stop this node, move the " +
    'database away, and restart it to replay the log. If the database has only entries of this log, start once with --app-adopt',
};

export function divergenceCondition(app: Pick<LocalApp, 'consumer'>, entry: number): Condition {
  return { code: 'app-diverged', text: `${app.consumer.subject} diverges at entry ${entry}` };
}

/**
 * Why a follower's application could not replace the leader's; undefined if it could or if the node runs
 * none. Saving a snapshot does not count while it makes progress. `is_compared`: its responses have been
 * compared with the leader's.
 */
export function replacementCondition(app: LocalApp, is_compared: boolean): Condition | undefined {
  const { summary } = app;
  // The rollout state covers a standby.
  if (!('saves' in summary) || summary.standby !== undefined) return undefined;
  if (summary.differs_at !== undefined) {
    return app.condition?.code === 'app-diverged'
      ? app.condition
      : divergenceCondition(app, summary.differs_at);
  }
  // Only a leader names the first version, so waiting for that must not keep a node from leading.
  if (!app.is_everywhere || app.is_held_for_name === true) return undefined;
  const is_saving = summary.busy === 'saving' && summary.stalled_step === undefined;
  if (summary.obstacle !== null && !is_saving) return app.condition;
  if (is_compared) return undefined;
  return {
    code: 'app-unverified',
    text: `${app.consumer.subject} is being verified against the leader's`,
  };
}

/** How the application last failed; undefined if it has not, or has since replayed the log. */
export function failureOf(local: Pick<LocalApp, 'summary' | 'consumer'>): string | undefined {
  const app = local.summary;
  if (!('saves' in app) || app.obstacle === null) return undefined;
  const { state, last_end, hanging_entry, replay_to } = app;
  if (state === 'failing' || hanging_entry !== null) return app.obstacle;
  const is_down = state === 'starting' || app.busy === 'loading' || replay_to !== undefined;
  return state === 'restarting' || (is_down && app.has_failed === true)
    ? `${local.consumer.subject} ${last_end}`
    : undefined;
}

/** Whether the cluster has an application, and this node has neither `--app` nor a connected one. */
export function lacksApplication(state: AgentState, app: AppSummary): boolean {
  return isAppAbsent(state) && state.config.is_witness !== true && app.state === 'none';
}
