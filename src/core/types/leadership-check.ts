import { NO_REQUEST } from './decree.js';
import { entry as entryOf, NO_ROUND } from './ids.js';
import { isLeadershipCheck } from './limits.js';
import { MessageType, type Message, type Prepare, type Promise, type RoundValue } from './message.js';

/** The report for an entry without an acceptance. */
export const NOTHING: RoundValue = { round: NO_ROUND, value: '', request: NO_REQUEST };

/** Identifies a leadership check and its confirmation (spec.md, "Reads"). */
export type CheckId = Pick<Prepare, 'entry' | 'round'>;

/**
 * Builds a Prepare. Only an agent that knows this generation of voters promises. With an entry from
 * FIRST_CHECK_ENTRY on, it is a leadership check, which asks whether the round is still the promised one.
 */
export function prepareOf({ entry, round }: CheckId, { generation } = { generation: 0 }): Prepare {
  const prepare = { type: MessageType.Prepare, request: NO_REQUEST, entry, round };
  return generation === 0 ? prepare : { ...prepare, generation };
}

/**
 * Builds the confirmation of a check. It reports no acceptances, because the leader already has all reports.
 */
export function confirmationOf({ entry, round }: CheckId): Promise {
  const nothing = { roundvalue: NOTHING, length: 0, committed: entryOf(0) };
  return { type: MessageType.Promise, request: NO_REQUEST, entry, round, ...nothing };
}

/** Whether a message is a check or a confirmation with no other content. */
export function isPlainCheck(message: Message): message is Prepare | Promise {
  if (message.type === MessageType.Prepare) {
    return isLeadershipCheck(message.entry) && message.generation === undefined;
  }
  if (message.type !== MessageType.Promise || !isLeadershipCheck(message.entry)) return false;
  return message.roundvalue.round === NO_ROUND && message.length === 0 && message.committed === 0;
}
