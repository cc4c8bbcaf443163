import { execFile, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { PROJECT } from './project.js';

/** The commits of the releases that compatibility tests run. */
const COMMITS = { '0.2.0': 'a690255', '0.3.0': '788ea381' } as const;

export type Release = keyof typeof COMMITS;

/** Below node_modules, so that a release finds its dependencies. */
const CACHE = join(PROJECT, 'node_modules/.cache/paxosd-releases');

const run = promisify(execFile);

/** False in a shallow clone or a source archive. */
export const HAS_RELEASES: boolean = Object.values(COMMITS).every(
  (commit) => spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: PROJECT }).status === 0,
);

/** `describe`, skipped without the Git history. */
export const describeWithReleases: Mocha.SuiteFunction | Mocha.PendingSuiteFunction = HAS_RELEASES
  ? describe
  : describe.skip;

/** Builds a release from the Git history, unless it is cached, and returns the path of its `paxosd` script. */
export async function releasedScript(release: Release): Promise<string> {
  const folder = join(CACHE, COMMITS[release]);
  if (!existsSync(folder)) {
    await mkdir(CACHE, { recursive: true });
    const staging = await mkdtemp(`${folder}-`);
    try {
      await buildInto(staging, COMMITS[release]);
      await rename(staging, folder);
    } catch (error) {
      // A parallel test may have finished the same build first.
      if (!existsSync(folder)) throw error;
    } finally {
      await rm(staging, { recursive: true, force: true });
    }
  }
  return join(folder, 'dist/src/cli/paxosd.js');
}

/** The build steps of the release, without the type check, the web pages and the manual page. */
async function buildInto(cwd: string, commit: string): Promise<void> {
  const sources = ['src', 'clients/typescript'];
  const generators = ['compile-schemas.js', 'compile-scan.js'];
  const archive = join(cwd, 'source.tar');
  const paths = [...sources, ...generators, 'schema', 'package.json', 'tsconfig.json'];
  await run('git', ['archive', '--output', archive, commit, ...paths], { cwd: PROJECT });
  await run('tar', ['-xf', archive], { cwd });
  await rm(archive);
  const files = (await readdir(cwd, { recursive: true })).filter((file) => /(?<!\.d)\.ts$/.test(file));
  const common = { absWorkingDir: cwd, target: 'node20', logLevel: 'error' } as const;
  await build({ ...common, entryPoints: files, outdir: 'dist', outbase: '.', tsconfig: 'tsconfig.json' });
  for (const generator of generators) await run(process.execPath, [generator], { cwd });
  await build({
    ...common,
    entryPoints: ['dist/src/cli/main.js'],
    outfile: 'dist/main.js',
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
  });
}
