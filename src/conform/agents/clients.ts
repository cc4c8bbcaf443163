import {
  MessageType,
  type ClientResponse,
  type LogResponse,
  type Message,
} from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import { Inbox } from '../harness/inbox.js';
import type { Talk } from '../harness/talk.js';
import { Broken } from '../common/check.js';
import { nameOf, of, type Said } from '../common/wire.js';

/** A TCP connection to the agent under test, with an inbox of received messages. */
export class Connection {
  readonly heard = new Inbox<Message | undefined>();
  readonly talk: Talk;
  readonly patience_ms: number;

  constructor(connected: (connection: Connection) => Talk, patience_ms: number) {
    this.patience_ms = patience_ms;
    this.talk = connected(this);
  }

  say(...messages: readonly Said[]): void {
    this.talk.say(...messages);
  }

  /** Returns the next message that `fits`; undefined on timeout or if the connection closes first. */
  async hear<Fitting extends Message>(
    fits: (message: Message) => message is Fitting,
    within_ms = this.patience_ms,
  ): Promise<Fitting | undefined> {
    const found = await this.heard.take(
      within_ms,
      (message): message is Fitting | undefined => message === undefined || fits(message),
    );
    // Put the end marker back for the next caller.
    if (found === undefined && !this.talk.isOpen) this.heard.put(undefined);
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
  ask(value: string, no = this.next): Promise<Message | undefined> {
    this.next = Math.max(this.next, no + 1);
    this.connection.say({ type: MessageType.ClientRequest, request: { id: this.id, no, value } });
    const isAboutIt = (message: Message): message is Message =>
      message.type === MessageType.ClientRedirect ||
      ((message.type === MessageType.ClientResponse || message.type === MessageType.Error) &&
        message.request.no === no);
    return this.connection.hear(isAboutIt);
  }

  /** Sends a request and asserts that it receives a ClientResponse. */
  async answered(value: string, no?: number): Promise<ClientResponse> {
    const said = await this.ask(value, no);
    if (said?.type === MessageType.ClientResponse) return said;
    const isError = said?.type === MessageType.Error;
    const found = said === undefined ? 'nothing' : isError ? `the Error "${said.error}"` : nameOf(said.type);
    throw new Broken(`a ClientRequest with the value ${JSON.stringify(value)} draws ${found}`);
  }
}

/** Suppresses the unhandled rejection of a promise that may outlive its check. */
export function underWay<Result>(result: Promise<Result>): Promise<Result> {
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
  async given(wanted: string, within_ms?: number): Promise<LogResponse | undefined> {
    for (;;) {
      const given = await this.#connection.hear(of(MessageType.LogResponse), within_ms);
      if (given === undefined || given.value === wanted) return given;
      if (!given.request.noset) this.answer(given, textOf(given.value));
    }
  }

  answer({ request, entry }: LogResponse, value: string): void {
    this.#connection.say({ type: MessageType.AppResponse, request: { ...request, entry }, entry, value });
  }
}
