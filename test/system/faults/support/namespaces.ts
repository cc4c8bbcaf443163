import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import type { Host } from '../../../support/node-host.js';
import { isOnPath, Program, PROJECT } from '../../../support/process.js';
import { firewallProgram, fragmentProgram, lossProgram, type Loss, type Traffic } from './link-filter.js';

const run = promisify(execFile);

/**
 * These addresses exist only in the namespaces. The first belongs to the test process, which node partitions do not
 * affect.
 */
const SUBNET = '10.77.0.';
export const OUTSIDE_ADDRESS = `${SUBNET}1`;
const FIRST_HOST = 10;
const BRIDGE = 'br0';
const OUTSIDE_PORT = 'outside';

const WIRE = `${PROJECT}test/system/faults/support/wire.py`;

/** The timeout of each `ip` and `tc` command. */
const IP_TIMEOUT_MS = 10_000;

/** Run a program in new network and PID namespaces, so that its descendants exit with it. */
const UNSHARE_FLAGS = ['--net', '--pid', '--fork', '--kill-child', '--mount-proc'];

/** Tests the kernel features that `Network` uses. */
const PROBE = [
  'ip link set lo up',
  `ip link add ${BRIDGE} type bridge`,
  'ip link add p0 type veth peer name eth0',
  'tc qdisc add dev p0 clsact',
  `tc filter replace dev p0 ingress pref 1 handle 1 bpf da bytecode '${lossProgram('source', [{ address: OUTSIDE_ADDRESS, chance: 0.5 }])}'`,
].join(' && ');

/** The `unshare` prefix that runs a program as root in new namespaces. */
export function unshareCommand(): [program: string, ...words: string[]] {
  return ['unshare', ...(process.getuid?.() === 0 ? [] : ['--map-root-user']), ...UNSHARE_FLAGS];
}

/** Returns the reason why network namespaces are unavailable, or undefined if they work. */
export function whyNoNamespaces(): string | undefined {
  const missing = ['unshare', 'nsenter', 'ip', 'tc'].find((program) => !isOnPath(program));
  if (missing !== undefined) return `no ${missing}`;
  const [file, ...args] = unshareCommand();
  const { status, stderr } = spawnSync(file, [...args, 'sh', '-c', PROBE], {
    encoding: 'utf8',
    timeout: IP_TIMEOUT_MS,
  });
  return status === 0 ? undefined : `no network namespaces: ${stderr.trim().split('\n')[0]}`;
}

/** The faults that `wire.py` injects into traffic between hosts. */
export interface WireFaults {
  /** The probability that a frame is dropped. */
  readonly loss?: number;
  /** The probability that a frame is duplicated. */
  readonly doubling?: number;
  /** The maximum random delay, which reorders frames. */
  readonly delay_ms?: number;
  /** The probability that a datagram is accompanied by a replay of any earlier one. */
  readonly replaying?: number;
  /** One heartbeat on any link is dropped per interval. */
  readonly lost_heartbeat_ms?: number;
}

/** An endpoint: the index of a host, or the test process. */
export type End = number | 'outside';

/**
 * Hosts with one network namespace each, connected by a bridge. The calling process must have its own namespace,
 * because nothing is cleaned up until it exits.
 */
export class Network {
  readonly hosts: readonly Host[];
  readonly #processes: readonly Program[];
  readonly #losses = new Map<string, number>();
  #wire: Program | undefined;

  private constructor(processes: readonly Program[]) {
    this.#processes = processes;
    this.hosts = processes.map((namespaceProcess, i) => ({
      address: addressOf(i),
      within: ['nsenter', `--net=/proc/${namespaceProcess.pid}/ns/net`, '--'],
    }));
  }

  static async create(count: number): Promise<Network> {
    await ip('link set lo up', `link add ${BRIDGE} type bridge`, `link set ${BRIDGE} up`);
    await ip(`addr add ${OUTSIDE_ADDRESS}/24 dev ${BRIDGE}`);
    const indices = Array.from({ length: count }, (_, i) => i);
    const network = new Network(await Promise.all(indices.map((i) => namespaceProcess(i))));
    for (const i of indices) await network.#join(i);
    return network;
  }

