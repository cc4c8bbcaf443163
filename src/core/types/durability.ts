import { isLeadershipCheck } from './limits.js';
import { MessageType, type PeerMessage } from './message.js';

/**
 * Which records must be on disk before a message may be sent (spec.md, "Durability"). The switch is
 * exhaustive, so a new message type does not compile until it is classified here.
 * - `everything`: all records appended so far, which include whatever the message reports.
 * - `promise`: the record of the current promise.
 * - `nothing`: the message claims only what is on a quorum's disks, or claims nothing.
 */
export function mustBeDurable(message: PeerMessage): 'everything' | 'promise' | 'nothing' {
  switch (message.type) {
    case MessageType.Prepare: // the used round; for a leadership check it is already durable
      return isLeadershipCheck(message.entry) ? 'nothing' : 'everything';
    case MessageType.Nack: // the promise and the acceptance that it reports
      return 'everything';
    case MessageType.Promise: // the promise, the acceptances and the commit index that it reports
      return isLeadershipCheck(message.entry) ? 'promise' : 'everything';
    case MessageType.Accepted: // the acceptance
      return 'everything';
    case MessageType.AcceptRequest: // the local vote counts only once durable
    case MessageType.Heartbeat: // the commit index covers only what a quorum holds
      return 'nothing';
  }
}

/**
 * Whether handling the message writes a record. Such messages are dropped while the disk is too far behind.
 */
export function wantsWriting(message: PeerMessage): boolean {
  if (message.type === MessageType.Prepare) return !isLeadershipCheck(message.entry);
  return message.type === MessageType.AcceptRequest;
}
