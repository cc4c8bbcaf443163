import type { OpenSnapshot, SnapshotOpener } from '../../net/log/snapshot-stream.js';

/** Maximum number of concurrent outgoing transfers. Each holds two files open, and more than one is rare. */
const MAX_TRANSFERS = 8;

interface Transfer {
  readonly snapshot: OpenSnapshot;
  is_reading: boolean;
  is_closed: boolean;
}

/**
 * Limits concurrent transfers, because a stalled receiver keeps the snapshot files open. The least recently
 * read transfer is evicted; its receiver can reconnect and resume.
 */
export function limitSnapshotTransfers(open: SnapshotOpener, max = MAX_TRANSFERS): SnapshotOpener {
  /** Least recently read first. */
  const all = new Set<Transfer>();

  const close = async (transfer: Transfer): Promise<void> => {
    all.delete(transfer);
    transfer.is_closed = true;
    await transfer.snapshot.close();
  };

  return async (...wanted) => {
    const snapshot = await open(...wanted);
    if (snapshot === undefined) return undefined;
    const transfer: Transfer = { snapshot, is_reading: false, is_closed: false };
    const [longest = transfer] = [...all].filter(({ is_reading }) => !is_reading);
    if (all.size >= max) await close(longest);
    if (!transfer.is_closed) all.add(transfer);
    return {
      name: snapshot.name,
      entry: snapshot.entry,
      skipHole: () => snapshot.skipHole?.() ?? 0,
      read: async (...chunk) => {
        // The descriptor may have been reused for another file.
        if (transfer.is_closed) {
          throw new Error('the snapshot transfer was evicted by newer transfers; try again');
        }
        all.delete(transfer);
        all.add(transfer);
        transfer.is_reading = true;
        try {
          return await snapshot.read(...chunk);
        } finally {
          transfer.is_reading = false;
        }
      },
      close: () => close(transfer),
      release: () => snapshot.release?.(),
    };
  };
}
