/**
 * Tells the replica process when the program is paused for lack of a majority. A file that changes during a
 * pause may be the user's only copy, so a rollback then sets it aside permanently (fs/directory-marker.ts).
 *
 * The program's own writes should not cause that. A pause is therefore reported at the next poll, when the
 * program has stopped, and its end is reported before the program continues.
 */
import type { ControlClient } from '../replica/control.js';

/** A replica process that is busy for longer does not prolong the pause. That risks only a needless copy. */
const MAX_RESUME_DELAY_MS = 200;

export class PauseReporter {
  readonly #control: Pick<ControlClient, 'request'>;
  readonly #isPaused: () => boolean;
  /** Whether the capture has received the start of a pause, but not its end. */
  #is_reported = false;

  /** `isPaused` returns whether this node is a primary whose program must be paused. */
  constructor(control: Pick<ControlClient, 'request'>, isPaused: () => boolean) {
    this.#control = control;
    this.#isPaused = isPaused;
  }

  /** Call for each new capture. */
  reset(): void {
    this.#is_reported = false;
  }

  poll(): void {
    if (this.#is_reported || !this.#isPaused()) return;
    this.#is_reported = true;
    this.#control.request('pause', { is_paused: true }).catch(() => undefined);
  }

  /** Reports the end of a pause, and then calls `resume`, unless the next pause has begun. */
  endPause(resume: () => void): void {
    if (!this.#is_reported) return resume();
    this.#is_reported = false;
    const resumeIfDue = (): void => {
      clearTimeout(timer);
      if (!this.#isPaused()) resume();
    };
    const timer = setTimeout(resumeIfDue, MAX_RESUME_DELAY_MS).unref();
    this.#control.request('pause', { is_paused: false }).then(resumeIfDue, resumeIfDue);
  }
}
