import { tagOf } from '../../process/process-tags.js';
import { ProcessTree } from '../../process/process-tree.js';

/**
 * Finds the processes of the program from the replica process. The node's own list is too old for a cut,
 * which must include a child that was forked after the request (D12).
 */
export class ProgramProcesses {
  readonly #node_pid: number;
  readonly #tree: ProcessTree;
  #reported: readonly number[] = [];

  /** `database` is the path with which the node tags the program's processes. */
  constructor(node_pid: number, database: string) {
    this.#node_pid = node_pid;
    this.#tree = new ProcessTree({ roots: [node_pid], mark: tagOf(database) });
  }

  /** Called every second with the node's list, which includes daemons that only the node can recognize. */
  poll(pids: readonly number[]): void {
    this.#reported = pids;
    // A scan forgets the unrelated processes that have exited, before their pids can be reused.
    if (pids.length > 0) this.#tree.scan();
  }

  list(): number[] {
    this.#tree.update();
    const pids = new Set([...this.#reported, ...this.#tree.members.map(({ pid }) => pid)]);
    return [...pids].filter((pid) => pid !== this.#node_pid && pid !== process.pid);
  }
}
