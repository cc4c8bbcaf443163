import { isNoOp, type Decree } from '../core/types/decree.js';
import { InvariantError } from '../core/state/invariants.js';
import { isLeadershipCheck } from '../core/types/limits.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type ClientResponse,
  type PeerMessage,
} from '../core/types/message.js';
import type { ClientReply } from '../core/types/effect.js';
import { textOf } from '../core/types/value.js';
import type { UnsafeError } from './errors.js';
import type { Label } from './labels.js';
import { AGENTS, type Names } from './names.js';
import { shortened, type NodeView } from './node-view.js';
import { showDecree } from './scenario-text.js';
import type { Passed } from './scenario.js';

/** Describes laboratory events for a reader who is new to Paxos. */

/** Paraphrases a message from its sender's point of view. */
export function messageLabel(message: PeerMessage, label: Label = shortened): string {
  switch (message.type) {
    case MessageType.Prepare:
      return isLeadershipCheck(message.entry) ? 'do I still lead?' : `may I lead, at round ${message.round}?`;
    case MessageType.Promise: {
      const { entry, roundvalue } = message;
      if (isLeadershipCheck(entry)) return 'you still lead';
      if (roundvalue.round < 0) return `yes; at entry ${entry} I hold nothing`;
      return `yes; at entry ${entry} I hold ${named({ ...roundvalue.request, value: roundvalue.value }, label)} of round ${roundvalue.round}`;
    }
    case MessageType.Nack:
      return `no, I have promised round ${message.promised}`;
    case MessageType.AcceptRequest:
      return `write ${named({ ...message.request, value: message.value }, label)} at entry ${message.entry}`;
    case MessageType.Accepted:
      return `${named({ ...message.request, value: message.value }, label)} is on my disk, at entry ${message.entry}`;
    case MessageType.Heartbeat:
      return message.committed === 0 ? 'I lead' : `I lead; all below entry ${message.committed} is chosen`;
  }
}

/** Paraphrases a message between a client and a node. */
export function clientMessageLabel(
  message: ClientConnectRequest | ClientRequest | ClientReply,
  names: Names = AGENTS,
): string {
  switch (message.type) {
    case MessageType.ClientConnectRequest:
      return 'hello';
    case MessageType.ClientRequest:
      if (message.request.noset) return `what stands at entry ${message.entry}?`;
      return message.read === true
        ? `what is the answer to “${shortened(textOf(message.value))}”? Don’t log it`
        : `log “${shortened(textOf(message.value))}”`;
    case MessageType.ClientConn:
      return `hello, you are session ${message.request.id}`;
    case MessageType.ClientRedirect:
      return `ask ${names.at({ address: message.leaderaddress, port: message.leaderport })}`;
    case MessageType.ClientResponse:
      return responseLabel(message);
    case MessageType.Error:
      return message.error;
    case MessageType.LogResponse:
      return `entry ${message.entry} is “${shortened(textOf(message.value))}”`;
  }
}

/** The value is the application's response, or the logged value if there is no application. */
function responseLabel({ request, entry, value, read }: ClientResponse): string {
  const text = `“${shortened(textOf(value))}”`;
  if (request.noset) return `${value === '' ? 'nothing' : text} stands at entry ${entry}`;
  return read === true
    ? `the answer is ${text}, from all below entry ${entry}`
    : `the answer is ${text}, from entry ${entry}`;
}

function named(decree: Decree, label: Label): string {
  return isNoOp(decree) ? 'a no-op' : decree.id === 0 ? 'other members' : `“${label(showDecree(decree))}”`;
}

/** Describes the messages and state changes of one step as sentences. */
export function describeEffects(
  passed: readonly Passed[],
  before: readonly NodeView[],
  now: readonly NodeView[],
  names: Names = AGENTS,
): string[] {
  const heard = passed.flatMap((one) => {
    if (one.kind !== 'arrived')
      return one.kind === 'asked'
        ? [`The client tells node ${names.of(one.agent)}: ${clientMessageLabel(one.message, names)}.`]
        : [];
    const { from, to, message } = one.sent;
    return [`Node ${names.of(to)} hears from node ${names.of(from)}: ${messageLabel(message)}.`];
  });
  const told = passed.flatMap((one) =>
    one.kind === 'told'
      ? [`Node ${names.of(one.agent)} tells the client: ${clientMessageLabel(one.message, names)}.`]
      : [],
  );
  const changed = now.flatMap((agent, i) => changesOf(before[i], agent, names));
  return [...heard, ...changed, ...told];
}

function changesOf(before: NodeView | undefined, now: NodeView, names: Names): string[] {
  if (before === undefined) return [];
  const name = `Node ${names.of(now.self)}`;
  return [...promiseOf(before, now, names), ...cellsOf(before, now, name), ...partOf(before, now, names)];
}

function promiseOf({ promised: before }: NodeView, { promised, self }: NodeView, names: Names): string[] {
  const name = `Node ${names.of(self)}`;
  if (promised === undefined || promised.round === before?.round) {
    return promised === undefined && before !== undefined ? [`${name} has forgotten its promise.`] : [];
  }
  const whom = promised.owner === self ? 'itself' : `node ${names.of(promised.owner)}`;
  return [`${name} promises round ${promised.round} to ${whom}${disk(promised.unwritten)}.`];
}

