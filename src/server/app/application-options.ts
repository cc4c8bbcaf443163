import type { Entry } from '../../core/types/ids.js';
import type { After } from '../../driver/ports.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';
import type { AppProcess, AppProcessOptions } from './runner/app-process.js';
import type { AppPlace } from '../common/options.js';
import type { SnapshotSelector } from '../snapshots/snapshot-selector.js';
import type { AppExchange } from './runner/app-exchange.js';
import type { AppProgramOptions } from './runner/app-program.js';
import type { SentResponses } from './divergence/sent-responses.js';

/** Runs the `--app` program. */
export type AppRunner = Pick<
  AppProcess,
  'status' | 'start' | 'stop' | 'hurry' | 'restart' | 'save' | 'wake' | 'read'
> &
  Partial<Pick<AppProcess, 'wishes'>>;

export interface ApplicationOptions extends AppProgramOptions {
  /** Which nodes run the application. */
  readonly place: AppPlace;
  /** Whether to check the owner of the process that connects as the application. */
  readonly is_guarded?: boolean;
  /** A user who may own that process, in addition to the node's own. */
  readonly user?: string | undefined;
  /** How long a response may be outstanding before the application counts as hung: the request timeout. */
  readonly hang_ms: number;
  /** The snapshots from which it can start. */
  readonly states?: Pick<SnapshotSelector, 'choose' | 'failed'>;
  /** The responses that clients received, which the application must reproduce. `path` is their file. */
  readonly told?: SentResponses & { cut(entry: Entry): void };
  readonly path?: string;
  /** Application metadata that persists across restarts of the node. */
  readonly note?: Pick<ApplicationMetadata, 'is_foreign' | 'keep'>;
  /** Exchanges snapshot files with an application that runs as another user. */
  readonly exchange?: Pick<AppExchange, 'receive' | 'removeCopy' | 'close'> | undefined;
  /** Replacements for the process runner and the timers, for the simulator. */
  readonly run?: (options: AppProcessOptions) => AppRunner;
  readonly after?: After;
}
