import type { Entry } from '../../core/types/ids.js';
import type { OpenSnapshot } from '../../net/log/snapshot-stream.js';

/** Snapshots that are being sent at a time. Each has two files open; seldom more than one member lacks so much. */
const MAX_LENT = 8;

type Lend = (name: string, entry: Entry) => Promise<OpenSnapshot | undefined>;

interface Lent {
  readonly snapshot: OpenSnapshot;
  is_reading: boolean;
  is_closed: boolean;
}

/**
 * Bounds how many snapshots are lent, as a node that asks for one and takes nothing of it keeps its files open. The snapshot
 * that was read longest ago makes room: a node that still wants it connects again, and goes on where it was.
 */
export function lendFew(lend: Lend, max = MAX_LENT): Lend {
  /** In the order in which they were read last. */
  const all = new Set<Lent>();

  const giveBack = async (lent: Lent): Promise<void> => {
    all.delete(lent);
    lent.is_closed = true;
    await lent.snapshot.close();
  };

  return async (name, entry) => {
    const snapshot = await lend(name, entry);
    if (snapshot === undefined) return undefined;
    const lent: Lent = { snapshot, is_reading: false, is_closed: false };
    const [longest = lent] = [...all].filter(({ is_reading }) => !is_reading);
    if (all.size >= max) await giveBack(longest);
    if (!lent.is_closed) all.add(lent);
    return {
      name: snapshot.name,
      entry: snapshot.entry,
      read: async (file, offset) => {
        // Its descriptor may be that of another file by now.
        if (lent.is_closed) throw new Error('others needed its place; ask again');
        all.delete(lent);
        all.add(lent);
        lent.is_reading = true;
        try {
          return await snapshot.read(file, offset);
        } finally {
          lent.is_reading = false;
        }
      },
      close: () => giveBack(lent),
    };
  };
}
