/**
 * Detects edits of an application. It polls the version's hash, so the watched files are exactly those whose
 * change a node would take for a new version.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { commandOf } from '../../../app/runtime/runner/app-program.js';
import { AppVersions, type AppVersion } from '../../../app/runtime/runner/app-version.js';
import { OptionError } from '../../../index.js';
import { checkCommand } from '../../../process/app-command.js';

/** A change counts once two successive scans agree, because an editor or a compiler writes in several steps. */
const POLL_INTERVAL_MS = 250;

export class ProgramWatch {
  private constructor(
    readonly app: string,
    private readonly versions: AppVersions,
    private version: string,
  ) {}

  /** Rejects with an OptionError if the command's files cannot be determined. */
  static async open(app: string): Promise<ProgramWatch> {
    const command = commandOf(app);
    const checked = await checkCommand(command);
    if (!checked.ok) throw new OptionError(checked.text);
    const versions = new AppVersions(command);
    const { version, note } = await versions.find();
    if (note !== undefined) {
      throw new OptionError(
        "--watch: cannot determine the application's files. Name its script or executable in --app, as in " +
          '"python3 app/bank.py", and give it a directory with at most 2,000 source files',
      );
    }
    return new ProgramWatch(app, versions, version);
  }

  /** Resolves when the files have changed, or to undefined once `signal` is aborted. */
  async nextChange(signal: AbortSignal): Promise<AppVersion | undefined> {
    let previous = this.version;
    while (!signal.aborted) {
      const found = await this.#scan();
      if (found?.version === previous && previous !== this.version) {
        this.version = previous;
        return found;
      }
      previous = found?.version ?? this.version;
      await pause(POLL_INTERVAL_MS);
    }
    return undefined;
  }

  async isUnchanged(): Promise<boolean> {
    return (await this.#scan())?.version === this.version;
  }

  /** Undefined while the program is missing, as during a build. */
  async #scan(): Promise<AppVersion | undefined> {
    const found = await this.versions.find().catch(() => undefined);
    return found?.note === undefined ? found : undefined;
  }
}
