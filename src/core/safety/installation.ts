/**
 * Snapshots of the core's state. A snapshot replaces a chosen prefix of the log, so that the journal can be
 * compacted and a lagging agent can skip ahead. It never lowers a promise or removes a vote for a later
 * entry.
 */
import { forget } from '../collections/acceptances.js';
import { applyFormat, restoreTable, saveTable } from '../collections/sessions.js';
import { assertInvariant } from '../state/invariants.js';
import type { AgentState } from '../state/state.js';
import { DIRECTORY_FORMAT, type Configuration } from '../types/configuration.js';
import type { Entry } from '../types/ids.js';
import { copyWindows } from '../types/log-hashes.js';
import type { JournalSummary } from '../types/record.js';
import { higher } from '../types/round.js';
import type { Snapshot } from '../types/snapshot.js';
import { compact } from './learner.js';

/** Captures the state at the commit index. The sessions are copied on write, so they can be read later. */
export function snapshotOf(
  { learner }: Pick<AgentState, 'learner'>,
  configuration: Configuration,
  answers: Snapshot['answers'],
): Snapshot {
  const { committed: entry, membership, active_version, skips, time, log_hashes } = learner;
  assertInvariant(!learner.is_membership_ahead, 'a snapshot contains the membership as of its entry', {
    entry,
  });
  const application = {
    active_version,
    ...(skips.length > 0 && { skips }),
    ...(time !== undefined && { time_ms: time.now_ms }),
  };
  const backup = log_hashes.length > 0 && { log_hashes: copyWindows(log_hashes) };
  return {
    entry,
    configuration,
    ...application,
    ...backup,
    membership,
    ...saveTable(learner.sessions),
    answers,
  };
}

/**
 * Installs a snapshot in place of the entries below it (spec.md, "Snapshots"). A snapshot proves that those
 * entries are chosen, but not which decrees were. A leader must therefore never install one, since its commit
 * notifications vouch for the decrees (docs/design/safety-proof.md). The promise and later acceptances
 * are unchanged.
 */
export function install(agent: Pick<AgentState, 'learner' | 'acceptor'>, snapshot: Snapshot): void {
  const { learner, acceptor } = agent;
  const { entry } = snapshot;
  if (entry <= learner.committed) return compact(agent, entry);
  for (const held of acceptor.accepted.keys()) if (held < entry) forget(acceptor, held);
  for (const known of learner.chosen.keys()) if (known < entry) learner.chosen.delete(known);
  learner.committed = entry;
  learner.retained = entry;
  learner.retained_length = 0;
  learner.sessions = restoreTable(snapshot);
  learner.configuration ??= snapshot.configuration;
  // The snapshot may replace the entry that raised the format.
  const { format } = snapshot.configuration;
  if (format >= DIRECTORY_FORMAT && format > learner.configuration.format) {
    learner.configuration = { ...learner.configuration, format };
  }
  applyFormat(learner.sessions, format);
  // The snapshots of early releases omit the version.
  learner.active_version = snapshot.active_version ?? learner.active_version;
  learner.skips = snapshot.skips ?? learner.skips;
  learner.log_hashes = copyWindows(snapshot.log_hashes ?? []);
  const { time_ms } = snapshot;
  if (time_ms !== undefined) learner.time = { began_ms: time_ms, now_ms: time_ms };
  // A recently added agent may know a later membership than the snapshot contains.
  const { membership = { ...learner.membership, no: 1 } } = snapshot;
  learner.configured = Math.max(learner.configured, membership.no);
  if (membership.no >= learner.membership.no) learner.is_membership_ahead = false;
  if (membership.no > learner.membership.no) learner.membership = membership;
  learner.first = entry;
  learner.skipped.forgetBelow(entry);
}

/**
 * Initializes a new agent at the start of a compacted journal. `summary` summarizes the removed records; the
 * remaining records are replayed afterwards.
 */
export function restore(agent: AgentState, summary: JournalSummary, snapshot: Snapshot): void {
  const { acceptor, learner, proposer } = agent;
  assertInvariant(learner.committed === 0 && proposer.used < 0, 'only a new agent is restored');
  proposer.used = summary.used;
  acceptor.promised = summary.promised;
  acceptor.fence = summary.fence;
  acceptor.length = summary.length;
  agent.seen = higher(summary.used, summary.promised.round);
  install(agent, snapshot);
  learner.recorded = Math.min(summary.committed, snapshot.entry) as Entry;
}
