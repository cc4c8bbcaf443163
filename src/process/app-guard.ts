import { spawn, type ChildProcess } from 'node:child_process';
import { errorCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';

/**
 * Reads a process group and a mark, and ends both when its input ends: the node is dead and took its end of the pipe with it. Marked processes
 * may start others while they are looked for, so that goes on until none is left.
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
 * Ends the application of a node that can't do so itself any more, as `kill -9` or the system's want of memory ended
 * it. Without this an application that is busy just then lives on beside the next one, on the same files and ports.
 * It is a shell that does nothing but wait, out of reach of what is signalled to the node's own group.
 */
export class AppGuard {
  readonly #shell: ChildProcess;

  /** To be made before the application is started, so that no moment is left in between. */
  constructor(log: Log) {
    this.#shell = spawn('/bin/sh', ['-c', GUARD_SCRIPT], {
      cwd: '/',
      env: { PATH: '/usr/bin:/bin' },
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    this.#shell.on('error', (error) => {
      const text = `if this node is killed, its application may stay: no shell can watch over it (${errorCode(error)})`;
      log('warn', 'app-unguarded', text);
    });
    this.#shell.stdin?.on('error', () => undefined); // the shell is gone: either that was told of, or it was dismissed
  }

  /**
   * From now on the process group `group` ends with this process, however that ends; and so does whoever has `mark`, such as `NAME=7f3a`, in its
   * environment. Empty: there is no mark.
   */
  watch(group: number, mark: string): void {
    this.#shell.stdin?.write(`${group}\n${mark}\n`);
  }

  /** The group is gone, and its number may soon be another's. */
  dismiss(): void {
    this.#shell.kill('SIGKILL');
  }
}
