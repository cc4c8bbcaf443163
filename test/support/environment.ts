/**
 * Removes start-up costs that the machine's environment adds to each of the thousands of test processes, seeds the
 * property tests, fails a test on an unhandled rejection, and protects the run from signals to unrelated processes.
 */
import * as fc from 'fast-check';
import { ChildProcess, execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { suggestConfig } from '../../src/cli/terminal/shell.js';
import { setDefaultCredentials } from '../../src/keys/credentials.js';
import { EVERY, OMITTED_VARIABLE } from './depth.js';
import { findOnPath } from './process.js';

const SAVED_CA_CERTS = 'TEST_EXTRA_CA_CERTS';
const RUN_DIRECTORY = 'TEST_RUN_DIRECTORY';

// The tests of CI are repeatable. The deeper run tries new inputs, and prints the seed of a failed property.
if (!EVERY) fc.configureGlobal({ seed: 1 });

/** Mocha calls this once, before it starts its workers, if the module is loaded with `--require`. */
export function mochaGlobalSetup(): void {
  removeStartupCosts();
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-run-'));
  process.env[RUN_DIRECTORY] = directory;
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
}

/** Applies to the processes that are started from now on. */
export function removeStartupCosts(): void {
  unsetExtraCaCerts();
  resolvePythonShim();
}

/** A temporary directory that all workers of the run share; undefined without `mochaGlobalSetup`. */
export function runDirectory(): string | undefined {
  return process.env[RUN_DIRECTORY];
}

export function mochaHooks(): Mocha.RootHookObject {
  process.on('unhandledRejection', throwRejection);
  return {
    beforeAll: [startTimer, hideOmittedFile],
    afterEach: [includeHooksInDuration, guardKill(), forgetConfig],
  };
}

/**
 * An unhandled rejection ends a real node, but Mocha's own listener ignores it. As an uncaught exception, it
 * fails the test that is running.
 */
function throwRejection(reason: unknown): never {
  throw new Error(`unhandled rejection: ${String(reason)}`, { cause: reason });
}

/** A process that a test starts may load test files again, whose omitted tests have already been counted. */
function hideOmittedFile(): void {
  Reflect.deleteProperty(process.env, OMITTED_VARIABLE);
}

/** A command with `--config` sets these for its process, which a test shares with later tests. */
function forgetConfig(): void {
  suggestConfig(undefined);
  setDefaultCredentials(undefined);
}

let previous_end_ms = 0;

function startTimer(): void {
  previous_end_ms = performance.now();
}

/** Hooks start and stop whole clusters, so their time belongs in the list of the slowest files. */
function includeHooksInDuration(this: Mocha.Context): void {
  if (this.currentTest !== undefined) this.currentTest.duration = performance.now() - previous_end_ms;
  startTimer();
}

/**
 * Until the next tick after a failed spawn, `ChildProcess.kill` signals an uninitialized pid. If that is 0,
 * it kills the whole run without a report. This withholds such a signal, and returns a hook that fails the test.
 */
function guardKill(): () => void {
  const prototype: { kill: ChildProcess['kill'] } = ChildProcess.prototype;
  const { kill } = prototype;
  const errors: Error[] = [];
  prototype.kill = function (this: ChildProcess, signal) {
    if (this.pid !== undefined || this.exitCode !== null) return kill.call(this, signal);
    errors.push(new Error(`${signal} was sent to ${this.spawnfile}, whose spawn has failed`));
    return false;
  };
  return () => {
    const [error] = errors.splice(0);
    if (error !== undefined) throw error;
  };
}

/** The variables for a command that connects to the npm registry. */
export function registryEnvironment(): NodeJS.ProcessEnv {
  const file = process.env[SAVED_CA_CERTS];
  return file === undefined ? {} : { NODE_EXTRA_CA_CERTS: file };
}

/** With this variable, Node.js parses all root certificates at start-up. Only npm needs them. */
function unsetExtraCaCerts(): void {
  const file = process.env['NODE_EXTRA_CA_CERTS'];
  if (file === undefined) return;
  process.env[SAVED_CA_CERTS] = file;
  delete process.env['NODE_EXTRA_CA_CERTS'];
}

/** A shim of pyenv or asdf runs several shell scripts at each start, so its interpreter precedes it on PATH. */
function resolvePythonShim(): void {
  const shims = dirname(findOnPath('python3') ?? '');
  if (basename(shims) !== 'shims') return;
  const interpreter = execFileSync('python3', ['-c', 'import sys; print(sys.executable)'], {
    encoding: 'utf8',
  });
  process.env['PATH'] = (process.env['PATH'] ?? '')
    .split(':')
    .flatMap((directory) => (directory === shims ? [dirname(interpreter.trim()), shims] : [directory]))
    .join(':');
}