  /** Drops all packets from any of `from` to any of `to`. */
  async cut(from: readonly End[], to: readonly End[]): Promise<void> {
    for (const a of from) for (const b of to) if (a !== b) this.#losses.set(`${a}>${b}`, 1);
    await this.#apply(this.#indices());
  }

  /** Drops all packets between the groups in both directions. Unlisted endpoints are unaffected. */
  async partition(...groups: readonly (readonly End[])[]): Promise<void> {
    for (const group of groups) {
      for (const other of groups) {
        if (group !== other) for (const a of group) for (const b of other) this.#losses.set(`${a}>${b}`, 1);
      }
    }
    await this.#apply(this.#indices());
  }

  /** Drops a share of the packets between a host and the other hosts, in both directions. */
  async lose(host: number, chance: number): Promise<void> {
    for (const other of this.#indices().filter((one) => one !== host)) {
      this.#losses.set(`${host}>${other}`, chance).set(`${other}>${host}`, chance);
    }
    await this.#apply(this.#indices());
  }

  /** Limits the rate of a host's link, with a queue of 100 ms. Resolves to the function that ends the limit. */
  async throttle(
    host: number,
    direction: 'incoming' | 'outgoing',
    mbit: number,
  ): Promise<() => Promise<void>> {
    const device = direction === 'incoming' ? portOf(host) : 'eth0';
    const within = direction === 'incoming' ? [] : this.hosts[host]!.within;
    const shape = ['tbf', 'rate', `${mbit}mbit`, 'burst', '16k', 'latency', '100ms'];
    await tc(['qdisc', 'add', 'dev', device, 'root', ...shape], within);
    return () => tc(['qdisc', 'del', 'dev', device, 'root'], within);
  }

  /** Removes all packet loss and partitions. */
  async heal(): Promise<void> {
    this.#losses.clear();
    await this.#apply(this.#indices());
  }

