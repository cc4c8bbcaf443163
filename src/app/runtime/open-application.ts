import { randomBytes } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { ResponseDigests } from '../../journal/response-digests.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';
import type { Identity } from '../../journal/identity.js';
import { disk } from '../../journal/storage.js';
import { limitedLog, type Log } from '../../common/logging.js';
import type { SnapshotSelector } from '../../cluster/snapshots/snapshot-selector.js';
import { appDirectoryIn } from './runner/app-directory.js';
import { AppExchange } from './runner/app-exchange.js';
import { setChangedFilesAside } from './runner/stopped-files.js';
import type { Application, ApplicationOptions } from './application.js';
import { CheckpointStore } from './checkpoint-store.js';
import { ChildApplication } from './child-application.js';
import { ExternalApplication } from './external-application.js';
import { SnapshotCheck } from './snapshot-check.js';
import { findSharedFile } from './shared-files.js';
import {
  appPlace,
  appPlaceOf,
  parseAppVersion,
  timesFrom,
  type AgentOptions,
} from '../../options/options.js';
import { consumerOf } from '../../options/consumer.js';

export function newApplication(options: ApplicationOptions): Application {
  return options.command === undefined ? new ExternalApplication(options) : new ChildApplication(options);
}

/**
 * Creates a node's application without starting it, and opens the response digest file. Throws an OptionError
 * if the command cannot be run.
 */
export async function openApplication(
  identity: Identity,
  options: AgentOptions,
  {
    states,
    note,
    log,
  }: { readonly states: SnapshotSelector; readonly note: ApplicationMetadata; readonly log: Log },
): Promise<{ readonly application: Application; readonly record: ResponseDigests }> {
  const { data_dir, app: command, app_version: version, key, app_user: user } = options;
  const record = await ResponseDigests.open(disk, data_dir, log);
  const exchange = await AppExchange.for(data_dir, user);
  const place = appPlace(identity, options);
  const may_share_files = place === 'leader' && appPlaceOf(identity.self, identity.agents) === 'leader';
  // The data directory is older than any state that the log has produced. The time is 0 if it is not recorded.
  const findShared = async (pid: number): Promise<string | undefined> =>
    findSharedFile(pid, (await stat(data_dir)).birthtimeMs);
  const consumer = consumerOf(options);
  const directory = consumer.has_versions ? appDirectoryIn(data_dir, user) : undefined;
  if (directory !== undefined) await setChangedFilesAside(directory, note, log);
  const checkpoints = new CheckpointStore({
    storage: disk,
    directory: data_dir,
    randomHex: (bytes) => randomBytes(bytes).toString('hex'),
    log: limitedLog(log, () => performance.now()),
  });
  const application = newApplication({
    command,
    version: version === undefined ? undefined : parseAppVersion(version),
    is_guarded: key !== undefined,
    user,
    directory,
    place,
    findSharedFile: may_share_files ? findShared : undefined,
    hang_ms: timesFrom(options).request_timeout_ms,
    step_timeout_ms: options.start_timeout_ms,
    states: exchange?.withCopies(states) ?? states,
    checkpoints: consumer.has_versions ? checkpoints : undefined,
    exchange,
    sent_responses: record,
    note,
    consumer,
    newSnapshotCheck: consumer.needs_snapshot_check ? (app) => new SnapshotCheck(app, log) : undefined,
    log,
  });
  await application.check();
  return { application, record };
}
