import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { PROJECT } from '../../../support/project.js';

/** A built checkout of paxosd. */
export class Build {
  #start_help: string | undefined;

  constructor(readonly directory: string) {}

  paxosd(...args: readonly string[]): string[] {
    return [process.execPath, join(this.directory, 'dist/src/cli/paxosd.js'), ...args];
  }

  tool(name: 'kvapp' | 'kvclient', ...args: readonly string[]): string[] {
    return [process.execPath, join(this.directory, `dist/clients/typescript/${name}.js`), ...args];
  }

  /** Whether `paxosd start` accepts the flag. */
  hasFlag(flag: string): boolean {
    this.#start_help ??= execFileSync(process.execPath, this.paxosd('help', 'start').slice(1), {
      encoding: 'utf8',
    });
    return this.#start_help.includes(`${flag} `);
  }

  /** Whether this is a release before 0.5.0, which cannot run a program on the databases of later ones. */
  get logs_changesets(): boolean {
    const { version } = JSON.parse(readFileSync(join(this.directory, 'package.json'), 'utf8')) as {
      version: string;
    };
    return /^0\.[1-4]\./.test(version);
  }

  /** `paxosd members` and `paxosd backup` were introduced together with this flag. */
  get has_member_commands(): boolean {
    return this.hasFlag('--allow-remote-members');
  }
}

export const BUILD_UNDER_TEST = new Build(resolve(process.env['OPERATIONS_CHECKOUT'] ?? PROJECT));
