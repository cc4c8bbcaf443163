import type { Socket } from 'node:net';
import { openSocket, type Access } from './access.js';
import { LineSplitter } from './lines.js';
import { reasonOf } from './lookup.js';
import type { ClusterInfo } from './cluster-info.js';
import { decodeLine, encodeLine, MessageType, ProtocolError } from './messages.js';
import type { Received, ServerAddress } from './messages.js';

/** A message-oriented connection to a node. `onClosed` is called once, and no message follows it. */
export class Connection {
  readonly server: ServerAddress;
  readonly #socket: Socket;
  #onMessage: (message: Received) => void;
  #onClosed: (reason: string) => void;
  /** The token and cluster name to add to the first message. */
  #first: { readonly token?: string; readonly cluster?: string } | undefined;
  readonly #clusterInfo: ClusterInfo | undefined;
  /** The lines that wait for `#flush`. A system call costs more than encoding a request. */
  #output = '';
  /** Closed by the peer or by an error. */
  #ended = false;
  /** Closed by the owner. */
  #dropped = false;
  /** Events queued between `hold` and `handOver`. */
  #held: (() => void)[] | undefined;

  constructor(
    server: ServerAddress,
    onMessage: (message: Received) => void,
    onClosed: (reason: string) => void,
    access: Access = {},
  ) {
    this.server = server;
    this.#onMessage = onMessage;
    this.#onClosed = onClosed;
    const { socket, token } = openSocket(server, access);
    this.#socket = socket;
    this.#clusterInfo = access.clusterInfo;
    const cluster = access.clusterInfo?.cluster;
    this.#first = { ...(token !== undefined && { token }), ...(cluster !== undefined && { cluster }) };
    socket.on('error', (error) => this.#end(access.credentials?.explain(error) ?? reasonOf(error)));
    this.#socket.on('close', () => this.#end(NODE_CLOSED));
    const lines = new LineSplitter();
    socket.setEncoding('utf8');
    socket.on('data', (chunk: string) => {
      for (const line of lines.put(chunk)) this.#take(line);
      const { failure } = lines;
      if (failure !== undefined) this.#end(failure.message);
    });
    socket.on('end', () => {
      for (const line of lines.end()) this.#take(line);
      this.#end(NODE_CLOSED);
    });
  }

  /** Sends one message, together with the others of this turn. Does nothing if the connection is closed. */
  send(message: object): void {
    if (this.#ended || this.#dropped) return;
    const first = this.#first;
    this.#first = undefined;
    if (this.#output === '') process.nextTick(() => this.#flush());
    this.#output += encodeLine(first === undefined ? message : { ...message, ...first });
  }

  #flush(): void {
    if (this.#output !== '' && !this.#socket.destroyed) this.#socket.write(this.#output);
    this.#output = '';
  }

  /** Queues events until `handOver`, because messages may follow the handshake in the same chunk. */
  hold(): void {
    this.#held = [];
  }

  /** Installs the callbacks of a new owner and delivers the queued events. */
  handOver(onMessage: (message: Received) => void, onClosed: (reason: string) => void): void {
    this.#onMessage = onMessage;
    this.#onClosed = onClosed;
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const happen of held) happen();
  }

  /** Closes the connection without notifying its owner. */
  drop(): void {
    this.#dropped = true;
    this.#flush();
    this.#socket.destroy();
  }

  #take(line: string): void {
    if (this.#ended || this.#dropped) return;
    try {
      for (const message of decodeLine(line)) {
        if (message.type === MessageType.ClientRedirect) this.#clusterInfo?.redirected(message);
        if (message.type === MessageType.ClientConn || message.read) this.#clusterInfo?.moved(message);
        this.#deliver(() => this.#onMessage(message));
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#end(`invalid message from the node: ${error.message}`);
    }
  }

  #end(reason: string): void {
    if (this.#ended || this.#dropped) return;
    this.#ended = true;
    this.#socket.destroy();
    this.#deliver(() => this.#onClosed(reason));
  }

  #deliver(happen: () => void): void {
    if (this.#held !== undefined) this.#held.push(() => this.#deliver(happen));
    else if (!this.#dropped) happen();
  }
}

const NODE_CLOSED = 'the node closed the connection';
