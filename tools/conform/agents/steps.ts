import {
  MessageType,
  type Accepted,
  type AcceptRequest,
  type Prepare,
  type Promise as PromiseMessage,
} from '../../../src/core/types/message.js';
import { Violation } from '../common/check.js';
import { of, type OutgoingMessage } from '../common/wire.js';
import type { Behaviour, Peer } from './peer.js';

/** Message constructors and protocol steps for the agent checks. */

/** The part of `AgentHarness` that a step uses. */
interface StepContext {
  readonly entry: number;
  readonly timeout_ms: number;
}

/** A decree with defaults for `id`, `no` and `noset`. */
export interface DecreeSpec {
  readonly value: string;
  readonly id?: number;
  readonly no?: number;
  readonly noset?: boolean;
}

/** The `roundvalue` of an entry without an acceptance. */
export const NOTHING = { round: -1 };

export function prepare(round: number, entry = 0): OutgoingMessage {
  return { type: MessageType.Prepare, request: { entry }, entry, round };
}

export function acceptRequest(
  entry: number,
  round: number,
  { value, id = 77, no = 1, noset = false }: DecreeSpec,
): OutgoingMessage {
  return { type: MessageType.AcceptRequest, request: { id, no, noset, entry }, entry, round, value };
}

/** A Promise from an acceptor that has no acceptances other than `roundvalue`. */
export function promise(
  { entry, round }: Prepare,
  roundvalue: object = NOTHING,
  length = 0,
): OutgoingMessage {
  return { type: MessageType.Promise, request: { entry }, entry, round, roundvalue, length };
}

export function accepted({ request, entry, round, value }: AcceptRequest): OutgoingMessage {
  return { type: MessageType.Accepted, request: { ...request, entry }, entry, round, value };
}

/**
 * Rejects every Prepare, which keeps the agent a follower. A candidate would ignore Prepares below its own
 * round.
 */
export const REFUSING: Behaviour = {
  onPrepare: ({ entry, round }) => [
    { type: MessageType.Nack, request: { entry }, entry, round, roundvalue: NOTHING, promised: round + 1 },
  ],
};

/** Asserts that the agent promises `round` to `peer` within the timeout. */
export async function promised(
  harness: StepContext,
  peer: Peer,
  round: number,
  entry = harness.entry,
): Promise<PromiseMessage> {
  const wanted = of(MessageType.Promise, (reply) => reply.round === round && reply.entry === entry);
  const found = await peer.sendRequest(prepare(round, entry), harness.timeout_ms, wanted);
  if (found !== undefined) return found;
  throw new Violation(
    `a Prepare for round ${round}, the highest so far, received no Promise for entry ${entry} within ${harness.timeout_ms} ms`,
    'On Prepare(e, r) from p',
  );
}

/** Makes `peer` the agent's leader in `round`. */
export async function follow(harness: StepContext, peer: Peer, round: number): Promise<void> {
  await promised(harness, peer, round);
  peer.lead(round);
}

/** Asserts that the agent accepts a decree from its leader `peer`. */
export async function acceptedBy(
  harness: StepContext,
  peer: Peer,
  entry: number,
  round: number,
  decree: DecreeSpec,
): Promise<Accepted> {
  const wanted = of(MessageType.Accepted, (reply) => covers(reply, entry) && reply.round === round);
  const found = await peer.sendRequest(acceptRequest(entry, round, decree), harness.timeout_ms, wanted);
  if (found !== undefined) return found;
  throw new Violation(
    `an AcceptRequest in the round promised to its sender received no Accepted within ${harness.timeout_ms} ms`,
    'On AcceptRequest(e, r, d) from p',
  );
}

/** Whether a vote covers the entry `wanted`. */
function covers({ entry, preceding }: Accepted, wanted: number): boolean {
  return wanted <= entry && wanted >= entry - preceding;
}
