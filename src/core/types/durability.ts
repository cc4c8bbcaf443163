import { isLeadershipCheck } from './limits.js';
import { MessageType, type PeerMessage } from './message.js';
import { mutants } from './mutants.js';

/**
 * What must be on the disk before a message of a type may leave (spec.md, "Durability"). One exhaustive switch: a new
 * type does not compile until it is decided here.
 * `everything`: every record appended so far, which includes whatever the message reports. `promise`: the one that the
 * promise rests on. `nothing`: it claims only what a quorum's disks hold, or asks without claiming anything.
 */
export function mustBeDurable(message: PeerMessage): 'everything' | 'promise' | 'nothing' {
  switch (message.type) {
    case MessageType.Prepare: // the round is spent; that of a probe was before its reign began
      return isLeadershipCheck(message.entry) ? 'nothing' : 'everything';
    case MessageType.Nack: // the promise and the acceptance that it reports
      return 'everything';
    case MessageType.Promise: // the promise, the acceptances and the commit index that it reports
      if (mutants.promise_not_durable) return 'nothing';
      return isLeadershipCheck(message.entry) ? 'promise' : 'everything';
    case MessageType.Accepted: // the acceptance
      return mutants.acceptance_not_durable ? 'nothing' : 'everything';
    case MessageType.AcceptRequest: // the own vote counts only once durable
    case MessageType.Heartbeat: // the notice speaks of what a quorum holds
      return 'nothing';
  }
}

/** Whether a message asks for a record: it can't be answered while the disk is too far behind. */
export function wantsWriting(message: PeerMessage): boolean {
  if (message.type === MessageType.Prepare) return !isLeadershipCheck(message.entry);
  return message.type === MessageType.AcceptRequest;
}
