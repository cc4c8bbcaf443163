import type { AppRead } from '../../core/types/effect.js';
import type { Entry } from '../../core/types/ids.js';

/** What an application owes at the moment. */
export interface Outstanding {
  /** The entry whose answer is due, or which it has yet to read. */
  readonly due: Entry | undefined;
  readonly read: AppRead | undefined;
  /** The entry that the read rests on. */
  readonly read_entry: Entry | undefined;
}

/**
 * Looks at an application from time to time. Calls back with the entry that has been due for a whole interval, if there is one, and
 * else with undefined. `owed`: undefined while the application reads or writes its state, as it answers nothing meanwhile, and may
 * take long.
 */
export function watchForHang(
  hang_ms: number,
  owed: () => Outstanding | undefined,
  onLook: (late: Entry | undefined) => void,
): NodeJS.Timeout {
  let before: Entry | undefined;
  let read_before: AppRead | undefined;
  const watch = setInterval(() => {
    const now = owed();
    if (now === undefined) return;
    const { due, read, read_entry } = now;
    onLook(due !== undefined && due === before ? due : read === read_before ? read_entry : undefined);
    before = due;
    read_before = read;
  }, hang_ms);
  return watch.unref();
}
