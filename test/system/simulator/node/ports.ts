import type { AgentIndex } from '../../../../src/core/types/ids.js';
import { isLeadershipCheck, MAX_DATAGRAM_BYTES } from '../../../../src/core/types/limits.js';
import { MESSAGE_NAMES, MessageType, type PeerMessage } from '../../../../src/core/types/message.js';
import { Clock } from '../../../../src/driver/clock.js';
import type { LogFetch, LogSink, PortStatus, Ports } from '../../../../src/driver/ports.js';
import type { AgentTransport } from '../../../../src/net/agents/agent-transport.js';
import { encodeMessage } from '../../../../src/wire/codec/codec.js';
import { DatagramPacker } from '../../../../src/wire/bytes/datagram.js';
import { joined, MessageWriter, sizeOf } from '../../../../src/wire/bytes/message-writer.js';
import type { StreamEnd } from '../world/network.js';
import { LogStream } from './log-transfer.js';
import type { Process } from './process.js';
import type { After } from '../../../../src/common/platform.js';
import { Ticks } from '../../../../src/common/ticks.js';
import type { Time } from '../../../../src/common/time.js';

/** Probability that probing a dead process gives no result, as if its host were down too. */
const UNKNOWN = 0.5;

/** A shorter wait could end before a skewed clock has advanced. */
const SHORTEST_WAIT_MS = 0.001;

/**
 * The driver's ports in the simulation: virtual time at the speed of the machine's clock, and the simulated
 * network.
 */
export class SimulatedPorts implements Ports {
  readonly clock: Clock;
  readonly time: Time;
  readonly #writer: MessageWriter;
  readonly #packers = new Map<AgentIndex, DatagramPacker>();

  /** `track` registers a connection to be reset when the process dies. `connections` replaces the packing here. */
  constructor(
    private readonly process: Process,
    private readonly track: (end: StreamEnd) => void,
    readonly connections: AgentTransport | undefined,
  ) {
    const { machine, world } = process;
    this.clock = new Clock(() => world.schedule.now_ms / machine.timerSpeed);
    const { now_ms } = this.clock;
    // The callbacks of these timers may settle promises.
    const after: After = (ms, done) =>
      this.after(ms, () => {
        world.stir();
        done();
      });
    const wall_ms = (): number => world.time_ms + (world.clocks.get(machine.index) ?? 0);
    this.time = { now_ms, wall_ms, after, atNextTick: new Ticks({ now_ms, after }).next };
    this.#writer = new MessageWriter(machine.address);
  }

  readonly after = (ms: number, done: () => void): (() => void) =>
    this.process.after(Math.max(ms, SHORTEST_WAIT_MS) * this.process.machine.timerSpeed, done);

  soon(next: () => void): void {
    const { world } = this.process;
    world.stir();
    queueMicrotask(() => world.enter(next));
  }

  random(): number {
    return this.process.world.random.next();
  }

  drain(done: () => void): void {
    this.process.drain();
    done();
  }

  /** As with TCP, a process that has recovered listens even while it is paused. */
  queryPort(agent: AgentIndex, onResult: (status: PortStatus) => void): () => void {
    const { network, random } = this.process.world;
    const here = this.process.machine.index;
    const reaches = !network.isCut(here, agent) && !network.isCut(agent, here);
    const listens = network.machines[agent]?.listens === true;
    const status = listens ? 'listens' : random.chance(UNKNOWN) ? 'unknown' : 'refused';
    return this.process.after(2 * network.delay_ms(), () => onResult(reaches ? status : 'unknown'));
  }

  fetchLog(peer: AgentIndex, sink: LogSink): LogFetch {
    return new LogStream(this.process, peer, sink, this.track);
  }

  /** Packs messages into datagrams like the real socket. */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void {
    const { machine, world } = this.process;
    world.checker.onSend(machine.index, to, message);
    const is_check = message.type === MessageType.Prepare && isLeadershipCheck(message.entry);
    // Counted separately: an idle cluster may still check for the read of a departed client, but holds no
    // election.
    world.counters.add(`sent: ${is_check ? 'probe' : (MESSAGE_NAMES[message.type] ?? '')}`);
    if (
      message.type === MessageType.AcceptRequest &&
      !alone &&
      world.checker.votes.chosen.has(message.entry)
    ) {
      world.counters.add('proposals sent after they were chosen');
    }
    if (this.connections !== undefined) return this.connections.send(to, message, alone);
    const raw = this.#writer.writeRaw(message);
    if (raw !== undefined) world.counters.add('AcceptRequests written on the fast path');
    const encoded = raw ?? encodeMessage(message, machine.address);
    if (alone || sizeOf(encoded) > MAX_DATAGRAM_BYTES) return this.#transmit(to, joined([encoded]));
    let packer = this.#packers.get(to);
    if (packer === undefined) this.#packers.set(to, (packer = new DatagramPacker()));
    const full = packer.add(encoded);
    if (full !== undefined) this.#transmit(to, full);
  }

  flush(): void {
    this.connections?.flush();
    for (const [to, packer] of this.#packers) {
      const datagram = packer.flush();
      if (datagram !== undefined) this.#transmit(to, datagram);
    }
  }

  #transmit(to: AgentIndex, bytes: Buffer): void {
    const { machine, world } = this.process;
    const deliver = (arrived: Buffer): void => world.network.machines[to]?.receive(machine.address, arrived);
    if (bytes.length <= MAX_DATAGRAM_BYTES) world.network.send(machine.index, to, bytes, deliver);
    else world.network.stream(machine.index, to, bytes, deliver);
  }
}
