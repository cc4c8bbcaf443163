import { MessageType, type Message } from '../core/types/message.js';

/**
 * The roles of a token (spec.md, "Tokens"). `read` may query and stream the log, `write` may also send
 * requests, `app` may read and act as the application, and `operate` may do everything.
 */
export const ROLES = ['read', 'write', 'app', 'operate'] as const;
export type Role = (typeof ROLES)[number];

const HOLDS: Readonly<Record<Role, readonly Role[]>> = {
  read: ['read'],
  write: ['read', 'write'],
  app: ['read', 'app'],
  operate: ROLES,
};

/** Whether `role` includes the permissions of `needed`. */
export function holds(role: Role | undefined, needed: Role): boolean {
  return role !== undefined && HOLDS[role].includes(needed);
}

/** The read-only administrative commands. All others make changes. */
const READ_ONLY_COMMANDS: ReadonlySet<string | undefined> = new Set(['list', 'log', 'join', 'report']);

/**
 * Returns the role that a message requires; undefined if it requires none. ClientApp requires only `read`,
 * while responding as the application requires `app`. A read-only client never gets a session, and a read
 * without a session is never logged, so such a client cannot create an entry.
 */
export function roleFor(message: Message): Role | undefined {
  switch (message.type) {
    case MessageType.Empty:
      return undefined;
    case MessageType.ClientRequest:
      // Only a query is an administrative command. Any other request may become an entry.
      if (message.members !== undefined && message.request.noset) {
        return READ_ONLY_COMMANDS.has(message.members.split(' ')[0]) ? 'read' : 'operate';
      }
      return message.request.noset || message.read === true ? 'read' : 'write';
    case MessageType.ClientApp:
      return 'read';
    case MessageType.ClientConnectRequest:
      return 'write';
    case MessageType.AppResponse:
      return 'app';
    case MessageType.Done:
      return 'operate';
    // Clients never send these to a node, and peers use separate transports.
    case MessageType.Prepare:
    case MessageType.Promise:
    case MessageType.Nack:
    case MessageType.AcceptRequest:
    case MessageType.Accepted:
    case MessageType.Heartbeat:
    case MessageType.ClientResponse:
    case MessageType.ClientRedirect:
    case MessageType.ClientConn:
    case MessageType.LogResponse:
    case MessageType.Error:
      return 'operate';
  }
}
