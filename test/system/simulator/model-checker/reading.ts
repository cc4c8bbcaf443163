import { NO_REQUEST } from '../../../../src/core/types/decree.js';
import type { AppRead, Effect } from '../../../../src/core/types/effect.js';
import type { Event } from '../../../../src/core/types/event.js';
import {
  agentIndex,
  connectionId,
  entry as entryOf,
  NO_CLIENT,
  requestNumber,
  type AgentIndex,
} from '../../../../src/core/types/ids.js';
import { MessageType } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { openReads } from '../../../../src/core/clients/reads.js';
import { TICKS_PER_TIMEOUT } from '../../../../src/core/clients/connections.js';
import { newResponses } from '../../../../src/core/state/responses-state.js';
import { newClients, type ClientsState } from '../../../../src/core/state/clients-state.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { Violation } from '../../../support/violation.js';
import type { Action } from './local.js';
import {
  newReads,
  type LeadershipCheck,
  type Read,
  type ReadsState,
} from '../../../../src/core/state/reads-state.js';

type ReadIndexRetry = Action & { readonly kind: 'ask-again' };

/** A sessionless reader that stays connected to every agent. */
const READER = connectionId(2);
/**
 * A read. Its value is the number of entries known to be chosen anywhere, which its response must reflect
 * (spec.md, "Reads").
 */
export function readEvent(known: number): Event & { type: 'client' } {
  const request = { ...NO_REQUEST, no: requestNumber(1) };
  const value = String(known);
  return {
    type: 'client',
    connection: READER,
    message: { type: MessageType.ClientRequest, request, entry: entryOf(0), value, read: true },
  };
}

/** Number of entries known to be chosen when the read arrived. */
export function knownBefore({ value }: AppRead): number {
  return Number(textOf(value));
}

/**
 * The application's immediate responses. Each contains the entries in its state, which may be as few as
 * `index`, and the entries known to be chosen when the read arrived.
 */
export function responsesTo({ index, reads }: Effect & { type: 'read' }): Event[] {
  return reads.map((read) => ({
    type: 'read-answered',
    ticket: read.ticket,
    value: `${index} ${knownBefore(read)}`,
  }));
}

/**
 * Whether the effect is a response to a read that could have missed an entry. Throws a Violation if it did
 * miss one.
 */
export function isReadSeen(self: AgentIndex, effect: Effect): boolean {
  if (effect.type !== 'reply') return false;
  const { message } = effect;
  if (message.type !== MessageType.ClientResponse || message.read !== true) return false;
  const [held = 0, known = 0] = textOf(message.value).split(' ').map(Number);
  if (known <= held) return known > 0;
  const detail = `with ${held} entries, although ${known} were chosen when it arrived`;
  throw new Violation(`agent ${self} serves a read from a state ${detail}`);
}

/**
 * Normalizes the client state when reads are explored: an application that serves reads, the reader and its
 * pending reads. Time is arbitrary, so any read may time out at the next tick. Leadership checks need unique
 * numbers only within a term, so numbering restarts in each. Followers admit reads only with `anywhere`.
 */
export function settleReads({ reads }: ClientsState, is_leader: boolean, anywhere: boolean): ClientsState {
  const clients = newClients(newResponses(false));
  clients.answers.app = 'attached';
  const {
    waiting,
    check,
    earlier_checks = [],
    read_index_request,
    read_index_requests,
    follower_requests,
    tickets,
  } = is_leader || anywhere ? reads : newReads(0);
  const checks = is_leader ? reads.checks : 0;
  const old = (read: Read): Read => ({ ...read, ticks: TICKS_PER_TIMEOUT });
  const withOldReads = (one: LeadershipCheck): LeadershipCheck => ({
    ...one,
    reads: new Map([...one.reads].map(([ticket, read]) => [ticket, old(read)])),
  });
  Object.assign(clients.reads, {
    known: true,
    waiting: waiting.map(old),
    check: check && withOldReads(check),
    earlier_checks: earlier_checks.map(withOldReads),
    read_index_request: read_index_request && {
      ...read_index_request,
      reads: read_index_request.reads.map(old),
      sent: 0,
    },
    follower_requests: is_leader ? follower_requests : new Map(),
    checks,
    read_index_requests,
    tickets,
  } satisfies Partial<ReadsState>);
  const outstanding = openReads(clients.reads);
  clients.ticking = outstanding > 0;
  clients.connections.set(READER, {
    name: READER,
    session: NO_CLIENT,
    watches_members: false,
    redirected: false,
    waiting: [],
    outstanding,
    ended: false,
  });
  return clients;
}

/** The key for the reads of a normalized state; empty if reads are not explored. */
export function readsKey({ clients, journal }: AgentState): string {
  const {
    known,
    waiting,
    check,
    earlier_checks = [],
    checks,
    read_index_request,
    read_index_requests,
    follower_requests,
    tickets,
  } = clients.reads;
  if (!known) return '';
  // Only the response to a leadership check waits for this record, and it waits for no other.
  const promised = Math.max(0, journal.promised - journal.durable);
  if (tickets + checks + follower_requests.size === 0) return `|${promised}`;
  const shown = (some: readonly Read[]): string => some.map(knownBefore).join();
  const requests = (of: ReadonlyMap<AgentIndex, number>): string =>
    [...of].sort(([a], [b]) => a - b).join(';');
  const out = [...earlier_checks, ...(check === undefined ? [] : [check])].map(
    (one) =>
      `${one.entry}/${one.index}/${one.votes}/${one.isAhead}/${one.is_slow}/${shown([...one.reads.values()])}/${requests(one.follower_requests)}`,
  );
  const pending = read_index_request && `${read_index_request.no}(${shown(read_index_request.reads)})`;
  return `|${promised}/${tickets}/${checks}/${shown(waiting)}/${out.join('+')}/${requests(follower_requests)}/${pending ?? ''}/${read_index_requests}`;
}

/** A follower may take any other agent for the leader. The properties must hold whichever it queries. */
export function readIndexRetries(self: AgentIndex, agents: number): ReadIndexRetry[] {
  const others = Array.from({ length: agents }, (_unused, i) => agentIndex(i)).filter((i) => i !== self);
  return others.flatMap((leader) =>
    [false, true].map((gives_up) => ({ kind: 'ask-again', leader, gives_up }) as const),
  );
}

export function knowLeader({ election, clients }: AgentState, { leader, gives_up }: ReadIndexRetry): void {
  Object.assign(election, { leader, confirmed: true });
  const { read_index_request } = clients.reads;
  if (read_index_request !== undefined) read_index_request.sent = gives_up ? Infinity : 0;
}
