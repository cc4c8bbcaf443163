import type { Entry } from '../../core/types/ids.js';
import type { AppStatus } from './runner/app-process.js';
import type { LogReaders } from '../../net/log/app-readers.js';
import type { Comparisons } from './divergence/standby.js';

/** The application here: none, one that connected by itself, or the process that `--app` runs. */
export type AppSummary = AppWork & {
  /** Which version of its program runs here, or would run; absent: that can't be told. */
  readonly version?: string;
  /** Another version decides: how the answers of this one compare with what clients were told; absent: it decides. */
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
      /** Whether it reads or writes its state now, and may answer nothing meanwhile. */
      readonly busy: 'loading' | 'saving' | null;
      /** How long the state is that it reads; absent: it reads none. */
      readonly state_bytes?: number;
      /** How much of the log it is being given again; absent: it has had that. */
      readonly replay_to?: number;
      readonly failing_entry: number | null;
      readonly hanging_entry: number | null;
      /** Why a request that this node got now wouldn't be answered, as far as the application goes; null: it would. */
      readonly obstacle: string | null;
      /** The first entry that it has answered otherwise than clients were told. */
      readonly differs_at?: number;
    });

/** What a node knows of any application. */
interface CommonInputs {
  readonly version: string | undefined;
  readonly standby: Comparisons | undefined;
  /** How much of the log there was when it asked for it. */
  readonly replay_to: Entry;
  /** What is in the way of all requests as long as it is here; undefined: nothing. */
  readonly obstacle: string | undefined;
}

function versionOf({ version, standby }: CommonInputs): Pick<AppSummary, 'version' | 'standby'> {
  const { compared = 0, different = 0, first } = standby ?? {};
  const comparisons = standby && { standby: { compared, different, ...(first && { first }) } };
  return { ...(version !== undefined && { version }), ...comparisons };
}

/** Of the process that `--app` runs. */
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

/** Of an application that has connected by itself; `app` is undefined if none has. */
export function summaryOfConnection(app: LogReaders['app'], about: CommonInputs): AppSummary {
  if (app === undefined) return { state: 'none', ...versionOf(about) };
  const { next, done, unanswered, hanging } = app;
  const state = 'connected';
  const progress = { state, done, hanging_entry: hanging, replay_to: about.replay_to } as const;
  const obstacle = about.obstacle ?? appObstacle(progress) ?? null;
  return { state, next, done, unanswered, hanging_entry: hanging ?? null, obstacle, ...versionOf(about) };
}

/** The progress of an application, whether the node runs it or it connected by itself. */
export interface AppProgress extends Partial<Pick<AppStatus, 'last_end' | 'failing_entry'>> {
  readonly state: AppStatus['state'];
  /** Every entry below this is dealt with; undefined while it isn't connected. */
  readonly done: Entry | undefined;
  readonly hanging_entry: Entry | undefined;
  readonly busy?: 'loading' | 'saving' | undefined;
  /** How much of the log there was when it asked for it: only behind that come the requests of today. */
  readonly replay_to: Entry;
  /** Another version decides: that one has got past whatever ends this one. */
  readonly is_other?: boolean;
}

/** Why the application wouldn't answer a request that came now, for people; undefined: it would. */
export function appObstacle(app: AppProgress): string | undefined {
  const { done = 0, replay_to, last_end = '', failing_entry, hanging_entry } = app;
  switch (app.state) {
    case 'stopped':
      return undefined;
    case 'starting': {
      const before = last_end === '' ? '' : `${last_end}; it `;
      return `the application ${before}has been started and has not asked for the log yet`;
    }
    case 'restarting':
      return `the application ${last_end}; it is started again`;
    case 'failing':
      return (
        `the application dies at entry ${failing_entry ?? 0} again and again: it ${last_end}. Mend it` +
        (app.is_other === true ? '' : `, or type: paxosd skip ${failing_entry ?? 0}`)
      );
    case 'connected':
      if (app.busy === 'loading' && last_end !== '')
        return `the application ${last_end}; it is loading its state again`;
      if (app.busy !== undefined) return `the application is ${app.busy} its state`;
      if (hanging_entry !== undefined) return `the application does not answer entry ${hanging_entry}`;
      if (done >= replay_to) return undefined;
      return `the application is being given the log again: ${done} of ${replay_to} entries are done`;
  }
}

/**
 * Why the application of a node that follows couldn't go on in the place of the leader's, for people; undefined: it could, or
 * the node runs none. One that writes its state is soon done. `follows`: whether it runs while others lead. `is_compared`: whether
 * its answers were held against the leader's.
 */
export function whyNoSubstitute(
  app: AppSummary,
  { follows, is_compared }: { readonly follows: boolean; readonly is_compared: boolean },
): string | undefined {
  if (!('saves' in app)) return undefined;
  const { differs_at, obstacle, busy, standby } = app;
  if (standby !== undefined) return whyNoTakeover(app);
  if (differs_at !== undefined)
    return `the application answers entry ${differs_at} otherwise than clients were told`;
  if (!follows) return undefined;
  if (obstacle !== null && busy !== 'saving') return obstacle;
  return is_compared ? undefined : "the application's answers are being compared with the leader's";
}

/** Why a version that waits can never take over, for people; undefined: it can, once a majority has it. */
export function whyNoTakeover(app: AppSummary): string | undefined {
  if (!('saves' in app)) return undefined;
  const { version = '', saves, standby, obstacle } = app;
  const first = standby?.first;
  if (obstacle !== null) return obstacle;
  if (saves || first === undefined) return undefined;
  return (
    `version ${version} of the application can't take over: it answers entry ${first.entry} otherwise than clients were told, and has ` +
    'no save and load to go on from there'
  );
}
