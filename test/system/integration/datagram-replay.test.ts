import { expect } from 'chai';
import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { createAgent, initialise, type Address, type Agent } from '../../../src/index.js';
import { makeKeyFile } from '../../../src/keys/key-file.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import { SeededRandom } from '../../support/random.js';
import { eventually } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const MEMBERS = 3;

/** The number of earlier datagrams replayed with each new one. */
const REPEATED = 10;

/** Far longer than an election takes, unless a node accepts replayed heartbeats. */
const ELECTION_MS = 10_000;

interface Sent {
  readonly from: number;
  readonly to: number;
  readonly bytes: Buffer;
}

/** A relay between three members that records all datagrams and replays them. */
class ReplayingRelay {
  /** The advertised addresses of the members, and the addresses on which they listen. */
  readonly places: Address[] = [];
  readonly homes: Address[] = [];
  readonly sent: Sent[] = [];
  /** The member whose new traffic is dropped. */
  cut: number | undefined;
  readonly #udp: UdpSocket[] = [];
  readonly #tcp: Server[] = [];
  readonly #open = new Set<Socket>();
  readonly #random = new SeededRandom(1);

  async listen(): Promise<void> {
    const ports = await freePorts(2 * MEMBERS);
    const all = ports.map((port) => ({ address: LOOPBACK, port: String(port) }));
    this.places.push(...all.slice(0, MEMBERS));
    this.homes.push(...all.slice(MEMBERS));
    for (const [to, { port }] of this.places.entries()) {
      const udp = createSocket('udp4', (bytes, source) => this.#pass(to, bytes, source.port));
      const tcp = createServer({ allowHalfOpen: true }, (caller) => this.#connect(to, caller));
      udp.bind(Number(port), LOOPBACK);
      tcp.listen(Number(port), LOOPBACK);
      await Promise.all([once(udp, 'listening'), once(tcp, 'listening')]);
      this.#udp.push(udp);
      this.#tcp.push(tcp);
    }
  }

  #pass(to: number, bytes: Buffer, port: number): void {
    const from = this.homes.findIndex((home) => home.port === String(port));
    if (from < 0) return;
    if (this.cut !== from && this.cut !== to) {
      const datagram = { from, to, bytes };
      this.sent.push(datagram);
      this.#send(datagram);
    }
    // Replay the partitioned member's datagrams, so that it appears alive.
    const replayable = this.cut === undefined ? this.sent : this.sent.filter((one) => one.from === this.cut);
    for (let i = 0; i < REPEATED; i++) this.#send(replayable[this.#random.below(replayable.length)]!);
  }

  /** Replays every datagram ever sent to a member. */
  repeat(to: number): void {
    for (const datagram of this.sent) if (datagram.to === to) this.#send(datagram);
  }

  #send({ from, to, bytes }: Sent): void {
    this.#udp[from]?.send(bytes, Number(this.homes[to]!.port), LOOPBACK);
  }

  #connect(to: number, caller: Socket): void {
    const called = connect({ port: Number(this.homes[to]!.port), host: LOOPBACK, allowHalfOpen: true });
    for (const [socket, other] of [
      [caller, called],
      [called, caller],
    ] as const) {
      this.#open.add(socket);
      socket
        .on('error', () => undefined)
        .once('close', () => {
          this.#open.delete(socket);
          other.destroy();
        });
    }
    if (this.cut === to) caller.destroy();
    else caller.pipe(called).pipe(caller);
  }

  close(): void {
    for (const socket of this.#open) socket.destroy();
    for (const server of [...this.#udp, ...this.#tcp]) server.close();
  }
}

describe('integration: members with a key whose datagrams are replayed', function () {
  this.timeout(60_000);
  const directory = useTempDirectory();
  let relay: ReplayingRelay;
  const agents: Agent[] = [];

  const start = async (i: number): Promise<void> => {
    agents[i] = createAgent({
      data_dir: join(directory(), String(i)),
      key: join(directory(), 'cluster.key'),
      heartbeat_ms: 50,
      leader_timeout_ms: 400,
    });
    await agents[i].start();
  };
  /** Waits until `among` agree on a leader, and returns its index. */
  const leader = (among: readonly number[], timeout_ms?: number): Promise<number> => {
    const poll = (): number | undefined => {
      const found = among.find((i) => agents[i]!.status.role === 'leader');
      const follow = among.every((i) => agents[i]!.status.leader === agents[found ?? 0]!.status.address);
      return follow ? found : undefined;
    };
    return eventually('a leader', poll, timeout_ms === undefined ? {} : { timeout_ms });
  };

  beforeEach(async () => {
    await makeKeyFile(join(directory(), 'cluster.key'));
    relay = new ReplayingRelay();
    await relay.listen();
    for (const [i, self] of relay.places.entries()) {
      await initialise(join(directory(), String(i)), { self, listen: relay.homes[i]!, agents: relay.places });
    }
  });
  afterEach(async () => {
    await Promise.all(agents.splice(0).map((agent) => agent.stop()));
    relay.close();
  });

  it('replace a partitioned leader, drop datagrams sent to an earlier incarnation, and seal every datagram uniquely', async () => {
    await Promise.all(relay.places.map((_, i) => start(i)));
    const all = relay.places.map((_, i) => i);
    const first = await leader(all);
    const others = all.filter((i) => i !== first);
    // Only replays of its heartbeats arrive now.
    relay.cut = first;
    const second = await leader(others, ELECTION_MS);
    expect(second).to.not.equal(first);
    relay.cut = undefined;
    await leader(all);

    const third = others.find((i) => i !== second)!;
    await agents[third]!.stop();
    await start(third);
    await leader(all);
    const { refused } = agents[third]!.status;
    relay.repeat(third);
    await eventually('a count of the dropped replays', () => {
      const now = agents[third]!.status.refused;
      const dropped = (now['datagram-repeated'] ?? 0) + (now['datagram-unknown-seal'] ?? 0);
      const before = (refused['datagram-repeated'] ?? 0) + (refused['datagram-unknown-seal'] ?? 0);
      return dropped - before > 100 || undefined;
    });
    expect(agents[third]!.status.role).to.not.equal('candidate');

    const heads = relay.sent.map(({ from, to, bytes }) => {
      expect(bytes[0]).to.equal(1);
      return `${from} ${to} ${bytes.toString('hex', 0, 12)}`;
    });
    expect(new Set(heads).size).to.equal(heads.length).and.to.be.above(100);
  });
});
