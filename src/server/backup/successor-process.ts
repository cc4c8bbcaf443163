import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { listOf } from '../../cluster/members/member-lists.js';
import { packageDirectory } from '../../common/version.js';
import type { Successor } from '../../cluster/members/member-list.js';
import type { FindSuccessor } from '../../cluster/tiebreaker/successor-watch.js';
import { storeEnvironment } from '../../object-store/credentials.js';
import type { SuccessorRequest, SuccessorResponse } from './protocol.js';
import type { UploadSourceOptions } from './upload-source.js';

/** Returns undefined if the node has no continuous backup. */
export function successorSearchOf({
  options: { backup, data_dir },
  state,
  identity,
}: Pick<UploadSourceOptions, 'options' | 'state' | 'identity'>): FindSuccessor | undefined {
  if (backup === undefined) return undefined;
  const own = { origin: listOf(state.config), cluster: identity.cluster, before: identity.before ?? [] };
  return (signal) => search({ url: backup.url, key_file: backup.key_file, data_dir, own }, signal);
}

/**
 * Searches the backup for a cluster that has taken it over. Like the uploader, the search is a separate
 * process, so that a long listing never stalls the node. `signal` kills it.
 */
async function search(request: SuccessorRequest, signal: AbortSignal): Promise<Successor | undefined> {
  const script = join(packageDirectory(), 'dist', 'src', 'backup', 'continuous', 'successor-main.js');
  const child = fork(script, {
    env: storeEnvironment(),
    execArgv: [],
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    signal,
    killSignal: 'SIGKILL',
  });
  let response: SuccessorResponse | undefined;
  child.on('message', (message: SuccessorResponse) => (response = message));
  // `once` reports the first error. An abort after a failed start would be a second one.
  child.on('error', () => undefined);
  const closed = once(child, 'close') as Promise<[number | null, string | null]>;
  if (child.connected) child.send(request, () => undefined);
  const [code, killed_by] = await closed;
  if (response === undefined) throw new Error(`the process that reads it ended with ${killed_by ?? code}`);
  if (response.error !== undefined) throw new Error(response.error);
  return response.successor;
}
