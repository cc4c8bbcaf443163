import type { Address } from '../../src/core/types/address.js';
import { isNoOp, type Decree } from '../../src/core/types/decree.js';
import type { ClientReply, Effect } from '../../src/core/types/effect.js';
import { ROLES } from '../../src/core/types/membership.js';
import { isLeadershipCheck, FIRST_CHECK_ENTRY } from '../../src/core/types/limits.js';
import {
  MESSAGE_NAMES,
  MessageType,
  type PeerMessage,
  type RoundValue,
} from '../../src/core/types/message.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { textOf, type Value } from '../../src/core/types/value.js';
import type { AgentState } from '../../src/core/state/state.js';
import { AGENTS, type Names } from './names.js';

/** Formats messages, effects and states as transcript lines. */

export function showDecree(decree: Decree, names: Names = AGENTS): string {
  if (isNoOp(decree)) return 'no-op';
  return decree.id === 0 ? showMembers(decree, names) : decree.value === '' ? '""' : inLine(decree.value);
}

/** Escapes a value that contains control characters or line breaks. */
function inLine(value: Value): string {
  const text = textOf(value);
  return /[\p{Cc}\p{Zl}\p{Zp}]/u.test(text) ? JSON.stringify(text) : text;
}

/** Formats a configuration entry as the members of each role. */
function showMembers({ no, value }: Decree, names: Names): string {
  const { members = [], format } = JSON.parse(textOf(value)) as {
    members?: { id: number; role: string }[];
    format?: number;
  };
  if (format !== undefined && members.length === 0) return `configuration ${no}: format ${format}`;
  const parts = ROLES.map((role) => {
    const agents = members.filter((member) => member.role === role).map(({ id }) => names.of(id - 1));
    return agents.length === 0 ? '' : ` ${role} ${agents.join(' ')}`;
  });
  return `configuration ${no}:${parts.filter((part) => part !== '').join(',')}`;
}

function showGeneration({ generation = 0 }: { readonly generation?: number | undefined }): string {
  return generation === 0 ? '' : `, generation ${generation}`;
}

function showRoundValue({ round, value, request }: RoundValue): string {
  return round < 0 ? 'nothing' : `${showDecree({ ...request, value })}@${round}`;
}

export function nameOf(message: PeerMessage): string {
  return MESSAGE_NAMES[message.type] ?? '?';
}

export function showMessage(message: PeerMessage, agents: readonly Address[]): string {
  const at = message.type === MessageType.Heartbeat ? '' : `${place(message.entry)}, `;
  return `${nameOf(message)}(${at}round ${message.round}${showRest(message, agents)})`;
}

function place(entry: number): string {
  return isLeadershipCheck(entry) ? `probe ${entry - FIRST_CHECK_ENTRY}` : `entry ${entry}`;
}

function showRest(message: PeerMessage, agents: readonly Address[]): string {
  switch (message.type) {
    case MessageType.Prepare:
      return showGeneration(message);
    case MessageType.Promise:
      return `: ${showRoundValue(message.roundvalue)}; length ${message.length}, committed ${message.committed}`;
    case MessageType.Nack: {
      const leader = agents.findIndex(
        ({ address, port }) => address === message.leaderaddress && port === message.leaderport,
      );
      return `: promised ${message.promised}${leader < 0 ? '' : `, leader ${leader}`}${showGeneration(message)}`;
    }
    case MessageType.AcceptRequest:
      return `: ${showDecree({ ...message.request, value: message.value })}; committed ${message.committed}`;
    case MessageType.Accepted:
      return `: ${showDecree({ ...message.request, value: message.value })}`;
    case MessageType.Heartbeat: {
      const { committed, question, successor } = message;
      const called = successor === undefined ? '' : `, successor ${successor - 1}`;
      return `: committed ${committed}${question === undefined ? '' : `, question ${question}`}${called}${showGeneration(message)}`;
    }
  }
}

export function showRecord(record: JournalRecord): string {
  switch (record.verdict) {
    case 'used':
      return `used round ${record.round}`;
    case 'promised':
      return `promised round ${record.round} to ${record.owner}`;
    case 'accepted':
      return `accepted ${showDecree(record.decree)} at entry ${record.entry}, round ${record.round}`;
    case 'learnt':
      return `learnt ${showDecree(record.decree)} at entry ${record.entry}`;
    case 'committed':
      return `committed ${record.committed}`;
  }
}

