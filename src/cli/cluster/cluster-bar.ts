import type { StatusLine } from '../terminal/progress.js';
import { progressLine, type Progress } from '../terminal/progress-text.js';

/** Shares one status line among all nodes. It shows the progress of the task that started first. */
export class ClusterBar {
  /** Keyed by node port. */
  readonly #nodes = new Map<string, Progress>();

  constructor(
    private readonly bottom: StatusLine,
    private readonly columns: () => number,
  ) {}

  /** Updates a node's progress; undefined means that its task has finished. */
  set(port: string, progress: Progress | undefined): void {
    if (progress === undefined) this.#nodes.delete(port);
    else this.#nodes.set(port, progress);
    this.#draw();
  }

  /** Hides the bar while `write` prints to the terminal through another stream. */
  aside(write: () => void): void {
    this.bottom.footer = '';
    write();
    this.#draw();
  }

  #draw(): void {
    const [first] = this.#nodes;
    if (first === undefined) {
      this.bottom.footer = '';
      return;
    }
    const [port, progress] = first;
    const name = `${port} | `;
    const more = this.#nodes.size > 1 ? ` (and ${this.#nodes.size - 1} more)` : '';
    this.bottom.footer = name + progressLine(progress, this.columns() - name.length - more.length) + more;
  }
}
