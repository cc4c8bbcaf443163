import { join } from 'node:path';
import { checkCommand, type CommandOptions } from '../../../process/app-command.js';
import { OWN_VERSIONS } from './app-version.js';
import { VersionWatch, type ProgramFiles } from './version-watch.js';
import type { Log } from '../../../common/logging.js';
import { OptionError } from '../../../options/options.js';
import { packageDirectory } from '../../../common/version.js';
import type { Consumer } from '../../../options/consumer.js';

/** In a container, only process 1 can reap orphaned processes, and Node.js does not. */
const INIT_ADVICE =
  "this node is process 1 of its container and cannot reap the application's " +
  'orphaned processes; run it under an init process (docker run --init, or tini)';

export interface AppProgramOptions {
  /** The `--app` command; undefined if the application connects on its own. */
  readonly command: string | undefined;
  /** The flag to name in errors, if it is not `--app`. */
  readonly flag?: string;
  /** The explicit version (`--app-version`). */
  readonly version?: string | undefined;
  readonly log: Log;
  /** The default is the user's application. */
  readonly consumer?: Consumer;
  /** The files of a program that is not on this machine's disk, as in the simulator. */
  readonly files?: ProgramFiles | undefined;
  /** Overrides the process ID in tests. */
  readonly pid?: number;
}

/** The `--app` program and its version. */
export class AppProgram {
  /** Undefined if the application connects on its own. */
  readonly command: CommandOptions | undefined;
  /** Determines the version that runs. */
  readonly versions: VersionWatch;

  /** `onVersion` is called when the version changes, with undefined if it can no longer be determined. */
  constructor(
    private readonly options: AppProgramOptions,
    onVersion: (version: string | undefined) => void,
  ) {
    const { command, flag, version: given, files, log } = options;
    this.command = command === undefined ? undefined : commandOf(command, flag);
    this.versions = new VersionWatch({
      given,
      command: this.command,
      is_builtin: options.consumer?.has_versions === false,
      files,
      log,
      onVersion,
    });
  }

  /**
   * Rejects with an OptionError if the command cannot be run, and logs likely problems. Call before the node
   * joins the cluster.
   */
  async check(): Promise<void> {
    if (this.command !== undefined && this.options.files === undefined) {
      const checked = await checkCommand(this.command);
      if (!checked.ok) throw new OptionError(checked.text);
      const { log, pid = process.pid } = this.options;
      if (checked.note !== undefined) log('info', 'app-command', checked.note);
      if (pid === 1) log('warn', 'app-zombies', INIT_ADVICE);
    }
    await this.versions.open();
  }
}

export function commandOf(command: string, flag?: string): CommandOptions {
  const script = (name: string): string[] => [
    process.execPath,
    join(packageDirectory(), 'dist', 'clients', 'typescript', `${name}.js`),
  ];
  const ownCommands = { kvapp: script('kvapp'), printapp: script('printapp') };
  return {
    command,
    ...(flag !== undefined && { flag }),
    ownCommands,
    ownVersions: OWN_VERSIONS,
    env: process.env,
  };
}
