import type { Address } from '../../core/types/address.js';
import { NO_REQUEST } from '../../core/types/decree.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType } from '../../core/types/message.js';
import { textOf } from '../../core/types/value.js';
import type { Here } from '../common/hosts.js';
import { askAgent } from './ask-agent.js';
import { askAnswer } from './ask-answer.js';

/**
 * Asks an agent for digests of its application's answers to `digests` entries from `entry` on (spec.md, "Response digests"). Calls back
 * once, unless it was ended by the function that it gives back; with `undefined` if the agent says none.
 */
export function askDigests(
  self: Here,
  peer: Address,
  { entry, digests }: { readonly entry: Entry; readonly digests: number },
  onAnswer: (digests: string | undefined) => void,
): () => void {
  const request = { ...NO_REQUEST, noset: true };
  const question = { type: MessageType.ClientRequest, request, entry, value: '', digests };
  return askAgent(self, peer, question, (answer) => {
    // Who doesn't know of digests answers a query with the value of the entry.
    const isMeant = answer?.type === MessageType.ClientResponse && answer.digests !== undefined;
    onAnswer(isMeant ? textOf(answer.value) : undefined);
  });
}

/** Whether an agent's application has answered that entry, or a later one, in this life or before. Resolves to undefined if it doesn't say. */
export async function hasAnswered(self: Here, peer: Address, entry: Entry): Promise<boolean | undefined> {
  const digests = await new Promise<string | undefined>((resolve) => {
    askDigests(self, peer, { entry, digests: 1 }, resolve);
  });
  if (digests === undefined) return undefined;
  if (digests !== '') return true;
  // An application that has ended since may have answered it.
  return (await askAnswer(self, peer, entry)) !== undefined;
}
