import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { hasCode } from '../../src/common/errors.js';
import { PROJECT } from '../paths.js';
import { BenchError } from '../wait.js';

const run = promisify(execFile);

/** A Go program of the benchmark. */
export interface GoProgram {
  /** The module's directory below `bench/peer`. */
  readonly module: string;
  /** The package path within the module, or of one of its tools. */
  readonly package: string;
  /** The dependencies whose versions are reported. */
  readonly about: readonly string[];
}

/**
 * Builds a program to `path`, and returns the versions in it. Go downloads the dependencies that go.mod pins.
 */
export async function buildGo(program: GoProgram, path: string): Promise<string> {
  const cwd = join(PROJECT, 'bench', 'peer', program.module);
  // Without cgo no C compiler is needed. Without VCS stamping the checkout's owner does not matter.
  const env = { ...process.env, CGO_ENABLED: '0' };
  try {
    const { stdout: go } = await run('go', ['version'], { cwd });
    await run('go', ['build', '-buildvcs=false', '-o', path, program.package], { cwd, env });
    const { stdout: modules } = await run('go', ['list', '-m', ...program.about], { cwd });
    return `${modules.trim().split('\n').join(', ')} (${go.trim().split(' ')[2] ?? 'go'})`;
  } catch (error) {
    throw new BenchError(`cannot build ${program.package} in ${cwd}: ${causeOf(error)}`);
  }
}

function causeOf(error: unknown): string {
  if (hasCode(error, 'ENOENT')) return 'no "go" is on the PATH; install Go';
  const text = error instanceof Error && 'stderr' in error ? String(error.stderr) : String(error);
  return text.trim().split('\n').slice(-3).join(' / ');
}
