import { NO_REQUEST } from './decree.js';
import { entry as entryOf, NO_ROUND } from './ids.js';
import { isLeadershipCheck } from './limits.js';
import { MessageType, type Message, type Prepare, type Promise, type RoundValue } from './message.js';

/** "Nothing was accepted." */
export const NOTHING: RoundValue = { round: NO_ROUND, value: '', request: NO_REQUEST };

/** What a probe and its answer say (spec.md, "Reads"). */
export type CheckId = Pick<Prepare, 'entry' | 'round'>;

/**
 * Asks for a promise: only an agent that knows the voters of this generation gives it. At a number that no entry has it
 * is a probe, and asks whether the round is still the one that is promised.
 */
export function prepareOf({ entry, round }: CheckId, { generation } = { generation: 0 }): Prepare {
  const prepare = { type: MessageType.Prepare, request: NO_REQUEST, entry, round };
  return generation === 0 ? prepare : { ...prepare, generation };
}

/** The answer that it is. Nothing is reported: the agent that asks reigns, and has all reports. */
export function confirmationOf({ entry, round }: CheckId): Promise {
  const nothing = { roundvalue: NOTHING, length: 0, committed: entryOf(0) };
  return { type: MessageType.Promise, request: NO_REQUEST, entry, round, ...nothing };
}

/** Whether a message is one of these two, and says nothing else. */
export function isPlainCheck(message: Message): message is Prepare | Promise {
  if (message.type === MessageType.Prepare)
    return isLeadershipCheck(message.entry) && message.generation === undefined;
  if (message.type !== MessageType.Promise || !isLeadershipCheck(message.entry)) return false;
  return message.roundvalue.round === NO_ROUND && message.length === 0 && message.committed === 0;
}
