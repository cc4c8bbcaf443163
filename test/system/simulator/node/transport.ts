/** Runs the real `AgentTransport` on the simulated links, for plans with `links`. */
import { formatAddress, indexOfAddress, type Address } from '../../../../src/core/types/address.js';
import { MessageType } from '../../../../src/core/types/message.js';
import { AgentTransport } from '../../../../src/net/agents/agent-transport.js';
import type { StreamEnd } from '../../../../src/net/agents/large-value-sender.js';
import type {
  ConnectionEvents,
  OutgoingConnection,
  TransportPlatform,
} from '../../../../src/net/agents/transport-platform.js';
import { decodeMessage } from '../../../../src/wire/codec/codec.js';
import { ProposalsInTransit } from '../checkers/links.js';
import { SimulationFailure } from '../report/failure.js';
import { Pipe, type Links } from '../world/links.js';
import type { Core, Process } from './process.js';

const SEND_BUFFER_BYTES = 4 * 1024 * 1024;

/** The part of a connection's output that the kernel accepts before it is sent. */
const KERNEL_BUFFER_BYTES = 256 * 1024;

export class SimulatedTransport implements TransportPlatform {
  readonly agent: AgentTransport;
  readonly #connections = new Set<Connection>();

  constructor(
    readonly process: Process,
    private readonly links: Links,
    core: Core,
  ) {
    const { machine, world } = process;
    this.agent = new AgentTransport(
      {
        self: machine.self,
        agents: machine.agents,
        batch: (handle) => core.driver.batch(handle),
        onMessage: (from, message) => {
          world.trace.note('deliver', from, machine.index, message.type, 'entry' in message && message.entry);
          core.driver.receive(from, message);
        },
        onDone: () => undefined,
        onDropped: (code) => world.counters.add(`dropped: ${code}`),
        log: () => undefined,
        now_ms: () => world.schedule.now_ms,
      },
      this,
    );
    this.agent.start();
    world.transports.set(machine.index, this);
  }

  readonly datagrams: TransportPlatform['datagrams'] = {
    getSendQueueCount: () => 0,
    send: (bytes, port, address) => {
      const { machine, world, dead } = this.process;
      if (dead) return;
      const to = this.#machineAt({ address, port: String(port) });
      world.network.send(machine.index, to, Buffer.concat([bytes].flat()), (datagram) =>
        world.network.machines[to]?.receive(machine.address, datagram),
      );
    },
  };

  sendBufferBytes(): number {
    return SEND_BUFFER_BYTES;
  }

  readonly after = (ms: number, done: () => void): (() => void) => this.process.after(ms, done);

  atTickEnd(run: () => void): () => void {
    return this.process.after(0, run);
  }

  connect(peer: Address, events: ConnectionEvents): OutgoingConnection {
    const server = this.process.world.transports.get(this.#machineAt(peer))!;
    const connection = new Connection(this.links, this, server, events);
    this.#connections.add(connection);
    server.#connections.add(connection);
    return connection;
  }

  /** Resets every connection of this process. */
  breakConnections(): void {
    for (const connection of this.#connections) connection.destroy();
    this.#connections.clear();
  }

  #machineAt(address: Address): number {
    return indexOfAddress(this.process.world.addresses, address)!;
  }
}

/** A connection for large messages. The client has opened it to receive those of the server. */
class Connection implements OutgoingConnection, StreamEnd {
  readonly remote: string;
  readonly capacity_bytes = Infinity;
  open = true;
  readonly #to_server: Pipe;
  readonly #to_client: Pipe;
  readonly #proposals = new ProposalsInTransit();

  constructor(
    links: Links,
    private readonly client: SimulatedTransport,
    private readonly server: SimulatedTransport,
    private readonly events: ConnectionEvents,
  ) {
    const { index: here, address } = client.process.machine;
    const { index: there } = server.process.machine;
    this.remote = formatAddress(address);
    this.#to_server = new Pipe(links, here, there);
    this.#to_client = new Pipe(links, there, here);
    client.after(links.roundTrip_ms(here, there), () => {
      if (server.process.dead) this.destroy();
      if (this.open) events.onConnected();
    });
  }

  get buffered_bytes(): number {
    return Math.max(0, this.#to_client.unsent_bytes - KERNEL_BUFFER_BYTES);
  }

  write(text: string): void {
    const decoded = decodeMessage(text.trim());
    if (!decoded.ok || decoded.message.type !== MessageType.Empty) {
      throw new SimulationFailure('wire', `the receiver of large messages sent ${text}`);
    }
    const { message } = decoded;
    this.#to_server.write(text.length, () =>
      this.server.process.arrive(() => {
        if (this.open && !this.server.agent.redeem(this, message.ticket ?? '', message.received)) {
          this.destroy();
        }
      }),
    );
  }

  sendBytes(lines: Buffer): boolean {
    if (!this.open) return false;
    const onDelivered = this.#proposals.add(lines);
    this.#to_client.write(lines.length, (start, end) => {
      if (end === lines.length) onDelivered();
      this.client.process.arrive(() => {
        if (this.open) this.events.onData(lines.subarray(start, end));
      });
    });
    return true;
  }

  destroy(): void {
    if (!this.open) return;
    this.open = false;
    this.#to_server.reset();
    this.#to_client.reset();
    this.client.after(0, this.events.onClosed);
  }
}
