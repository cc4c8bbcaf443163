import type { AgentState } from '../../src/core/state/state.js';
import { isNoOp, type Decree } from '../../src/core/types/decree.js';
import { entry as entryOf, type AgentIndex } from '../../src/core/types/ids.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { AGENTS, type Names } from './names.js';
import { showDecree } from './scenario-text.js';

/** Maximum number of entries drawn, counted from the end of the log. */
const MAX_CELLS = 64;

/** Maximum number of characters shown of a value. */
const MAX_SHOWN_LENGTH = 80;

/** An agent's state for one entry. */
export interface Cell {
  readonly entry: number;
  readonly kind: 'value' | 'no-op' | 'members' | 'hole';
  readonly text: string;
  /** The round in which the agent accepted it, if it did. */
  readonly round: number | undefined;
  /** Whether the agent knows that it is chosen. */
  readonly known: boolean;
  /** Whether a crash would lose it. */
  readonly unwritten: boolean;
}

export type Role =
  | { readonly kind: 'down' | 'paused' | 'alone' | 'unrecorded' }
  | { readonly kind: 'leads' | 'stands'; readonly round: number }
  | { readonly kind: 'follows' | 'promised'; readonly leader: number };

/** An agent's displayed state, as plain data that can be compared. */
export interface NodeView {
  readonly self: number;
  readonly part: Role;
  /** The promised round and its owner. */
  readonly promised:
    | { readonly round: number; readonly owner: number; readonly unwritten: boolean }
    | undefined;
  /** The agent's commit index. */
  readonly committed: number;
  /** The agent from which it is fetching chosen entries. */
  readonly source: number | undefined;
  /** The first entry that is drawn. */
  readonly first: number;
  readonly cells: readonly Cell[];
  /** Number of records that a crash would lose. */
  readonly unwritten: number;
}

/** An agent's state in a scenario or a recording. */
export interface Found {
  readonly self: AgentIndex;
  readonly state: AgentState;
  readonly up: boolean;
  readonly paused: boolean;
  readonly unwritten: readonly JournalRecord[];
}

export function nodeViewOf({ self, state, up, paused, unwritten }: Found, names: Names = AGENTS): NodeView {
  const { acceptor, learner } = state;
  const { round, owner } = acceptor.promised;
  const isWritten = (what: (record: JournalRecord) => boolean): boolean => !unwritten.some(what);
  const length = Math.max(acceptor.length, learner.committed);
  const first = Math.max(learner.first, length - MAX_CELLS);
  const cells = Array.from({ length: length - first }, (_unused, i): Cell => {
    const e = first + i;
    const lost = !isWritten((record) => 'decree' in record && record.entry === e);
    return cellOf(state, e, lost, names);
  });
  return {
    self,
    part: up ? (paused ? { kind: 'paused' } : roleOf(state)) : { kind: 'down' },
    promised:
      owner === undefined
        ? undefined
        : {
            round,
            owner,
            unwritten: state.journal.promised > state.journal.durable,
          },
    committed: learner.committed,
    source: up ? state.catchup.source : undefined,
    first,
    cells,
    unwritten: unwritten.length,
  };
}

/** Returns the view of a member that is absent from the recording. */
export function unrecorded(self: number): NodeView {
  const part = { kind: 'unrecorded' } as const;
  return {
    self,
    part,
    promised: undefined,
    committed: 0,
    source: undefined,
    first: 0,
    cells: [],
    unwritten: 0,
  };
}

function roleOf({ proposer, election }: AgentState): Role {
  if (proposer.term !== undefined) return { kind: 'leads', round: proposer.term.round };
  if (proposer.candidate !== undefined) return { kind: 'stands', round: proposer.candidate.round };
  if (election.leader === undefined) return { kind: 'alone' };
  return { kind: election.confirmed ? 'follows' : 'promised', leader: election.leader };
}

function cellOf({ acceptor, learner }: AgentState, e: number, unwritten: boolean, names: Names): Cell {
  const acceptance = acceptor.accepted.get(entryOf(e));
  const chosen = learner.chosen.get(entryOf(e));
  const decree = chosen ?? acceptance?.decree;
  return {
    entry: e,
    kind: decree === undefined ? 'hole' : kindOf(decree),
    text: decree === undefined ? '' : shortened(showDecree(decree, names)),
    round: acceptance?.round,
    known: chosen !== undefined,
    unwritten,
  };
}

/** Truncates a long value for display. */
export function shortened(text: string): string {
  return text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text;
}

function kindOf(decree: Decree): Cell['kind'] {
  if (isNoOp(decree)) return 'no-op';
  return decree.id === 0 ? 'members' : 'value';
}
