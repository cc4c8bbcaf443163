/** The machines on which a procedure runs, with the actions of their operator and of their clients. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { requestMembers } from '../../../../src/cli/commands/members-request.js';
import type { MemberList } from '../../../../src/cluster/members/member-list.js';
import type { Cluster, TestNode } from '../../../support/cluster.js';
import { FilesMachine, type Listing } from '../../../support/files-service.js';
import { http } from '../../../support/node-host.js';
import { eventually, PROJECT, WAIT_TIMEOUT_MS, type Program } from '../../../support/process.js';
import { byRole, type Machines } from '../../../support/program-machine.js';
import { Oracle, type Uploads } from './oracle.js';

/** `--allow-remote-members` admits a node with `--join`, as the cluster key of the guides does. */
const COMMON_FLAGS = ['--front-mode', 'http', '--allow-remote-members'];

/** Each poll costs a node several milliseconds. */
const POLL = { poll_ms: 100 };

export type Client = Pick<FilesMachine, 'upload'>;

export class Site implements Client {
  readonly oracle = new Oracle();
  /** A directory for exports, backups and restored files. */
  readonly output: string;
  /** The flags of all nodes at their next start. */
  flags: readonly string[] = [];
  readonly #own_flags = new Map<TestNode, readonly string[]>();
  readonly #stopping = new Set<TestNode>();
  #requests = 0;

  constructor(
    readonly cluster: Cluster,
    /** The machines of the current members. */
    public machines: FilesMachine[],
    /** The URL of a bucket, if the site is a pair with a tiebreaker. */
    readonly bucket: string | undefined,
  ) {
    this.output = join(cluster.directory, 'output');
    mkdirSync(this.output);
  }

  get running(): FilesMachine[] {
    return this.machines.filter(({ node }) => node.running);
  }

  /** Sets the further flags of one node, for all later starts. */
  configure({ node }: FilesMachine, ...flags: readonly string[]): void {
    this.#own_flags.set(node, flags);
  }

  hasFlag({ node }: FilesMachine, flag: string): boolean {
    return this.#own_flags.get(node)?.includes(flag) === true;
  }

  /** Writes the file for `--config`, and returns its path. */
  config({ node, directory }: FilesMachine): string {
    const path = join(directory, 'notes.yaml');
    writeFileSync(path, `listen: ${node.name}\ndata-dir: ${node.directory}\n`);
    return path;
  }

  /** Spawns a node without waiting. */
  launch(machine: FilesMachine): Program {
    const tiebreaker = this.bucket === undefined ? [] : ['--tiebreaker', this.bucket, '--readmit-ms', '1'];
    const own = this.#own_flags.get(machine.node) ?? [];
    const flags = [...COMMON_FLAGS, ...tiebreaker, ...this.flags, ...own];
    return machine.node.launch(...machine.flags(`${machine.path}/`), ...flags);
  }

  /** Starts those of `machines` that are stopped, and waits until they listen. */
  async start(machines: readonly FilesMachine[] = this.machines): Promise<void> {
    for (const machine of machines) if (!machine.node.running) this.launch(machine);
    await Promise.all(machines.map(({ node }) => node.process.logged('started')));
  }

  /** Sends SIGTERM and waits for the exit, as `systemctl stop` does. */
  async stop({ node }: FilesMachine): Promise<void> {
    this.#stopping.add(node);
    node.process.signal('SIGTERM');
    await node.process.over(`the shutdown of ${node.name}`);
    this.#stopping.delete(node);
  }

  async kill(machines: readonly FilesMachine[] = this.running): Promise<void> {
    await Promise.all(machines.map(({ node }) => node.kill()));
  }

  /** Kills all running nodes at once, and starts them again. */
  async crash(): Promise<void> {
    const { running } = this;
    await this.kill(running);
    await this.start(running);
  }

  /** Deletes a stopped machine's replicated directory and the state beside it. */
  deleteFiles({ path }: FilesMachine): void {
    for (const one of [path, `${path}.paxosd`]) rmSync(one, { recursive: true, force: true, maxRetries: 5 });
  }

  /** The primary, and then the other machines. */
  roles(): Promise<Machines<FilesMachine>> {
    return byRole(this.machines);
  }

  async leader(): Promise<FilesMachine> {
    const leader = await this.cluster.leader(this.running.map(({ node }) => node));
    return this.machines.find(({ node }) => node === leader)!;
  }

  async memberId(machine: FilesMachine): Promise<string> {
    const { self } = await eventually('the member list', () => membersAt(machine), POLL);
    return String(self);
  }

