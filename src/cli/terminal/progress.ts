import type { Log } from '../../index.js';
import { durationText, progressLine, progressText, type Progress } from './progress-text.js';
import type { Task } from './task.js';

/** What is over sooner is shown on no terminal, and stands in no log. */
const SHOWN_AFTER_MS = 500;
const LOGGED_AFTER_MS = 2_000;

/** How often the log says how far something is. */
const LINE_EVERY_MS = 10_000;

/** How often a node is asked how far it is, and what it is busy with if that was nothing before. */
const LOOK_MS = 250;
const IDLE_LOOK_MS = 1_000;

/** Where it is shown how a task goes. */
export interface Display {
  /** Called whenever the figures have changed. */
  show(progress: Progress): void;
  /** The task is over, or another one has taken its place. */
  end(progress: Progress): void;
}

/** Follows the tasks of a node, one after the other. */
export class ProgressWatch {
  #progress: Progress | undefined;
  #began_ms = 0;
  #timer: NodeJS.Timeout | undefined;
  #is_over = false;

  constructor(
    private readonly display: Display,
    private readonly now_ms: () => number = () => performance.now(),
  ) {}

  /** To be called now and then with what the node is busy with. */
  update(task: Task | undefined): void {
    if (this.#is_over) return;
    if (task === undefined || task.what !== this.#progress?.task.what) this.end();
    if (task === undefined) return;
    if (this.#progress === undefined) this.#began_ms = this.now_ms();
    const { from = task.done ?? 0 } = this.#progress ?? {};
    this.#progress = { task, from, elapsed_ms: this.now_ms() - this.#began_ms };
    this.display.show(this.#progress);
  }

  /** Looks by itself from now on, until `stop`. */
  follow(look: () => Task | undefined): void {
    const again = (): void => {
      if (this.#is_over) return;
      this.#timer = setTimeout(
        () => {
          this.update(look());
          again();
        },
        this.#progress === undefined ? IDLE_LOOK_MS : LOOK_MS,
      ).unref();
    };
    again();
  }

  /** Nothing is shown any more. */
  stop(): void {
    clearTimeout(this.#timer);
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

/** How often a bar is drawn, at most. */
const DRAWN_EVERY_MS = 100;

/** Passes on what lasts, and no more of it than one can read. */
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

/** A terminal whose last line can be kept for something that stays below all that is written there. */
export interface StatusLine {
  set footer(text: string);
}

/** A bar at the bottom of a terminal, without colours. */
export function barOn(bottom: StatusLine, columns: () => number): Display {
  return throttled({
    show: (progress) => (bottom.footer = progressLine(progress, columns())),
    end: () => (bottom.footer = ''),
  });
}

/** Lines of the log: when a task turns out to take long, now and then, and when it is over. */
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
      const isKnown = next_ms > LOGGED_AFTER_MS;
      next_ms = LOGGED_AFTER_MS;
      if (isKnown)
        log('info', task.code ?? 'progress', `${task.what}: over after ${durationText(elapsed_ms)}`);
    },
  };
}
