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

  get release(): string {
    return (JSON.parse(readFileSync(join(this.directory, 'package.json'), 'utf8')) as { version: string })
      .version;
  }

  /** `paxosd members` and `paxosd backup` were introduced together with this flag. */
  get has_member_commands(): boolean {
    return this.hasFlag('--allow-remote-members');
  }
}

export const BUILD_UNDER_TEST = new Build(resolve(process.env['OPERATIONS_CHECKOUT'] ?? PROJECT));
