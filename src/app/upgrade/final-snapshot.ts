import type { Log } from '../../common/logging.js';
import type { After } from '../../common/platform.js';

/**
 * The total time for the snapshots of a stopping node. The units and manifests of all releases allow at least
 * 60 s for a stop, of which outbound calls may take 20 s.
 */
export const FINAL_SNAPSHOT_MS = 30_000;

/**
 * How long a stop may exceed that limit while its snapshot is in transit. It then still fits into the 120 s of
 * the supplied units. A supervisor that kills it earlier only interrupts the transfer.
 */
export const MAX_OVERTIME_MS = 60_000;

/**
 * A snapshot without progress is abandoned after this time, which fits into Docker's default of 10 s for a
 * stop.
 */
const STALL_MS = 4_500;

export interface FinalSnapshotOptions {
  /** Returns a function that reports whether there was progress since its last call. */
  readonly watchProgress: () => () => boolean;
  readonly after: After;
  readonly now_ms: () => number;
  readonly log: Log;
}

/**
 * Waits for `saving`, which must not reject, while it makes progress and at most until `until_ms`. Resolves
 * to whether it has ended. A node that abandons its snapshot may have to fetch the whole state after its
 * restart.
 */
export function awaitSnapshot(
  saving: Promise<unknown>,
  until_ms: number,
  { watchProgress, after, now_ms, log }: FinalSnapshotOptions,
): Promise<boolean> {
  const hasProgressed = watchProgress();
  return new Promise((resolve) => {
    const schedule = (): (() => void) => after(Math.max(0, Math.min(STALL_MS, until_ms - now_ms())), check);
    const check = (): void => {
      if (now_ms() >= until_ms || !hasProgressed()) return resolve(false);
      const left_s = Math.ceil((until_ms - now_ms()) / 1000);
      log('info', 'snapshot-wait', `waiting up to ${left_s} s for the final snapshot`);
      cancel = schedule();
    };
    let cancel = schedule();
    void saving.then(() => {
      cancel();
      resolve(true);
    });
  });
}
