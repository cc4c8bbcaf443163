import { ACCEPTOR_CHECKS } from './acceptor-checks.js';
import { CANDIDATE_CHECKS } from './candidate-checks.js';
import { LEADER_CHECKS } from './leader-checks.js';
import { LEARNER_CHECKS } from './learner-checks.js';
import { AgentSuite } from './role.js';
import type { AgentOptions } from './harness.js';

/** All checks for agents. */
export const AGENT_CHECKS = [...ACCEPTOR_CHECKS, ...LEARNER_CHECKS, ...CANDIDATE_CHECKS, ...LEADER_CHECKS];

export function agentSuite(options: AgentOptions): AgentSuite {
  return new AgentSuite(options, AGENT_CHECKS);
}
