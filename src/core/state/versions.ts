import { isActiveVersion } from '../types/app-version.js';
import type { AgentState } from './state.js';

/**
 * Whether this node runs the active application version (spec.md, "Application versions"). Other versions
 * neither admit requests nor respond to them. An unknown version counts as active.
 */
export function runsActiveVersion({ learner, clients }: Pick<AgentState, 'learner' | 'clients'>): boolean {
  return isActiveVersion(learner.active_version, clients.answers.version);
}

/**
 * Whether a leader has applied all inherited entries, any of which may activate another version. Always true
 * without an application.
 */
export function knowsVersion({ config, learner, proposer }: AgentState): boolean {
  const { term } = proposer;
  if (!config.has_app || term === undefined) return true;
  return learner.committed >= term.gap + term.inherited.length;
}