  /** Drops all IP fragments until the next change of the loss rates. */
  async loseFragments(): Promise<void> {
    await Promise.all(this.#indices().map((host) => filter(portOf(host), 'ingress', fragmentProgram())));
  }

  /** Drops one kind of traffic between a host and the other hosts, until the next change of the loss rates. */
  async firewall(host: number, direction: 'incoming' | 'outgoing', traffic: Traffic): Promise<void> {
    await filter(
      portOf(host),
      direction === 'incoming' ? 'egress' : 'ingress',
      firewallProgram(traffic, OUTSIDE_ADDRESS),
    );
  }

  /** Drops one kind of traffic within a host. Resolves to the function that ends the fault. */
  async firewallLoopback(host: number, traffic: Traffic): Promise<() => Promise<void>> {
    const { within } = this.hosts[host]!;
    await tc(['qdisc', 'add', 'dev', 'lo', 'clsact'], within);
    await filter('lo', 'ingress', firewallProgram(traffic, OUTSIDE_ADDRESS), within);
    return () => tc(['qdisc', 'del', 'dev', 'lo', 'clsact'], within);
  }

  /** Connects or disconnects a host at the bridge. */
  async plug(host: number, state: 'up' | 'down'): Promise<void> {
    await ip(`link set ${portOf(host)} ${state}`);
  }

  /** Flushes a host's ARP cache, whose entries would otherwise expire after about 30 seconds without traffic. */
  async flushArpCache(host: number): Promise<void> {
    await this.#within(host, 'neigh flush dev eth0');
  }

  /** Sets the state of a host's interface. While it is down, the host has no routes. */
  async setInterface(host: number, state: 'up' | 'down'): Promise<void> {
    await this.#within(host, `link set eth0 ${state}`);
  }

  /** Removes or restores a host's address. */
  async setAddress(host: number, action: 'add' | 'del'): Promise<void> {
    await this.#within(host, `addr ${action} ${addressOf(host)}/24 dev eth0`);
  }

  /** Sets the MTU of a host's interface and, with `both`, of its bridge port. */
  async setMtu(host: number, max_bytes: number, { both }: { both: boolean }): Promise<void> {
    await this.#within(host, `link set eth0 mtu ${max_bytes}`);
    if (both) await ip(`link set ${portOf(host)} mtu ${max_bytes}`);
  }

  /** Replaces the bridge with `wire.py`, which injects the faults and prints each dropped heartbeat. */
  async useFaultyRelay(faults: WireFaults): Promise<Program> {
    if (this.#wire === undefined) {
      await ip(`link add ${OUTSIDE_PORT} type veth peer name ${OUTSIDE_PORT}-bridge`);
      await ip(`link set ${OUTSIDE_PORT}-bridge master ${BRIDGE} up`, `link set ${OUTSIDE_PORT} up`);
      for (const i of this.#indices()) await ip(`link set ${portOf(i)} nomaster`);
    }
    await this.#wire?.end();
    const ports = [OUTSIDE_PORT, ...this.#indices().map(portOf)];
    const wire = new Program('wire', ['python3', WIRE, JSON.stringify(faults), ...ports]);
    this.#wire = wire;
    await wire.until('its readiness', () => (wire.stdout.includes('ready') ? true : undefined));
    return wire;
  }

  /** Moves a network device of the calling process into a host. */
  async moveDevice(device: string, host: number): Promise<void> {
    await ip(`link set ${device} netns ${this.#processes[host]!.pid}`);
  }

  async #join(host: number): Promise<void> {
    const port = portOf(host);
    await ip(`link add ${port} type veth peer name eth0 netns ${this.#processes[host]!.pid}`);
    await ip(`link set ${port} master ${BRIDGE} up`);
    await this.#within(host, 'link set lo up');
    await this.#within(host, `addr add ${addressOf(host)}/24 dev eth0`);
    await this.#within(host, 'link set eth0 up');
    await tc(['qdisc', 'add', 'dev', port, 'clsact']);
  }

  #indices(): number[] {
    return this.hosts.map((_, i) => i);
  }

  /** Installs the loss filters on the ports of these hosts. */
  async #apply(hosts: readonly End[]): Promise<void> {
    await Promise.all(
      hosts.map(async (host) => {
        if (host === 'outside') return;
        // A host's traffic is filtered at ingress. Only traffic from the test process is filtered at egress.
        const sent = [...this.#indices(), 'outside' as const].flatMap((to) => this.#loss(host, to, to));
        await filter(portOf(host), 'ingress', lossProgram('destination', sent));
        const received = this.#loss('outside', host, 'outside');
        await filter(portOf(host), 'egress', lossProgram('source', received));
      }),
    );
  }

  #loss(from: End, to: End, named: End): Loss[] {
    const chance = this.#losses.get(`${from}>${to}`);
    return chance === undefined ? [] : [{ address: addressOf(named), chance }];
  }

  async #within(host: number, command: string): Promise<void> {
    const [file = '', ...args] = [...this.hosts[host]!.within, 'ip', ...command.split(' ')];
    await run(file, args, { timeout: IP_TIMEOUT_MS });
  }
}

function addressOf(end: End): string {
  return end === 'outside' ? OUTSIDE_ADDRESS : `${SUBNET}${FIRST_HOST + end}`;
}

function portOf(host: number): string {
  return `port${host}`;
}

/** Starts an idle process that keeps a namespace alive. */
async function namespaceProcess(host: number): Promise<Program> {
  const program = new Program(`namespace ${host}`, [
    'unshare',
    '--net',
    'sh',
    '-c',
    'echo ready && exec sleep infinity',
  ]);
  await program.until('its namespace', () => (program.stdout.includes('ready') ? true : undefined));
  return program;
}

async function ip(...commands: readonly string[]): Promise<void> {
  for (const command of commands) await run('ip', command.split(' '), { timeout: IP_TIMEOUT_MS });
}

/** `within` is the command prefix that enters a host's namespace. */
async function tc(words: readonly string[], within: readonly string[] = []): Promise<void> {
  const [file = '', ...args] = [...within, 'tc', ...words];
  await run(file, args, { timeout: IP_TIMEOUT_MS });
}

async function filter(
  port: string,
  direction: 'ingress' | 'egress',
  program: string,
  within: readonly string[] = [],
): Promise<void> {
  const words = ['filter', 'replace', 'dev', port, direction, 'pref', '1', 'handle', '1'];
  await tc([...words, 'bpf', 'da', 'bytecode', program], within);
}
