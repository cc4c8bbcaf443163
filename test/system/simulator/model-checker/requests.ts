import { NO_REQUEST } from '../../../../src/core/types/decree.js';
import type { Event } from '../../../../src/core/types/event.js';
import {
  connectionId,
  entry as entryOf,
  requestNumber,
  type AgentIndex,
  type ConnectionId,
} from '../../../../src/core/types/ids.js';
import { MessageType } from '../../../../src/core/types/message.js';

const CLIENT = connectionId(1);

/**
 * A client connects, sends one request and disconnects. The value identifies the agent, and the session id
 * identifies the term.
 */
export function clientEvents(self: AgentIndex, connection: ConnectionId = CLIENT): Event[] {
  const request = { ...NO_REQUEST, no: requestNumber(1) };
  return [
    {
      type: 'client',
      connection,
      message: { type: MessageType.ClientConnectRequest, request: NO_REQUEST },
    },
    {
      type: 'client',
      connection,
      message: { type: MessageType.ClientRequest, request, entry: entryOf(0), value: `v${self}` },
    },
    { type: 'client-closed', connection },
  ];
}
