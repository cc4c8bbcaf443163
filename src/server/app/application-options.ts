import type { Entry } from '../../core/types/ids.js';
import type { After } from '../../driver/ports.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';
import type { AppProcess, AppProcessOptions } from './runner/app-process.js';
import type { AppPlace } from '../common/options.js';
import type { SnapshotSelector } from '../snapshots/snapshot-selector.js';
import type { AppExchange } from './runner/app-exchange.js';
import type { AppProgramOptions } from './runner/app-program.js';
import type { SentResponses } from './divergence/sent-responses.js';

/** Runs the program that `--app` names. */
export type AppRunner = Pick<
  AppProcess,
  'status' | 'start' | 'stop' | 'hurry' | 'restart' | 'save' | 'wake' | 'read'
> &
  Partial<Pick<AppProcess, 'wishes'>>;

export interface ApplicationOptions extends AppProgramOptions {
  /** Where it runs. */
  readonly place: AppPlace;
  /** Whether only processes of this node's own user may be the application. */
  readonly is_guarded?: boolean;
  /** Whose processes are the application's then, beside the node's own user's. */
  readonly user?: string | undefined;
  /** How long an answer may be due before the application is reported hanging: as long as clients wait for it. */
  readonly hang_ms: number;
  /** What it can begin with. */
  readonly states?: Pick<SnapshotSelector, 'choose' | 'failed'>;
  /** The answers that clients got, with which the application has to agree, and the file that keeps them. */
  readonly told?: SentResponses & { cut(entry: Entry): void };
  readonly path?: string;
  /** What the last life of the node says of it. */
  readonly note?: Pick<ApplicationMetadata, 'is_foreign' | 'keep'>;
  /** Where files change hands with it, if it is another user's. */
  readonly exchange?: Pick<AppExchange, 'receive' | 'takeBack' | 'close'> | undefined;
  /** What runs the program, and waits: a simulation has its own. */
  readonly run?: (options: AppProcessOptions) => AppRunner;
  readonly after?: After;
}
