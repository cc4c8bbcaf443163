import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { PROJECT } from '../../support/project.js';

/** The commit of each release from which a rolling upgrade must work. */
export const RELEASES = { '0.1.0': '53c6164', '0.2.0': 'a690255', '0.3.0': '788ea381' } as const;

export type Release = keyof typeof RELEASES;

/**
 * Complete checkouts with their own dependencies: release 0.1.0 needs packages that the project no longer has. They
 * must not be below a `node_modules`, where TypeScript cannot resolve a package's own name.
 */
const RELEASE_CACHE = join(PROJECT, 'data/release-checkouts');

const BUILD_TIMEOUT_MS = 600_000;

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
    this.#start_help ??= execFileSync(process.execPath, this.paxosd('start', '--help').slice(1), {
      encoding: 'utf8',
    });
    return this.#start_help.includes(`${flag} `);
  }

  /** `paxosd members` and `paxosd backup` were introduced together with this flag. */
  get has_member_commands(): boolean {
    return this.hasFlag('--allow-remote-members');
  }
}

export const BUILD_UNDER_TEST = new Build(resolve(process.env['OPERATIONS_CHECKOUT'] ?? PROJECT));

/** Returns the build of a release. The first call builds it from the Git history, which needs the npm registry. */
export function releaseBuild(release: Release): Build {
  const commit = RELEASES[release];
  const directory = join(RELEASE_CACHE, commit);
  if (existsSync(directory)) return new Build(directory);
  mkdirSync(RELEASE_CACHE, { recursive: true });
  const staging = mkdtempSync(`${directory}-`);
  const run = (cwd: string, file: string, ...args: string[]): void => {
    execFileSync(file, args, { cwd, stdio: 'pipe', timeout: BUILD_TIMEOUT_MS });
  };
  try {
    run(PROJECT, 'git', 'archive', '--output', join(staging, 'source.tar'), commit);
    run(staging, 'tar', '--extract', '--file', 'source.tar');
    run(staging, 'npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund');
    run(staging, 'npm', 'run', 'build');
    renameSync(staging, directory);
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
  return new Build(directory);
}
