/**
 * Tracks the user's own instance of the program, which may keep serving during the first copy of `--keep DIR`.
 *
 * The copy must not be committed before that instance has exited. A free port does not show that: a graceful
 * shutdown closes the listener first, and then completes its requests and saves its state. So the processes
 * that had the port, and their descendants, are followed until they are gone.
 */
import { ProcessTree } from '../../../process/process-tree.js';
import { describeProcesses, processesWithOpen, processInfo } from '../../../process/processes.js';
import { LOOPBACK_HOSTS, socketsAt } from '../health/port-owner.js';
import { firstTaken } from './start-lock.js';

const STOP = 'Stop that process, and paxosd starts the program in its place';

export class EarlierInstance {
  readonly #ports: readonly number[];
  /** The processes behind each listening socket so far; undefined if this node cannot see them. */
  readonly #trees = new Map<string, ProcessTree | undefined>();

  /** `ports` are the program's local ports. */
  constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  /**
   * Notes the processes that have the ports now. Call from the node's start on, because the user may stop that
   * instance before the copy begins. Throws if `/proc` cannot be read.
   */
  observe(): void {
    for (const port of this.#ports) this.#track(port);
    // A child is found only while its parent runs.
    for (const tree of this.#trees.values()) tree?.update();
  }

  /** Returns why that instance may still write, with the remedy, or undefined. Rejects if it cannot tell. */
  async whyRunning(): Promise<string | undefined> {
    const taken = await firstTaken(this.#ports, LOOPBACK_HOSTS);
    this.observe();
    const trees = [...this.#trees.values()];
    const pids = [...new Set(trees.flatMap((tree) => tree?.members.map(({ pid }) => pid) ?? []))];
    if (trees.includes(undefined)) {
      return (
        "a process that this node cannot see has used the program's port. " +
        'Stop that process, and restart this node once it has exited'
      );
    }
    if (taken !== undefined) return `${describeProcesses(pids)} listens on port ${taken}. ${STOP}`;
    if (pids.length === 0) return undefined;
    return (
      `${describeProcesses(pids)} has used the program's port, and is still running. ${STOP}. ` +
      'If it does not use the files, restart this node instead'
    );
  }

  #track(port: number): void {
    for (const socket of socketsOn(port).filter((one) => this.#trees.get(one) === undefined)) {
      const holders = processesWithOpen(socket);
      // A service manager may hold the socket for its service, and outlives it.
      const roots = holders.filter((pid) => !isOwnAncestor(pid));
      if (roots.length > 0) this.#trees.set(socket, new ProcessTree({ roots }));
      else if (holders.length === 0 && socketsOn(port).includes(socket)) this.#trees.set(socket, undefined);
    }
  }
}

function socketsOn(port: number): string[] {
  return LOOPBACK_HOSTS.flatMap((host) => socketsAt(port, host));
}

function isOwnAncestor(pid: number): boolean {
  for (let one = process.ppid; one > 0; one = processInfo(one)?.parent ?? 0) if (one === pid) return true;
  return false;
}
