/** The uploader process, which the leader starts with an IPC channel. It exits when that channel closes. */
import { once } from 'node:events';
import { setPriority } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { limitChildMemory } from '../../common/child-memory.js';
import { describeError } from '../../common/errors.js';
import type {
  NodeMessage,
  UploaderMessage,
  UploaderReport,
  UploadSource,
} from '../../server/backup/protocol.js';
import { hideCredentials } from '../../object-store/credentials.js';
import { noRequests } from '../../object-store/object-store.js';
import { Archive } from './archive.js';
import { Maintenance } from './maintenance.js';
import { Uploader } from './uploader.js';

const REPORT_MS = 5_000;
/** The first run is early, so that a new backup is verified soon, but not during the failover itself. */
const FIRST_MAINTENANCE_MS = 10_000;
const NICENESS = 10;

limitChildMemory();

const send = (message: UploaderMessage): void => void process.send?.(message, () => undefined);
const calls = new Map<number, { resolve(value: unknown): void; reject(error: Error): void }>();
let last_call = 0;

function remote<Name extends keyof UploadSource>(name: Name): UploadSource[Name] {
  const call = (...args: unknown[]): Promise<unknown> =>
    new Promise((resolve, reject) => {
      calls.set(++last_call, { resolve, reject });
      send({ type: 'call', id: last_call, name, args });
    });
  return call as UploadSource[Name];
}

const source: UploadSource = {
  state: remote('state'),
  cluster: remote('cluster'),
  read: remote('read'),
  barrier: remote('barrier'),
  delegate: (end) => {
    // The store has responded, and the wait may be long.
    upload_error = '';
    return remote('delegate')(end);
  },
  logHash: remote('logHash'),
  logHashes: remote('logHashes'),
  snapshot: remote('snapshot'),
  hold: remote('hold'),
  release: remote('release'),
  repair: remote('repair'),
};

const started = once(process, 'message') as Promise<[NodeMessage & { type: 'start' }]>;
let running: { readonly uploader: Uploader; readonly maintenance: Maintenance } | undefined;
let upload_error = '';
/** Starts the next maintenance run early. */
let wakeup = new AbortController();

function report(outcome?: UploaderReport['outcome']): void {
  const { uploader, maintenance } = running ?? {};
  const error = [upload_error, uploader?.conflict, maintenance?.error].find(Boolean) ?? '';
  const requests = uploader?.archive.store.requests ?? noRequests();
  send({ type: 'report', progress: uploader?.progress, error, requests, outcome });
}

async function open(): Promise<Uploader> {
  const [{ settings }] = await started;
  const uploader = new Uploader(
    await Archive.open(settings.url, settings.key_file),
    source,
    settings.data_dir,
  );
  const maintenance = new Maintenance(uploader);
  uploader.onProgress = () => {
    upload_error = '';
    report();
  };
  running = { uploader, maintenance };
  void (async () => {
    for (let delay_ms = FIRST_MAINTENANCE_MS; ; delay_ms = maintenance.interval_ms) {
      await setTimeout(delay_ms, undefined, { signal: wakeup.signal }).catch(() => undefined);
      wakeup = new AbortController();
      await maintenance.run();
      report();
    }
  })();
  return uploader;
}

async function upload(): Promise<void> {
  try {
    await (running?.uploader ?? (await open())).upload();
    upload_error = '';
  } catch (error) {
    upload_error = describeError(error);
  }
  report(upload_error === '' ? 'uploaded' : 'failed');
  if ((await running?.maintenance.isUrgent().catch(() => false)) === true) wakeup.abort();
}

process.on('message', (message: NodeMessage) => {
  if (message.type === 'upload') void upload();
  if (message.type !== 'result') return;
  const call = calls.get(message.id);
  calls.delete(message.id);
  if (message.error === undefined) call?.resolve(message.value);
  else call?.reject(new Error(message.error));
});
process.on('disconnect', () => process.exit(0));
// The node may have died while the modules were loading, before there was a listener.
if (!process.connected) process.exit(0);
// A terminal or a service manager signals the whole group, and the node still needs the last upload.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => undefined);
setInterval(report, REPORT_MS);
hideCredentials(true);
// The uploader of a sole voter is on the write path. A node that has a lower priority cannot raise it.
started.then(([{ settings }]) => settings.is_sync || setPriority(NICENESS)).catch(() => undefined);
