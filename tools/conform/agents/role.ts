import type { Suite } from '../harness/suite.js';
import type { Check } from '../common/check.js';
import { AgentHarness, type AgentOptions } from './harness.js';

/** The role in which a check leaves the agent. Checks with the same role can share a process. */
export type Role = 'follower' | 'candidate' | 'leader';

export interface AgentCheck extends Check<AgentHarness> {
  /** If absent, the check gets a newly started agent. */
  readonly role?: Role;
}

export function inRole(role: Role, checks: readonly AgentCheck[]): readonly AgentCheck[] {
  return checks.map((check) => ({ role, ...check }));
}

/** The agent checks. An agent that passes a check is reused for the next check with the same role. */
export class AgentSuite implements Suite<AgentHarness, AgentCheck> {
  readonly checks: readonly AgentCheck[];
  readonly #options: AgentOptions;
  readonly #kept = new Map<Role, AgentHarness[]>();

  constructor(options: AgentOptions, checks: readonly AgentCheck[]) {
    this.#options = options;
    this.checks = checks;
  }

  readonly open = ({ role }: AgentCheck): Promise<AgentHarness> => {
    if (role === undefined) return Promise.resolve(new AgentHarness(this.#options));
    const kept = this.#kept.get(role) ?? [];
    this.#kept.set(role, kept);
    const harness = kept.pop() ?? new AgentHarness(this.#options);
    harness.keep = (again) => kept.push(again);
    return Promise.resolve(harness);
  };

  readonly end = async (): Promise<void> => {
    await Promise.all([...this.#kept.values()].flat().map((harness) => harness.end()));
    this.#kept.clear();
  };
}
