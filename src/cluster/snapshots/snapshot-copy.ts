import type { Address } from '../../core/types/address.js';
import type { Entry } from '../../core/types/ids.js';
import type { LogFetch } from '../../driver/ports.js';
import { fetchLog, type FetchOptions } from '../../net/log/fetch-log.js';
import { entryOfName } from '../../snapshots/files.js';
import type { SnapshotTransfer } from './snapshot-transfer.js';

export interface CopyOptions extends Pick<FetchOptions, 'self' | 'credentials'> {
  readonly peer: Address;
  /** The sender name that the peer uses in its messages. */
  readonly name: Address;
  /** The cluster's member list, in the format of a greeting. */
  readonly members: string;
  /** The lowest acceptable snapshot entry. */
  readonly least: Entry;
  readonly transfer: Pick<SnapshotTransfer, 'partial' | 'take'>;
  /** Cancels the transfer. */
  readonly signal: AbortSignal;
  /** Opens the stream; replaced by the simulator. */
  readonly open?: (options: FetchOptions) => LogFetch;
}

/**
 * Fetches a snapshot from a peer, or the rest of the one that `transfer` has partly received. Rejects if
 * the peer has no acceptable one or the transfer is incomplete.
 */
export function copySnapshot(options: CopyOptions): Promise<void> {
  const { least, transfer, signal, open = fetchLog, ...request } = options;
  const { partial } = transfer;
  let stop = (): void => undefined;
  const copied = new Promise<void>((resolve, reject) => {
    const end = (error: unknown): void => {
      fetch.cancel();
      reject(error instanceof Error ? error : new Error(String(error)));
    };
    stop = (): void => end(new Error('the node is stopping'));
    let taking: Promise<unknown> = Promise.resolve();
    const fetch: LogFetch = open({
      ...request,
      first: partial === undefined ? least : entryOfName(partial.snapshot),
      onEntry: () => undefined,
      // The last part may be complete although the stream has ended.
      onEnded: (reason) => void taking.then(() => reject(new Error(reason))),
      snapshots: {
        partial,
        only: true,
        onPart: (part) => {
          fetch.pause();
          taking = transfer.take(part).then((snapshot) => {
            if (snapshot === undefined) return fetch.resume();
            fetch.cancel();
            resolve();
          }, end);
        },
      },
    });
    signal.addEventListener('abort', stop);
  });
  // The signal lives as long as the node, so its listeners would accumulate.
  return copied.finally(() => signal.removeEventListener('abort', stop));
}
