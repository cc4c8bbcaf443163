import type { Entry } from '../../core/types/ids.js';
import type { OpenSnapshot } from '../../net/log/snapshot-stream.js';

/** Snapshots that are being sent at a time. Each has two files open; seldom more than one member lacks so much. */
const MAX_TRANSFERS = 8;

type OpenForPeer = (name: string, entry: Entry) => Promise<OpenSnapshot | undefined>;

interface Transfer {
  readonly snapshot: OpenSnapshot;
  is_reading: boolean;
  is_closed: boolean;
}

/**
 * Bounds how many snapshots are lent, as a node that asks for one and takes nothing of it keeps its files open. The snapshot
 * that was read longest ago makes room: a node that still wants it connects again, and goes on where it was.
 */
export function limitSnapshotTransfers(open: OpenForPeer, max = MAX_TRANSFERS): OpenForPeer {
  /** In the order in which they were read last. */
  const all = new Set<Transfer>();

  const close = async (transfer: Transfer): Promise<void> => {
    all.delete(transfer);
    transfer.is_closed = true;
    await transfer.snapshot.close();
  };

  return async (name, entry) => {
    const snapshot = await open(name, entry);
    if (snapshot === undefined) return undefined;
    const transfer: Transfer = { snapshot, is_reading: false, is_closed: false };
    const [longest = transfer] = [...all].filter(({ is_reading }) => !is_reading);
    if (all.size >= max) await close(longest);
    if (!transfer.is_closed) all.add(transfer);
    return {
      name: snapshot.name,
      entry: snapshot.entry,
      read: async (file, offset) => {
        // Its descriptor may be that of another file by now.
        if (transfer.is_closed) throw new Error('others needed its place; ask again');
        all.delete(transfer);
        all.add(transfer);
        transfer.is_reading = true;
        try {
          return await snapshot.read(file, offset);
        } finally {
          transfer.is_reading = false;
        }
      },
      close: () => close(transfer),
    };
  };
}
