import type { ClientReply } from '../../../../src/core/types/effect.js';
import type { ConnectionId } from '../../../../src/core/types/ids.js';
import type { ClientPort } from '../../../../src/driver/ports.js';
import type { WatchPort } from '../../../../src/driver/watches.js';
import { MessageType } from '../../../../src/core/types/message.js';
import { encodeMessage } from '../../../../src/wire/codec/codec.js';
import { textOf } from '../../../../src/core/types/value.js';
import { WRONG_RESPONSE } from '../checkers/states.js';
import { mustHold } from '../report/failure.js';
import type { StreamEnd } from '../world/network.js';
import type { Process } from './process.js';

/** Probability that a watcher's connection is not writable, and the maximum duration. */
const SLOW_READER = 0.1;
const SLOW_READER_MS = 500;

/** A client connection. `open` counts its messages without a reply. */
interface ClientState {
  readonly end: StreamEnd;
  open: number;
  /** Its session was resumed on another connection, so no more replies are due. */
  replaced: boolean;
}

/** Checks that every client message gets exactly one reply. */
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

  onRequest(name: ConnectionId, end: StreamEnd): void {
    const served = this.#clients.get(name) ?? { end, open: 0, replaced: false };
    served.open++;
    this.#clients.set(name, served);
  }

  /** The driver's view of a connection. */
  portOf(id: ConnectionId): ClientPort {
    const send = (message: ClientReply): void => this.#reply(id, message);
    return { id, send, close: () => this.#close(id), refuse: () => undefined };
  }

  /** The same for a watch, which gets any number of replies and occasionally applies backpressure. */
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

  /** Marks the last request as a watch, which is not counted. */
  watches(name: ConnectionId): void {
    const served = this.#clients.get(name);
    if (served !== undefined) served.open--;
  }

  /** Reports a response of the application, and removes the mark of a wrong one, which the other checks would reject. */
  #unmarked(message: ClientReply): ClientReply {
    const { world, machine } = this.process;
    if (message.type !== MessageType.ClientResponse || message.request.noset) return message;
    if (world.plan.audits === undefined) return message;
    world.states.onResponse(machine.index, message.read === true ? undefined : message.entry);
    return { ...message, value: textOf(message.value).replace(WRONG_RESPONSE, '') };
  }

  #reply(name: ConnectionId, reply: ClientReply): void {
    const { world, machine } = this.process;
    const message = this.#unmarked(reply);
    world.checker.onReply(machine.index, message);
    const text = encodeMessage(message, machine.address);
    world.trace.note('reply', machine.index, name, text);
    if (message.type === MessageType.Error) {
      world.counters.add(`reply: ${message.error.slice(0, message.error.indexOf(':'))}`);
    }
    const served = this.#clients.get(name);
    if (served === undefined) return;
    if (message.type === MessageType.Error && message.error.startsWith('session-taken-over')) {
      served.replaced = true;
      world.counters.add('sessions taken over');
    } else {
      served.open--;
      mustHold(served.open >= 0, 'replies', () => `node ${machine.index} sends a surplus reply: ${text}`);
    }
    served.end.send(text);
  }

  #close(name: ConnectionId): void {
    const served = this.#clients.get(name);
    if (served === undefined) return;
    const { world, machine } = this.process;
    const { end, open, replaced } = served;
    mustHold(
      open === 0 || replaced,
      'replies',
      () => `node ${machine.index} closes a connection with ${open} replies outstanding`,
    );
    end.close();
    world.schedule.after(world.random.between(0, 5), () => {
      if (!this.process.dead && this.#clients.has(name)) this.process.arrive(() => this.onClosed(name, end));
    });
  }
}
