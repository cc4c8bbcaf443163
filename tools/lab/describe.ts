import { isNoOp, type Decree } from '../../src/core/types/decree.js';
import { InvariantError } from '../../src/core/state/invariants.js';
import { isLeadershipCheck } from '../../src/core/types/limits.js';
import {
  MessageType,
  type ClientRequest,
  type ClientResponse,
  type PeerMessage,
} from '../../src/core/types/message.js';
import type { TimerName } from '../../src/core/types/event.js';
import { textOf } from '../../src/core/types/value.js';
import type { Tokens } from './command.js';
import type { UnsafeError } from './errors.js';
import type { Label } from './labels.js';
import { AGENTS, clientName, nodeList, type Names } from './names.js';
import type { Packet } from './network.js';
import { shortened, type Cell, type NodeView } from './node-view.js';
import { nameOf, showDecree } from './scenario-text.js';
import type { Passed } from './scenario.js';

/** Describes laboratory events for a reader who is new to Paxos. */

/** Returns the content of a message apart from its type and round, as one or two short lines. */
export function contentOf(message: PeerMessage, label: Label = shortened): string[] {
  switch (message.type) {
    case MessageType.Prepare:
      return [isLeadershipCheck(message.entry) ? 'am I still the leader?' : 'may I lead this round?'];
    case MessageType.Promise: {
      const { entry, roundvalue } = message;
      if (isLeadershipCheck(entry)) return ['you are still the leader'];
      if (roundvalue.round < 0) return [`yes; nothing at entry ${entry}`];
      const value = named({ ...roundvalue.request, value: roundvalue.value }, label);
      return [`yes; ${value} at entry ${entry},`, `accepted in round ${roundvalue.round}`];
    }
    case MessageType.Nack:
      // A node also refuses a candidate while it has a live leader.
      return [message.promised > message.round ? `no; I promised round ${message.promised}` : 'no'];
    case MessageType.AcceptRequest:
    case MessageType.Accepted:
      return [`${named({ ...message.request, value: message.value }, label)} at entry ${message.entry}`];
    case MessageType.Heartbeat: {
      const { committed } = message;
      if (committed === 0) return ['I am the leader'];
      return [committed === 1 ? 'entry 0 is chosen' : `entries 0–${committed - 1} are chosen`];
    }
  }
}

function requestLabel({ request, entry, value, read }: ClientRequest): string {
  if (request.noset) return `get entry ${entry}`;
  return `${read === true ? 'read' : 'write'} “${shortened(textOf(value))}”`;
}

/** Describes a message between a client and a node. */
function exchangeOf(passed: Exclude<Passed, { kind: 'arrived' }>, names: Names): string {
  const { message } = passed;
  const client = clientName(passed.client);
  const node = names.of(passed.agent);
  const replies = `Node ${node} replies to client ${client}`;
  switch (message.type) {
    case MessageType.ClientConnectRequest:
      return `Client ${client} connects to node ${node}.`;
    case MessageType.ClientRequest:
      return `Client ${client} asks node ${node} to ${requestLabel(message)}.`;
    case MessageType.ClientConn:
      return `Node ${node} confirms the connection.`;
    case MessageType.ClientRedirect: {
      const leader = names.at({ address: message.leaderaddress, port: message.leaderport });
      return `Node ${node} redirects client ${client} to ${leader}.`;
    }
    case MessageType.ClientResponse:
      return message.request.noset || message.read === true
        ? `${replies}: ${readLabel(message)}.`
        : `Node ${node} acknowledges the write of client ${client} at entry ${message.entry} and returns “${shortened(textOf(message.value))}”.`;
    case MessageType.Error:
      return `${replies} with the error “${message.error.split(':')[0] ?? ''}”.`;
    case MessageType.LogResponse:
      return `${replies}: entry ${message.entry} is “${shortened(textOf(message.value))}”.`;
  }
}

/** Describes the response to a query for an entry, or to a read. */
function readLabel({ request, entry, value }: ClientResponse): string {
  const text = `“${shortened(textOf(value))}”`;
  if (request.noset) return `entry ${entry} contains ${value === '' ? 'no value' : text}`;
  return `the response is ${text}, based on the entries below ${entry}`;
}

function named(decree: Decree, label: Label): string {
  return isNoOp(decree)
    ? 'a no-op'
    : decree.id === 0
      ? 'a membership change'
      : `“${label(showDecree(decree))}”`;
}

/** Describes the messages and state changes of one step as sentences. */
export function describeEffects(
  passed: readonly Passed[],
  before: readonly NodeView[],
  now: readonly NodeView[],
  names: Names = AGENTS,
): string[] {
  const received = passed.flatMap((one) => {
    if (one.kind !== 'arrived') return one.kind === 'asked' ? [exchangeOf(one, names)] : [];
    const { from, to, message } = one.sent;
    return [`Node ${names.of(to)} receives ${nameOf(message)} from node ${names.of(from)}.`];
  });
  const replies = passed.flatMap((one) => (one.kind === 'told' ? [exchangeOf(one, names)] : []));
  const changed = now.flatMap((agent, i) => changesOf(before[i], agent, names));
  return [...received, ...changed, ...replies];
}

