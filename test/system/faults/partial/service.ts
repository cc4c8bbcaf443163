/** A cluster under load with the default timeouts, in each mode of the matrix. */
import { randomBytes } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { join } from 'node:path';
import type { ClusterView } from '../../../../src/server/monitoring/cluster-view.js';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { testToken } from '../../../support/keyed.js';
import type { FaultProxy } from '../../../support/fault-proxy.js';
import { Minio, S3_ENV } from '../../../support/minio.js';
import type { HttpResponse } from '../../../support/node-host.js';
import { eventually } from '../../../support/process.js';
import { connectStore, TIEBREAKER_FLAGS } from '../pair/store.js';
import { expectLinearizable } from '../support/history.js';
import { load, type Load } from '../support/load.js';
import type { Network } from '../support/namespaces.js';
import { ProgramCluster, type RegistersMachine } from '../support/program-cluster.js';
import type { World } from '../support/rows.js';
import { moveToOwnVolume } from './machine.js';
import { deep } from '../../../support/depth.js';
import { SEGMENT_BYTES } from '../../../../src/journal/segment.js';

/** The modes in which every fault is tested. A pair runs with `--keep DIR`. */
export const MODES = ['--keep DIR', '--app', 'pair'] as const;
export type Mode = (typeof MODES)[number];

/** Another build whose outages are to be measured. */
export const CHECKOUT = process.env['FAULTS_CHECKOUT'];

const LOAD = deep({ clients: 2, pace_ms: 100 }, { clients: 8, pace_ms: 0, put_share: 0.9 });

/** A slower response does not count as service. */
const RESPONSE_MS = 2_000;
const SLOW_RESPONSE_MS = 30_000;
const ATTEMPT_INTERVAL_MS = 500;

export class Service {
  work!: Load;
  /** Set while a disk that every write needs is slow. */
  is_slow = false;
  readonly stores = new Map<TestNode, FaultProxy>();
  #program: ProgramCluster | undefined;
  readonly #cleanups: (() => unknown)[] = [];

  private constructor(
    readonly mode: Mode,
    readonly all: Cluster,
    readonly network: Network,
  ) {}

  static async create({ start }: World, mode: Mode): Promise<Service> {
    const options = {
      '--keep DIR': { nodes: 3 },
      '--app': { nodes: 3, app: 'kvapp', flags: ['--http-requests'] },
      pair: { nodes: 2, flags: TIEBREAKER_FLAGS, env: S3_ENV },
    }[mode];
    const { all, network } = await start({
      ...options,
      starting: [],
      default_times: true,
      segment_bytes: SEGMENT_BYTES,
    });
    if (CHECKOUT !== undefined) {
      for (const node of all.nodes) node.script = join(CHECKOUT, 'dist/src/cli/paxosd.js');
    }
    return new Service(mode, all, network);
  }

  async start(needs_volumes: boolean): Promise<void> {
    const { all, mode } = this;
    if (mode !== '--app') {
      this.#program = await ProgramCluster.install(all);
    }
    if (mode === 'pair') {
      const minio = await Minio.start();
      this.#cleanups.push(() => minio.stop());
      for (const node of all.nodes) this.stores.set(node, await connectStore(all, node, minio));
    }
    for (const node of needs_volumes ? all.nodes : []) {
      const directories = [node, this.machineOf(node)].flatMap((one) => one?.directory ?? []);
      this.#cleanups.push(moveToOwnVolume(directories));
    }
    await this.startStoppedNodes();
    await this.untilServed(all.nodes);
    this.work = this.#program?.load(LOAD) ?? load(all, LOAD);
    await this.work.more(10);
  }

  /** Does what a service manager would do. */
  async startStoppedNodes(): Promise<void> {
    const stopped = this.all.nodes.filter(({ running }) => !running);
    await Promise.all(stopped.map((node) => (this.machineOf(node) ?? node).start()));
  }

  async stop(): Promise<void> {
    await this.all.release({ keeping_files: true });
    for (const cleanup of this.#cleanups) await cleanup();
  }

  machineOf(node: TestNode): RegistersMachine | undefined {
    return this.#program?.machines.find((machine) => machine.node === node);
  }

  /** The port on which a node accepts `POST /requests`. */
  portOf(node: TestNode): number {
    return this.machineOf(node)?.proxy_port ?? Number(node.http_port);
  }

  request(node: TestNode, request: object): Promise<HttpResponse> {
    return node.request('/requests', {
      token: testToken(),
      port: this.portOf(node),
      body: JSON.stringify(request),
      timeout_ms: this.is_slow ? SLOW_RESPONSE_MS : RESPONSE_MS,
    });
  }

  /** Its value is too large for a datagram even if it is compressed. */
  async writesLargeValue(node: TestNode): Promise<boolean> {
    const value = randomBytes(90_000).toString('base64');
    return (await this.request(node, { op: 'put', key: 'large', value })).status === 200;
  }

  async untilServed(nodes: readonly TestNode[]): Promise<void> {
    for (const node of nodes) {
      const poll = async (): Promise<true | undefined> => (await this.writesLargeValue(node)) || undefined;
      await eventually(`a write through ${node.name}`, poll, { poll_ms: ATTEMPT_INTERVAL_MS });
    }
  }

  /**
   * Starts a large write through one of the nodes twice a second for `duration_ms`. Returns the time from which all
   * of them succeeded, or Infinity if one of the last did not.
   */
  async measureOutage(nodes: readonly TestNode[], duration_ms: number): Promise<number> {
    const began_ms = performance.now();
    const attempts: Promise<number | undefined>[] = [];
    while (performance.now() - began_ms < duration_ms) {
      const written = this.writesLargeValue(nodes[attempts.length % nodes.length]!);
      attempts.push(written.then((ok) => (ok ? Math.round(performance.now() - began_ms) : undefined)));
      await pause(ATTEMPT_INTERVAL_MS);
    }
    const results = await Promise.all(attempts);
    const served = results.slice(results.lastIndexOf(undefined) + 1);
    return served.length < 2 * nodes.length ? Infinity : served[0]!;
  }

  untilView(
    node: TestNode,
    description: string,
    holds: (view: ClusterView) => boolean,
  ): Promise<ClusterView> {
    let view: ClusterView | undefined;
    const poll = async (): Promise<ClusterView | undefined> => {
      const { status, body } = await node.request('/cluster', { token: testToken() });
      view = status === 200 ? (JSON.parse(body) as ClusterView) : undefined;
      return view !== undefined && holds(view) ? view : undefined;
    };
    return eventually(description, poll, { poll_ms: 250, seen: () => [view?.may_fail, view?.troubles] });
  }

  async expectNothingLost(): Promise<void> {
    if (this.#program !== undefined) return this.#program.expectConsistent(this.work);
    await this.work.more(1);
    await this.work.stop();
    await this.work.readAll();
    await expectLinearizable(this.work.history);
  }
}
