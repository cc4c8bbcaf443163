/** Upgrades paxosd and the application as the manual says, while other faults occur. */
import { setTimeout as pause } from 'node:timers/promises';
import { eventually, PAXOSD, PROJECT, type End, type Program } from '../../../support/process.js';
import type { TestNode } from '../../../support/cluster.js';
import { must } from '../../../support/violation.js';
import { acceptDifferences } from '../../../support/versions.js';
import type { Report } from '../report.js';
import type { World } from '../nemesis.js';

const POLL_MS = 500;

/** A wait may include the rest of a period of faults. */
const WAIT = { timeout_ms: 180_000, poll_ms: POLL_MS };

/** As in `docs/deploy/paxosd@.service`. */
const STOP_TIMEOUT_MS = 120_000;

export function applicationFlags(release: number): string[] {
  return ['--app', `'${process.execPath}' '${PROJECT}dist/test/system/soak/app/slow-kvapp.js' ${release}`];
}

export class Operator {
  release = 1;
  interventions = 0;
  /** The active version and the processes that had exited, when the current rollout began. */
  #rollout: { old_version: unknown; exited: ReadonlySet<Program> } | undefined;

  constructor(
    private readonly world: World,
    private readonly report: Report,
    private readonly continuous_backup: string,
  ) {}

  /** Selects the release that the node runs from its next start on. */
  install(node: TestNode, release = this.release): void {
    node.own_flags = [...applicationFlags(release), '--backup-to', this.continuous_backup];
  }

  async upgradePaxosd(): Promise<void> {
    for (const node of await this.#leaderLast()) {
      node.script = PAXOSD;
      await this.#restart(node, this.release);
      await this.#untilReady([node]);
    }
  }

  /** With `is_installed_first`, any restart runs the new release. Otherwise only the operator's does. */
  async upgradeApplication(is_installed_first: boolean): Promise<void> {
    const { nodes } = this.world;
    const old_version = (await nodes[0]!.until('its status', () => true)).deciding;
    this.#rollout = { old_version, exited: new Set(this.#exited()) };
    this.release++;
    if (is_installed_first) for (const node of nodes) this.install(node);
    for (const node of await this.#leaderLast()) {
      await this.#restart(node, this.release);
      await this.#untilReady([node]);
    }
    const isActive = async (): Promise<true | undefined> => {
      await this.#interveneIfBlocked();
      return (await this.#hasCutOver()) || undefined;
    };
    await eventually('the cutover', isActive, WAIT);
    this.#rollout = undefined;
  }

  /** Stops all nodes at once in an orderly way, which commits their databases. */
  async stopAll(): Promise<void> {
    const stop = async (node: TestNode): Promise<void> => {
      const { code } = await this.#stop(node);
      must(code === 0, `the stop of ${node.name} has failed with the exit code ${code}`);
    };
    await Promise.all(this.world.nodes.map(stop));
  }

  untilHealthy(): Promise<void> {
    return this.#untilReady(this.world.nodes);
  }

  async #untilReady(nodes: readonly TestNode[]): Promise<void> {
    let responses: { status: number }[] = [];
    const areReady = async (): Promise<true | undefined> => {
      await this.#interveneIfBlocked();
      responses = await Promise.all(nodes.map((node) => node.request('/readyz')));
      return responses.every(({ status }) => status === 200) || undefined;
    };
    await eventually('readiness', areReady, { ...WAIT, seen: () => responses });
  }

  /** Handles the wait that the fault model permits: a crash has left no node with the active version. */
  async #interveneIfBlocked(): Promise<void> {
    const { nodes } = this.world;
    // Each release responds with its own number.
    if (await acceptDifferences(nodes)) return;
    const statuses = await Promise.all(nodes.map((node) => node.status()));
    if (
      !statuses.every((status) => status?.rollout?.state === 'blocked' && !status.rollout.awaits_acceptance)
    ) {
      return;
    }
    const { reason } = statuses[0]!.rollout!;
    must(await this.#hasCrashedInRollout(), `all nodes are blocked without a crash: ${reason}`);
    this.report.print(`the operator starts one node with the old release: ${reason}`);
    this.interventions++;
    await this.#restart(nodes[0]!, this.release - 1);
    const hasCutOver = async (): Promise<true | undefined> => {
      await acceptDifferences(nodes);
      return (await this.#hasCutOver()) || undefined;
    };
    await eventually('the cutover', hasCutOver, WAIT);
    await this.#restart(nodes[0]!, this.release);
  }

  async #hasCrashedInRollout(): Promise<boolean> {
    const exited = this.#exited().filter((program) => this.#rollout?.exited.has(program) === false);
    const ends = await Promise.all(exited.map(({ ended }) => ended));
    return ends.some(({ code }) => code !== 0);
  }

  async #hasCutOver(): Promise<boolean> {
    const statuses = await Promise.all(this.world.nodes.map((node) => node.status()));
    return statuses.every((status) => status !== undefined && status.deciding !== this.#rollout?.old_version);
  }

  #exited(): Program[] {
    return this.world.nodes.flatMap(({ incarnations }) => incarnations.filter(({ running }) => !running));
  }

  async #leaderLast(): Promise<TestNode[]> {
    const leader = await this.world.leader();
    return this.world.nodes.toSorted((a, b) => Number(a === leader) - Number(b === leader));
  }

  async #stop(node: TestNode): Promise<End> {
    this.world.expectExit(node);
    node.process.signal('SIGTERM');
    return node.process.over(`the exit of ${node.name}`, STOP_TIMEOUT_MS);
  }

  async #restart(node: TestNode, release: number): Promise<void> {
    const restart = async (): Promise<void> => {
      await this.#stop(node);
      this.install(node, release);
      await node.start();
    };
    while (!(await this.world.hold([node], restart))) await pause(POLL_MS);
  }
}
