import { advise, type Access } from './access.js';
import { Connection } from './connection.js';
import { parseErrorText } from './errors.js';
import { isPong, PING, MessageType } from './messages.js';
import type { Received, ServerAddress } from './messages.js';
import { Timer } from './timer.js';

/** A node's response to a ClientConnectRequest (spec.md, "Clients"). */
export type HandshakeResult =
  | {
      readonly kind: 'connected';
      readonly connection: Connection;
      readonly id: number;
      readonly no: number;
      /** The cluster name, or empty if the node sent none. */
      readonly cluster: string;
    }
  | { readonly kind: 'redirected'; readonly leader: ServerAddress }
  | { readonly kind: 'refused'; readonly code: string; readonly text: string };

/** The local error code for a node that could not be reached. */
export const UNREACHABLE = 'unreachable';

export interface HandshakeOptions {
  /** The session to resume, or 0 for a new one. */
  readonly session: number;
  /** Timeout for a node that responds to neither the handshake nor a ping. */
  readonly greeting_ms: number;
  /** Delay before the first ping. */
  readonly beside_ms: number;
  readonly access: Access;
  readonly signal: AbortSignal;
  /** Called when the node responds to a ping but does not know the leader yet. */
  readonly onAlive: () => void;
}

/**
 * Connects and opens a session. Never rejects: an unreachable or unresponsive node yields the code
 * `unreachable`. There is no timeout while the node responds to pings, because it completes the handshake
 * once it knows a leader, or times out itself.
 */
export function handshake(server: ServerAddress, hello: HandshakeOptions): Promise<HandshakeResult> {
  const { session, greeting_ms, beside_ms, access, signal, onAlive } = hello;
  return new Promise((resolve) => {
    let lives = false;
    const settle = (result: HandshakeResult): void => {
      question.stop();
      deadline.stop();
      signal.removeEventListener('abort', aborted);
      if (result.kind === 'connected') connection.hold();
      else connection.drop();
      resolve(result);
    };
    const unreachable = (text: string): void => settle({ kind: 'refused', code: UNREACHABLE, text });
    const aborted = (): void => unreachable('cancelled');
    const take = (message: Received): void => {
      if (isPong(message)) {
        lives = true;
        return onAlive();
      }
      const result = readHandshakeResult(message, connection, access);
      if (result !== undefined) settle(result);
    };
    const check = (): void => {
      if (!lives) return unreachable(`no response within ${greeting_ms} ms`);
      lives = false;
      connection.send(PING);
      deadline = new Timer(greeting_ms, check);
    };
    const question = new Timer(beside_ms, () => connection.send(PING));
    let deadline = new Timer(greeting_ms, check);
    const connection: Connection = new Connection(server, take, unreachable, access);
    signal.addEventListener('abort', aborted);
    connection.send({
      type: MessageType.ClientConnectRequest,
      ...(session > 0 && { request: { id: session } }),
      watch: true,
    });
  });
}

function readHandshakeResult(
  message: Received,
  connection: Connection,
  access: Access,
): HandshakeResult | undefined {
  switch (message.type) {
    case MessageType.ClientConn:
      return message.id > 0
        ? {
            kind: 'connected',
            connection,
            id: message.id,
            no: message.no,
            cluster: message.cluster,
          }
        : { kind: 'refused', code: UNREACHABLE, text: 'ClientConn without request.id' };
    case MessageType.ClientRedirect:
      return readRedirect(message);
    case MessageType.Error: {
      const { code, text } = parseErrorText(message.error);
      return { kind: 'refused', code, text: advise(code, text, access) };
    }
    default:
      return undefined;
  }
}

/** Parses a ClientRedirect. One without an address means that there is no leader. */
export function readRedirect(message: Received): HandshakeResult {
  const port = Number(message.leaderport);
  if (message.leaderaddress === '' || !Number.isInteger(port) || port < 1 || port > 65_535) {
    return { kind: 'refused', code: 'no-leader', text: 'the redirect contains no leader address' };
  }
  return { kind: 'redirected', leader: { host: message.leaderaddress, port } };
}
