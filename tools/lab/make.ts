import type { Address } from '../../src/core/types/address.js';
import { NO_OP, NO_REQUEST, type Decree, type Request } from '../../src/core/types/decree.js';
import {
  agentIndex,
  clientId,
  connectionId,
  entry,
  requestNumber,
  round,
  type AgentIndex,
  type ConnectionId,
} from '../../src/core/types/ids.js';
import {
  MessageType,
  type Accepted,
  type AcceptRequest,
  type ClientConnectRequest,
  type ClientRequest,
  type Heartbeat,
  type Nack,
  type Prepare,
  type Promise,
  type RoundValue,
} from '../../src/core/types/message.js';
import { NOTHING } from '../../src/core/types/leadership-check.js';
import { textOf } from '../../src/core/types/value.js';
import { DEFAULT_TIMES, type AgentConfig } from '../../src/core/state/state.js';

/** Constructors for messages and configurations that take plain numbers. */

export { NOTHING };

/** The port of agent 0. The other agents use consecutive ports. */
export const FIRST_PORT = 7001;

export function addressOf(agent: number): Address {
  return { address: '10.0.0.1', port: String(FIRST_PORT + agent) };
}

/** Returns the addresses of all agents, by index. */
export function addresses(agents: number): Address[] {
  return Array.from({ length: agents }, (_unused, i) => addressOf(i));
}

export function config(self: number, agents = 3, changes: Partial<AgentConfig> = {}): AgentConfig {
  return { self: agentIndex(self), agents: addresses(agents), has_app: false, ...DEFAULT_TIMES, ...changes };
}

export function request(id: number, no: number): Request {
  return { id: clientId(id), no: requestNumber(no), noset: false };
}

/** Builds a decree requested by session `id`. Id 0 means no client. */
export function decree(value: string, id = 65537, no = 1): Decree {
  return { ...request(id, no), value };
}

export { NO_OP };

export function accepted_at(r: number, what: Decree): RoundValue {
  const { value, ...request } = what;
  return { round: round(r), value: textOf(value), request };
}

export function prepare(e: number, r: number): Prepare {
  return { type: MessageType.Prepare, request: NO_REQUEST, entry: entry(e), round: round(r) };
}

export function promise(
  e: number,
  r: number,
  { roundvalue = NOTHING, length = 0, committed = 0 } = {},
): Promise {
  return {
    type: MessageType.Promise,
    request: NO_REQUEST,
    entry: entry(e),
    round: round(r),
    roundvalue,
    length,
    committed: entry(committed),
  };
}

export function nack(r: number, promised: number, leader?: Address): Nack {
  return {
    type: MessageType.Nack,
    request: NO_REQUEST,
    entry: entry(0),
    round: round(r),
    roundvalue: NOTHING,
    promised: round(promised),
    leaderaddress: leader?.address ?? '',
    leaderport: leader?.port ?? '',
  };
}

export function acceptRequest(e: number, r: number, what: Decree, committed = 0): AcceptRequest {
  const { value, ...request } = what;
  return {
    type: MessageType.AcceptRequest,
    request,
    entry: entry(e),
    round: round(r),
    value,
    committed: entry(committed),
  };
}

export function accepted(e: number, r: number, what: Decree, preceding = 0): Accepted {
  const { value, ...request } = what;
  return { type: MessageType.Accepted, request, entry: entry(e), round: round(r), value, preceding };
}

export function heartbeat(from: number, r: number, committed = 0): Heartbeat {
  const { address: leaderaddress, port: leaderport } = addressOf(from);
  return {
    type: MessageType.Heartbeat,
    leaderaddress,
    leaderport,
    round: round(r),
    committed: entry(committed),
  };
}

export function hello(id = 0): ClientConnectRequest {
  return { type: MessageType.ClientConnectRequest, request: { ...NO_REQUEST, id: clientId(id) } };
}

export function ask(no: number, value: string, id = 0): ClientRequest {
  return { type: MessageType.ClientRequest, request: request(id, no), entry: entry(0), value };
}

export function query(e: number): ClientRequest {
  return {
    type: MessageType.ClientRequest,
    request: { ...NO_REQUEST, noset: true },
    entry: entry(e),
    value: '',
  };
}

export const agent = (n: number): AgentIndex => agentIndex(n);
export const connection = (n: number): ConnectionId => connectionId(n);
