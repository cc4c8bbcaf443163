/**
 * Routes the traffic between the hosts of a `Network` through the link emulator in `emulator`, for the tests and
 * the benchmark. The calling process reaches the hosts directly, like a client beside each, unless a profile
 * gives it a distance.
 */
import { execFile, spawn, type ChildProcessByStdio } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';
import type { Host } from '../../../support/node-host.js';
import { isOnPath, PROJECT } from '../../../support/process.js';
import { OUTSIDE_ADDRESS, type Network } from './namespaces.js';

const run = promisify(execFile);

export const EMULATOR_SOURCE = `${PROJECT}test/system/faults/support/emulator`;

/** A typical home router's queue. */
const QUEUE_BYTES = 64_000;

export interface Profile {
  /** From the leader to its nearest follower, to the other followers, and between the followers. */
  readonly round_trips_ms: readonly [nearest: number, others: number, between: number];
  /** The probability that a packet is lost, in each direction. */
  readonly loss?: number;
  /** The rate of each machine, in each direction. */
  readonly mbit?: number;
  /** The time that a full queue takes at that rate. The default is that of `QUEUE_BYTES`. */
  readonly queue_ms?: number;
  /** If set, the calling process is a machine at this distance from all hosts. */
  readonly client_round_trip_ms?: number;
}

export const PROFILES = {
  zones: { round_trips_ms: [1, 1, 1] },
  regions: { round_trips_ms: [30, 70, 90] },
  lossy_regions: { round_trips_ms: [30, 70, 90], loss: 0.01 },
  lossy_world: { round_trips_ms: [150, 200, 250], loss: 0.01 },
  one_near_follower: { round_trips_ms: [2, 200, 200], loss: 0.01 },
  home: { round_trips_ms: [20, 25, 30], mbit: 20 },
  narrow: { round_trips_ms: [20, 25, 30], mbit: 5 },
  bloated: { round_trips_ms: [20, 25, 30], mbit: 5, queue_ms: 1000 },
} as const satisfies Record<string, Profile>;

/** Returns the reason why the emulator cannot run in a network namespace, or undefined if it can. */
export function whyNoEmulator(): string | undefined {
  try {
    accessSync('/dev/net/tun', constants.R_OK | constants.W_OK);
  } catch {
    return 'no access to /dev/net/tun';
  }
  return isOnPath('go') ? undefined : 'no go';
}

export class EmulatedLinks {
  readonly #lines: AsyncIterator<string, undefined>;
  /** The calling process is the last. */
  readonly #ends: readonly Host[];

  private constructor(
    private readonly child: ChildProcessByStdio<Writable, Readable, null>,
    ends: readonly Host[],
  ) {
    this.#ends = ends;
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  }

  /** Builds the emulator in `directory`, and starts it with the profile `zones`. It ends with this process. */
  static async start(network: Network, directory: string): Promise<EmulatedLinks> {
    const program = join(directory, 'emulator');
    const env = { ...process.env, CGO_ENABLED: '0' };
    await run('go', ['build', '-buildvcs=false', '-o', program, '.'], { cwd: EMULATOR_SOURCE, env });
    const ends = [...network.hosts, { address: OUTSIDE_ADDRESS, within: [] }];
    const addresses = ends.map(({ address }) => address);
    const links = new EmulatedLinks(spawn(program, addresses, { stdio: ['pipe', 'pipe', 'inherit'] }), ends);
    await links.#readAnswer();
    await links.#apply(PROFILES.zones, 0);
    for (const [i, end] of ends.entries()) {
      if (i < network.hosts.length) await network.moveDevice(`wan${i}`, i);
      await ip(end, `link set wan${i} txqueuelen 10000 up`);
    }
    for (const from of network.hosts) {
      for (const to of network.hosts) if (to !== from) await links.#route(from, to, true);
    }
    return links;
  }

  /** Applies a profile, in which the host with the index `leader` leads. The next host is its nearest follower. */
  async set(profile: Profile, leader: number): Promise<void> {
    await this.#apply(profile, leader);
    const hosts = this.#ends.slice(0, -1);
    const [client] = this.#ends.slice(-1) as [Host];
    const is_distant = profile.client_round_trip_ms !== undefined;
    for (const host of hosts) {
      await this.#route(host, client, is_distant);
      await this.#route(client, host, is_distant);
    }
  }

  /** Like `set`, but the leader's packets to and from the other hosts are lost. */
  async cutLeader(profile: Profile, leader: number): Promise<void> {
    await this.#apply({ ...profile, round_trips_ms: [-1, -1, profile.round_trips_ms[2]] }, leader);
  }

  /** The bytes of all IP packets that have entered the emulator. */
  async sentBytes(): Promise<number> {
    this.child.stdin.write('\n');
    return (await this.#readAnswer()).sent_bytes;
  }

  /** The same without the padding of link probes and link trials. */
  async messageBytes(): Promise<number> {
    this.child.stdin.write('\n');
    const { sent_bytes, padding_bytes } = await this.#readAnswer();
    return sent_bytes - padding_bytes;
  }

  async #apply(profile: Profile, leader: number): Promise<void> {
    const { loss = 0, mbit = 0, queue_ms, client_round_trip_ms = 0 } = profile;
    const queue_bytes = queue_ms === undefined ? QUEUE_BYTES : (mbit * 1000 * queue_ms) / 8;
    const [nearest_ms, others_ms, between_ms] = profile.round_trips_ms;
    const client = this.#ends.length - 1;
    const roundTrip_ms = (...pair: number[]): number => {
      if (pair.includes(client)) return client_round_trip_ms;
      if (!pair.includes(leader)) return between_ms;
      return pair.includes((leader + 1) % client) ? nearest_ms : others_ms;
    };
    const round_trips_ms = this.#ends.map((_from, a) => this.#ends.map((_to, b) => roundTrip_ms(a, b)));
    this.child.stdin.write(`${JSON.stringify({ round_trips_ms, loss, mbit, queue_bytes })}\n`);
    await this.#readAnswer();
  }

  /** CUBIC is the default of most systems. BBR would hide the effect of random loss. */
  async #route(from: Host, to: Host, is_emulated: boolean): Promise<void> {
    const direct = from.address === OUTSIDE_ADDRESS ? 'br0' : 'eth0';
    const device = is_emulated ? `wan${this.#ends.indexOf(from)}` : direct;
    await ip(from, `route replace ${to.address}/32 dev ${device} src ${from.address} congctl cubic`);
  }

  async #readAnswer(): Promise<{ sent_bytes: number; padding_bytes: number }> {
    const { value } = await this.#lines.next();
    if (value === undefined) throw new Error('the link emulator has exited');
    const [sent_bytes = NaN, padding_bytes = NaN] = value.split(' ').map(Number);
    return { sent_bytes, padding_bytes };
  }
}

async function ip({ within }: Host, command: string): Promise<void> {
  const [file = '', ...words] = [...within, 'ip', ...command.split(' ')];
  await run(file, words);
}
