import { snapshotOf } from '../../../src/core/safety/installation.js';
import type { Event } from '../../../src/core/types/event.js';
import { sameDecree } from '../../../src/core/types/decree.js';
import type { Entry } from '../../../src/core/types/ids.js';
import { mutants } from '../../../src/core/types/mutants.js';
import type { JournalSummary, JournalRecord } from '../../../src/core/types/record.js';
import { NOTHING_PROMISED } from '../../../src/core/types/round.js';
import type { Snapshot } from '../../../src/core/types/snapshot.js';
import type { LearnerState } from '../../../src/core/state/learner-state.js';
import type { AgentState } from '../../../src/core/state/state.js';
import type { Core } from './cores.js';
import type { Action } from './local.js';
import type { Protocol } from './protocol.js';

/** The entry that allows compaction is left out: it is there before anything that is explored. */
const CONFIGURATION = { cluster: 'explored', format: 2 };

/** What an agent may do to give up its log: not while records wait, since the same comes of it when they are durable. */
export function savingOf({ live, disk, pending }: Core): Action[] {
  const { committed, first, recorded } = live.learner;
  if (pending.length > 0 || first === committed) return [];
  if (recorded < committed) return [{ kind: 'save' }];
  // Its journal may begin with a snapshot already that the agent is about to take over.
  return (disk?.learner.first ?? first) <= first ? [{ kind: 'compact' }] : [];
}

/**
 * What happens next when an agent is given a snapshot, as in src/driver/install-snapshot.ts: first its journal begins there,
 * then the agent goes on there. It may do anything between the two, and crash. Where no crash is to come, both are one.
 */
export function installationOf(
  { live, disk, doomed }: Core,
  snapshot: Snapshot,
): { readonly isForJournal: boolean; readonly events: Event[] } {
  const { committed } = live.learner;
  const isBehind = committed < snapshot.entry;
  const begins = disk?.learner.first ?? snapshot.entry;
  const installed: Event = { type: 'installed', snapshot };
  const compacted: Event = { type: 'compacted', first: committed };
  const nothing = { isForJournal: false, events: [] };
  if (doomed) return nothing;
  if (mutants.installed_before_base && isBehind) return { isForJournal: false, events: [installed] };
  if (begins < snapshot.entry && begins <= committed && (isBehind || mutants.installed_before_base))
    return { isForJournal: true, events: [compacted] };
  return isBehind && begins === snapshot.entry
    ? { isForJournal: false, events: [compacted, installed] }
    : nothing;
}

/** What an agent's log has led to so far, as it gives it to others. */
export function takeSnapshot(agent: AgentState): Snapshot {
  const taken = snapshotOf(agent, CONFIGURATION, []);
  return { ...taken, sessions: [...taken.sessions] };
}

/**
 * What a recovery makes of a disk whose journal begins behind a snapshot from now on. Of the records that stay only their
 * fold is known here; so it is put together from the shortest journal that has the same.
 */
export function recoverAfterSnapshot(protocol: Protocol, disk: AgentState, snapshot: Snapshot): AgentState {
  const { acceptor, learner, proposer } = disk;
  const stays = ([entry]: readonly [Entry, unknown]): boolean => entry >= snapshot.entry;
  const accepted = [...acceptor.accepted].filter(stays).sort(([, a], [, b]) => a.round - b.round);
  const facts: JournalSummary = {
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
  const isImplied = accepted.length === 0 || accepted.at(-1)?.[1].round === round;
  if (!isImplied && owner !== undefined) {
    records.push({ verdict: 'promised', round, owner, entry: snapshot.entry });
  }
  const agent = protocol.newAgent(disk.config);
  protocol.restore(agent, facts, snapshot);
  for (const record of records) protocol.recover(agent, record);
  return agent;
}

/**
 * What an agent has lost that a snapshot doesn't hold, or undefined: its promise, what it has accepted from there on, and
 * how far (spec.md, "Compaction").
 */
export function describeLoss(before: AgentState, after: AgentState): string | undefined {
  const { promised, accepted, length } = before.acceptor;
  const now = after.acceptor;
  if (now.promised.round !== promised.round || now.promised.owner !== promised.owner) {
    return `its promise of round ${promised.round}`;
  }
  if (after.proposer.used < before.proposer.used) return `that round ${before.proposer.used} is spent`;
  if (now.length < length) return `that it has accepted below entry ${length}`;
  for (const [entry, { round }] of accepted) {
    if (entry >= after.learner.first && now.accepted.get(entry)?.round !== round)
      return `what it has accepted at entry ${entry}`;
  }
  return undefined;
}

/** The requests that were executed at entries that are compacted, as the session table has them. */
export function executedBefore({ sessions, first }: LearnerState): Map<Entry, string> {
  const executed = new Map<Entry, string>();
  if (first === 0) return executed;
  for (const [id, { entries }] of sessions.sessions)
    for (const [no, entry] of entries) if (entry < first) executed.set(entry, `${id}.${no}`);
  return executed;
}

/** Tells apart what agents hold instead of what they have compacted; empty where nothing is. */
export function compactedKey(learner: LearnerState): string {
  if (learner.first === 0) return '';
  const executed = [...executedBefore(learner)].map(([entry, request]) => `${entry}:${request}`);
  return `${learner.first}<${executed.sort().join()}`;
}
