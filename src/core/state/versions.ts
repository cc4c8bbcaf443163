import { isActiveVersion } from '../types/app-version.js';
import { inheritedEnd, type LeaderState } from './proposer-state.js';
import type { AgentState } from './state.js';

/**
 * Whether this node runs the active application version (spec.md, "Application versions"). Other versions
 * neither admit requests nor respond to them. An unknown version counts as active.
 */
export function runsActiveVersion({ learner, clients }: Pick<AgentState, 'learner' | 'clients'>): boolean {
  return isActiveVersion(learner.active_version, clients.answers.version);
}

type AppContext = Pick<AgentState, 'config' | 'learner' | 'clients'>;

/**
 * Whether the cluster has an application, but this node neither starts one nor has one attached. Requests then
 * wait, because a client would take any other response for that of the application.
 */
export function isAppAbsent({ config, learner, clients: { answers } }: AppContext): boolean {
  if (answers.app !== 'none' || config.echoes === true) return false;
  return (
    answers.is_required === true || answers.version !== undefined || learner.active_version !== undefined
  );
}

/**
 * Whether the application claims to have executed entries that the log does not have yet. On a leader, its state is
 * then that of another log, and it would never receive the next requests. A follower may only lack those entries, but
 * cannot tell until it has caught up.
 */
export function isAppAhead({
  acceptor,
  learner,
  proposer: { term },
  clients: { answers },
}: Pick<AgentState, 'acceptor' | 'learner' | 'proposer' | 'clients'>): boolean {
  const end = term?.next ?? Math.max(acceptor.length, learner.committed);
  return answers.app === 'attached' && answers.answered > end;
}

/** Whether each value is its own response, as in a cluster that has never had an application. */
export function echoes(agent: AppContext): boolean {
  return agent.clients.answers.app === 'none' && !isAppAbsent(agent);
}

/**
 * Whether the node has yet to start a process of the active version. If the files are replaced meanwhile, none will
 * ever execute a request that is logged now. The new version could decide it only if every voter reports that it
 * has sent no response, so one absent voter would stop the service.
 */
export function awaitsProcess({ config, learner, clients }: AppContext): boolean {
  if (config.has_versions !== true || learner.active_version === undefined) return false;
  return clients.answers.is_confirmed !== true;
}

/**
 * Whether a leader has applied all inherited entries, any of which may activate another version. Always true
 * without an application.
 */
export function knowsVersion({ config, learner, proposer }: AgentState): boolean {
  const { term } = proposer;
  if (!config.has_app || term === undefined) return true;
  return learner.committed >= inheritedEnd(term);
}

/**
 * The commit index from which a leader may reveal results. Until then, an entry that it has inherited or
 * proposed may have earlier entries executed again.
 */
export function finalIndexOf(term: LeaderState): number {
  return term.changes_results_at === undefined ? inheritedEnd(term) : term.changes_results_at + 1;
}

/** Whether a leader has reached `finalIndexOf`. Always true without an application. */
export function areResultsFinal({ config, learner, proposer }: AgentState): boolean {
  const { term } = proposer;
  return !config.has_app || term === undefined || learner.committed >= finalIndexOf(term);
}

/** Whether a leader has proposed a version change or a skip that it has not applied yet. */
export function hasOpenChange({ learner, proposer }: AgentState): boolean {
  const entry = proposer.term?.changes_results_at;
  return entry !== undefined && learner.committed <= entry;
}