function changesOf(before: NodeView | undefined, now: NodeView, names: Names): string[] {
  if (before === undefined) return [];
  const name = `Node ${names.of(now.self)}`;
  const restart = before.part.kind === 'down' && now.part.kind !== 'down';
  return [
    ...(restart ? [`${name} restarts from its disk.`] : []),
    ...promiseOf(before, now, names),
    ...partOf(before, now, names),
    ...cellsOf(before, now, name),
    ...(now.source === undefined || now.source === before.source
      ? []
      : [`${name} asks node ${names.of(now.source)} for the chosen entries that it lacks.`]),
  ];
}

function promiseOf({ promised: before }: NodeView, { promised, self }: NodeView, names: Names): string[] {
  const name = `Node ${names.of(self)}`;
  if (before !== undefined && (promised?.round ?? -1) < before.round) {
    return [`${name} has lost its promise for round ${before.round}.`];
  }
  if (promised === undefined) return [];
  if (promised.round === before?.round) {
    return before.unwritten && !promised.unwritten ? [`${name} has written its promise to disk.`] : [];
  }
  const target = promised.owner === self ? 'itself' : `node ${names.of(promised.owner)}`;
  return [`${name} promises round ${promised.round} to ${target}${disk(promised.unwritten)}.`];
}

function disk(unwritten: boolean): string {
  return unwritten ? ' (not yet on disk)' : ' (on disk)';
}

function cellOf(old: Cell | undefined, cell: Cell, name: string): string[] {
  const lines: string[] = [];
  const what =
    cell.kind === 'value' ? `“${cell.text}”` : cell.kind === 'no-op' ? 'a no-op' : 'a membership change';
  const is_new = cell.kind !== 'hole' && (old?.text !== cell.text || old.round !== cell.round);
  if (is_new && cell.round !== undefined && (!cell.known || old?.round !== cell.round)) {
    lines.push(`${name} accepts ${what} at entry ${cell.entry}${disk(cell.unwritten)}.`);
  } else if (!is_new && old?.unwritten === true && !cell.unwritten) {
    lines.push(`${name} has written ${what} at entry ${cell.entry} to disk.`);
  }
  if (cell.known && old?.known !== true) {
    lines.push(`${name} learns that ${what} is chosen at entry ${cell.entry}.`);
  }
  return lines;
}

function cellsOf(before: NodeView, now: NodeView, name: string): string[] {
  const lines = now.cells.flatMap((cell) => {
    const old = before.cells.find(({ entry }) => entry === cell.entry);
    return cellOf(old, cell, name);
  });
  const lost = before.cells.length - now.cells.length;
  if (lost > 0 && now.first === before.first) {
    lines.push(`${name} has lost the entries that were not on disk.`);
  }
  return lines;
}

function partOf({ part: before }: NodeView, { part, self }: NodeView, names: Names): string[] {
  const name = `Node ${names.of(self)}`;
  if (JSON.stringify(part) === JSON.stringify(before)) return [];
  if (before.kind === 'paused' && part.kind !== 'down') return [`${name} resumes.`];
  switch (part.kind) {
    case 'down':
      return [`${name} is down.`];
    case 'paused':
      return [`${name} is paused.`];
    case 'leads':
      return [`${name} becomes the leader of round ${part.round}.`];
    case 'stands':
      return [`${name} starts an election in round ${part.round}.`];
    case 'follows':
      return [`${name} follows node ${names.of(part.leader)}.`];
    case 'promised':
    case 'unrecorded':
      return [];
    case 'alone':
      if (before.kind === 'leads') return [`${name} stops leading.`];
      return before.kind === 'stands' ? [`${name} abandons its election.`] : [];
  }
}

/** The meaning of each timer's expiry, as the predicate of a sentence about its node. */
const EXPIRIES: Readonly<Record<TimerName, string>> = {
  leader: 'times out waiting for a leader’s message',
  election: 'reaches the end of its random wait',
  try: 'times out waiting for promises',
  prepare: 'checks for missing promises',
  accept: 'checks for missing votes',
  heartbeat: 'is due to send a heartbeat',
  progress: 'checks whether its proposals are being chosen',
  'catch-up': 'checks for missing entries',
  requests: 'checks for expired requests',
  probe: 'checks for missing confirmations of its leadership',
  'hand-over': 'times out waiting for a leadership transfer',
};

export function describeTimer(node: string, timer: TimerName): string {
  return `Node ${node} ${EXPIRIES[timer]}.`;
}

