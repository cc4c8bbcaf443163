import type { StatusLine } from '../terminal/progress.js';
import { progressLine, type Progress } from '../terminal/progress-text.js';

/** What takes the nodes of a cluster their time, on the one line that there is for it: that of the first who has begun. */
export class ClusterBar {
  /** By the nodes' ports. */
  readonly #nodes = new Map<string, Progress>();

  constructor(
    private readonly bottom: StatusLine,
    private readonly columns: () => number,
  ) {}

  /** How a node gets on; undefined: it is done with that. */
  set(port: string, progress: Progress | undefined): void {
    if (progress === undefined) this.#nodes.delete(port);
    else this.#nodes.set(port, progress);
    this.#draw();
  }

  /** Has something written to the terminal by another way. */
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
