/**
 * Numeric identifiers. Each type is branded, so that an entry cannot be passed as a round. At run time they
 * are plain safe integers.
 */

/** A position in the replicated log, counted from 0 (spec.md, "Encoding"). */
export type Entry = number & { readonly entry: unique symbol };
/** A ballot number for the entire log; −1 means "none" where a field allows it (spec.md, "Rounds"). */
export type Round = number & { readonly round: unique symbol };
/** A session id, never reused: the issuing leader's round × 2^16 + k, with k ≥ 1. 0 means none. */
export type ClientId = number & { readonly clientId: unique symbol };
/** A client's own number for a request; any safe integer ≥ 0. */
export type RequestNumber = number & { readonly requestNumber: unique symbol };
/** An agent's index in the list of all agents, sorted by 32-bit address, then by numeric port. */
export type AgentIndex = number & { readonly agentIndex: unique symbol };
/** A member's permanent id: 1, 2, 3, … in order of joining. Users see this id, and the protocol the index. */
export type MemberId = number & { readonly memberId: unique symbol };
/**
 * A record's position in the journal: the number of records that this incarnation has appended, including it.
 */
export type Position = number & { readonly position: unique symbol };
/** Identifies a read submitted to the application. Unique within an incarnation. */
export type ReadTicket = number & { readonly readTicket: unique symbol };
/** Identifies a TCP connection. Assigned by the driver and unique within an incarnation. */
export type ConnectionId = number & { readonly connectionId: unique symbol };

export const entry = (n: number): Entry => n as Entry;
export const round = (n: number): Round => n as Round;
export const clientId = (n: number): ClientId => n as ClientId;
export const requestNumber = (n: number): RequestNumber => n as RequestNumber;
export const agentIndex = (n: number): AgentIndex => n as AgentIndex;
export const memberId = (n: number): MemberId => n as MemberId;
export const position = (n: number): Position => n as Position;
export const readTicket = (n: number): ReadTicket => n as ReadTicket;
export const connectionId = (n: number): ConnectionId => n as ConnectionId;

/** These two are the only conversions between a member's index and its id. */
export const idOfAgent = (agent: AgentIndex): MemberId => memberId(agent + 1);
export const agentOfId = (id: MemberId): AgentIndex => agentIndex(id - 1);

export const NO_ROUND: Round = round(-1);
export const NO_CLIENT: ClientId = clientId(0);
