import type { Log } from '../../../common/logging.js';
import { AppVersions } from './app-version.js';
import type { CommandOptions } from '../../../process/app-command.js';

export interface VersionWatchOptions {
  /** The name that was given to the version by hand. */
  readonly given: string | undefined;
  /** Undefined: the application connects by itself. */
  readonly command: CommandOptions | undefined;
  readonly log: Log;
  /** Another version is about to run; undefined: none can be told. */
  readonly onVersion?: ((version: string | undefined) => void) | undefined;
  /** How long a start waits at most; for tests. */
  readonly wait_ms?: number;
}

/** A start waits so long for the look at the files: that of a large program goes on while the process begins. */
const SCAN_WAIT_MS = 50;

/** Which version of the application runs here, or would run. */
export class VersionWatch {
  readonly #options: VersionWatchOptions;
  readonly #versions: AppVersions | undefined;
  #version: string | undefined;
  #scanning: Promise<void> | undefined;
  /** As the files were when the process was started last. */
  #started: string | undefined;
  /** As they were when they had changed under a process that was just starting. */
  #changed: string | undefined;
  /** Whether nobody has touched them from then until the next start. */
  #was_still = false;
  /** Whether the process that runs has left its files as they were. */
  #has_run = false;
  /** Whether the application changes its own files, so that they don't tell its version. */
  #is_self_modifying = false;

  constructor(options: VersionWatchOptions) {
    const { given, command } = options;
    this.#options = options;
    this.#version = given;
    if (given === undefined && command !== undefined) this.#versions = new AppVersions(command);
  }

  get version(): string | undefined {
    return this.#version;
  }

  /** Whether the version is that of the process that runs: a program may write files that its command names. */
  get is_sure(): boolean {
    return this.#versions === undefined || this.#has_run;
  }

  /** To be awaited before anything else; says in the log what stays unknown. */
  async open(): Promise<void> {
    const found = await this.#find();
    this.#version ??= found?.version;
    if (found?.note !== undefined) this.#options.log('info', 'app-version', found.note);
  }

  /** Resolves when it is known which version was started last; undefined: it is. */
  get scanning(): Promise<void> | undefined {
    return this.#scanning;
  }

  /** To be awaited before each start of the process. */
  async scan(): Promise<void> {
    const scanning = this.#scan().finally(() => {
      if (this.#scanning === scanning) this.#scanning = undefined;
    });
    this.#scanning = scanning;
    let timer: NodeJS.Timeout | undefined;
    const isLate = new Promise((resolve) => {
      timer = setTimeout(resolve, this.#options.wait_ms ?? SCAN_WAIT_MS);
    });
    await Promise.race([this.#scanning, isLate]);
    clearTimeout(timer);
  }

  async #scan(): Promise<void> {
    if (this.#is_self_modifying) return;
    const version = (await this.#find())?.version;
    if (version === undefined) return;
    if (version !== this.#started) this.#has_run = false;
    this.#started = version;
    this.#was_still = version === this.#changed;
    this.#set(version);
  }

  /** To be asked when the process has connected: whether it may have read half of a program that was being copied. */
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
      'the application changes files that --app names whenever it starts, so they do not tell its version: ' +
      'name each version of the program with --app-version';
    this.#options.log('warn', 'app-version', text);
    this.#set(undefined);
    return false;
  }

  #set(version: string | undefined): void {
    if (version === this.#version) return;
    const before = this.#version;
    this.#version = version;
    if (version !== undefined && before !== undefined) {
      const text = `version ${version} of the application is started; until now it was ${before}`;
      this.#options.log('info', 'app-version', text);
    }
    this.#options.onVersion?.(version);
  }

  async #find(): Promise<Awaited<ReturnType<AppVersions['find']>> | undefined> {
    try {
      return await this.#versions?.find();
    } catch (error) {
      // It serves all the same.
      const text = `can't tell the version of the application: ${error instanceof Error ? error.message : String(error)}`;
      this.#options.log('warn', 'app-version', text);
      return undefined;
    }
  }
}
