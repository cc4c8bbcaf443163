import { execFile, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import type * as library from '../../src/index.js';
import type { TestNode } from './cluster.js';
import { registryEnvironment } from './environment.js';
import { PAXOSD } from './process.js';
import { PROJECT } from './project.js';
import { describeUnless, lacks } from './skipping.js';

/** The commit of each release. */
export const RELEASES = {
  '0.1.0': '53c6164',
  '0.2.0': 'a690255',
  '0.3.0': '788ea381',
  '0.4.0': '99065b87',
  '0.5.0': '82bc6c04',
  '0.6.0': '8ba8635e',
  '0.7.0': '638eb4e5',
  '0.8.0': '90f353b7',
  '1.0.0': 'fdf0bb83',
  '1.1.0': 'da17aa1e',
} as const;

export type Release = keyof typeof RELEASES;

/** Has the packages that release 1.1.0 locks. The releases are built below it, and find them there. */
const CACHE = join(PROJECT, 'node_modules/.cache/paxosd-releases-1.1.0');

/** For checkouts that TypeScript compiles. Below a node_modules it cannot resolve a package's own name. */
const CHECKOUT_CACHE = join(PROJECT, 'data/release-checkouts');

const BUILD_TIMEOUT_MS = 600_000;

const run = promisify(execFile);

/** False in a shallow clone or a source archive. */
export const HAS_RELEASES: boolean = Object.values(RELEASES).every(
  (commit) => spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: PROJECT }).status === 0,
);

/** `describe`, skipped without the Git history. */
export function describeWithReleases(title: string, body: (this: Mocha.Suite) => void): void {
  describeUnless(lacks('the Git history', HAS_RELEASES))(title, body);
}

/** Builds a release from the Git history, unless it is cached, and returns its directory. */
export async function releaseDirectory(release: Release): Promise<string> {
  const commit = RELEASES[release];
  // Release 0.1.0 needs packages that later ones do not have.
  if (release === '0.1.0') {
    return buildOnce(join(CHECKOUT_CACHE, commit), (cwd) => installAndBuild(cwd, commit));
  }
  await buildOnce(CACHE, installPackages);
  return buildOnce(join(CACHE, commit), (cwd) => transpile(cwd, release));
}

async function buildOnce(directory: string, buildInto: (cwd: string) => Promise<void>): Promise<string> {
  if (existsSync(directory)) return directory;
  await mkdir(dirname(directory), { recursive: true });
  const staging = await mkdtemp(`${directory}-`);
  try {
    await buildInto(staging);
    await rename(staging, directory);
  } catch (error) {
    // A parallel test may have finished the same build first.
    if (!existsSync(directory)) throw error;
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
  return directory;
}

/** Returns the path of a release's `paxosd` script. */
export async function releasedScript(release: Release): Promise<string> {
  return join(await releaseDirectory(release), 'dist/src/cli/paxosd.js');
}

/** Stops all nodes, and installs this build, as an upgrade from a release before 1.1.0 requires. */
export async function upgradeStopped(nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.process.end('SIGTERM')));
  for (const node of nodes) node.script = PAXOSD;
}

/** Creates the data directories of a cluster, each with the release of the node's `script`. */
export async function initializeWithRelease(
  nodes: readonly TestNode[],
  segment_bytes: number,
): Promise<void> {
  const agents = nodes.map(({ address, port }) => ({ address, port }));
  for (const { address, port, directory, script } of nodes) {
    const entry = pathToFileURL(join(script, '../../index.js'));
    const { initialise } = (await import(entry.href)) as typeof library;
    await initialise(directory, { self: { address, port }, agents, segment_bytes });
  }
}

async function extract(cwd: string, commit: string, paths: readonly string[] = []): Promise<void> {
  const archive = join(cwd, 'source.tar');
  await run('git', ['archive', '--output', archive, commit, ...paths], { cwd: PROJECT });
  await run('tar', ['-xf', archive], { cwd });
  await rm(archive);
}

async function npm(cwd: string, ...words: readonly string[]): Promise<void> {
  await run('npm', words, {
    cwd,
    env: { ...process.env, ...registryEnvironment() },
    timeout: BUILD_TIMEOUT_MS,
  });
}

async function installPackages(cwd: string): Promise<void> {
  await extract(cwd, RELEASES['1.1.0'], ['package.json', 'package-lock.json', '.npmrc']);
  await npm(cwd, 'ci', '--ignore-scripts');
}

/** The release's own build. */
async function installAndBuild(cwd: string, commit: string): Promise<void> {
  await extract(cwd, commit);
  await npm(cwd, 'ci', '--ignore-scripts', '--no-audit', '--no-fund');
  await npm(cwd, 'run', 'build');
}

/** The build steps of the release, without the type check, the web pages and the manual page. */
async function transpile(cwd: string, release: Release): Promise<void> {
  // Release 0.4.0 moved the build scripts and added a bundle for the replica process.
  const is_before_0_4 = release < '0.4.0';
  const sources = ['src', 'clients/typescript'];
  const generators = ['compile-schemas.js', 'compile-scan.js'].map((name) =>
    is_before_0_4 ? name : `scripts/${name}`,
  );
  if (release >= '0.5.0') {
    sources.push('tools');
    generators.push('scripts/copy-native.js');
  }
  await extract(cwd, RELEASES[release], [
    ...sources,
    ...generators,
    'schema',
    'package.json',
    'tsconfig.json',
  ]);
  const files = (await readdir(cwd, { recursive: true })).filter((file) => /(?<!\.d)\.ts$/.test(file));
  const common = { absWorkingDir: cwd, target: 'node26', logLevel: 'error' } as const;
  await build({ ...common, entryPoints: files, outdir: 'dist', outbase: '.', tsconfig: 'tsconfig.json' });
  for (const generator of generators) await run(process.execPath, [generator], { cwd });
  const bundle = { ...common, bundle: true, packages: 'external', platform: 'node', format: 'esm' } as const;
  // Release 1.0.0 added a bundle for each of the commands that must start quickly.
  const commands = ['main', ...(release >= '1.0.0' ? ['main-start', 'main-cluster'] : [])];
  await build({
    ...bundle,
    external: ['#tools/*'],
    entryPoints: commands.map((name) => `dist/src/cli/${name}.js`),
    outdir: 'dist',
  });
  if (is_before_0_4) return;
  await build({
    ...bundle,
    entryPoints: ['dist/src/keep/replica/main.js'],
    outfile: 'dist/replica.js',
    alias: { 'paxosd/client': './dist/clients/typescript/app.js' },
  });
}