/** Describes a valid command, unless its effects on the agents and their messages say everything. */
export function describeCommand([verb, ...words]: Tokens): string[] {
  const [first = '', second] = words;
  switch (verb) {
    case 'timer':
      return [describeTimer(first, second as TimerName)];
    case 'stream':
      return [`Node ${first} ${second === 'ends' ? 'stops fetching entries' : 'receives chosen entries'}.`];
    case 'duplicate':
      return ['The network duplicates a message.'];
    case 'hold':
      return ['The network delays a message until you deliver it.'];
    case 'cut':
      return words.map((link) =>
        link.includes('->')
          ? `The link from node ${link.replace('->', ' to node ')} is cut.`
          : `Node ${link} is disconnected from the other nodes.`,
      );
    case 'heal':
      if (words.length === 0) return ['All nodes are connected again.'];
      return words.map((link) =>
        link.includes('->')
          ? `The link from node ${link.replace('->', ' to node ')} works again.`
          : `Node ${link} is connected again.`,
      );
    case 'client':
      return second === 'queue'
        ? [`Client ${clientName(first)} gets no response, and will try another node when one is available.`]
        : [];
    case 'disk':
      return [`The disk of node ${first} ${second === 'fast' ? 'works normally' : 'stalls'}.`];
    case 'mistake':
      return [`A rule of Paxos is switched ${second === 'off' ? 'on again' : 'off'}.`];
    default:
      return [];
  }
}

/** Describes new messages, with one sentence per sender and type. */
export function describeSent(sent: readonly Packet[]): string[] {
  const recipients = new Map<string, Set<number>>();
  for (const { from, to, message } of sent) {
    const start = `Node ${from} sends ${nameOf(message)}`;
    recipients.set(start, (recipients.get(start) ?? new Set<number>()).add(to));
  }
  return [...recipients].map(([start, to]) => `${start} to ${nodeList([...to])}.`);
}

export function describeLost(lost: readonly Packet[], agents: readonly NodeView[]): string[] {
  return lost.map(({ from, to, message }) =>
    agents[to]?.part.kind === 'down'
      ? `Messages to node ${to} are lost, because it is down.`
      : `The ${nameOf(message)} from node ${from} to node ${to} is lost.`,
  );
}

/** A safety violation and its location. */
export interface Violation {
  readonly text: string;
  readonly agent?: number;
  readonly entry?: number;
}

export function explain(error: UnsafeError | InvariantError): Violation {
  if (error instanceof InvariantError) {
    return { text: `A node violated an invariant and stopped: ${error.invariant}.` };
  }
  const { agent, from, self, entry, round, before, key, decree, chosen } = error.details;
  const place = {
    ...(typeof (agent ?? from ?? self) === 'number' && { agent: Number(agent ?? from ?? self) }),
    ...(typeof entry === 'number' && { entry }),
  };
  const node = `Node ${place.agent ?? '?'}`;
  const at = `entry ${place.entry ?? '?'}`;
  switch (error.what) {
    case 'two values are chosen': {
      const old = before as { key: string; round: number };
      return {
        ...place,
        text: `A value is lost: ${valueOf(old.key)} was chosen at ${at} in round ${old.round}, and now ${valueOf(String(key))} is chosen there in round ${String(round)}.`,
      };
    }
    case 'an acknowledged write is lost':
      return {
        ...place,
        text: `A value is lost: a client’s write was acknowledged at ${at}, but now ${valueOf(String(key))} is chosen there.`,
      };
    case 'an agent considers an unchosen value chosen': {
      const what = `“${showDecree(decree as Decree)}”`;
      const truth = chosen as { decree: Decree } | undefined;
      const but =
        truth === undefined ? 'no majority has it on disk' : `“${showDecree(truth.decree)}” is chosen there`;
      return { ...place, text: `${node} considers ${what} chosen at ${at}, but ${but}.` };
    }
    case 'an agent lost state that it had revealed':
      return { ...place, text: `${node} restarted and lost state that it had already sent to other nodes.` };
    case 'a round is promised to two agents':
      return { ...place, text: `${node} has promised round ${String(round)} to two nodes.` };
    case 'a round has two owners':
      return {
        ...place,
        text: `Two nodes propose in round ${String(round)}, so their proposals cannot be ordered.`,
      };
    case 'two values are proposed at one entry and round':
      return { ...place, text: `Two values are proposed at ${at} in round ${String(round)}.` };
    case 'a commit notification covers an unchosen entry':
      return { ...place, text: `${node} announces that ${at} is chosen, but it is not.` };
    case 'a read misses an acknowledged write':
      return { ...place, text: `${node} serves a stale read that misses an acknowledged write.` };
    default:
      return { ...place, text: `${error.what}.` };
  }
}

/** Extracts the value from a decree's key. */
function valueOf(key: string): string {
  const value = key.split('/').slice(3).join('/');
  return value === '' ? 'a no-op' : `“${value}”`;
}
