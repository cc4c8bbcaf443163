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

/** A machine in the same network answers within milliseconds. */
const ANSWER_TIMEOUT_MS = 2_000;

/** A greeting of 31 members has less than two thousand, the digests of a stretch some eight thousand. */
const MAX_LINE_BYTES = 16 * 1024;

/**
 * Asks an agent one thing over TCP. Calls back once with the first message that comes, unless it was ended by the function
 * that it gives back; with `undefined` if none comes: nobody is there, or it is of a version that doesn't answer this.
 */
export function queryAgent(
  self: LocalEndpoint,
  peer: Address,
  question: Message,
  onAnswer: (answer: Message | undefined) => void,
  { timeout_ms = ANSWER_TIMEOUT_MS, max_line_bytes = MAX_LINE_BYTES } = {},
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
  const timer = setTimeout(() => answer(undefined), timeout_ms);
  const socket = connectTo(self, peer);
  onceConnected(socket, () => socket.write(`${encodeMessage(question, signatureOf(self))}\n`));
  socket.on('data', (chunk: Buffer) => {
    input.put(chunk);
    const first = input.take()?.decoded;
    if (first !== undefined) answer(first.ok ? first.message : undefined);
  });
  socket.on('error', () => answer(undefined));
  socket.on('close', () => answer(undefined));
  return end;
}

/** Asks an agent what its application has answered to an entry. Resolves to undefined if it doesn't say. */
export function queryResponse(self: LocalEndpoint, peer: Address, entry: Entry): Promise<string | undefined> {
  const request = { ...NO_REQUEST, noset: true };
  const question = { type: MessageType.ClientRequest, request, entry, value: '', answer: true };
  return new Promise((resolve) => {
    queryAgent(self, peer, question, (reply) => {
      // An agent that doesn't know of this answers a query with the value of the entry.
      const isMeant = reply?.type === MessageType.ClientResponse && reply.answer === true;
      resolve(isMeant ? textOf(reply.value) || undefined : undefined);
    });
  });
}

/**
 * Asks an agent for digests of its application's answers to `digests` entries from `entry` on (spec.md, "Response digests"). Calls back
 * once, unless it was ended by the function that it gives back; with `undefined` if the agent says none.
 */
export function queryDigests(
  self: LocalEndpoint,
  peer: Address,
  { entry, digests }: { readonly entry: Entry; readonly digests: number },
  onAnswer: (digests: string | undefined) => void,
): () => void {
  const request = { ...NO_REQUEST, noset: true };
  const question = { type: MessageType.ClientRequest, request, entry, value: '', digests };
  return queryAgent(self, peer, question, (answer) => {
    // Who doesn't know of digests answers a query with the value of the entry.
    const isMeant = answer?.type === MessageType.ClientResponse && answer.digests !== undefined;
    onAnswer(isMeant ? textOf(answer.value) : undefined);
  });
}

/** Whether an agent's application has answered that entry, or a later one, in this life or before. Resolves to undefined if it doesn't say. */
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
  // An application that has ended since may have answered it.
  return (await queryResponse(self, peer, entry)) !== undefined;
}

/**
 * Asks an agent over TCP who it is (spec.md, "Greetings"), by a greeting. Calls back once with its own, unless it was ended by
 * the function that it gives back; `undefined` if none comes: nobody is there, or it is of a version that doesn't greet.
 */
export function queryGreeting(
  self: LocalEndpoint,
  peer: Address,
  greeting: Greeting,
  onAnswer: (greeting: Greeting | undefined) => void,
  timeout_ms?: number,
): () => void {
  const question = { type: MessageType.Empty, greeting };
  const answered = (answer?: { readonly type: number; readonly greeting?: Greeting }): void =>
    onAnswer(answer?.type === MessageType.Empty ? answer.greeting : undefined);
  return queryAgent(self, peer, question, answered, { timeout_ms });
}

/** The word for it in a query (spec.md, "Cluster administration"). */
const LOG = 'log';

/** What 31 members are takes some kilobytes. */
const MAX_MEMBERSHIP_BYTES = 64 * 1024;

/**
 * Asks whoever listens at a member's address which members its cluster has. This agent asks as a client does: another member may
 * be there by now, and as an agent one proves oneself to a certain member only. Calls back once with the answer, as JSON, unless it
 * was ended by the function that it gives back; `undefined` if none comes.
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
  const question = { type: MessageType.ClientRequest, request, entry: entry(0), value: '', members: LOG };
  return queryAgent(
    { address, port, prove },
    peer,
    { ...question, ...tokenOf(credentials) },
    (answer) => {
      const isMeant = answer?.type === MessageType.ClientResponse && answer.members === LOG;
      onAnswer(isMeant ? textOf(answer.value) : undefined);
    },
    { max_line_bytes: MAX_MEMBERSHIP_BYTES },
  );
}

/** The word for it in a query (spec.md, "Cluster administration"). */
export const REPORT = 'report';

/** A report has a figure for each of some hundred seconds. */
const MAX_REPORT_BYTES = 64 * 1024;

/**
 * Asks an agent how it is. Calls back once with what it says, unless it was ended by the function that it gives back;
 * `undefined` if it says nothing: it isn't there, or of a release that can't say.
 */
export function queryReport(
  self: LocalEndpoint,
  peer: Address,
  onAnswer: (report: string | undefined) => void,
): () => void {
  const request = { ...NO_REQUEST, noset: true };
  const question = { type: MessageType.ClientRequest, request, entry: entry(0), value: '', members: REPORT };
  return queryAgent(
    self,
    peer,
    question,
    (answer) => {
      const isMeant = answer?.type === MessageType.ClientResponse && answer.members === REPORT;
      onAnswer(isMeant ? textOf(answer.value) : undefined);
    },
    { max_line_bytes: MAX_REPORT_BYTES },
  );
}
