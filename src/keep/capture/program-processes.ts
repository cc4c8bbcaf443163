/**
 * Finds the processes of the program from the replica process, so that a cut can read their memory mappings
 * (D12). The node reports its list only once a second, but a child that was just forked can already write
 * through a mapping. `list` therefore searches again at each call, and adds the result to the node's list.
 */
import { tagOf } from '../../process/process-tags.js';
import { ProcessTree } from '../../process/process-tree.js';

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
