import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isOnPath, PROJECT } from '../../../support/process.js';

/** The Go program around Porcupine, https://github.com/anishathalye/porcupine. */
const SOURCE = `${PROJECT}test/system/faults/porcupine`;

/** The first build also compiles Go's standard library. */
const BUILD_TIMEOUT_MS = 180_000;

/** The timeout for all keys of a history. A check usually takes 100 ms. */
const CHECK_TIMEOUT_MS = 60_000;

/** Porcupine's result for a history. `illegal` and `unknown` list keys. */
export interface Verdict {
  readonly verdict: 'linearizable' | 'not linearizable' | 'unknown';
  readonly operations: number;
  /** The number of operations with an unknown outcome. */
  readonly open: number;
  readonly keys: number;
  readonly illegal: readonly string[];
  readonly unknown: readonly string[];
}

/** The path of the built checker, or the reason why it is unavailable. */
type Porcupine = { readonly path: string } | { readonly missing: string };

/** Passes the result of the build to child processes that run tests. */
const BUILD_VARIABLE = 'PAXOSD_TEST_PORCUPINE';

let built: Porcupine | undefined;

/** Runs Go with a lock on `directory`, so that parallel workers do not all compile the standard library. */
function go(directory: string, ...words: readonly string[]): { status: number | null; text: string } {
  // Without cgo, no C compiler is needed. Without VCS stamping, the owner of the checkout is irrelevant.
  const env = { ...process.env, CGO_ENABLED: '0', GOFLAGS: '-buildvcs=false -mod=readonly' };
  const { status, stderr, error } = spawnSync('flock', [directory, 'go', ...words], {
    cwd: directory,
    env,
    encoding: 'utf8',
    timeout: BUILD_TIMEOUT_MS,
  });
  return { status, text: error?.message ?? stderr };
}

/**
 * Builds the checker once per test run, in a temporary directory. It is unavailable if Go is missing or the module
 * cannot be fetched. A compilation failure is an error.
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

/** The reason why histories cannot be checked, for test titles; undefined if they can. */
export function porcupineMissing(): string | undefined {
  const found = porcupine();
  return 'missing' in found ? found.missing : undefined;
}

/** The environment that lets a child process reuse this build. */
export function porcupineEnvironment(): NodeJS.ProcessEnv {
  return { [BUILD_VARIABLE]: JSON.stringify(porcupine()) };
}

/** Appends a note to `title` if histories cannot be checked. */
export function checkedTitle(title: string): string {
  const missing = porcupineMissing();
  return missing === undefined ? title : `${title} (histories are not checked: ${missing})`;
}

/** Checks the lines of a history. Rejects if they are invalid or the checker is unavailable. */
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
  // The checker may exit before it has read all input; its exit code reports the cause.
  child.stdin.on('error', () => undefined);
  child.stdin.end(lines.map((line) => `${line}\n`).join(''));
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', resolve);
  });
  if (code !== 0) throw new Error(`Porcupine exited with ${code}: ${stderr}`);
  return JSON.parse(stdout) as Verdict;
}
