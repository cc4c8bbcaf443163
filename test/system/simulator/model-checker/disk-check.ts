import type { RoundValue } from '../../../../src/core/types/message.js';
import { MessageType, type PeerMessage } from '../../../../src/core/types/message.js';
import { entry as entryOf, NO_ROUND, type AgentIndex, type Entry } from '../../../../src/core/types/ids.js';
import type { AgentState } from '../../../../src/core/state/state.js';

/**
 * Why a disk does not justify a message sent to `to`; undefined if it does. Everything that a message claims
 * must survive a crash (spec.md, "Durability"). Checked independently of the core.
 */
export function whyUnjustified(disk: AgentState, to: AgentIndex, message: PeerMessage): string | undefined {
  const { promised } = disk.acceptor;
  switch (message.type) {
    case MessageType.Prepare:
      return disk.proposer.used >= message.round
        ? undefined
        : `round ${message.round} is not on disk as spent`;
    case MessageType.Promise:
      if (promised.round < message.round) return `the promise of round ${message.round} is not on disk`;
      if (promised.round === message.round && promised.owner !== to) {
        return `the disk has promised round ${message.round} to another agent`;
      }
      if (disk.learner.committed < message.committed) {
        return `commit index ${message.committed} is not on disk`;
      }
      return whyUnreported(disk, message.entry, message.roundvalue);
    case MessageType.Nack:
      // An agent that has promised nothing also sends 0.
      if (message.promised > 0 && promised.round < message.promised) {
        return `the promise of round ${message.promised} is not on disk`;
      }
      return undefined;
    case MessageType.Accepted: {
      const { entry, preceding, round } = message;
      for (let e = entry - preceding; e <= entry; e++) {
        const held = disk.acceptor.accepted.get(entryOf(e))?.round ?? NO_ROUND;
        if (held < round && !isKnown(disk, entryOf(e))) {
          return `the acceptance at entry ${e}, round ${round} is not on disk`;
        }
      }
      return undefined;
    }
    case MessageType.AcceptRequest:
    case MessageType.Heartbeat:
      return undefined;
  }
}

function whyUnreported(disk: AgentState, entry: Entry, reported: RoundValue): string | undefined {
  if (reported.round === NO_ROUND || isKnown(disk, entry)) return undefined;
  const held = disk.acceptor.accepted.get(entry)?.round ?? NO_ROUND;
  return held >= reported.round ? undefined : `the acceptance at entry ${entry} it reports is not on disk`;
}

/** Whether the entry is known to be chosen after a crash, by its decree or by a snapshot. */
function isKnown({ learner }: AgentState, entry: Entry): boolean {
  return entry < learner.first || learner.chosen.has(entry);
}
