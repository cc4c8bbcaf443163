import type { AppRead } from '../../core/types/effect.js';
import type { Entry } from '../../core/types/ids.js';

/** The responses that an application currently owes. */
export interface Outstanding {
  /** The entry that the application must respond to or read next. */
  readonly due: Entry | undefined;
  readonly read: AppRead | undefined;
  /** The index that `read` depends on. */
  readonly read_entry: Entry | undefined;
}

/**
 * Polls an application every `hang_ms`. Calls back with the entry that was outstanding for the entire
 * interval, or else with undefined. `owed` returns undefined during a snapshot save or load, which may take
 * long.
 */
export function watchForHang(
  hang_ms: number,
  owed: () => Outstanding | undefined,
  onPoll: (late: Entry | undefined) => void,
): NodeJS.Timeout {
  let before: Entry | undefined;
  let read_before: AppRead | undefined;
  const watch = setInterval(() => {
    const now = owed();
    if (now === undefined) return;
    const { due, read, read_entry } = now;
    onPoll(due !== undefined && due === before ? due : read === read_before ? read_entry : undefined);
    before = due;
    read_before = read;
  }, hang_ms);
  return watch.unref();
}
