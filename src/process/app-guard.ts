import { spawn, type ChildProcess } from 'node:child_process';
import { errorCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';

/**
 * Reads a process group id and a process tag, and waits for the end of its input, which means that the node
 * has died. It then kills the group and all tagged processes, repeating the search because they may fork
 * meanwhile. BusyBox grep does not search past a NUL byte, so it needs the slower variant with `tr`.
 */
export const GUARD_SCRIPT = `
if printf 'a\\000b' | grep -qF b; then
  tagged() { grep -lsF "$mark" /proc/[0-9]*/environ; }
else
  tagged() {
    for file in /proc/[0-9]*/environ; do
      tr '\\000' '\\n' <"$file" | grep -qF "$mark" && echo "$file"
    done
  }
fi
read -r group && read -r mark && {
  read -r _
  kill -KILL "-$group"
  found=$mark
  while [ "$found" ]; do
    found=
    for file in $(tagged); do
      pid=\${file#/proc/}
      kill -KILL "\${pid%/environ}" && found=1
    done
  done
}`;

/**
 * Kills the application if the node dies from SIGKILL or the OOM killer. Otherwise a busy application would
 * keep running beside its successor, on the same files and ports. The guard is an idle shell outside the
 * node's process group, so signals to that group do not reach it.
 */
export class AppGuard {
  readonly #shell: ChildProcess;

  /** Create the guard before starting the application, so that it is never unguarded. */
  constructor(log: Log) {
    this.#shell = spawn('/bin/sh', ['-c', GUARD_SCRIPT], {
      cwd: '/',
      env: { PATH: '/usr/bin:/bin' },
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    this.#shell.on('error', (error) => {
      const text = `cannot start /bin/sh to guard the application (${errorCode(error)}); the application may keep running if this node is killed`;
      log('warn', 'app-unguarded', text);
    });
    this.#shell.stdin?.on('error', () => undefined); // The shell failed, which is logged above, or was dismissed.
  }

  /**
   * Registers the process group to kill, and an environment entry such as `NAME=7f3a` that tags further
   * processes. `mark` may be empty.
   */
  watch(group: number, mark: string): void {
    this.#shell.stdin?.write(`${group}\n${mark}\n`);
  }

  /** Stops the guard after the group has exited, because its id may be reused. */
  dismiss(): void {
    this.#shell.kill('SIGKILL');
  }
}
