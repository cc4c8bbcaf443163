import { join } from 'node:path';
import { freePorts, LOOPBACK } from '../../../support/cluster-ports.js';
import { LOCAL_HOST, NodeHost, type HttpResponse } from '../../../support/node-host.js';
import { poll } from '../../../support/process.js';
import { Violation } from '../../../support/violation.js';
import type { Build } from './builds.js';
import { REQUEST_TIMEOUT_MS, TRANSITION_TIMEOUT_MS } from './timeouts.js';
import { within } from './violation.js';
import { Volume } from './volume.js';

/** Flags of `paxosd start` with their values. An undefined value omits the flag. */
export type Flags = Readonly<Record<string, string | readonly string[] | true | undefined>>;

interface Ports {
  node: number;
  readonly http: number;
  readonly proxy: number;
  readonly program: number;
}

/** A simulated machine: two volumes, four loopback ports and at most one running node. */
export class Machine extends NodeHost {
  /** Holds the data directory. */
  readonly node_volume: Volume;
  /** Holds the program's database. */
  readonly program_volume: Volume;
  data_dir: string;
  /** Replaces flags of the deployment at every start. */
  overrides: Flags = {};
  /** The response to the last HTTP write, for the failure report. */
  last_write: HttpResponse | undefined;

  private constructor(
    name: string,
    readonly directory: string,
    readonly ports: Ports,
    public build: Build,
    can_mount: boolean,
  ) {
    super(name, LOCAL_HOST, String(ports.http), REQUEST_TIMEOUT_MS);
    this.node_volume = new Volume(join(directory, 'node'), can_mount);
    this.program_volume = new Volume(join(directory, 'program'), can_mount);
    this.data_dir = join(this.node_volume.path, 'data');
  }

  static async create(name: string, root: string, build: Build, can_mount: boolean): Promise<Machine> {
    const [node, status, proxy, program] = (await freePorts(4)) as [number, number, number, number];
    return new Machine(name, join(root, name), { node, http: status, proxy, program }, build, can_mount);
  }

  get address(): string {
    return `${LOOPBACK}:${this.ports.node}`;
  }

  get database(): string {
    return join(this.program_volume.path, 'data.db');
  }

  get key_file(): string {
    return join(this.directory, 'cluster.key');
  }

  /** Selects an unused data directory, as after the replacement of a disk. */
  useNewDataDirectory(): void {
    this.data_dir += '-new';
  }

  /** Starts the node and waits until it serves HTTP, waits for its peers or has exited. */
  async launch(flags: Flags): Promise<void> {
    const args = Object.entries({ ...flags, ...this.overrides }).flatMap(([flag, value]) =>
      value === undefined ? [] : value === true ? [flag] : [value].flat().flatMap((one) => [flag, one]),
    );
    const node = this.spawn(this.build.paxosd('start', ...args), { cwd: this.directory });
    await within(
      'procedure',
      `${this.name} neither serves HTTP nor exits`,
      async () =>
        !node.running ||
        node.stderr.includes('auto-init-waits') ||
        (await this.request('/healthz')).status !== 0,
    );
    if (!node.running && (await node.ended).code === 0) {
      throw new Violation('procedure', `${this.name} refused to start, but with exit code 0`);
    }
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (this.running) this.process.signal(signal);
    if ((await poll(() => !this.running, TRANSITION_TIMEOUT_MS)) === undefined) {
      throw new Violation('procedure', `${this.name} does not exit on ${signal}`);
    }
  }

  async isReady(): Promise<boolean> {
    return this.running && (await this.passes('/readyz'));
  }
}

export function names(machines: readonly Machine[]): string {
  return machines.map(({ name }) => name).join(', ');
}
