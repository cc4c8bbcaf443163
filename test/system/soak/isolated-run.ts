import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PROJECT } from '../../support/project.js';
import { unshareCommand } from '../faults/support/namespaces.js';

/** The first process of a PID namespace must reap orphans, which a shell does while it waits. */
const INIT = ['sh', '-c', '"$@"; exit $?', 'sh'];

/**
 * Runs a script of this directory in namespaces whose processes, mounts and links end with it. The script gets the
 * options as JSON, and its own temporary directory. Resolves to a description of the failure, if any.
 */
export async function runIsolated(
  script: string,
  options: object,
  signal: AbortSignal,
): Promise<string | undefined> {
  const path = join(PROJECT, 'dist/test/system/soak', script);
  const directory = mkdtempSync(join(tmpdir(), 'paxosd-soak-'));
  const [file, ...words] = unshareCommand();
  const child = spawn(file, [...words, ...INIT, process.execPath, path, JSON.stringify(options)], {
    env: { ...process.env, TMPDIR: directory },
    stdio: ['pipe', 'inherit', 'inherit'],
    detached: true,
  });
  // Killing the run could leave a frozen file system. At the end of its input, it ends the fault and checks the data.
  signal.addEventListener('abort', () => child.stdin.end());
  await once(child, 'exit');
  return child.exitCode === 0 ? undefined : `see ${directory}`;
}
