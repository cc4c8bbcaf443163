import type { Address } from '../../core/types/address.js';
import type { Entry } from '../../core/types/ids.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import type { LogFetch } from '../../driver/ports.js';
import { fetchLog, type FetchOptions } from '../../net/log/fetch-log.js';
import type { SnapshotTransfer } from './snapshot-transfer.js';

export interface CopyOptions {
  readonly self: LocalEndpoint;
  readonly peer: Address;
  /** What the peer's log names as the sender. */
  readonly name: Address;
  /** The list of the cluster, as greetings have it. */
  readonly members: string;
  /** The least entry of which a snapshot is of use. */
  readonly least: Entry;
  readonly transfer: Pick<SnapshotTransfer, 'begun' | 'take'>;
  /** Ends the copying when it is aborted. */
  readonly signal: AbortSignal;
  /** Opens the stream; a simulator has its own. */
  readonly open?: (options: FetchOptions) => LogFetch;
}

/** Gets a snapshot that a peer has made. Rejects with the reason if it has none that is of use, or it didn't come whole. */
export function copySnapshot(options: CopyOptions): Promise<void> {
  const { self, peer, name, members, least, transfer, signal, open = fetchLog } = options;
  let stop = (): void => undefined;
  const copied = new Promise<void>((resolve, reject) => {
    const end = (error: unknown): void => {
      fetch.cancel();
      reject(error instanceof Error ? error : new Error(String(error)));
    };
    stop = (): void => end(new Error('the node stops'));
    const fetch: LogFetch = open({
      self,
      peer,
      name,
      members,
      first: least,
      onEntry: () => undefined,
      onEnded: (reason) => reject(new Error(reason)),
      snapshots: {
        begun: transfer.begun,
        only: true,
        onPart: (part) => {
          fetch.pause();
          transfer.take(part).then((snapshot) => {
            if (snapshot === undefined) return fetch.resume();
            fetch.cancel();
            resolve();
          }, end);
        },
      },
    });
    signal.addEventListener('abort', stop);
  });
  // A node copies again and again, for as long as it lives.
  return copied.finally(() => signal.removeEventListener('abort', stop));
}
