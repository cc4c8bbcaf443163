import { spawn, type ChildProcess } from 'node:child_process';
import { describeError } from '../common/errors.js';
import type { Log } from '../common/logging.js';
import { SHELL, SHELL_PATH } from '../common/utilities.js';

/**
 * Reads a list of ids such as `12|15` and a process tag, and then replacements of the list until the end of
 * its input, which means that the node has died. It suspends every process that has the tag, or one of the
 * ids as its pid, parent or session. It adds their pids to the list, repeats the search until it finds no
 * more, and kills them. That happens in a trap, because the shell exits if it cannot fork, as without memory.
 * BusyBox grep does not search past a NUL byte, so it needs the variant with `tr`.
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
  pids=' ' found=1
  trap 'kill -KILL "-\${ids%%|*}" $pids' EXIT
  kill -STOP "-\${ids%%|*}"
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
}`;

/** The delay before a guard is replaced. The cause of its failure, such as a task limit, may last. */
const RESTART_MS = 1_000;

/**
 * Kills the application if the node dies from SIGKILL or the OOM killer. Otherwise a busy application would
 * keep running beside its successor, on the same files and ports. The guard is an idle shell outside the
 * node's process group, so signals to that group do not reach it.
 */
export class AppGuard {
  readonly #log: Log;
  #shell: ChildProcess | undefined;
  #ids = '';
  #mark = '';
  #restart_timer: NodeJS.Timeout | undefined;
  #has_warned = false;
  #is_dismissed = false;

  /** Create the guard before starting the application, so that it is never unguarded. */
  constructor(log: Log) {
    this.#log = log;
    this.#start();
  }

  #start(): void {
    const onError = (error: unknown): void => this.#restart(`could not start (${describeError(error)})`);
    try {
      this.#shell = spawn(SHELL, ['-c', GUARD_SCRIPT], {
        cwd: '/',
        env: { PATH: SHELL_PATH },
        detached: true,
        stdio: ['pipe', 'ignore', 'ignore'],
      });
    } catch (error) {
      return onError(error);
    }
    this.#shell.on('error', onError);
    this.#shell.once('exit', (code, signal) => this.#restart(`exited (${signal ?? code})`));
    // The shell failed, which is handled above, or was dismissed.
    this.#shell.stdin?.on('error', () => undefined);
    this.#register();
  }

  #restart(cause: string): void {
    if (this.#is_dismissed) return;
    const text =
      `the shell that guards the application ${cause}; retrying. ` +
      'Until then, the application may keep running if this node is killed';
    if (!this.#has_warned) this.#log('warn', 'app-unguarded', text);
    this.#has_warned = true;
    clearTimeout(this.#restart_timer);
    this.#restart_timer = setTimeout(() => this.#start(), RESTART_MS).unref();
  }

  #register(): void {
    if (this.#ids !== '') this.#shell?.stdin?.write(`${this.#ids}\n${this.#mark}\n`);
  }

  /**
   * Registers the process group to kill, and an environment entry such as `NAME=7f3a` that tags further
   * processes. `mark` may be empty.
   */
  watch(group: number, mark: string): void {
    this.#ids = `${group}`;
    this.#mark = mark;
    this.#register();
  }

  /** Replaces the group by the pids and sessions that are currently known to belong to the application. */
  update(ids: readonly number[]): void {
    const line = ids.join('|');
    if (line === '' || line === this.#ids) return;
    this.#shell?.stdin?.write(`${line}\n`);
    this.#ids = line;
  }

  /** Stops the guard after the group has exited, because its id may be reused. */
  dismiss(): void {
    this.#is_dismissed = true;
    clearTimeout(this.#restart_timer);
    // Until the next tick after a failed spawn, `kill` signals an uninitialized pid, which may be 0 or -1.
    if (this.#shell?.pid !== undefined) this.#shell.kill('SIGKILL');
  }
}
