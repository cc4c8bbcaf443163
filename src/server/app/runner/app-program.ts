import { join } from 'node:path';
import { checkCommand, type CommandOptions } from '../../../process/app-command.js';
import { OWN_VERSIONS } from './app-version.js';
import { VersionWatch } from './version-watch.js';
import type { Log } from '../../../common/logging.js';
import { OptionError } from '../../common/options.js';
import { packageFolder } from '../../common/version.js';

/** For people who start containers: only process 1 can clear away the processes that others leave, and Node doesn't. */
const INIT_ADVICE =
  'this node is process 1 of its container, where ended processes that an application has started stay for ever: ' +
  'have an init in front of it (docker run --init, or tini)';

export interface AppProgramOptions {
  /** The `--app` command; undefined: the application connects by itself. */
  readonly command: string | undefined;
  /** By which flag it was given, if not by `--app`. */
  readonly flag?: string;
  /** The name that its version was given by hand. */
  readonly version?: string | undefined;
  readonly log: Log;
  /** This process's id; for tests. */
  readonly pid?: number;
}

/** The program that `--app` names, and its version. */
export class AppProgram {
  /** Undefined: the application connects by itself. */
  readonly command: CommandOptions | undefined;
  /** Tells which version of it runs. */
  readonly versions: VersionWatch;

  /** `onVersion`: it is of another version from now on; undefined: of one that can't be told. */
  constructor(
    private readonly options: AppProgramOptions,
    onVersion: (version: string | undefined) => void,
  ) {
    const { command, flag, version: given, log } = options;
    this.command = command === undefined ? undefined : commandOf(command, flag);
    this.versions = new VersionWatch({ given, command: this.command, log, onVersion });
  }

  /**
   * Refuses a command that can't be run, with an OptionError, before the node joins anything, and names what may go
   * wrong with it.
   */
  async check(): Promise<void> {
    if (this.command !== undefined) {
      const checked = await checkCommand(this.command);
      if (!checked.ok) throw new OptionError(checked.text);
      const { log, pid = process.pid } = this.options;
      if (checked.note !== undefined) log('info', 'app-command', checked.note);
      if (pid === 1) log('warn', 'app-zombies', INIT_ADVICE);
    }
    await this.versions.open();
  }
}

function commandOf(command: string, flag?: string): CommandOptions {
  const script = (name: string): string[] => [
    process.execPath,
    join(packageFolder(), 'dist', 'clients', 'typescript', `${name}.js`),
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
