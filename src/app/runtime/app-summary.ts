import type { Entry } from '../../core/types/ids.js';
import type { AppStatus } from './runner/app-process.js';
import type { LogReaders } from '../../net/log/app-readers.js';
import type { Comparisons } from './divergence/standby.js';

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
      /** The first entry for which its response differed from the one that clients received. */
      readonly differs_at?: number;
    });

/** Inputs shared by both kinds of application. */
interface CommonInputs {
  readonly version: string | undefined;
  readonly standby: Comparisons | undefined;
  /** The length of the log when the application connected. */
  readonly replay_to: Entry;
  /** A condition that blocks all requests while this application runs, if any. */
  readonly obstacle: string | undefined;
}

function versionOf({ version, standby }: CommonInputs): Pick<AppSummary, 'version' | 'standby'> {
  const { compared = 0, different = 0, first } = standby ?? {};
  const comparisons = standby && { standby: { compared, different, ...(first && { first }) } };
  return { ...(version !== undefined && { version }), ...comparisons };
}

/** Summarizes the process started by `--app`. */
export function summaryOfProcess(
  status: AppStatus,
  about: CommonInputs & {
    readonly differs_at: Entry | undefined;
    readonly state_bytes: number;
    readonly is_other: boolean;
  },
): AppSummary {
  const { next = null, done = null, busy = null, failing_entry = null, hanging_entry = null } = status;
  const { replay_to, state_bytes, differs_at, is_other } = about;
  const obstacle = about.obstacle ?? appObstacle({ ...status, replay_to, is_other }) ?? null;
  return {
    ...status,
    next,
    done,
    busy,
    failing_entry,
    hanging_entry,
    obstacle,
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
  const progress = { state, done, hanging_entry: hanging, replay_to: about.replay_to } as const;
  const obstacle = about.obstacle ?? appObstacle(progress) ?? null;
  return { state, next, done, unanswered, hanging_entry: hanging ?? null, obstacle, ...versionOf(about) };
}

/** The progress of either kind of application. */
export interface AppProgress extends Partial<Pick<AppStatus, 'last_end' | 'failing_entry'>> {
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
}

/** Why the application could not serve a request now; undefined if it could. */
export function appObstacle(app: AppProgress): string | undefined {
  const { done = 0, replay_to, last_end = '', failing_entry, hanging_entry } = app;
  switch (app.state) {
    case 'stopped':
      return undefined;
    case 'starting': {
      const before = last_end === '' ? '' : `${last_end}; it `;
      return `the application ${before}has been started and has not requested the log yet`;
    }
    case 'restarting':
      return `the application ${last_end}; restarting it`;
    case 'failing':
      return (
        `the application crashes repeatedly at entry ${failing_entry ?? 0}: it ${last_end}. ` +
        `Fix it${app.is_other === true ? '' : ` or roll it back, or type: paxosd skip ${failing_entry ?? 0}`}`
      );
    case 'connected':
      if (app.busy === 'loading' && last_end !== '')
        return `the application ${last_end}; it is reloading its snapshot`;
      if (app.busy !== undefined) return `the application is ${app.busy} a snapshot`;
      if (hanging_entry !== undefined) return `the application is not responding to entry ${hanging_entry}`;
      if (done >= replay_to) return undefined;
      return `the application is replaying the log: ${done} of ${replay_to} entries applied`;
  }
}

/**
 * Why a follower's application could not replace the leader's; undefined if it could or if the node runs
 * none. Saving a snapshot does not count, because it ends soon. `follows`: the application also runs on
 * followers. `is_compared`: its responses have been compared with the leader's.
 */
export function whyNoSubstitute(
  app: AppSummary,
  { follows, is_compared }: { readonly follows: boolean; readonly is_compared: boolean },
): string | undefined {
  if (!('saves' in app)) return undefined;
  const { differs_at, obstacle, busy, standby } = app;
  // The rollout state covers a standby.
  if (standby !== undefined) return undefined;
  if (differs_at !== undefined) return `the application diverges at entry ${differs_at}`;
  if (!follows) return undefined;
  if (obstacle !== null && busy !== 'saving') return obstacle;
  return is_compared ? undefined : "the application's responses are being compared with the leader's";
}

/** How the application last failed; undefined if it has not, or has since replayed the log. */
export function failureOf(app: AppSummary): string | undefined {
  if (!('saves' in app) || app.obstacle === null) return undefined;
  const { state, last_end, hanging_entry, replay_to } = app;
  if (state === 'failing' || hanging_entry !== null) return app.obstacle;
  const isDown = state === 'starting' || app.busy === 'loading' || replay_to !== undefined;
  return state === 'restarting' || (isDown && app.has_failed === true)
    ? `the application ${last_end}`
    : undefined;
}
