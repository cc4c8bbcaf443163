import { isNoOp, type Decree } from '../../src/core/types/decree.js';
import { InvariantError } from '../../src/core/state/invariants.js';
import { isLeadershipCheck } from '../../src/core/types/limits.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type ClientResponse,
  type PeerMessage,
} from '../../src/core/types/message.js';
import type { ClientReply } from '../../src/core/types/effect.js';
import { textOf } from '../../src/core/types/value.js';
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
      return isLeadershipCheck(message.entry)
        ? 'am I still the leader?'
        : `may I lead in round ${message.round}?`;
    case MessageType.Promise: {
      const { entry, roundvalue } = message;
      if (isLeadershipCheck(entry)) return 'you are still the leader';
      if (roundvalue.round < 0) return `yes; at entry ${entry} I have accepted nothing`;
      return `yes; at entry ${entry} I accepted ${named({ ...roundvalue.request, value: roundvalue.value }, label)} in round ${roundvalue.round}`;
    }
    case MessageType.Nack:
      return `no, I have promised round ${message.promised}`;
    case MessageType.AcceptRequest:
      return `accept ${named({ ...message.request, value: message.value }, label)} at entry ${message.entry}`;
    case MessageType.Accepted:
      return `${named({ ...message.request, value: message.value }, label)} is on my disk at entry ${message.entry}`;
    case MessageType.Heartbeat:
      return message.committed === 0
        ? 'I am the leader'
        : `I am the leader; entries below ${message.committed} are chosen`;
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
      if (message.request.noset) return `get entry ${message.entry}`;
      return message.read === true
        ? `read “${shortened(textOf(message.value))}” without logging it`
        : `log “${shortened(textOf(message.value))}”`;
    case MessageType.ClientConn:
      return `your session is ${message.request.id}`;
    case MessageType.ClientRedirect:
      return `redirect to ${names.at({ address: message.leaderaddress, port: message.leaderport })}`;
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
  if (request.noset) return `entry ${entry} contains ${value === '' ? 'no value' : text}`;
  return read === true
    ? `the response is ${text}, based on the entries below ${entry}`
    : `the response is ${text}, from entry ${entry}`;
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
    if (one.kind !== 'arrived') {
      return one.kind === 'asked'
        ? [`The client sends to node ${names.of(one.agent)}: ${clientMessageLabel(one.message, names)}.`]
        : [];
    }
    const { from, to, message } = one.sent;
    return [`Node ${names.of(to)} receives from node ${names.of(from)}: ${messageLabel(message)}.`];
  });
  const replies = passed.flatMap((one) =>
    one.kind === 'told'
      ? [`Node ${names.of(one.agent)} replies to the client: ${clientMessageLabel(one.message, names)}.`]
      : [],
  );
  const changed = now.flatMap((agent, i) => changesOf(before[i], agent, names));
  return [...received, ...changed, ...replies];
}

function changesOf(before: NodeView | undefined, now: NodeView, names: Names): string[] {
  if (before === undefined) return [];
  const name = `Node ${names.of(now.self)}`;
  return [...promiseOf(before, now, names), ...cellsOf(before, now, name), ...partOf(before, now, names)];
}

function promiseOf({ promised: before }: NodeView, { promised, self }: NodeView, names: Names): string[] {
  const name = `Node ${names.of(self)}`;
  if (promised === undefined || promised.round === before?.round) {
    return promised === undefined && before !== undefined ? [`${name} has lost its promise.`] : [];
  }
  const target = promised.owner === self ? 'itself' : `node ${names.of(promised.owner)}`;
  return [`${name} promises round ${promised.round} to ${target}${disk(promised.unwritten)}.`];
}

function disk(unwritten: boolean): string {
  return unwritten ? ' (not yet on disk)' : ' and writes it to disk';
}

function cellsOf(before: NodeView, now: NodeView, name: string): string[] {
  const lines: string[] = [];
  for (const cell of now.cells) {
    const old = before.cells.find(({ entry }) => entry === cell.entry);
    const what =
      cell.kind === 'value' ? `“${cell.text}”` : cell.kind === 'no-op' ? 'a no-op' : 'a membership change';
    const is_new = cell.kind !== 'hole' && (old?.text !== cell.text || old.round !== cell.round);
    if (is_new && !cell.known) {
      lines.push(`${name} accepts ${what} at entry ${cell.entry}${disk(cell.unwritten)}.`);
    } else if (!is_new && old?.unwritten === true && !cell.unwritten) {
      lines.push(`${name} has written ${what} at entry ${cell.entry} to disk.`);
    }
    if (cell.known && old?.known !== true) {
      lines.push(`${name} learns that ${what} is chosen at entry ${cell.entry}.`);
    }
  }
  const lost = before.cells.length - now.cells.length;
  if (lost > 0 && now.first === before.first) {
    lines.push(`${name} has lost the entries that were not on disk.`);
  }
  return lines;
}

function partOf({ part: before }: NodeView, { part, self }: NodeView, names: Names): string[] {
  const name = `Node ${names.of(self)}`;
  if (JSON.stringify(part) === JSON.stringify(before)) return [];
  switch (part.kind) {
    case 'down':
      return [`${name} is down.`];
    case 'paused':
      return [`${name} is paused.`];
    case 'leads':
      return [`${name} is the leader in round ${part.round}.`];
    case 'stands':
      return [`${name} starts an election in round ${part.round}.`];
    case 'follows':
      return [`${name} follows node ${names.of(part.leader)}.`];
    case 'promised':
    case 'unrecorded':
      return [];
    case 'alone':
      if (before.kind === 'down') return [`${name} has restarted from its disk.`];
      return before.kind === 'leads' ? [`${name} steps down.`] : [`${name} has no leader.`];
  }
}

/** Descriptions of commands that may change no agent's state, by verb. */
const ACTIONS: Readonly<Record<string, string>> = {
  drop: 'The message was dropped.',
  duplicate: 'The message was duplicated.',
  hold: 'The message is delayed until you deliver it.',
  deliver: 'The recipient is down.',
  cut: 'The network is partitioned: messages on the cut links are lost.',
  heal: 'The partition is healed.',
  disk: 'The speed of a disk has changed.',
  timer: 'A timer expired without any effect.',
  mistake: 'The set of enabled mutants has changed.',
};

/** Describes a command that had no visible effect on any agent. */
export function describeAction(verb: string): string[] {
  return Object.hasOwn(ACTIONS, verb) ? [ACTIONS[verb] ?? ''] : [];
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
