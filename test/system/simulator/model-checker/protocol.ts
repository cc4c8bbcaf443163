import { newAgent, recover, restore, step } from '../../../../src/core/agent.js';
import type { Effect } from '../../../../src/core/types/effect.js';
import type { Event } from '../../../../src/core/types/event.js';
import type { JournalSummary, JournalRecord } from '../../../../src/core/types/record.js';
import type { Snapshot } from '../../../../src/core/types/snapshot.js';
import type { AgentConfig, AgentState } from '../../../../src/core/state/state.js';

/** The protocol under test: the real core or a mutant. */
export interface Protocol {
  readonly newAgent: (config: AgentConfig) => AgentState;
  readonly step: (agent: AgentState, event: Event) => Effect[];
  readonly recover: (agent: AgentState, record: JournalRecord) => void;
  readonly restore: (agent: AgentState, summary: JournalSummary, snapshot: Snapshot) => void;
}

export const SHIPPED: Protocol = { newAgent, step, recover, restore };
