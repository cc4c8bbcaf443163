import type { Address } from '../../core/types/address.js';
import { MessageType, type Greeting, type Message } from '../../core/types/message.js';
import { encodeMessage } from '../../wire/codec/codec.js';
import { connectTo, onceConnected, signatureOf, type LocalEndpoint } from '../common/hosts.js';
import { MessageReader } from '../../wire/stream/message-reader.js';
import { NO_REQUEST } from '../../core/types/decree.js';
import { entry, type Entry } from '../../core/types/ids.js';
import { textOf } from '../../core/types/value.js';
import type { Credentials } from '../../keys/credentials.js';
import { tokenOf } from '../common/dial.js';

/** A peer on the same network responds within milliseconds. */
const ANSWER_TIMEOUT_MS = 2_000;

/** A greeting of 31 members takes under 2 kB, and a range of digests about 8 kB. */
const MAX_LINE_BYTES = 16 * 1024;

/**
 * Sends one message to an agent over TCP and calls back once with the first reply, or with undefined if the
 * agent is unreachable or does not support the query. Returns a function that cancels the query and its
 * callback, as do the other callback-style queries in this module.
 */
export function queryAgent(
  self: LocalEndpoint,
  peer: Address,
  query: Message,
  onAnswer: (answer: Message | undefined) => void,
  { max_line_bytes = MAX_LINE_BYTES } = {},
): () => void {
  let over = false;
  const input = new MessageReader({ max_line_bytes });
  const end = (): void => {
    over = true;
    clearTimeout(timer);
    socket.destroy();
  };
  const answer = (found: Message | undefined): void => {
    if (over) return;
    end();
    onAnswer(found);
  };
  const timer = setTimeout(() => answer(undefined), ANSWER_TIMEOUT_MS);
  const socket = connectTo(self, peer);
  onceConnected(socket, () => socket.write(`${encodeMessage(query, signatureOf(self))}\n`));
  socket.on('data', (chunk: Buffer) => {
    input.put(chunk);
    const first = input.take()?.decoded;
    if (first !== undefined) answer(first.ok ? first.message : undefined);
  });
  socket.on('error', () => answer(undefined));
  socket.on('close', () => answer(undefined));
  return end;
}

/** Fetches the response of an agent's application to an entry. Resolves to undefined if it is unavailable. */
export function queryResponse(self: LocalEndpoint, peer: Address, entry: Entry): Promise<string | undefined> {
  const request = { ...NO_REQUEST, noset: true };
  const query = { type: MessageType.ClientRequest, request, entry, value: '', answer: true };
  return new Promise((resolve) => {
    queryAgent(self, peer, query, (reply) => {
      // An agent without this extension returns the entry's value instead.
      const is_expected = reply?.type === MessageType.ClientResponse && reply.answer === true;
      resolve(is_expected ? textOf(reply.value) || undefined : undefined);
    });
  });
}

/**
 * Fetches the digests of `digests` responses starting at `entry` (spec.md, "Response digests"). Calls back
 * with undefined if the agent does not provide them.
 */
export function queryDigests(
  self: LocalEndpoint,
  peer: Address,
  { entry, digests }: { readonly entry: Entry; readonly digests: number },
  onAnswer: (digests: string | undefined) => void,
): () => void {
  const request = { ...NO_REQUEST, noset: true };
  const query = { type: MessageType.ClientRequest, request, entry, value: '', digests };
  return queryAgent(self, peer, query, (answer) => {
    // An agent without this extension returns the entry's value instead.
    const is_expected = answer?.type === MessageType.ClientResponse && answer.digests !== undefined;
    onAnswer(is_expected ? textOf(answer.value) : undefined);
  });
}

/**
 * Whether any run of an agent's application has responded to this entry or a later one; undefined if unknown.
 */
export async function hasAnswered(
  self: LocalEndpoint,
  peer: Address,
  entry: Entry,
): Promise<boolean | undefined> {
  const digests = await new Promise<string | undefined>((resolve) => {
    queryDigests(self, peer, { entry, digests: 1 }, resolve);
  });
  if (digests === undefined) return undefined;
  if (digests !== '') return true;
  // An earlier run of the application may have responded.
  return (await queryResponse(self, peer, entry)) !== undefined;
}

/**
 * Exchanges greetings with an agent over TCP (spec.md, "Greetings"). Calls back with undefined if the agent
 * is unreachable or does not support greetings.
 */
export function queryGreeting(
  self: LocalEndpoint,
  peer: Address,
  greeting: Greeting,
  onAnswer: (greeting: Greeting | undefined) => void,
): () => void {
  const query = { type: MessageType.Empty, greeting };
  const answered = (answer?: { readonly type: number; readonly greeting?: Greeting }): void =>
    onAnswer(answer?.type === MessageType.Empty ? answer.greeting : undefined);
  return queryAgent(self, peer, query, answered);
}

/** The `members` value of a membership query (spec.md, "Cluster administration"). */
const LOG = 'log';

/** A list of 31 members takes a few kilobytes. */
const MAX_MEMBERSHIP_BYTES = 64 * 1024;

/**
 * Fetches the membership, as JSON, from the node at a member's address. Authenticates as a client, because
 * agent authentication targets one specific member and another may have taken over the address. Calls back
 * with undefined on failure.
 */
export function queryMembership(
  { address, port }: LocalEndpoint,
  peer: Address,
  credentials: Credentials | undefined,
  onAnswer: (answer: string | undefined) => void,
): () => void {
  const prove: LocalEndpoint['prove'] =
    credentials && ((socket, to) => credentials.connect({ socket, host: to.address, port: Number(to.port) }));
  const request = { ...NO_REQUEST, noset: true };
  const query = { type: MessageType.ClientRequest, request, entry: entry(0), value: '', members: LOG };
  return queryAgent(
    { address, port, prove },
    peer,
    { ...query, ...tokenOf(credentials) },
    (answer) => {
      const is_expected = answer?.type === MessageType.ClientResponse && answer.members === LOG;
      onAnswer(is_expected ? textOf(answer.value) : undefined);
    },
    { max_line_bytes: MAX_MEMBERSHIP_BYTES },
  );
}

/** The `members` value of a status report query (spec.md, "Cluster administration"). */
export const REPORT = 'report';

/** A report contains several hundred per-second samples. */
const MAX_REPORT_BYTES = 64 * 1024;

/**
 * Fetches an agent's status report. Calls back with undefined if the agent is unreachable or does not support
 * it.
 */
export function queryReport(
  self: LocalEndpoint,
  peer: Address,
  onAnswer: (report: string | undefined) => void,
): () => void {
  const request = { ...NO_REQUEST, noset: true };
  const query = { type: MessageType.ClientRequest, request, entry: entry(0), value: '', members: REPORT };
  return queryAgent(
    self,
    peer,
    query,
    (answer) => {
      const is_expected = answer?.type === MessageType.ClientResponse && answer.members === REPORT;
      onAnswer(is_expected ? textOf(answer.value) : undefined);
    },
    { max_line_bytes: MAX_REPORT_BYTES },
  );
}