  async untilReady(): Promise<void> {
    for (const { node } of this.machines) {
      await eventually(
        `/readyz at ${node.name}`,
        async () => (await node.passes('/readyz')) || undefined,
        POLL,
      );
    }
  }

  /** Waits until every node is ready, and the cluster tolerates a failure if its size allows that. */
  async untilHealthy(): Promise<void> {
    const tolerated = this.machines.length > 2 || this.bucket !== undefined ? 1 : 0;
    await this.untilReady();
    for (const machine of this.machines) {
      let list: MemberList | undefined;
      const isHealthy = async (): Promise<true | undefined> => {
        list = await membersAt(machine);
        return (list?.change === null && list.may_fail >= tolerated) || undefined;
      };
      await eventually(`a healthy cluster at ${machine.node.name}`, isHealthy, { ...POLL, seen: () => list });
    }
  }

  /** Uploads through each proxy in turn. Like a load balancer, it avoids a stopping node unless that is the last. */
  async upload(acknowledged: Uploads): Promise<void> {
    const { running } = this;
    const staying = running.filter(({ node }) => !this.#stopping.has(node));
    const machines = staying.length > 0 ? staying : running;
    if (machines.length === 0) throw new Error('no node is running');
    this.#requests++;
    await machines[this.#requests % machines.length]!.upload(acknowledged);
  }

  /** Uploads two files through the proxies. Returns a commit index that includes all acknowledged writes. */
  async write(): Promise<number> {
    await this.#uploadTwice(this);
    const uploads = this.oracle.now();
    const entry = await eventually('the commit index', async () => {
      const statuses = await Promise.all(this.running.map(({ node }) => node.status()));
      // The node of the primary knows of every commit before its client does.
      const has_primary = statuses.some((status) => status && status.kept?.runs_on === status.address);
      return has_primary ? Math.max(...statuses.map((status) => status?.entries.chosen ?? 0)) : undefined;
    });
    this.oracle.mark(entry, uploads);
    return entry;
  }

  /** Uploads two files to a program that runs without paxosd. */
  writeDirectly(machine: FilesMachine): Promise<void> {
    return this.#uploadTwice(withoutProxy(machine));
  }

  async #uploadTwice(client: Client): Promise<void> {
    const attempt = (): Promise<true | undefined> =>
      client.upload(this.oracle.acknowledged).then(
        () => true,
        () => undefined,
      );
    await eventually('an upload', attempt, POLL);
    await eventually('a second upload', attempt, POLL);
  }

  /** The uploads that the program lists, through the proxy of `machine`. */
  async read(machine: FilesMachine = this.running[0]!): Promise<Uploads> {
    let last: unknown;
    const get = async (): Promise<Uploads | undefined> => {
      const { status, body } = await http(machine.url);
      last = body;
      return status === 200 ? (JSON.parse(body) as Listing).uploads : undefined;
    };
    return eventually(`a response from ${machine.url}`, get, { ...POLL, seen: () => last });
  }

  /** Runs the program without paxosd. On SIGTERM it closes its port, and completes its requests until SIGKILL. */
  runProgram({ port, path }: FilesMachine): Program {
    const script = `${PROJECT}test/system/procedures/harness/draining_server.py`;
    return this.cluster.run('the program', ['python3', script, `${port}`, path]);
  }

  /** Those of `uploads` that are intact in `before-N` on some machine. */
  setAside(uploads: Uploads): Uploads {
    const states = this.machines.map(({ path }) => `${path}.paxosd`).filter((path) => existsSync(path));
    const files = states.flatMap((state) =>
      readdirSync(state)
        .filter((name) => name.startsWith('before-'))
        .flatMap((name) => pathsBelow(join(state, name))),
    );
    const intact = files.filter(
      (path) => basename(path) in uploads && uploads[basename(path)] === digestOf(path),
    );
    return Object.fromEntries(intact.map((path) => [basename(path), digestOf(path)]));
  }
}

/** The same machine for a client that connects to the program's own port. */
export function withoutProxy({ node, directory, port }: FilesMachine): FilesMachine {
  return new FilesMachine({ node, directory, port, proxy_port: port });
}

/** Empty if a directory disappears during the search. */
export function pathsBelow(top: string): string[] {
  try {
    return readdirSync(top, { recursive: true, encoding: 'utf8' }).map((name) => join(top, name));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

export function digestOf(path: string): string | null {
  return existsSync(path) ? createHash('sha1').update(readFileSync(path)).digest('hex') : null;
}

async function membersAt({ node }: FilesMachine): Promise<MemberList | undefined> {
  const response = await requestMembers({ address: node.address, port: node.port }, 'list', WAIT_TIMEOUT_MS);
  return response.ok ? (JSON.parse(response.value) as MemberList) : undefined;
}
