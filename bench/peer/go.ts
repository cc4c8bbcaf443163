import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PROJECT } from '../paths.js';

const run = promisify(execFile);

/** A Go program of the benchmark. */
export interface GoProgram {
  /** The module's directory below `bench/peer`. */
  readonly module: string;
  /** The package path within the module. */
  readonly package: string;
  /** The dependencies whose versions are reported. */
  readonly about: readonly string[];
}

export type Built =
  | { readonly ok: true; readonly path: string; readonly versions: string }
  | { readonly ok: false; readonly why: string };

/** Builds a program to `path`. Go downloads the dependencies that go.mod pins. */
export async function buildGo(program: GoProgram, path: string): Promise<Built> {
  const cwd = join(PROJECT, 'bench', 'peer', program.module);
  // Without cgo no C compiler is needed. Without VCS stamping the checkout's owner does not matter.
  const env = { ...process.env, CGO_ENABLED: '0' };
  try {
    const { stdout: go } = await run('go', ['version']);
    await run('go', ['build', '-buildvcs=false', '-o', path, program.package], { cwd, env });
    const { stdout: modules } = await run('go', ['list', '-m', ...program.about], { cwd });
    const versions = `${modules.trim().split('\n').join(', ')} (${go.trim().split(' ')[2] ?? 'go'})`;
    return { ok: true, path, versions };
  } catch (error) {
    const is_missing = error instanceof Error && 'code' in error && error.code === 'ENOENT';
    if (is_missing) return { ok: false, why: 'no "go" is on the PATH; install Go' };
    const text = error instanceof Error && 'stderr' in error ? String(error.stderr) : String(error);
    return { ok: false, why: text.trim().split('\n').slice(-3).join(' / ') };
  }
}
