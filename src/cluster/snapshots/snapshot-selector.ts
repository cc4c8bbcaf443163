import type { Entry } from '../../core/types/ids.js';
import type { Log } from '../../common/logging.js';
import type { LoadFile } from '../../snapshots/load-file.js';
import { stateBytes, type Loadable, type Snapshots } from '../../snapshots/snapshots.js';
import type { SnapshotRepair } from './snapshot-repair.js';

/** After this many load failures, the application is given an older snapshot. */
const MAX_FAILURES = 3;

/** Selects the newest snapshot that the application can load (spec.md, "Snapshots"). */
export class SnapshotSelector {
  readonly #failures = new Map<string, number>();

  constructor(
    private readonly snapshots: Snapshots,
    private readonly log: Log,
    /** Called with the entry of the selected snapshot. The application needs the log from there next. */
    private readonly onChosen: (entry: Entry) => void,
    private readonly repair?: Pick<SnapshotRepair, 'beforeLoad' | 'suspect' | 'damaged'>,
    /** The start of the log. The application could not continue from an earlier snapshot. */
    private readonly first: () => number = () => 0,
  ) {}

  /**
   * `isRight` filters the snapshots by entry. The result includes the state's size in `bytes` and the cached
   * responses in `answers`, for clients that retry. Without `may_fall_back`, load failures do not lead to an
   * older snapshot: a standby version must prove that it can load the newest one.
   */
  async choose(
    isRight: (entry: Entry) => boolean = () => true,
    may_fall_back = true,
  ): Promise<(LoadFile & Pick<Loadable, 'answers'> & { readonly bytes: number }) | undefined> {
    await this.repair?.beforeLoad();
    const stored = await this.snapshots.newestLoadable(
      ({ app_file, entry }) =>
        entry >= this.first() &&
        isRight(entry) &&
        (!may_fall_back || (this.#failures.get(app_file) ?? 0) < MAX_FAILURES),
    );
    // If all have failed, retry them all, because the program may have been replaced.
    if (stored === undefined) this.#failures.clear();
    if (stored !== undefined) this.onChosen(stored.entry);
    if (stored === undefined) return undefined;
    const { entry, app_file: file, answers, open, time_ms } = stored;
    return { entry, file, bytes: stateBytes(stored), answers, open, time_ms };
  }

  /** Call when the application has reported that its state is damaged. */
  damaged(): void {
    this.repair?.damaged();
  }

  failed({ file, entry }: LoadFile): void {
    this.repair?.suspect();
    const failures = (this.#failures.get(file) ?? 0) + 1;
    this.#failures.set(file, failures);
    const text = `the process that was loading a snapshot has exited (${failures} times so far)`;
    this.log('warn', 'app-load-failed', text, { file, entry });
  }
}
