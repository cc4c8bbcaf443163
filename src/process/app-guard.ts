import { spawn, type ChildProcess } from 'node:child_process';
import { errorCode } from '../common/errors.js';
import type { Log } from '../common/logging.js';

/**
 * Reads a list of ids such as `12|15` and a process tag, and then replacements of the list until the end of
 * its input, which means that the node has died. It suspends every process that has the tag, or one of the
 * ids as its pid, parent or session. It adds their pids to the list, repeats the search until it finds no
 * more, and kills them. BusyBox grep does not search past a NUL byte, so it needs the variant with `tr`.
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
related() { grep -lsE "^($ids) |[)] . ($ids) |[)] . [0-9]+ [0-9]+ ($ids) " /proc/[0-9]*/stat; }
read -r ids && read -r mark && {
  while read -r line; do ids=$line; done
  kill -STOP "-\${ids%%|*}"
  pids=' ' found=1
  while [ "$found" ]; do
    found=
    for file in $(related; [ "$mark" ] && tagged); do
      pid=\${file#/proc/}
      pid=\${pid%/*}
      case $pids in *" $pid "*) continue ;; esac
      kill -STOP "$pid" && found=1
      pids="$pids$pid " ids="$ids|$pid"
    done
  done
  kill -KILL "-\${ids%%|*}" $pids
}`;

/**
 * Kills the application if the node dies from SIGKILL or the OOM killer. Otherwise a busy application would
 * keep running beside its successor, on the same files and ports. The guard is an idle shell outside the
 * node's process group, so signals to that group do not reach it.
 */
export class AppGuard {
  readonly #shell: ChildProcess;
  #ids = '';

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

  /** Replaces the group by the pids and sessions that are currently known to belong to the application. */
  update(ids: readonly number[]): void {
    const line = ids.join('|');
    if (line !== '' && line !== this.#ids) this.#shell.stdin?.write(`${line}\n`);
    this.#ids = line;
  }

  /** Stops the guard after the group has exited, because its id may be reused. */
  dismiss(): void {
    // Until the next tick after a failed spawn, `kill` signals an uninitialized pid, which may be 0 or -1.
    if (this.#shell.pid !== undefined) this.#shell.kill('SIGKILL');
  }
}
