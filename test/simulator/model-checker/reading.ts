import { NO_REQUEST } from '../../../src/core/types/decree.js';
import type { AppRead, Effect } from '../../../src/core/types/effect.js';
import type { Event } from '../../../src/core/types/event.js';
import {
  agentIndex,
  connectionId,
  entry as entryOf,
  NO_CLIENT,
  requestNumber,
  type AgentIndex,
} from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import { openReads } from '../../../src/core/clients/reads.js';
import { TICKS_PER_TIMEOUT } from '../../../src/core/clients/connections.js';
import { newResponses } from '../../../src/core/state/responses-state.js';
import { newClients, type ClientsState } from '../../../src/core/state/clients-state.js';
import type { AgentState } from '../../../src/core/state/state.js';
import type { Action } from './local.js';
import { Violation } from './violation.js';
import { newReads, type Read, type ReadsState } from '../../../src/core/state/reads-state.js';

type ReadIndexRetry = Action & { readonly kind: 'ask-again' };

/** Who only reads, needs no session for that, and stays connected to every agent. */
const READER = connectionId(2);
/**
 * A read comes to an agent. Its value is how many entries anybody has known chosen by now: that much at least it has to be
 * shown (spec.md, "Reads").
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

/** How many entries were known chosen when a read came. */
export function knownBefore({ value }: AppRead): number {
  return Number(textOf(value));
}

/**
 * What an application says at once that is asked for reads: how many entries its state holds, which may be no more than those
 * below `index`, and how many were known chosen when the read came.
 */
export function answersTo({ index, reads }: Effect & { type: 'read' }): Event[] {
  return reads.map((read) => ({
    type: 'read-answered',
    ticket: read.ticket,
    value: `${index} ${knownBefore(read)}`,
  }));
}

/**
 * Whether a client is told such an answer, and there was something to see. Throws a Violation if it misses what was known chosen when
 * the read came.
 */
export function isReadSeen(self: AgentIndex, effect: Effect): boolean {
  if (effect.type !== 'reply') return false;
  const { message } = effect;
  if (message.type !== MessageType.ClientResponse || message.read !== true) return false;
  const [held = 0, known = 0] = textOf(message.value).split(' ').map(Number);
  if (known <= held) return known > 0;
  const what = `which holds ${held} entries, though ${known} were known chosen when it came`;
  throw new Violation(`agent ${self} answers a read from a state ${what}`);
}

/**
 * An agent's clients between two steps, where reads are explored: an application that answers reads, the reader, and what
 * it waits for. Time is any time: the next tick may be the one at which a read has grown too old. Numbers of probes need
 * only differ within a reign, so each begins anew. Only with `anywhere` reads are taken in by agents that don't lead.
 */
export function settleReads({ reads }: ClientsState, reigns: boolean, anywhere: boolean): ClientsState {
  const clients = newClients(newResponses(false));
  clients.answers.app = 'attached';
  const { waiting, probe, question, questions, asking, tickets } = reigns || anywhere ? reads : newReads(0);
  const probes = reigns ? reads.probes : 0;
  const old = (read: Read): Read => ({ ...read, ticks: TICKS_PER_TIMEOUT });
  Object.assign(clients.reads, {
    known: true,
    waiting: waiting.map(old),
    probe: probe && {
      ...probe,
      reads: new Map([...probe.reads].map(([ticket, read]) => [ticket, old(read)])),
    },
    question: question && { ...question, reads: question.reads.map(old), sent: 0 },
    asking: reigns ? asking : new Map(),
    probes,
    questions,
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

/** What tells two settled agents apart in this; empty where reads aren't explored. */
export function readsKey({ clients, journal }: AgentState): string {
  const { known, waiting, probe, probes, question, questions, asking, tickets } = clients.reads;
  if (!known) return '';
  // An answer to a probe waits for this record only, and nothing else does.
  const promised = Math.max(0, journal.promised - journal.durable);
  if (tickets + probes + asking.size === 0) return `|${promised}`;
  const shown = (some: readonly Read[]): string => some.map(knownBefore).join();
  const asked = (of: ReadonlyMap<AgentIndex, number>): string => [...of].sort(([a], [b]) => a - b).join(';');
  const out =
    probe &&
    `${probe.entry}/${probe.index}/${probe.votes}/${probe.isAhead}/${shown([...probe.reads.values()])}/${asked(probe.asking)}`;
  const told = question && `${question.no}(${shown(question.reads)})`;
  return `|${promised}/${tickets}/${probes}/${shown(waiting)}/${out ?? ''}/${asked(asking)}/${told ?? ''}/${questions}`;
}

/** An agent may take any other one for the leader: whom it asks makes no difference to what must hold. */
export function readIndexRetries(self: AgentIndex, agents: number): ReadIndexRetry[] {
  const others = Array.from({ length: agents }, (_unused, i) => agentIndex(i)).filter((i) => i !== self);
  return others.flatMap((leader) =>
    [false, true].map((gives_up) => ({ kind: 'ask-again', leader, gives_up }) as const),
  );
}

export function knowLeader({ election, clients }: AgentState, { leader, gives_up }: ReadIndexRetry): void {
  Object.assign(election, { leader, confirmed: true });
  const { question } = clients.reads;
  if (question !== undefined) question.sent = gives_up ? Infinity : 0;
}
