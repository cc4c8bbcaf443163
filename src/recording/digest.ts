import type { ClientReply, Effect } from '../core/types/effect.js';
import { TIMER_NAMES } from '../core/types/event.js';
import {
  MESSAGE_NAMES,
  MessageType,
  type AcceptRequest,
  type ClientResponse,
  type PeerMessage,
} from '../core/types/message.js';
import type { JournalRecord } from '../core/types/record.js';

/**
 * An effect in 32 bits: its kind in the upper 8, and a checksum of its fields in the rest. A node records the
 * digest of every effect, and a replay compares its own effects with them. Only the lengths of values count,
 * so a redacted recording yields the same digests.
 */
export type Digest = number;

const VERDICTS = ['used', 'promised', 'accepted', 'learnt', 'committed'] as const;

const OTHERS = [
  'close',
  'set-timer',
  'clear-timer',
  'load',
  'fetch',
  'cancel-fetch',
  'open-transport',
  'committed',
  'read',
  'term-start',
  'step-down',
  'follow',
  'handed-over',
  'members',
  'removed',
  'note',
  'finished',
  'enable-keys',
] as const satisfies readonly Effect['type'][];

const FIRST_SENT = VERDICTS.length;
const FIRST_REPLIED = FIRST_SENT + MESSAGE_NAMES.length;
const FIRST_OTHER = FIRST_REPLIED + MESSAGE_NAMES.length;

/** The kinds of effects, indexed by code. */
const KINDS: readonly string[] = [
  ...VERDICTS.map((verdict) => `persist ${verdict}`),
  ...MESSAGE_NAMES.map((name) => `send ${name}`),
  ...MESSAGE_NAMES.map((name) => `reply ${name}`),
  ...OTHERS,
];

/** The kind of effect that a digest was computed from. */
export function kindOf(digest: Digest): string {
  return KINDS[digest >>> 24] ?? 'unknown effect';
}

/**
 * Computes the digest of an effect. A node computes tens of thousands per second, almost all for acceptances,
 * AcceptRequests and responses. These three use `sumOf`, which is very cheap.
 */
export function digestOf(effect: Effect): Digest {
  switch (effect.type) {
    case 'persist': {
      const { record, position } = effect;
      if (record.verdict !== 'accepted') {
        return digest(VERDICTS.indexOf(record.verdict), mix(sumOfRecord(record), position));
      }
      const { entry, round, decree } = record;
      return digest(ACCEPTED, sumOf(position, entry, round) + decree.value.length);
    }
    case 'send': {
      const { message, to, after } = effect;
      if (message.type === MessageType.AcceptRequest) {
        return digest(FIRST_SENT + message.type, sumOf(message.entry, message.round, message.committed) + to);
      }
      return digest(FIRST_SENT + message.type, mix(mix(sumOfMessage(message), to), after));
    }
    case 'reply': {
      const { message, connection } = effect;
      if (message.type !== MessageType.ClientResponse) {
        return digest(FIRST_REPLIED + message.type, mix(sumOfReply(message), connection));
      }
      return digest(FIRST_REPLIED + message.type, sumOf(message.entry, connection, message.value.length));
    }
    default:
      return digest(FIRST_OTHER + OTHERS.indexOf(effect.type), sumOfOther(effect));
  }
}

const ACCEPTED = VERDICTS.indexOf('accepted');

function digest(code: number, sum: number): Digest {
  return ((code << 24) | ((sum ^ (sum >>> 24)) & 0xffffff)) >>> 0;
}

function sumOf(a: number, b: number, c: number): number {
  return (Math.imul(a, 0x2c1b3c6d) + Math.imul(b, 0x297a2d39) + Math.imul(c, 0x1b56c4e9)) | 0;
}

/** Mixes a number into a checksum. The multiplier is odd and has well-distributed bits. */
function mix(sum: number, figure: number): number {
  const mixed = Math.imul(sum ^ figure, 0x2c1b3c6d);
  return mixed ^ (mixed >>> 15);
}

function mixText(sum: number, text: string): number {
  for (let i = 0; i < text.length; i++) sum = mix(sum, text.charCodeAt(i));
  return mix(sum, text.length);
}

/** Missing numbers count as −1. */
function mixAll(sum: number, ...figures: readonly (number | undefined)[]): number {
  for (const figure of figures) sum = mix(sum, figure ?? -1);
  return sum;
}

function sumOfRecord(record: Exclude<JournalRecord, { readonly verdict: 'accepted' }>): number {
  switch (record.verdict) {
    case 'learnt': {
      const { entry, peer, decree } = record;
      return mixAll(entry, peer, decree.id, decree.no, decree.value.length);
    }
    case 'used':
      return mix(record.entry, record.round);
    case 'promised':
      return mixAll(record.entry, record.round, record.owner, record.generation);
    case 'committed':
      return mix(0, record.committed);
  }
}

function sumOfMessage(message: Exclude<PeerMessage, AcceptRequest>): number {
  switch (message.type) {
    case MessageType.Accepted:
      return mix(mix(mix(message.entry, message.round), message.preceding), message.value.length);
    case MessageType.Heartbeat: {
      const { round, committed, question, successor, generation } = message;
      return mixText(mixAll(round, committed, question, successor, generation), message.leaderport);
    }
    case MessageType.Prepare:
      return mixAll(message.entry, message.round, message.generation);
    case MessageType.Promise: {
      const { entry, round, roundvalue, length, committed } = message;
      return mixAll(entry, round, roundvalue.round, roundvalue.value.length, length, committed);
    }
    case MessageType.Nack: {
      const { entry, round, roundvalue, promised, generation } = message;
      const sum = mixAll(entry, round, roundvalue.round, roundvalue.value.length, promised, generation);
      return mixText(sum, message.leaderport);
    }
  }
}

function sumOfReply(message: Exclude<ClientReply, ClientResponse>): number {
  switch (message.type) {
    case MessageType.LogResponse:
      return mixAll(message.request.id, message.request.no, message.entry);
    case MessageType.ClientConn:
      return mix(mix(0, message.request.id), message.request.no);
    case MessageType.ClientRedirect:
      return mixText(mixText(0, message.leaderaddress), message.leaderport);
    case MessageType.Error:
      return mixText(mixAll(message.request.id, message.request.no, message.entry), message.error);
  }
}

type Other = Exclude<Effect, { readonly type: 'persist' | 'send' | 'reply' }>;

function sumOfOther(effect: Other): number {
  switch (effect.type) {
    case 'set-timer':
      return mix(mix(TIMER_NAMES.indexOf(effect.timer), effect.min_ms), effect.max_ms);
    case 'clear-timer':
      return mix(0, TIMER_NAMES.indexOf(effect.timer));
    case 'close':
      return mix(0, effect.connection);
    case 'load':
      return mix(0, effect.entry);
    case 'fetch':
      return mix(effect.peer, effect.first);
    case 'committed':
      return mix(0, effect.committed);
    case 'read':
      return mixAll(effect.index, effect.reads.length, effect.reads[0]?.ticket);
    case 'term-start':
      return mix(0, effect.round);
    case 'finished':
      return 0;
    case 'step-down':
      return mixText(effect.round, effect.reason);
    case 'follow':
    case 'handed-over':
      return mixAll(0, effect.leader);
    case 'note':
      return mix(mixText(0, effect.code), effect.text.length);
    case 'cancel-fetch':
    case 'open-transport':
    case 'enable-keys':
    case 'members':
    case 'removed':
      return 0;
  }
}
