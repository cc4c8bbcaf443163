import { NO_CLIENT, type ClientId, type RequestNumber } from './ids.js';
import { sameValue, type Value } from './value.js';

/**
 * Identifies the request that a value came from: the part of RequestInfo that travels with the value
 * (spec.md, "Encoding").
 */
export interface Request {
  /** The session id; 0 if there is no session, or if the sender relies on the session of its connection. */
  readonly id: ClientId;
  /** The session's number for this request. */
  readonly no: RequestNumber;
  /**
   * In a client request: a query. In a log entry without an id: a no-op. To an application: apply without
   * responding.
   */
  readonly noset: boolean;
}

/**
 * The content of a log entry: a value and the request that it came from. Paxos chooses one decree per entry.
 */
export interface Decree extends Request {
  readonly value: Value;
}

export const NO_REQUEST: Request = { id: NO_CLIENT, no: 0 as RequestNumber, noset: false };

/** Fills a hole; never reaches an application or a client (spec.md, "Encoding"). */
export const NO_OP: Decree = { ...NO_REQUEST, noset: true, value: '' };

export function isNoOp(decree: Decree): boolean {
  return decree.noset && decree.id === NO_CLIENT;
}

/**
 * Builds a decree field by field. Every entry passes through here several times, and spreading an object is
 * slow.
 */
export function decreeOf({ id, no, noset }: Request, value: Value): Decree {
  return { id, no, noset, value };
}

/** The request that a decree came from, without its value. */
export function requestOf({ id, no, noset }: Request): Request {
  return { id, no, noset };
}

/** Whether two requests have the same session and number. */
export function sameRequest(a: Request, b: Request): boolean {
  return a.id === b.id && a.no === b.no;
}

/** Two values are the same only if (id, no, noset, value) are (spec.md, "Encoding"). */
export function sameDecree(a: Decree, b: Decree): boolean {
  return a === b || (a.id === b.id && a.no === b.no && a.noset === b.noset && sameValue(a.value, b.value));
}
