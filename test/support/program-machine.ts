import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { joinWords } from '../../src/process/shell-words.js';
import { freePorts } from './cluster-ports.js';
import type { Cluster, TestNode } from './cluster.js';
import { eventually, WAIT_TIMEOUT_MS } from './process.js';

/** Typed for the usual cluster size, so that tests can destructure it. */
export type Machines<M> = [M, M, M];

export interface MachineOptions {
  readonly node: TestNode;
  readonly directory: string;
  readonly port: number;
  readonly proxy_port: number;
}

export type MachineClass<M> = new (options: MachineOptions) => M;

/**
 * A node that runs a program with `--run`, `--keep` and `--front`, in a directory of its own as on a separate
 * machine. A subclass defines the program and the client.
 */
export abstract class ProgramMachine {
  readonly node: TestNode;
  readonly directory: string;
  /** The port on which the program listens. */
  readonly port: number;
  readonly proxy_port: number;
  /** The URL of the proxy. */
  readonly url: string;
  /** The directory of `--keep`. */
  readonly path: string;

  constructor({ node, directory, port, proxy_port }: MachineOptions) {
    this.node = node;
    this.directory = directory;
    this.path = join(directory, 'files');
    this.port = port;
    this.proxy_port = proxy_port;
    this.url = `http://${node.address}:${proxy_port}`;
  }

  /** Installs the program on each of the nodes, and starts nothing. */
  static async on<M extends ProgramMachine>(
    this: MachineClass<M>,
    all: Cluster,
    nodes: readonly TestNode[] = all.nodes,
  ): Promise<Machines<M>> {
    const machines = nodes.map((node) =>
      installMachine(this, node, join(all.directory, `machine-${node.port}`)),
    );
    return Promise.all(machines) as Promise<M[]> as Promise<Machines<M>>;
  }

  /** The command line of the program. */
  abstract get command(): readonly string[];

  /** Copies the program's files to `directory`, if it needs any there. */
  install(): void | Promise<void> {}

  /** The flags of `paxosd start` that run the program and replicate `keep`, by default `path`. */
  flags(keep = this.path): string[] {
    const front = `${this.node.address}:${this.proxy_port}=${this.port}`;
    return ['--run', joinWords(this.command), '--keep', keep, '--front', front];
  }

  /** Starts the node with the program, and resolves when the node listens. */
  start(...flags: readonly string[]): Promise<void> {
    return this.node.start(...this.flags(), ...flags);
  }

  /** The messages with this log code since the node's last start, one per line. */
  logged(code: string): string {
    return this.node.process
      .log(code)
      .map(({ msg }) => msg)
      .join('\n');
  }

  async untilReady(): Promise<void> {
    await this.node.until('readiness', ({ ready }) => ready);
  }
}

/** Installs a program in a given directory, which may already contain its data. */
export async function installMachine<M extends ProgramMachine>(
  Machine: MachineClass<M>,
  node: TestNode,
  directory: string,
): Promise<M> {
  const [port = 0, proxy_port = 0] = await freePorts(2);
  mkdirSync(directory, { recursive: true });
  const machine = new Machine({ node, directory, port, proxy_port });
  await machine.install();
  return machine;
}

export async function startAll(
  machines: readonly ProgramMachine[],
  ...flags: readonly string[]
): Promise<void> {
  await Promise.all(machines.map((machine) => machine.start(...flags)));
}

/** Returns the machine whose status names it as the primary, and then the others. Its program may still be starting. */
export function byRole<M extends ProgramMachine>(machines: readonly M[]): Promise<Machines<M>> {
  return eventually('a primary', async () => {
    for (const machine of machines.filter(({ node }) => node.running)) {
      if ((await machine.node.status())?.kept?.runs_on !== machine.node.name) continue;
      return [machine, ...machines.filter((other) => other !== machine)] as Machines<M>;
    }
    return undefined;
  });
}

/** Returns the machine whose log shows that its program is serving. This needs no access to the status. */
export function servingMachine<M extends ProgramMachine>(
  machines: readonly M[],
  timeout_ms = WAIT_TIMEOUT_MS,
): Promise<M> {
  const isServing = ({ node }: M): boolean =>
    node.running && node.process.stderr.match(/"keep-(runs|follows)"/g)?.at(-1) === '"keep-runs"';
  return eventually('the program to run', () => machines.find(isServing), { timeout_ms });
}

/** Waits until `node` is ready and reports that the program runs at one of `candidates`, and returns that one. */
export async function primaryAmong(candidates: readonly TestNode[], node: TestNode): Promise<TestNode> {
  const { kept } = await node.until('a primary', (status) =>
    candidates.some(({ name }) => status.ready && status.kept?.runs_on === name),
  );
  return candidates.find(({ name }) => name === kept?.runs_on)!;
}