export function showReply(message: ClientReply): string {
  switch (message.type) {
    case MessageType.ClientConn:
      return `ClientConn(id ${message.request.id}, no ${message.request.no})`;
    case MessageType.ClientRedirect:
      return `ClientRedirect(to ${message.leaderaddress}:${message.leaderport})`;
    case MessageType.ClientResponse:
      return `ClientResponse(no ${message.request.no}, ${message.read === true ? 'read below ' : ''}entry ${message.entry}: ${inLine(message.value)})`;
    case MessageType.Error:
      return `Error(no ${message.request.no}: ${message.error})`;
    case MessageType.LogResponse:
      return `LogResponse(entry ${message.entry}: ${inLine(message.value)})`;
  }
}

/** Formats an effect. Returns undefined if it is printed elsewhere or omitted. */
export function showEffect(
  self: number,
  effect: Effect,
  names: { client(name: number): string; timers: boolean },
): string | undefined {
  switch (effect.type) {
    case 'persist':
      return `${self} writes: ${showRecord(effect.record)}`;
    case 'reply':
      return `${self} replies to client ${names.client(effect.connection)}: ${showReply(effect.message)}`;
    case 'close':
      return `${self} closes the connection of client ${names.client(effect.connection)}`;
    case 'set-timer':
      if (!names.timers) return undefined;
      return `${self} sets its ${effect.timer} timer: ${range(effect.min_ms, effect.max_ms)}`;
    case 'clear-timer':
      return names.timers ? `${self} stops its ${effect.timer} timer` : undefined;
    case 'fetch':
      return `${self} fetches the log of ${effect.peer} from entry ${effect.first}`;
    case 'open-transport':
      return `${self} requests a connection for large values`;
    case 'enable-keys':
      return `${self} requests the format of keyed requests`;
    case 'cancel-fetch':
      return `${self} has caught up and closes the stream`;
    case 'committed':
      return `${self} commits the entries below ${effect.committed}`;
    case 'read':
      return `${self} queries its application after the entries below ${effect.index}: ${effect.reads.map(({ ticket, value }) => `read ${ticket}, ${textOf(value)}`).join('; ')}`;
    case 'term-start':
      return `${self} LEADS, at round ${effect.round}`;
    case 'step-down':
      return `${self} stops leading: ${effect.reason}`;
    case 'follow':
      if (effect.leader === self) return undefined;
      return effect.leader === undefined ? `${self} knows no leader` : `${self} follows ${effect.leader}`;
    case 'finished':
      return `${self} has completed its pending requests`;
    case 'handed-over':
      return effect.leader === self
        ? `${self} remains the leader`
        : `${self} has transferred leadership to ${effect.leader ?? 'no agent'}`;
    case 'members':
      return `${self} applies a membership change`;
    case 'removed':
      return `${self} is removed from the cluster`;
    case 'note':
      if (effect.level === 'info') return undefined;
      return `${self} ${effect.level === 'debug' ? 'ignores' : effect.level === 'warn' ? 'warns' : 'ALARM'}: ${effect.text.replace(/^ignoring /, '')}`;
    case 'send':
    case 'load':
      return undefined;
  }
}

function range(min_ms: number, max_ms: number): string {
  return min_ms === max_ms ? `${min_ms} ms` : `${min_ms} to ${max_ms} ms`;
}

/** Formats an agent's role, promise and log. `*` marks entries known to be chosen. */
export function showState(self: number, agent: AgentState, up: boolean): string {
  if (!up) return `${self} is down`;
  const { acceptor, learner, proposer, election } = agent;
  const part =
    proposer.term !== undefined
      ? `leads at round ${proposer.term.round}`
      : proposer.candidate !== undefined
        ? `is a candidate at round ${proposer.candidate.round}`
        : election.leader === undefined
          ? 'has no leader'
          : `${election.confirmed ? 'follows' : 'has promised'} ${election.leader}`;
  const promise =
    acceptor.promised.owner === undefined
      ? 'nothing promised'
      : `promised ${acceptor.promised.round} to ${acceptor.promised.owner}`;
  return `${self} ${part}; ${promise}; log: ${showLog(agent, Math.max(acceptor.length, learner.committed))}`;
}

function showLog({ acceptor, learner }: AgentState, length: number): string {
  const shown: string[] = [];
  for (let e = 0; e < length; e++) {
    const chosen = learner.chosen.get(e as never);
    const acceptance = acceptor.accepted.get(e as never);
    if (chosen !== undefined) shown.push(`${showDecree(chosen)}*`);
    else shown.push(acceptance === undefined ? '-' : `${showDecree(acceptance.decree)}@${acceptance.round}`);
  }
  return shown.length === 0 ? 'empty' : shown.join(' ');
}
