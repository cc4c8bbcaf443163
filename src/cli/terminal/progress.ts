import type { Log } from '../../common/logging.js';
import { durationText } from '../../core/types/duration.js';
import { progressLine, progressText, type Progress } from './progress-text.js';
import type { Task } from './task.js';
import { atNextTick } from '../../common/ticks.js';

/** Shorter tasks are not displayed or logged. */
const SHOWN_AFTER_MS = 500;
const LOGGED_AFTER_MS = 2_000;

/** Interval between progress lines in the log. */
const LINE_EVERY_MS = 10_000;

/** Poll intervals while a task is running and while the node is idle. */
const POLL_MS = 250;
const IDLE_POLL_MS = 1_000;

/** An output for task progress. */
export interface Display {
  /** Called on every update. */
  show(progress: Progress): void;
  /** The task has finished or was replaced by another. */
  end(progress: Progress): void;
}

/** Tracks a node's tasks, one at a time. */
export class ProgressWatch {
  #progress: Progress | undefined;
  #began_ms = 0;
  #cancelPoll: (() => void) | undefined;
  #is_over = false;

  constructor(
    private readonly display: Display,
    private readonly now_ms: () => number = () => performance.now(),
  ) {}

  /** Records the current task, or undefined if the node is idle. */
  update(task: Task | undefined): void {
    if (this.#is_over) return;
    if (task === undefined || task.what !== this.#progress?.task.what) this.end();
    if (task === undefined) return;
    if (this.#progress === undefined) this.#began_ms = this.now_ms();
    const { from = task.done ?? 0 } = this.#progress ?? {};
    this.#progress = { task, from, elapsed_ms: this.now_ms() - this.#began_ms };
    this.display.show(this.#progress);
  }

  /** Returns a callback that reports the progress of one task. */
  of(what: string, unit: Task['unit'] = 'bytes'): (done: number, total: number) => void {
    return (done, total) => this.update({ what, unit, done, total });
  }

  /** Polls for the current task until `stop` is called. */
  follow(poll: () => Task | undefined): void {
    const again = (): void => {
      if (this.#is_over) return;
      this.#cancelPoll = atNextTick(this.#progress === undefined ? IDLE_POLL_MS : POLL_MS, () => {
        this.update(poll());
        again();
      });
    };
    again();
  }

  /** Ends the current task and ignores further updates. */
  stop(): void {
    this.#cancelPoll?.();
    this.end();
    this.#is_over = true;
  }

  end(): void {
    if (this.#progress === undefined) return;
    const elapsed_ms = this.now_ms() - this.#began_ms;
    this.display.end({ ...this.#progress, elapsed_ms });
    this.#progress = undefined;
  }
}

/** Minimum interval between redraws. */
const DRAWN_EVERY_MS = 100;

/** Suppresses short tasks and limits the update rate. */
export function throttled(display: { show(progress: Progress): void; end(): void }): Display {
  let next_ms = SHOWN_AFTER_MS;
  return {
    show: (progress) => {
      if (progress.elapsed_ms < next_ms) return;
      next_ms = progress.elapsed_ms + DRAWN_EVERY_MS;
      display.show(progress);
    },
    end: () => {
      if (next_ms > SHOWN_AFTER_MS) display.end();
      next_ms = SHOWN_AFTER_MS;
    },
  };
}

/** A terminal line that stays below all other output. */
export interface StatusLine {
  set footer(text: string);
}

/** Displays progress as an uncoloured bar on the status line. */
export function barOn(bottom: StatusLine, columns: () => number): Display {
  return throttled({
    show: (progress) => (bottom.footer = progressLine(progress, columns())),
    end: () => (bottom.footer = ''),
  });
}

/** Logs progress once a task proves slow, periodically after that, and when it ends, complete or not. */
export function linesIn(log: Log): Display {
  let next_ms = LOGGED_AFTER_MS;
  return {
    show: (progress) => {
      if (progress.elapsed_ms < next_ms) return;
      next_ms = progress.elapsed_ms + LINE_EVERY_MS;
      const { unit, done, total, code = 'progress' } = progress.task;
      log('info', code, progressText(progress), {
        ...(done !== undefined && { [`done_${unit}`]: done }),
        ...(total !== undefined && { [`total_${unit}`]: total }),
      });
    },
    end: ({ task, elapsed_ms }) => {
      const is_known = next_ms > LOGGED_AFTER_MS;
      next_ms = LOGGED_AFTER_MS;
      if (is_known) {
        log('info', task.code ?? 'progress', `${task.what}: ended after ${durationText(elapsed_ms)}`);
      }
    },
  };
}