function disk(unwritten: boolean): string {
  return unwritten ? '; its disk hasn’t got that yet' : ', and has it on its disk';
}

function cellsOf(before: NodeView, now: NodeView, name: string): string[] {
  const lines: string[] = [];
  for (const cell of now.cells) {
    const old = before.cells.find(({ entry }) => entry === cell.entry);
    const what =
      cell.kind === 'value' ? `“${cell.text}”` : cell.kind === 'no-op' ? 'a no-op' : 'other members';
    const isNew = cell.kind !== 'hole' && (old?.text !== cell.text || old.round !== cell.round);
    if (isNew && !cell.known)
      lines.push(`${name} accepts ${what} at entry ${cell.entry}${disk(cell.unwritten)}.`);
    else if (!isNew && old?.unwritten === true && !cell.unwritten)
      lines.push(`${name} has ${what} of entry ${cell.entry} on its disk.`);
    if (cell.known && old?.known !== true)
      lines.push(`${name} knows: ${what} is chosen at entry ${cell.entry}.`);
  }
  const lost = before.cells.length - now.cells.length;
  if (lost > 0 && now.first === before.first) lines.push(`${name} has lost what its disk hadn’t got.`);
  return lines;
}

function partOf({ part: before }: NodeView, { part, self }: NodeView, names: Names): string[] {
  const name = `Node ${names.of(self)}`;
  if (JSON.stringify(part) === JSON.stringify(before)) return [];
  switch (part.kind) {
    case 'down':
      return [`${name} is dead.`];
    case 'paused':
      return [`${name} stands still.`];
    case 'leads':
      return [`${name} leads, at round ${part.round}.`];
    case 'stands':
      return [`${name} wants to lead, and asks for promises at round ${part.round}.`];
    case 'follows':
      return [`${name} follows node ${names.of(part.leader)}.`];
    case 'promised':
    case 'unrecorded':
      return [];
    case 'alone':
      if (before.kind === 'down') return [`${name} is back, with what its disk has kept.`];
      return before.kind === 'leads' ? [`${name} leads no more.`] : [`${name} knows no leader.`];
  }
}

/** Descriptions of commands that may change no agent's state, by verb. */
const ACTIONS: Readonly<Record<string, string>> = {
  drop: 'What was on its way is lost.',
  duplicate: 'What was on its way is there twice.',
  hold: 'A message is delayed until you deliver it.',
  deliver: 'It has reached nobody who is up.',
  cut: 'The network is cut: what is sent there is lost.',
  heal: 'The network is whole again.',
  disk: 'A disk has another speed now.',
  timer: 'A timer has run out, and nothing came of it.',
  mistake: 'The nodes’ program is another one now.',
};

/** Describes a command that had no visible effect on any agent. */
export function describeAction(verb: string): string[] {
  return Object.hasOwn(ACTIONS, verb) ? [ACTIONS[verb] ?? ''] : [];
}

/** A safety violation and its location. */
export interface Verdict {
  readonly text: string;
  readonly agent?: number;
  readonly entry?: number;
}

export function explain(error: UnsafeError | InvariantError): Verdict {
  if (error instanceof InvariantError)
    return { text: `A node has found itself broken, and stopped: ${error.invariant}.` };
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
        text: `A value is lost: ${valueOf(old.key)} was chosen at ${at}, at round ${old.round}; now ${valueOf(String(key))} is, at round ${String(round)}. Whoever was told the first one was told wrong.`,
      };
    }
    case 'what a client was told is lost':
      return {
        ...place,
        text: `A value is lost: a client was told that its value stands at ${at}, and now ${valueOf(String(key))} is chosen there.`,
      };
    case 'an agent takes for chosen what is not': {
      const what = `“${showDecree(decree as Decree)}”`;
      const truth = chosen as { decree: Decree } | undefined;
      const but = truth === undefined ? 'no majority has it on disk' : `“${showDecree(truth.decree)}” is`;
      return { ...place, text: `${node} takes ${what} for chosen at ${at}, and ${but}.` };
    }
    case 'an agent came back with less than it had shown':
      return { ...place, text: `${node} has come back and forgotten what it had told others.` };
    case 'a round is promised to two agents':
      return { ...place, text: `${node} has promised round ${String(round)} to two.` };
    case 'a round has two owners':
      return {
        ...place,
        text: `Two nodes propose at round ${String(round)}: nobody can tell their values apart.`,
      };
    case 'two values are proposed at one entry and round':
      return { ...place, text: `Two values are proposed at ${at} in one round, ${String(round)}.` };
    case 'a notice speaks of an entry not chosen':
      return { ...place, text: `${node} says that ${at} is chosen, and it isn’t.` };
    case 'a read misses what was answered before it':
      return { ...place, text: `${node} answers a read from a state that lacks what was answered before.` };
    default:
      return { ...place, text: `${error.what}.` };
  }
}

/** Extracts the value from a decree's key. */
function valueOf(key: string): string {
  const value = key.split('/').slice(3).join('/');
  return value === '' ? 'a no-op' : `“${value}”`;
}
