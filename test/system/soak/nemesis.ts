import type { Cluster, TestNode } from '../../support/cluster.js';
import type { Program } from '../../support/process.js';
import type { SeededRandom } from '../../support/random.js';
import { Violation } from '../../support/violation.js';

/** The polling interval of a fault that waits for free nodes. */
const POLL_MS = 20;

/** The cluster as seen by faults, with a lock per node. */
export class World {
  /** Nodes that a fault has locked. No other fault touches them, and their failures are expected. */
  readonly #held = new Set<TestNode>();
  /** Nodes that a multi-node fault is waiting for. No other fault may select them. */
  readonly #wanted = new Set<TestNode>();
  /** Processes whose exit a fault has caused. */
  readonly #ended_by_us = new WeakSet<Program>();
  #over = new AbortController();
  /** The number of faults by kind since `begin`. */
  counts = new Map<string, number>();

  constructor(
    readonly cluster: Cluster,
    readonly has_strace: boolean,
  ) {}

  get nodes(): readonly TestNode[] {
    return this.cluster.nodes;
  }

  /** Whether the fault phase has ended. */
  get over(): boolean {
    return this.#over.signal.aborted;
  }

  begin(): void {
    this.#over = new AbortController();
    this.counts = new Map();
  }

  /** Ends the fault phase, so that waiting faults heal immediately. */
  end(): void {
    this.#over.abort();
  }

  /** Resolves after `ms`, or at the end of the fault phase. */
  wait(ms: number): Promise<void> {
    const { signal } = this.#over;
    if (signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        signal.removeEventListener('abort', done);
        resolve();
      };
      const timer = setTimeout(done, ms);
      signal.addEventListener('abort', done);
    });
  }

  /** The nodes that no fault has locked or is waiting for. */
  free(): TestNode[] {
    return this.nodes.filter((node) => !this.#held.has(node) && !this.#wanted.has(node));
  }

  /** Returns the leader if it is free. */
  async leader(): Promise<TestNode | undefined> {
    const free = this.free();
    const statuses = await Promise.all(free.map((node) => node.status()));
    const still_free = this.free();
    return free.find((node, i) => statuses[i]?.role === 'leader' && still_free.includes(node));
  }

  /** Picks a free node at random, with a bias towards the leader. */
  async victim(random: SeededRandom): Promise<TestNode | undefined> {
    const leader = random.chance(0.5) ? await this.leader() : undefined;
    const free = this.free();
    return leader ?? (free.length > 0 ? random.pick(free) : undefined);
  }

  /** Runs `action` with the nodes locked. Returns false if one of them is already locked. */
  async hold(nodes: readonly TestNode[], action: () => Promise<void>): Promise<boolean> {
    if (nodes.length === 0 || nodes.some((node) => this.#held.has(node))) return false;
    for (const node of nodes) this.#held.add(node);
    try {
      await action();
    } finally {
      for (const node of nodes) this.#held.delete(node);
    }
    return true;
  }

  /** Like `hold`, but waits until all of the nodes are free. */
  async holdTogether(nodes: readonly TestNode[], action: () => Promise<void>): Promise<boolean> {
    if (nodes.some((node) => this.#wanted.has(node))) return false;
    for (const node of nodes) this.#wanted.add(node);
    try {
      while (!this.over && nodes.some((node) => this.#held.has(node))) await this.wait(POLL_MS);
      return !this.over && (await this.hold(nodes, action));
    } finally {
      for (const node of nodes) this.#wanted.delete(node);
    }
  }

  /** Kills a node and marks its exit as expected. */
  async kill(node: TestNode, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.expectExit(node);
    await node.process.end(signal);
  }

  /** Marks the exit of the node's current process as expected. */
  expectExit(node: TestNode): void {
    this.#ended_by_us.add(node.process);
  }

  /** Throws a `Violation` if a node has exited unexpectedly. */
  expectNoDeaths(): void {
    for (const node of this.nodes) {
      const death = node.incarnations.find(
        (incarnation) => !incarnation.running && !this.#ended_by_us.has(incarnation),
      );
      if (death === undefined) continue;
      throw new Violation(
        `${node.name} (pid ${death.pid}) exited unexpectedly: ${death.stderr.slice(-1_000)}`,
      );
    }
  }
}

/** A kind of fault. `run` injects and heals it, and resolves to false if it found no target or had no effect. */
export interface Fault {
  readonly kind: string;
  /** Its relative frequency. */
  readonly weight: number;
  run(world: World, random: SeededRandom): Promise<boolean>;
}

/** The maximum pause between two faults of a lane. It is as long as a fault, so that some hit a healthy cluster. */
const MAX_REST_MS = 3_000;

function draw(faults: readonly Fault[], random: SeededRandom): Fault {
  let left = random.next() * faults.reduce((sum, { weight }) => sum + weight, 0);
  for (const fault of faults) {
    left -= fault.weight;
    if (left < 0) return fault;
  }
  return random.pick(faults);
}

/** Injects faults sequentially until the fault phase ends or `enough` returns true. */
export async function lane(
  world: World,
  faults: readonly Fault[],
  random: SeededRandom,
  enough: () => boolean,
): Promise<void> {
  while (!world.over && !enough()) {
    const fault = draw(faults, random);
    if (await fault.run(world, random)) {
      world.counts.set(fault.kind, (world.counts.get(fault.kind) ?? 0) + 1);
    }
    await world.wait(random.next() * MAX_REST_MS);
  }
}
