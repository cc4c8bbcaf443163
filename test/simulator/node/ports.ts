import type { AgentIndex } from '../../../src/core/types/ids.js';
import { isLeadershipCheck, MAX_DATAGRAM_BYTES } from '../../../src/core/types/limits.js';
import { MESSAGE_NAMES, MessageType, type PeerMessage } from '../../../src/core/types/message.js';
import { Clock } from '../../../src/driver/clock.js';
import type { LogFetch, LogSink, PortStatus, Ports } from '../../../src/driver/ports.js';
import { encodeMessage } from '../../../src/wire/codec/codec.js';
import { DatagramPacker } from '../../../src/wire/bytes/datagram.js';
import { joined, MessageWriter, sizeOf } from '../../../src/wire/bytes/message-writer.js';
import type { StreamEnd } from '../world/network.js';
import { LogStream } from './log-transfer.js';
import type { Process } from './process.js';

/** How often nothing is learnt of a machine whose process is gone: it may be gone itself. */
const UNKNOWN = 0.5;

/** No wait is shorter: it would end before a clock whose speed differs has moved. */
const SHORTEST_WAIT_MS = 0.001;

/** The world of a driver in the simulation: virtual time, at the speed of the machine's clock, and a simulated network. */
export class SimulatedPorts implements Ports {
  readonly clock: Clock;
  readonly #writer: MessageWriter;
  readonly #packers = new Map<AgentIndex, DatagramPacker>();

  /** `track`: a stream that goes when the process does. */
  constructor(
    private readonly process: Process,
    private readonly track: (end: StreamEnd) => void,
  ) {
    const { machine, world } = process;
    this.clock = new Clock(() => world.schedule.now_ms / machine.timerSpeed);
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

  /** As a TCP connection would: a process that has read its journal listens, even while it is paused. */
  askPort(agent: AgentIndex, onAnswer: (answer: PortStatus) => void): () => void {
    const { network, random } = this.process.world;
    const here = this.process.machine.index;
    const reaches = !network.isCut(here, agent) && !network.isCut(agent, here);
    const listens = network.machines[agent]?.listens === true;
    const answer = listens ? 'listens' : random.chance(UNKNOWN) ? 'unknown' : 'refused';
    return this.process.after(2 * network.delay_ms(), () => onAnswer(reaches ? answer : 'unknown'));
  }

  fetchLog(peer: AgentIndex, taker: LogSink): LogFetch {
    return new LogStream(this.process, peer, taker, this.track);
  }

  /** What leaves together is packed into datagrams as the shipped socket does. */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void {
    const { machine, world } = this.process;
    world.checker.onSend(machine.index, to, message);
    const isQuestion = message.type === MessageType.Prepare && isLeadershipCheck(message.entry);
    // A read may be under way whose client has left long ago; an election never is.
    world.counters.add(`sent: ${isQuestion ? 'probe' : (MESSAGE_NAMES[message.type] ?? '')}`);
    const raw = this.#writer.writeRaw(message);
    if (raw !== undefined) world.counters.add('AcceptRequests written without being read');
    const encoded = raw ?? encodeMessage(message, machine.address);
    if (alone || sizeOf(encoded) > MAX_DATAGRAM_BYTES) return this.#transmit(to, joined([encoded]));
    let packer = this.#packers.get(to);
    if (packer === undefined) this.#packers.set(to, (packer = new DatagramPacker()));
    const full = packer.add(encoded);
    if (full !== undefined) this.#transmit(to, full);
  }

  flush(): void {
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
