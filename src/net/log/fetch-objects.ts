import { formatAddress } from '../../core/types/address.js';
import { entry } from '../../core/types/ids.js';
import { describeError } from '../../common/errors.js';
import { fetchLog, type FetchOptions } from './fetch-log.js';

/** The sender opens many files for one chunk, which takes a while on a busy disk. */
const IDLE_TIMEOUT_MS = 10_000;

export type ObjectPeer = Pick<FetchOptions, 'self' | 'peer' | 'credentials' | 'name' | 'members'>;

/** See `ObjectRequest` in src/snapshots. */
interface Request {
  readonly names: readonly string[];
  readonly offset: number;
  readonly onBytes: (bytes: Buffer, hole_bytes: number) => Promise<void>;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Returns a source that fetches snapshot objects from a node, with one connection per request (spec.md,
 * "Snapshot objects"). If that node has the named snapshot, it retains it meanwhile.
 */
export function objectsFromPeer(peer: ObjectPeer, snapshot: string): (request: Request) => Promise<void> {
  return async ({ names, offset, onBytes, signal }) => {
    signal?.throwIfAborted();
    let writing: Promise<unknown> = Promise.resolve();
    let next = offset;
    let abort = (): void => undefined;
    const failure = await new Promise<string | undefined>((resolve) => {
      const end = (reason?: string): void => {
        fetch.cancel();
        resolve(reason);
      };
      const fetch = fetchLog({
        ...peer,
        first: entry(0),
        idle_timeout_ms: IDLE_TIMEOUT_MS,
        onEntry: () => end('its release does not support snapshot objects'),
        onEnded: resolve,
        snapshots: {
          partial: { snapshot, offset },
          objects: names,
          onPart: ({ file, offset: at, bytes }) => {
            if (file !== 'objects') return end('its release does not support snapshot objects');
            if (at < next) return end(`it sent offset ${at} of the objects instead of ${next}`);
            const hole_bytes = at - next;
            next = at + bytes.length;
            if (hole_bytes + bytes.length === 0) return end();
            fetch.pause();
            writing = onBytes(bytes, hole_bytes).then(
              () => (bytes.length === 0 ? end() : fetch.resume()),
              (error: unknown) => end(describeError(error)),
            );
          },
        },
      });
      abort = (): void => end('the transfer was cancelled');
      signal?.addEventListener('abort', abort);
    });
    signal?.removeEventListener('abort', abort);
    await writing;
    if (failure !== undefined) throw new Error(`${formatAddress(peer.peer)}: ${failure}`);
  };
}
