import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { GUARD_SCRIPT } from '../../src/process/app-guard.js';
import { itWith } from '../support/it-with.js';
import { eventually, findOnPath, gone, isAlive } from '../support/process.js';

/** Runs the guard with this shell and PATH, and closes its input as the exit of a node does. */
async function expectCleanup(shell: string, path: string): Promise<void> {
  const tag = randomBytes(16).toString('hex');
  const start = (env: NodeJS.ProcessEnv) =>
    spawn(findOnPath('sleep')!, ['600'], { env, detached: true, stdio: 'ignore' });
  const group = start({});
  const escaped = start({ FIRST: '1', GUARD_TEST: tag, LAST: '1' });
  const unrelated = start({ FIRST: '1', GUARD_TEST: 'other' });
  const guard = spawn(shell, ['-c', GUARD_SCRIPT], { env: { PATH: path } });
  try {
    guard.stdin.end(`${group.pid}\nGUARD_TEST=${tag}\n`);
    await gone(guard.pid!);
    await gone(group.pid!);
    await eventually('the tagged process to exit', () => !isAlive(escaped.pid!) || undefined, {
      timeout_ms: 10_000,
    });
    expect(isAlive(unrelated.pid!)).to.equal(true);
  } finally {
    for (const child of [guard, group, escaped, unrelated]) child.kill('SIGKILL');
  }
}

describe('process, the application guard', () => {
  it('kills the process group and tagged processes outside it', () =>
    expectCleanup('/bin/sh', '/usr/bin:/bin'));

  itWith('strace')('kills the process group even if it cannot fork (needs strace)', async () => {
    const group = spawn(findOnPath('sleep')!, ['600'], { detached: true, stdio: 'ignore' });
    // Two forks precede the input. The second counts twice if SIGCHLD interrupts it.
    const failing_forks = ['-o', '/dev/null', '-e', 'inject=clone,?fork,?vfork:error=ENOMEM:when=4+'];
    const guard = spawn('strace', [...failing_forks, '/bin/sh', '-c', GUARD_SCRIPT]);
    try {
      guard.stdin.end(`${group.pid}\n\n`);
      await gone(group.pid!);
    } finally {
      for (const child of [guard, group]) child.kill('SIGKILL');
    }
  });

  itWith('busybox')('does the same with the BusyBox utilities (needs busybox)', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-busybox-'));
    try {
      for (const name of ['sh', 'grep', 'tr']) await symlink(findOnPath('busybox')!, join(directory, name));
      await expectCleanup(join(directory, 'sh'), directory);
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});
