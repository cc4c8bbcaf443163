import type { ClientReply } from '../../../src/core/types/effect.js';
import type { ConnectionId } from '../../../src/core/types/ids.js';
import type { ClientPort } from '../../../src/driver/ports.js';
import type { WatchPort } from '../../../src/driver/watches.js';
import { MessageType } from '../../../src/core/types/message.js';
import { encodeMessage } from '../../../src/wire/codec/codec.js';
import { mustHold } from '../report/failure.js';
import type { StreamEnd } from '../world/network.js';
import type { Process } from './process.js';

/** How often a client that watches takes no answer, and for how long at most. */
const SLOW_READER = 0.1;
const SLOW_READER_MS = 500;

/** A client's connection. Every message of a client gets one reply; `open` is how many are still due. */
interface ClientState {
  readonly end: StreamEnd;
  open: number;
  /** Told that its session goes on elsewhere: nothing more is due. */
  replaced: boolean;
}

/** The clients of one process, and what they are owed: one reply for each message, no more and no less. */
export class ReplyChecker {
  readonly #clients = new Map<ConnectionId, ClientState>();

  constructor(
    private readonly process: Process,
    private readonly onClosed: (name: ConnectionId, end: StreamEnd) => void,
  ) {}

  knows(name: ConnectionId): boolean {
    return this.#clients.has(name);
  }

  forget(name: ConnectionId): void {
    this.#clients.delete(name);
  }

  asked(name: ConnectionId, end: StreamEnd): void {
    const served = this.#clients.get(name) ?? { end, open: 0, replaced: false };
    served.open++;
    this.#clients.set(name, served);
  }

  /** A connection as the driver sees it. */
  portOf(id: ConnectionId): ClientPort {
    const send = (message: ClientReply): void => this.#reply(id, message);
    return { id, send, close: () => this.#close(id), refuse: () => undefined };
  }

  /** The same for a watch, which gets as many replies as there is news; now and then its client doesn't read them. */
  watchPortOf(id: ConnectionId): WatchPort {
    const { process } = this;
    const { random } = process.world;
    return {
      ...this.portOf(id),
      send: (message) => {
        const text = encodeMessage(message, process.machine.address);
        process.world.trace.note('reply to a watch', process.machine.index, id, text);
        this.#clients.get(id)?.end.send(text);
      },
      get writable() {
        return !random.chance(SLOW_READER);
      },
      onDrain: (listener) => void process.after(random.between(1, SLOW_READER_MS), listener),
    };
  }

  /** What was asked last is watched. */
  watches(name: ConnectionId): void {
    const served = this.#clients.get(name);
    if (served !== undefined) served.open--;
  }

  #reply(name: ConnectionId, message: ClientReply): void {
    const { world, machine } = this.process;
    world.checker.onReply(machine.index, message);
    const text = encodeMessage(message, machine.address);
    world.trace.note('reply', machine.index, name, text);
    if (message.type === MessageType.Error)
      world.counters.add(`reply: ${message.error.slice(0, message.error.indexOf(':'))}`);
    const served = this.#clients.get(name);
    if (served === undefined) return;
    if (message.type === MessageType.Error && message.error.startsWith('session-taken-over')) {
      served.replaced = true;
      world.counters.add('sessions taken over');
    } else {
      served.open--;
      mustHold(served.open >= 0, 'replies', () => `node ${machine.index} answers once too often: ${text}`);
    }
    served.end.send(text);
  }

  #close(name: ConnectionId): void {
    const served = this.#clients.get(name);
    if (served === undefined) return;
    const { world, machine } = this.process;
    const { end, open, replaced } = served;
    mustHold(open === 0 || replaced, 'replies', () => `node ${machine.index} leaves ${open} unanswered`);
    end.close();
    world.schedule.after(world.random.between(0, 5), () => {
      if (!this.process.dead && this.#clients.has(name)) this.process.arrive(() => this.onClosed(name, end));
    });
  }
}
