import { spawnSync } from 'node:child_process';
import { createHash, hash } from 'node:crypto';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { PROJECT } from '../../support/project.js';
import type { Language, Program } from './languages.js';

/** Builds the Go and Rust clients, once for each version of their sources. */

/** Builds are cached here between test runs. */
const CACHE = `${PROJECT}node_modules/.cache/clients`;

/**
 * Cargo's build directory for dependencies, which take half a minute to compile. All checkouts on the machine
 * share it.
 */
const PACKAGES = `${process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache')}/paxosd-cargo`;

/** The prefix of this process's temporary build directories. */
const UNFINISHED = `${CACHE}/unfinished-${process.pid}`;

/** The first build also compiles the dependencies. */
export const BUILD_TIMEOUT_MS = 400_000;

const PROGRAMS: readonly Program[] = ['driver', 'kvapp', 'kvclient', 'printapp'];

/** The build configuration of a language. */
export interface Build {
  readonly name: string;
  /** Relative to `clients`. */
  readonly directory: string;
  /** The build tool, which must be installed. */
  readonly tool: string;
  /** The arguments that build all four programs. */
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** The output directory. */
  readonly output: string;
}

export const GO: Build = {
  name: 'Go',
  directory: 'go',
  tool: 'go',
  args: ['build', '-ldflags=-s -w', '-o', `${UNFINISHED}-go/`, './cmd/...'],
  // Without cgo no compiler of C is needed; without VCS stamping it doesn't matter who owns the checkout.
  env: { CGO_ENABLED: '0', GOFLAGS: '-buildvcs=false -mod=readonly' },
  output: `${UNFINISHED}-go`,
};

export const RUST: Build = {
  name: 'Rust',
  directory: 'rust',
  tool: 'cargo',
  args: ['build', '--quiet', '--locked', '--lib', '--bins'],
  env: {
    CARGO_TARGET_DIR: `${CACHE}/target`,
    CARGO_BUILD_BUILD_DIR: PACKAGES,
    CARGO_PROFILE_DEV_DEBUG: '0',
  },
  output: `${CACHE}/target/debug`,
};

/** Runs the build tool in the language's directory. Throws with its output if it fails. */
export function runTool({ directory, tool, env }: Build, args: readonly string[], within = ''): string {
  const { status, stdout, stderr, error } = spawnSync(tool, args, {
    cwd: within || `${PROJECT}clients/${directory}`,
    env: { ...process.env, ...env },
    encoding: 'utf8',
    timeout: BUILD_TIMEOUT_MS,
  });
  if (status === 0) return stdout;
  throw new Error(`${tool} ${args.join(' ')} for ${directory}: ${error?.message ?? stdout + stderr}`);
}

/** Returns a cache key derived from the sources. */
function nameOf({ directory }: Build): string {
  const root = `${PROJECT}clients/${directory}`;
  const digest = createHash('sha256');
  const files = readdirSync(root, { recursive: true, encoding: 'utf8', withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => join(file.parentPath, file.name))
    // Skip the output of manual builds.
    .filter((file) => !file.startsWith(`${root}/target/`));
  for (const file of files.sort()) digest.update(`${file}\0`).update(readFileSync(file)).update('\0');
  return `${directory}-${digest.digest('hex').slice(0, 16)}`;
}

/** Removes the builds of earlier sources. */
function removeOlder(config: Build, newest: string): void {
  for (const name of readdirSync(CACHE)) {
    const path = `${CACHE}/${name}`;
    if (name.startsWith(`${config.directory}-`) && path !== newest) {
      rmSync(path, { recursive: true, force: true });
    }
  }
}

/** Returns the directory of the language's programs, building them if necessary. */
function build(config: Build): string {
  const directory = `${CACHE}/${nameOf(config)}`;
  if (existsSync(directory)) return directory;
  const fresh = `${UNFINISHED}-${config.directory}-programs`;
  mkdirSync(fresh, { recursive: true });
  try {
    runTool(config, config.args);
    for (const program of PROGRAMS) copyFileSync(join(config.output, program), join(fresh, program));
    // Another test process may have finished first.
    if (!existsSync(directory)) renameSync(fresh, directory);
    removeOlder(config, directory);
  } finally {
    rmSync(fresh, { recursive: true, force: true });
    // Cargo reuses its output directory for incremental builds. Go has a separate cache.
    if (config === GO) rmSync(config.output, { recursive: true, force: true });
  }
  return directory;
}

/** Builds one source file as a user's program in an empty directory, and returns the executable. */
export function buildExample(config: Build, source: string, into: string): string {
  const program = join(into, 'example');
  if (config === GO) {
    const replaced = `module example\n\ngo 1.27\n\nrequire paxosd v0.1.0\n\nreplace paxosd => ${PROJECT}clients/go\n`;
    writeFileSync(join(into, 'go.mod'), replaced);
    writeFileSync(join(into, 'main.go'), source);
    runTool(config, ['build', '-o', program, '.'], into);
  } else {
    // Crates of the same name would overwrite each other in the shared build directory. A port is not part of it.
    const name = `example-${hash('sha256', source.replaceAll(/\d/g, '')).slice(0, 16)}`;
    const manifest = [
      `[package]\nname = "${name}"\nedition = "2024"`,
      '[[bin]]\nname = "example"\npath = "main.rs"',
      `[dependencies]\npaxosd = { path = "${PROJECT}clients/rust" }`,
    ];
    writeFileSync(join(into, 'Cargo.toml'), manifest.join('\n'));
    writeFileSync(join(into, 'main.rs'), source);
    // With the same versions, the compiled dependencies are reused.
    copyFileSync(`${PROJECT}clients/rust/Cargo.lock`, join(into, 'Cargo.lock'));
    runTool(config, ['build', '--quiet', '--target-dir', 'target'], into);
    copyFileSync(join(into, 'target/debug/example'), program);
  }
  return program;
}

function compiled(config: Build): Language {
  const is_available = spawnSync(config.tool, [config === GO ? 'version' : '--version']).status === 0;
  let directory: string | undefined;
  const prepare = (): string => (directory ??= build(config));
  return {
    name: config.name,
    command: (program) => [`${prepare()}/${program}`],
    missing: is_available ? undefined : `${config.tool} is missing`,
    prepare,
  };
}

export const NATIVE: readonly Language[] = [compiled(GO), compiled(RUST)];
