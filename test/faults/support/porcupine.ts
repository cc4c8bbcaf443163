import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isOnPath, PROJECT } from '../../support/process.js';

/** The Go program around Porcupine, https://github.com/anishathalye/porcupine. */
const SOURCE = `${PROJECT}test/faults/porcupine`;

/** A first build compiles Go's own library too. */
const BUILD_TIMEOUT_MS = 180_000;

/** For all keys of a history together; a tenth of a second is usual. */
const CHECK_TIMEOUT_MS = 60_000;

/** What Porcupine says of a history; `illegal` and `unknown` name keys. */
export interface Verdict {
  readonly verdict: 'linearizable' | 'not linearizable' | 'unknown';
  readonly operations: number;
  /** Operations of which nobody knows whether they happened. */
  readonly open: number;
  readonly keys: number;
  readonly illegal: readonly string[];
  readonly unknown: readonly string[];
}

/** The built program, or why there is none. */
type Porcupine = { readonly path: string } | { readonly missing: string };

/** By this a process that runs a part of the tests is told what the process that started it has found. */
const BUILD_VARIABLE = 'PAXOSD_TEST_PORCUPINE';

let built: Porcupine | undefined;

function go(directory: string, ...words: readonly string[]): { status: number | null; text: string } {
  // Without cgo no compiler of C is needed; without VCS stamping it doesn't matter who owns the checkout.
  const env = { ...process.env, CGO_ENABLED: '0', GOFLAGS: '-buildvcs=false -mod=readonly' };
  const { status, stderr, error } = spawnSync('go', words, {
    cwd: directory,
    env,
    encoding: 'utf8',
    timeout: BUILD_TIMEOUT_MS,
  });
  return { status, text: error?.message ?? stderr };
}

/**
 * Builds the program, once per run of the tests, into a folder that goes with the process. A machine without Go, or
 * one that can't fetch the module, has no checker; a program that doesn't compile is an error.
 */
function porcupine(): Porcupine {
  if (built !== undefined) return built;
  const inherited = process.env[BUILD_VARIABLE];
  if (inherited !== undefined) return (built = JSON.parse(inherited) as Porcupine);
  if (!isOnPath('go')) return (built = { missing: 'no go' });
  const fetched = go(SOURCE, 'mod', 'download');
  if (fetched.status !== 0) {
    process.stderr.write(`Porcupine can't be fetched: ${fetched.text}\n`);
    return (built = { missing: "Porcupine can't be fetched" });
  }
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-porcupine-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  const path = join(directory, 'porcupine');
  const { status, text } = go(SOURCE, 'build', '-o', path, '.');
  if (status !== 0) throw new Error(`Porcupine can't be built: ${text}`);
  return (built = { path });
}

/** Why histories can't be checked here, to be named in the titles of tests; undefined if they can. */
export function porcupineMissing(): string | undefined {
  const found = porcupine();
  return 'missing' in found ? found.missing : undefined;
}

/** What to add to the environment of a process that runs a part of the tests, so that it builds nothing itself. */
export function porcupineEnvironment(): NodeJS.ProcessEnv {
  return { [BUILD_VARIABLE]: JSON.stringify(porcupine()) };
}

/** `title`, saying that histories aren't checked where that is so. */
export function checkedTitle(title: string): string {
  const missing = porcupineMissing();
  return missing === undefined ? title : `${title} (histories are not checked: ${missing})`;
}

/** Has lines of a history checked. Rejects if it isn't readable, or if there is no checker. */
export async function runPorcupine(
  lines: readonly string[],
  timeout_ms = CHECK_TIMEOUT_MS,
): Promise<Verdict> {
  const found = porcupine();
  if ('missing' in found) throw new Error(`histories can't be checked: ${found.missing}`);
  const child = spawn(found.path, ['-timeout', `${timeout_ms}ms`], { stdio: ['pipe', 'pipe', 'pipe'] });
  let stdout = '';
  let stderr = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  // It may end before it has read everything; its exit code says why.
  child.stdin.on('error', () => undefined);
  child.stdin.end(lines.map((line) => `${line}\n`).join(''));
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', resolve);
  });
  if (code !== 0) throw new Error(`Porcupine ended with ${code}: ${stderr}`);
  return JSON.parse(stdout) as Verdict;
}
