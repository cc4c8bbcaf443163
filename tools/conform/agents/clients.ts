import {
  MessageType,
  type ClientResponse,
  type LogResponse,
  type Message,
} from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import { Inbox } from '../harness/inbox.js';
import type { TestConnection } from '../harness/test-connection.js';
import { Violation } from '../common/check.js';
import { nameOf, of, type OutgoingMessage } from '../common/wire.js';

/** A TCP connection to the agent under test, with an inbox of received messages. */
export class Connection {
  readonly inbox = new Inbox<Message | undefined>();
  readonly channel: TestConnection;
  readonly timeout_ms: number;

  constructor(connected: (connection: Connection) => TestConnection, timeout_ms: number) {
    this.timeout_ms = timeout_ms;
    this.channel = connected(this);
  }

  send(...messages: readonly OutgoingMessage[]): void {
    this.channel.send(...messages);
  }

  /** Returns the next message that `fits`; undefined on timeout or if the connection closes first. */
  async receive<Fitting extends Message>(
    fits: (message: Message) => message is Fitting,
    within_ms = this.timeout_ms,
  ): Promise<Fitting | undefined> {
    const found = await this.inbox.take(
      within_ms,
      (message): message is Fitting | undefined => message === undefined || fits(message),
    );
    // Put the end marker back for the next caller.
    if (found === undefined && !this.channel.isOpen) this.inbox.put(undefined);
    return found;
  }
}

/** A client with a session. */
export class Client {
  readonly connection: Connection;
  readonly id: number;
  /** The next unused request number. */
  next: number;

  constructor(connection: Connection, id: number, first_number: number) {
    this.connection = connection;
    this.id = id;
    this.next = first_number;
  }

  /** Sends a request and returns its response, error or redirect; undefined on timeout. */
  sendRequest(value: string, no = this.next): Promise<Message | undefined> {
    this.next = Math.max(this.next, no + 1);
    this.connection.send({ type: MessageType.ClientRequest, request: { id: this.id, no, value } });
    const isAboutIt = (message: Message): message is Message =>
      message.type === MessageType.ClientRedirect ||
      ((message.type === MessageType.ClientResponse || message.type === MessageType.Error) &&
        message.request.no === no);
    return this.connection.receive(isAboutIt);
  }

  /** Sends a request and asserts that it receives a ClientResponse. */
  async expectResponse(value: string, no?: number): Promise<ClientResponse> {
    const reply = await this.sendRequest(value, no);
    if (reply?.type === MessageType.ClientResponse) return reply;
    const is_error = reply?.type === MessageType.Error;
    const found =
      reply === undefined ? 'nothing' : is_error ? `the Error "${reply.error}"` : nameOf(reply.type);
    throw new Violation(`a ClientRequest with the value ${JSON.stringify(value)} received ${found}`);
  }
}

/** Suppresses the unhandled rejection of a promise that may outlive its check. */
export function inBackground<Result>(result: Promise<Result>): Promise<Result> {
  result.catch(() => undefined);
  return result;
}

/** A mock application that echoes every value except those that a check waits for. */
export class Application {
  readonly #connection: Connection;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /** Returns the next LogResponse with the value `wanted`. */
  async delivered(wanted: string, within_ms?: number): Promise<LogResponse | undefined> {
    for (;;) {
      const delivered = await this.#connection.receive(of(MessageType.LogResponse), within_ms);
      if (delivered === undefined || delivered.value === wanted) return delivered;
      if (!delivered.request.noset) this.answer(delivered, textOf(delivered.value));
    }
  }

  answer({ request, entry }: LogResponse, value: string): void {
    this.#connection.send({ type: MessageType.AppResponse, request: { ...request, entry }, entry, value });
  }
}
