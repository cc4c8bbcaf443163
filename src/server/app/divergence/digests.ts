import { crc32 } from 'node:zlib';
import { ResponseCache } from '../../../core/collections/response-cache.js';
import { hasReadVersion } from '../../../core/clients/application.js';
import type { AgentState } from '../../../core/state/state.js';
import type { ResponsesState } from '../../../core/state/responses-state.js';
import { entry as entryOf, type Entry } from '../../../core/types/ids.js';
import { textOf, type Value } from '../../../core/types/value.js';
import { NO_SENT_RESPONSES, type SentResponses } from './sent-responses.js';
import {
  MessageType,
  type ClientRequest,
  type ClientResponse,
  type Message,
} from '../../../core/types/message.js';

/** So many answers are compared at once. */
export const MAX_DIGESTS = 1024;

/** Of each answer, in hexadecimal digits. */
const DIGEST_LENGTH = 8;

const BACKSLASH = 0x5c;

/**
 * Digests of an application's answers to so many entries from `first` on, one behind the other; fewer, if it hasn't answered
 * them all. None is kept of an entry that it wasn't to answer, or long ago. `told`: what clients were told in earlier lives of the node.
 */
export function digestsOf(
  { given, answered }: Pick<ResponsesState, 'given' | 'answered'>,
  first: Entry,
  count: number,
  told: SentResponses = NO_SENT_RESPONSES,
): string {
  const length = Math.max(0, Math.min(count, MAX_DIGESTS, Math.max(answered, told.end) - first));
  const digests = Buffer.alloc((length * DIGEST_LENGTH) / 2);
  for (let i = 0; i < length; i++) {
    const entry = entryOf(first + i);
    digests.writeUInt32BE(digestAt(given, entry) || told.get(entry), (i * DIGEST_LENGTH) / 2);
  }
  return digests.toString('hex');
}

/** The digests in such a text; 0 stands for an entry without an answer. */
export function readDigests(text: string): number[] {
  const bytes = Buffer.from(text, 'hex');
  return Array.from({ length: Math.floor(bytes.length / 4) }, (_, i) => bytes.readUInt32BE(4 * i));
}

export function asksForDigests(message: Message): message is ClientRequest {
  return message.type === MessageType.ClientRequest && message.request.noset && message.digests !== undefined;
}

export function asksForAnswer(message: Message): message is ClientRequest {
  return message.type === MessageType.ClientRequest && message.request.noset && message.answer === true;
}

/** Tells what the application has answered to an entry, as far as that is kept; empty: it isn't. */
export function answerFor({ request, entry }: ClientRequest, { given }: ResponsesState): ClientResponse {
  return { type: MessageType.ClientResponse, request, entry, value: given.get(entry) ?? '', answer: true };
}

/** The same as another node is told: what clients were answered, as far as this node knows. */
export function sentDigests(state: AgentState, first: Entry, count: number, told: SentResponses): string {
  const answers = hasReadVersion(state)
    ? state.clients.answers
    : { given: new ResponseCache(), answered: first };
  return digestsOf(answers, first, count, told);
}

/** Answers another node, whose application should have answered alike. */
export function digestsFor(
  { request, entry, digests = 0 }: ClientRequest,
  state: AgentState,
  told: SentResponses,
): ClientResponse {
  const value = sentDigests(state, entry, digests, told);
  return { type: MessageType.ClientResponse, request, entry, value, digests };
}

/** In the place of 0, which says that no answer is known: the checksum of an empty text is 0. */
const EMPTY = 1;

/** Of the text, however the application has escaped it, behind what it wishes. */
export function digestOf(answer: Value, wishes = 0): number {
  return crc32(textOf(answer), wishes) || EMPTY;
}

/** The remainders of all bytes, by which a checksum is taken one byte after the other. They are signed, as such numbers are quicker. */
const REMAINDERS = Int32Array.from({ length: 256 }, (_, byte) => {
  let remainder = byte;
  for (let bit = 0; bit < 8; bit++) remainder = (remainder >>> 1) ^ (remainder & 1 ? 0xedb88320 : 0);
  return remainder;
});

/** Of shorter texts the checksum is taken here: to have the platform read or sum them up costs more than the rest. */
const SHORT_BYTES = 256;

const QUOTE = 0x22;
const SLASH = 0x2f;

/** Of the answer that is kept to an entry; 0 if none is. */
export function digestAt(given: ResponseCache, entry: Entry): number {
  const wishes = given.wishesOf(entry);
  const sum = wishes === 0 ? rawSum(given.textOf(entry)) : undefined;
  if (sum !== undefined) return sum || EMPTY;
  const answer = given.get(entry);
  return answer === undefined ? 0 : digestOf(answer, wishes);
}

/** Of an answer that is kept as it came; undefined if it has to be read for that. */
function rawSum(text: Uint8Array | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (text.length <= SHORT_BYTES) return shortSum(text);
  // Without an escape, the bytes within the quotes are the answer.
  return text.includes(BACKSLASH) ? undefined : crc32(text.subarray(1, -1));
}

/** Of what a text in quotes says; undefined if that isn't read here. */
function shortSum(text: Uint8Array): number | undefined {
  let sum = -1;
  for (let i = 1; i < text.length - 1; i++) {
    let byte = text[i] ?? 0;
    if (byte === BACKSLASH) {
      byte = text[++i] ?? 0;
      // All else that can stand there stands for something.
      if (byte !== QUOTE && byte !== BACKSLASH && byte !== SLASH) return undefined;
    }
    sum = (sum >>> 8) ^ (REMAINDERS[(sum ^ byte) & 0xff] ?? 0);
  }
  return ~sum >>> 0;
}
