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

/** Maximum number of digests per request. */
export const MAX_DIGESTS = 1024;

/** Length of one digest, in hexadecimal digits. */
const DIGEST_LENGTH = 8;

const BACKSLASH = 0x5c;

/**
 * Returns the concatenated digests of up to `count` responses from entry `first`. The digest is 0 if the
 * entry has no response or it was evicted. `sent_responses` supplies the digests recorded by earlier
 * incarnations.
 */
export function digestsOf(
  { cache, answered }: Pick<ResponsesState, 'cache' | 'answered'>,
  first: Entry,
  count: number,
  sent_responses: SentResponses = NO_SENT_RESPONSES,
): string {
  const length = Math.max(0, Math.min(count, MAX_DIGESTS, Math.max(answered, sent_responses.end) - first));
  const digests = Buffer.alloc((length * DIGEST_LENGTH) / 2);
  for (let i = 0; i < length; i++) {
    const entry = entryOf(first + i);
    digests.writeUInt32BE(digestAt(cache, entry) || sent_responses.get(entry), (i * DIGEST_LENGTH) / 2);
  }
  return digests.toString('hex');
}

/** Parses concatenated digests. 0 means that the response is unknown. */
export function readDigests(text: string): number[] {
  const bytes = Buffer.from(text, 'hex');
  return Array.from({ length: Math.floor(bytes.length / 4) }, (_, i) => bytes.readUInt32BE(4 * i));
}

export function isDigestQuery(message: Message): message is ClientRequest {
  return message.type === MessageType.ClientRequest && message.request.noset && message.digests !== undefined;
}

export function isResponseQuery(message: Message): message is ClientRequest {
  return message.type === MessageType.ClientRequest && message.request.noset && message.answer === true;
}

/** Returns the cached response to an entry; its value is empty if none is cached. */
export function answerFor({ request, entry }: ClientRequest, { cache }: ResponsesState): ClientResponse {
  return { type: MessageType.ClientResponse, request, entry, value: cache.get(entry) ?? '', answer: true };
}

/**
 * Returns the digests that this node reports to peers: those of the responses that clients received, as far
 * as known.
 */
export function sentDigests(
  state: AgentState,
  first: Entry,
  count: number,
  sent_responses: SentResponses,
): string {
  // A leader in doubt may have computed its responses as a follower, from a wrong state.
  const answers =
    hasReadVersion(state) && state.clients.answers.is_doubted !== true
      ? state.clients.answers
      : { cache: new ResponseCache(), answered: first };
  return digestsOf(answers, first, count, sent_responses);
}

/** Serves a peer's request for digests. */
export function digestsFor(
  { request, entry, digests = 0 }: ClientRequest,
  state: AgentState,
  sent_responses: SentResponses,
): ClientResponse {
  const value = sentDigests(state, entry, digests, sent_responses);
  return { type: MessageType.ClientResponse, request, entry, value, digests };
}

/** Replaces a checksum of 0, such as that of the empty string, because 0 means unknown. */
const EMPTY = 1;

/** The digest of a response that was too large to send. */
export const TOO_LARGE = 2;

/** CRC-32 of the unescaped response text, seeded with the digest of its scheduled actions. */
export function digestOf(answer: Value, actions_digest = 0): number {
  return crc32(textOf(answer), actions_digest) || EMPTY;
}

/** Lookup table for bytewise CRC-32. Signed integers are faster in V8. */
const REMAINDERS = Int32Array.from({ length: 256 }, (_, byte) => {
  let remainder = byte;
  for (let bit = 0; bit < 8; bit++) remainder = (remainder >>> 1) ^ (remainder & 1 ? 0xedb88320 : 0);
  return remainder;
});

/** Shorter texts are summed in JavaScript, because a native call costs more than the computation. */
const SHORT_BYTES = 256;

const QUOTE = 0x22;
const SLASH = 0x2f;

/**
 * Returns the digest of the cached response to an entry; 0 if there is none. The leader needs each digest for
 * its own record, and again for every follower.
 */
export function digestAt(cache: ResponseCache, entry: Entry): number {
  return cache.digestOf(entry, computeDigest);
}

function computeDigest(cache: ResponseCache, entry: Entry): number {
  const actions_digest = cache.actionsDigestOf(entry);
  const sum = actions_digest === 0 ? rawSum(cache.textOf(entry)) : undefined;
  if (sum !== undefined) return sum || EMPTY;
  const answer = cache.get(entry);
  if (answer !== undefined) return digestOf(answer, actions_digest);
  return cache.has(entry) ? TOO_LARGE : 0;
}

/** Computes the checksum of a raw JSON string; undefined if it must be parsed first. */
function rawSum(text: Uint8Array | undefined): number | undefined {
  if (text === undefined) return undefined;
  return text.length <= SHORT_BYTES
    ? shortSum(text)
    : longSum(Buffer.from(text.buffer, text.byteOffset, text.length));
}

/** Whether the escape with this second byte stands for that byte. All others need decoding. */
function isLiteralEscape(byte: number | undefined): boolean {
  return byte === QUOTE || byte === BACKSLASH || byte === SLASH;
}

/**
 * Sums the bytes between the quotes in runs, without the backslashes. A large response is typically a JSON
 * object around one long string, so it has few runs. Returns undefined if parsing is necessary or faster.
 */
function longSum(text: Buffer): number | undefined {
  let sum = 0;
  let start = 1;
  let spare_calls = text.length / SHORT_BYTES;
  for (let at = text.indexOf(BACKSLASH); at >= 0; at = text.indexOf(BACKSLASH, at + 2)) {
    spare_calls--;
    if (spare_calls < 0 || !isLiteralEscape(text[at + 1])) return undefined;
    if (at > start) sum = crc32(text.subarray(start, at), sum);
    start = at + 1;
  }
  return crc32(text.subarray(start, -1), sum);
}

/** Computes the checksum of a short raw JSON string; undefined if it contains an unsupported escape. */
function shortSum(text: Uint8Array): number | undefined {
  let sum = -1;
  for (let i = 1; i < text.length - 1; i++) {
    let byte = text[i] ?? 0;
    if (byte === BACKSLASH) {
      byte = text[++i] ?? 0;
      if (!isLiteralEscape(byte)) return undefined;
    }
    sum = (sum >>> 8) ^ (REMAINDERS[(sum ^ byte) & 0xff] ?? 0);
  }
  return ~sum >>> 0;
}
