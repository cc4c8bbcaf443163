import { describeError } from '../../../common/errors.js';
import type { Log } from '../../../common/logging.js';
import { AppVersions, type AppVersion } from './app-version.js';
import type { CommandOptions } from '../../../process/app-command.js';

export type ProgramFiles = Pick<AppVersions, 'find'>;

export interface VersionWatchOptions {
  /** The explicit version (`--app-version`). */
  readonly given: string | undefined;
  /** Undefined if the application connects on its own. */
  readonly command: CommandOptions | undefined;
  readonly log: Log;
  /** Called before a different version runs, with undefined if the version cannot be determined. */
  readonly onVersion?: ((version: string | undefined) => void) | undefined;
  /** Whether the program is paxosd's own, whose files do not change. */
  readonly is_builtin?: boolean | undefined;
  /** Scans the program's files. By default, these are the files of `command`. */
  readonly files?: ProgramFiles | undefined;
  /** Overrides `SCAN_WAIT_MS` in tests. */
  readonly wait_ms?: number;
}

/**
 * How long a start waits for the file scan. The scan of a large program continues while the process starts.
 */
const SCAN_WAIT_MS = 50;

/** Tracks the application version that runs or would run on this node. */
export class VersionWatch {
  readonly #options: VersionWatchOptions;
  /** The files from which the version is derived; undefined if it is given. */
  readonly #versions: ProgramFiles | undefined;
  /** The files for which the version was given, and their digest when the node started. */
  readonly #named_files: ProgramFiles | undefined;
  #named_digest: string | undefined;
  #latest_file: AppVersion['latest_file'];
  #version: string | undefined;
  #dependencies: AppVersion['dependencies'];
  #scanning: Promise<void> | undefined;
  /** The version at the last process start. */
  #started: string | undefined;
  /** The version found after the files changed during a start. */
  #changed: string | undefined;
  /** Whether the files stayed unchanged from then until the next start. */
  #was_still = false;
  /** Whether the running process has left its files unchanged. */
  #has_run = false;
  /** Whether the application modifies its own files, which then do not identify its version. */
  #is_self_modifying = false;

  constructor(options: VersionWatchOptions) {
    const { given, command, files } = options;
    this.#options = options;
    this.#version = given;
    if (command === undefined || options.is_builtin === true) return;
    if (given === undefined) this.#versions = files ?? new AppVersions(command);
    else this.#named_files = files ?? new AppVersions(command);
  }

  get version(): string | undefined {
    return this.#version;
  }

  /** The most recently changed file from which the version was derived. */
  get latest_file(): AppVersion['latest_file'] {
    return this.#latest_file;
  }

  /** The dependencies that `version` includes; undefined unless it was derived from files. */
  get dependencies(): AppVersion['dependencies'] {
    return this.#dependencies;
  }

  /**
   * Whether the version is confirmed for the running process. A program may write to files that its command
   * names.
   */
  get is_confirmed(): boolean {
    return this.#versions === undefined || this.#has_run;
  }

  /** Runs the initial scan and logs its limitations. Must be awaited first. */
  async open(): Promise<void> {
    this.#named_digest = await this.#digestOfNamedFiles();
    const found = await this.#find();
    this.#version ??= found?.version;
    this.#dependencies = found?.dependencies;
    if (found?.note !== undefined) this.#options.log('info', 'app-version', found.note);
  }

  /** The scan in progress for the last start; undefined once it has finished. */
  get scanning(): Promise<void> | undefined {
    return this.#scanning;
  }

  /** Must be awaited before each process start. */
  async scan(): Promise<void> {
    const scanning = this.#scan().finally(() => {
      if (this.#scanning === scanning) this.#scanning = undefined;
    });
    this.#scanning = scanning;
    let timer: NodeJS.Timeout | undefined;
    const is_late = new Promise((resolve) => {
      timer = setTimeout(resolve, this.#options.wait_ms ?? SCAN_WAIT_MS);
    });
    await Promise.race([this.#scanning, is_late]);
    clearTimeout(timer);
  }

  async #scan(): Promise<void> {
    if (this.#is_self_modifying) return;
    const { version, dependencies } = (await this.#find()) ?? {};
    if (version === undefined) return;
    this.#dependencies = dependencies;
    if (version !== this.#started) this.#has_run = false;
    this.#started = version;
    this.#was_still = version === this.#changed;
    this.#set(version);
  }

  /**
   * Returns whether the files changed during startup, so that the process may have read a partly copied
   * program. Call when it has connected.
   */
  async wasCopied(): Promise<boolean> {
    await this.#scanning;
    if (this.#is_self_modifying) return false;
    const version = (await this.#find())?.version;
    if (version === this.#started) {
      this.#changed = undefined;
      this.#has_run = true;
    }
    if (version === undefined || version === this.#started) return false;
    this.#changed = version;
    if (!this.#was_still) return true;
    this.#is_self_modifying = true;
    const text =
      'the application modifies files named in --app at every start, so its version ' +
      'cannot be detected; set --app-version for each version of the program';
    this.#options.log('warn', 'app-version', text);
    this.#set(undefined);
    return false;
  }

  /**
   * Returns whether the next start would run other files than the last one did. A given version stands for
   * the files at the node's start. If those cannot be read, they count as replaced.
   */
  async isReplaced(): Promise<boolean> {
    if (this.#named_files !== undefined) {
      const digest = await this.#digestOfNamedFiles();
      return digest === undefined || digest !== this.#named_digest;
    }
    return !this.#is_self_modifying && (await this.#find())?.version !== this.#started;
  }

  /**
   * Updates the version while no process runs. Returns whether other files would nevertheless run under the
   * same version, because that is given.
   */
  async rescan(): Promise<boolean> {
    if (this.#named_files !== undefined) return this.isReplaced();
    await this.#scan();
    return false;
  }

  async #digestOfNamedFiles(): Promise<string | undefined> {
    return (await this.#named_files?.find().catch(() => undefined))?.version;
  }

  #set(version: string | undefined): void {
    if (version === this.#version) return;
    const before = this.#version;
    this.#version = version;
    if (version !== undefined && before !== undefined) {
      const text = `starting version ${version} of the application; the previous version was ${before}`;
      this.#options.log('info', 'app-version', text);
    }
    this.#options.onVersion?.(version);
  }

  async #find(): Promise<AppVersion | undefined> {
    try {
      const found = await this.#versions?.find();
      this.#latest_file = found?.latest_file;
      return found;
    } catch (error) {
      // The application still runs, without a version.
      const text = `cannot determine the application version: ${describeError(error)}`;
      this.#options.log('warn', 'app-version', text);
      return undefined;
    }
  }
}
