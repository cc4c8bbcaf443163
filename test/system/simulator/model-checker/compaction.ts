import { snapshotOf } from '../../../../src/core/safety/installation.js';
import type { Event } from '../../../../src/core/types/event.js';
import { sameDecree } from '../../../../src/core/types/decree.js';
import type { Entry } from '../../../../src/core/types/ids.js';
import { mutants } from '../../../../tools/mutants/switches.js';
import type { JournalSummary, JournalRecord } from '../../../../src/core/types/record.js';
import { NOTHING_PROMISED } from '../../../../src/core/types/round.js';
import type { Snapshot } from '../../../../src/core/types/snapshot.js';
import type { LearnerState } from '../../../../src/core/state/learner-state.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import type { Core } from './cores.js';
import type { Action } from './local.js';
import type { Protocol } from './protocol.js';

/** The configuration entry that enables compaction is assumed to precede the explored entries. */
const CONFIGURATION = { cluster: 'explored', format: 2 };

/**
 * The available compaction actions. None while records are pending, since the same states are reachable once
 * they are durable.
 */
export function savingOf({ live, disk, pending }: Core): Action[] {
  const { committed, first, recorded } = live.learner;
  if (pending.length > 0 || first === committed) return [];
  if (recorded < committed) return [{ kind: 'save' }];
  // The journal may already start at a snapshot that the agent is about to install.
  return (disk?.learner.first ?? first) <= first ? [{ kind: 'compact' }] : [];
}

/**
 * The next step of installing a snapshot, as in src/driver/install-snapshot.ts: first the journal base moves,
 * then the core. The agent may act or crash in between. If no crash remains, the two are one step.
 */
export function installationOf(
  { live, disk, doomed }: Core,
  snapshot: Snapshot,
): { readonly isForJournal: boolean; readonly events: Event[] } {
  const { committed } = live.learner;
  const is_behind = committed < snapshot.entry;
  const begins = disk?.learner.first ?? snapshot.entry;
  const installed: Event = { type: 'installed', snapshot };
  const compacted: Event = { type: 'compacted', first: committed };
  const nothing = { isForJournal: false, events: [] };
  if (doomed) return nothing;
  if (mutants.installed_before_base && is_behind) return { isForJournal: false, events: [installed] };
  if (begins < snapshot.entry && begins <= committed && (is_behind || mutants.installed_before_base)) {
    return { isForJournal: true, events: [compacted] };
  }
  return is_behind && begins === snapshot.entry
    ? { isForJournal: false, events: [compacted, installed] }
    : nothing;
}

/** The snapshot that an agent would send to a peer now. */
export function takeSnapshot(agent: AgentState): Snapshot {
  const taken = snapshotOf(agent, CONFIGURATION, []);
  return { ...taken, sessions: [...taken.sessions] };
}

/**
 * The recovered state of a disk after its journal is compacted to a snapshot. Only the state derived from the
 * remaining records is known, so this replays the shortest journal that produces it.
 */
export function recoverAfterSnapshot(protocol: Protocol, disk: AgentState, snapshot: Snapshot): AgentState {
  const { acceptor, learner, proposer } = disk;
  const stays = ([entry]: readonly [Entry, unknown]): boolean => entry >= snapshot.entry;
  const accepted = [...acceptor.accepted].filter(stays).sort(([, a], [, b]) => a.round - b.round);
  const summary: JournalSummary = {
    used: proposer.used,
    promised: accepted.length === 0 ? acceptor.promised : NOTHING_PROMISED,
    fence: acceptor.fence,
    length: Math.min(acceptor.length, snapshot.entry),
    committed: learner.recorded,
  };
  const records: JournalRecord[] = accepted.map(([entry, held]) => ({ verdict: 'accepted', entry, ...held }));
  for (const [entry, decree] of [...learner.chosen].filter(stays)) {
    const held = acceptor.accepted.get(entry);
    if (held !== undefined && sameDecree(held.decree, decree)) continue;
    records.push({ verdict: 'learnt', entry, peer: disk.config.self, decree });
  }
  const { round, owner } = acceptor.promised;
  const is_implied = accepted.length === 0 || accepted.at(-1)?.[1].round === round;
  if (!is_implied && owner !== undefined) {
    records.push({ verdict: 'promised', round, owner, entry: snapshot.entry });
  }
  const agent = protocol.newAgent(disk.config);
  protocol.restore(agent, summary, snapshot);
  for (const record of records) protocol.recover(agent, record);
  return agent;
}

/**
 * Describes any acceptor state that compaction has lost: the promise, the used round, later acceptances or
 * the length (spec.md, "Compaction").
 */
export function describeLoss(before: AgentState, after: AgentState): string | undefined {
  const { promised, accepted, length } = before.acceptor;
  const now = after.acceptor;
  if (now.promised.round !== promised.round || now.promised.owner !== promised.owner) {
    return `its promise of round ${promised.round}`;
  }
  if (after.proposer.used < before.proposer.used) {
    return `the record that round ${before.proposer.used} is used`;
  }
  if (now.length < length) return `its log length ${length}`;
  for (const [entry, { round }] of accepted) {
    if (entry >= after.learner.first && now.accepted.get(entry)?.round !== round) {
      return `its acceptance at entry ${entry}`;
    }
  }
  return undefined;
}

/** The requests executed at compacted entries, according to the session table. */
export function executedBefore({ sessions, first }: LearnerState): Map<Entry, string> {
  const executed = new Map<Entry, string>();
  if (first === 0) return executed;
  for (const [id, { entries }] of sessions.sessions) {
    for (const [no, entry] of entries) if (entry < first) executed.set(entry, `${id}.${no}`);
  }
  return executed;
}

/** The key for the compacted part of a state; empty if nothing is compacted. */
export function compactedKey(learner: LearnerState): string {
  if (learner.first === 0) return '';
  const executed = [...executedBefore(learner)].map(([entry, request]) => `${entry}:${request}`);
  return `${learner.first}<${executed.sort().join()}`;
}
