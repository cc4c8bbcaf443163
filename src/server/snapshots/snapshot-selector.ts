import type { Entry } from '../../core/types/ids.js';
import type { Log } from '../../common/logging.js';
import type { LoadFile } from '../../net/log/app-files.js';
import type { Loadable, Snapshots } from '../../snapshots/snapshots.js';

/** An application that could not begin with a state so often is given an older one. */
const MAX_FAILURES = 3;

/** Which state the application begins with: the newest one with which it can (spec.md, "Snapshots"). */
export class SnapshotSelector {
  readonly #failures = new Map<string, number>();

  constructor(
    private readonly snapshots: Snapshots,
    private readonly log: Log,
    /** The application begins with the state after all entries below this one, and needs those from there on next. */
    private readonly onChosen: (entry: Entry) => void,
  ) {}

  /**
   * `isRight`: whether the application may begin with the state of an entry. Gives back `answers`, those that were given before, for
   * clients that ask for them again, and how many `bytes` the file has.
   */
  async choose(
    isRight: (entry: Entry) => boolean = () => true,
  ): Promise<(LoadFile & Pick<Loadable, 'answers'> & { readonly bytes: number }) | undefined> {
    const whole = await this.snapshots.newestLoadable(
      ({ app_file, entry }) => isRight(entry) && (this.#failures.get(app_file) ?? 0) < MAX_FAILURES,
    );
    // If it can't with any, it may be another program by now: all get another chance.
    if (whole === undefined) this.#failures.clear();
    if (whole !== undefined) this.onChosen(whole.entry);
    if (whole === undefined) return undefined;
    const { entry, app_file: file, app_bytes: bytes, answers, open, time_ms } = whole;
    return { entry, file, bytes, answers, open, time_ms };
  }

  failed({ file, entry }: LoadFile): void {
    const failures = (this.#failures.get(file) ?? 0) + 1;
    this.#failures.set(file, failures);
    const text = `the application ended while it was loading its state, ${failures} times so far`;
    this.log('warn', 'app-load-failed', text, { file, entry });
  }
}
