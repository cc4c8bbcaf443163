import { newAgent } from '../../../../src/core/agent.js';
import { agentIndex } from '../../../../src/core/types/ids.js';
import type { JournalRecord } from '../../../../src/core/types/record.js';
import { DEFAULT_TIMES, type AgentConfig, type AgentState } from '../../../../src/core/state/state.js';
import type { NodeSnapshots } from '../../../../src/cluster/snapshots/node-snapshots.js';
import type { DiskSession } from '../world/disk-session.js';
import type { Disk } from '../world/disk.js';
import type { Incarnation } from './incarnation.js';
import type { StoredResponses } from './versioned-app.js';

/** A process, from its first file operation on. */
export interface Boot {
  readonly session: DiskSession;
  /** An agent at the start of the journal, and an identical second one. */
  readonly state: AgentState;
  readonly again: AgentState;
  snapshots: NodeSnapshots | undefined;
  /** The response metadata, if application versions change. */
  responses: StoredResponses | undefined;
  /** The records recovered so far. */
  readonly records: JournalRecord[];
  incarnation: Incarnation | undefined;
  /** Whether a disk fault was injected. */
  faulty: boolean;
  /** A copy of the disk at startup, for a second recovery. */
  image: Disk | undefined;
}

const NO_AGENTS = { self: agentIndex(0), agents: [], has_app: false, ...DEFAULT_TIMES };

export function newBoot(session: DiskSession, config: AgentConfig = NO_AGENTS): Boot {
  const [state, again] = [newAgent(config), newAgent(config)];
  const nothing = { snapshots: undefined, responses: undefined, incarnation: undefined, image: undefined };
  return { session, state, again, records: [], faulty: false, ...nothing };
}
