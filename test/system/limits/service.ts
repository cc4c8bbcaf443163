/** A cluster of three measured nodes with the default timeouts and limits, and a client that every row must serve. */
import { expect } from 'chai';
import type { Client } from '../../../clients/typescript/index.js';
import { SEGMENT_BYTES } from '../../../src/journal/segment.js';
import type { Cluster, ClusterOptions, TestNode } from '../../support/cluster.js';
import { PROJECT } from '../../support/process.js';
import type { RawClient } from '../../support/process-wire.js';
import { ProgramMachine, servingMachine, startAll } from '../../support/program-machine.js';
import { HttpConnection, httpRequest } from './http-connection.js';
import type { Reading } from './probe-preload.js';
import { finalReading, probeEnvironment, takeReading } from './probe.js';

const DIRECTORY = `${PROJECT}dist/test/system/limits/`;

const APP_FLAGS = [
  '--app',
  `'${process.execPath}' '${DIRECTORY}app.js'`,
  '--app-on',
  'all',
  '--http-requests',
];

/** A stopping node saves a snapshot, which may have 250,000 actions. */
const STOP_TIMEOUT_MS = 180_000;

/** A program is named by the mode of its proxy. */
export type Consumer = 'app' | 'http' | 'tcp';

/** The readings of all nodes during one part of a row. */
export interface Phase {
  readonly name: string;
  readonly readings: readonly Reading[];
}

class Machine extends ProgramMachine {
  get command(): string[] {
    return [process.execPath, `${DIRECTORY}program.js`, String(this.port)];
  }
}

export class Service {
  readonly phases: Phase[] = [];
  /** The number of elections that the row has caused on purpose. */
  expected_elections = 0;
  /** The first leader, to which `http` connects. */
  http_node: TestNode;
  #leader: TestNode;
  /** The leader's HTTP port, or its proxy if it runs a program. */
  #http_port = 0;
  #initial_elections = 0;
  #bystander: Client | HttpConnection | undefined;
  readonly #connections: HttpConnection[] = [];

  private constructor(
    readonly cluster: Cluster,
    private readonly probe_directory: string,
  ) {
    this.#leader = cluster.nodes[0]!;
    this.http_node = this.#leader;
  }

  static async start(
    create: (options: ClusterOptions) => Promise<Cluster>,
    consumer: Consumer,
    probe_directory: string,
  ): Promise<Service> {
    const cluster = await create({
      nodes: 3,
      starting: [],
      default_times: true,
      segment_bytes: SEGMENT_BYTES,
      flags: consumer === 'app' ? APP_FLAGS : [],
      env: probeEnvironment(probe_directory),
    });
    const service = new Service(cluster, probe_directory);
    if (consumer === 'app') await service.#startApp();
    else await service.#startProgram(consumer);
    await service.#read();
    service.#initial_elections = service.elections;
    return service;
  }

  async #startApp(): Promise<void> {
    await this.cluster.start();
    this.#bystander = this.cluster.client();
    await this.expectServing();
    this.http_node = this.leader;
    this.#http_port = Number(this.leader.http_port);
  }

  async #startProgram(mode: string): Promise<void> {
    const machines = await Machine.on(this.cluster);
    await startAll(machines, '--front-mode', mode);
    for (const machine of machines) await machine.untilReady();
    const primary = await servingMachine(machines);
    this.http_node = primary.node;
    this.#http_port = primary.proxy_port;
    this.#bystander = await this.http();
    await this.expectServing();
  }

  /** The leader when `expectServing` last returned. */
  get leader(): TestNode {
    return this.#leader;
  }

  /** The number of elections since the service first responded. */
  get elections(): number {
    const programs = this.cluster.nodes.flatMap(({ incarnations }) => incarnations);
    return programs.flatMap((program) => program.log('leading')).length - this.#initial_elections;
  }

  /** Checks that a client which connected before the row began is served. */
  async expectServing(): Promise<void> {
    const bystander = this.#bystander;
    if (bystander instanceof HttpConnection) expect(await bystander.exchange(httpRequest('/'))).to.eql([200]);
    else expect((await bystander?.request('bystander'))?.value).to.equal('ok');
    this.#leader = await this.cluster.leader();
  }

  /** Checks that the same client can read, which is possible even while writes are refused. */
  async expectReading(): Promise<void> {
    if (this.#bystander instanceof HttpConnection) return this.expectServing();
    expect(Number((await this.#bystander?.read('writes'))?.value)).to.be.above(0);
  }

  /** Opens a session at the leader. */
  async session(): Promise<RawClient> {
    const raw = await this.cluster.connect(this.leader);
    expect(await raw.hello()).to.include({ type: 10 });
    return raw;
  }

  /** Connects to the leader's HTTP port, or to its proxy. */
  async http(): Promise<HttpConnection> {
    const connection = await HttpConnection.open(this.http_node.address, this.#http_port);
    this.#connections.push(connection);
    return connection;
  }

  /** Records what the running nodes have used since the previous phase. */
  async endPhase(name: string): Promise<void> {
    this.phases.push({ name, readings: await this.#read() });
  }

  #read(nodes = this.cluster.running): Promise<Reading[]> {
    return Promise.all(nodes.map((node) => takeReading(this.probe_directory, node.process)));
  }

  /** Starts the stopped nodes. Their ticks count once they listen, because no peer waits for them before. */
  async startNodes(...flags: readonly string[]): Promise<void> {
    const stopped = this.cluster.nodes.filter(({ running }) => !running);
    await Promise.all(
      stopped.map(async (node) => {
        await node.start(...flags);
        await this.#read([node]);
      }),
    );
  }

  /** Stops all nodes in an orderly way, as a phase of its own. */
  async stopNodes(): Promise<void> {
    const programs = this.cluster.running.map((node) => node.process);
    for (const program of programs) program.signal('SIGTERM');
    const ends = await Promise.all(programs.map((program) => program.over('its stop', STOP_TIMEOUT_MS)));
    expect(ends.map(({ code }) => code)).to.eql(programs.map(() => 0));
    const readings = programs.map((program) => finalReading(this.probe_directory, program));
    this.phases.push({ name: 'stop', readings });
  }

  async close(): Promise<void> {
    for (const { socket } of this.#connections) socket.destroy();
    await this.cluster.release();
  }
}
