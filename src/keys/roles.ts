import { MessageType, type ClientRequest, type Message } from '../core/types/message.js';

/**
 * The roles of a token (spec.md, "Tokens"). `monitor` may see the status and the metrics, `read` may also send
 * reads to the application, `write` may also send requests, `app` may read, stream the log and act as the
 * application, and `operate` may do everything.
 */
export const ROLES = ['monitor', 'read', 'write', 'app', 'operate'] as const;
export type Role = (typeof ROLES)[number];

const HOLDS: Readonly<Record<Role, readonly Role[]>> = {
  monitor: ['monitor'],
  read: ['monitor', 'read'],
  write: ['monitor', 'read', 'write'],
  app: ['monitor', 'read', 'app'],
  operate: ROLES,
};

/** Whether `role` includes the permissions of `needed`. */
export function holds(role: Role | undefined, needed: Role): boolean {
  return role !== undefined && HOLDS[role].includes(needed);
}

/** The read-only administrative commands. All others make changes. */
const READ_ONLY_COMMANDS: ReadonlySet<string | undefined> = new Set(['list', 'log', 'join', 'report']);

/** The client libraries test a connection with a query for an entry that no log reaches. */
function isPing({ entry, digests }: ClientRequest): boolean {
  return entry === Number.MAX_SAFE_INTEGER && digests === undefined;
}

/**
 * Returns the role that a message requires; undefined if it requires none. A read-only client never gets a
 * session, and a read without a session is never logged, so such a client cannot create an entry. It cannot see
 * entries either, because they contain data that the application may not return, or all files of a program.
 */
export function roleFor(message: Message): Role | undefined {
  switch (message.type) {
    case MessageType.Empty:
      return undefined;
    case MessageType.ClientRequest:
      // Only a query is an administrative command. Any other request may become an entry.
      if (message.members !== undefined && message.request.noset) {
        return READ_ONLY_COMMANDS.has(message.members.split(' ')[0]) ? 'monitor' : 'operate';
      }
      return (message.request.noset ? isPing(message) : message.read === true) ? 'read' : 'write';
    case MessageType.ClientConnectRequest:
      return 'write';
    case MessageType.ClientApp:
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
