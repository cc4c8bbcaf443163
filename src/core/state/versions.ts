import { isActiveVersion } from '../types/app-version.js';
import { mutants } from '../types/mutants.js';
import type { AgentState } from './state.js';

/**
 * Whether this node runs the version of the application that decides by now (spec.md, "Application versions"). No other
 * one takes up requests, or answers any. A version that can't be told is taken for that one.
 */
export function runsActiveVersion({ learner, clients }: Pick<AgentState, 'learner' | 'clients'>): boolean {
  return isActiveVersion(learner.deciding, clients.answers.version);
}

/**
 * Whether a leader has read all entries that its reign began with: one of them may name another version. Without an application there
 * are no versions.
 */
export function knowsVersion({ config, learner, proposer }: AgentState): boolean {
  const { reign } = proposer;
  if (!config.has_app || reign === undefined || mutants.version_unread) return true;
  return learner.committed >= reign.gap + reign.inherited.length;
}
