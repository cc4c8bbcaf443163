import type { AgentState } from '../core/state/state.js';
import { isNoOp, type Decree } from '../core/types/decree.js';
import { entry as entryOf, type AgentIndex } from '../core/types/ids.js';
import type { JournalRecord } from '../core/types/record.js';
import { AGENTS, type Names } from './names.js';
import { showDecree } from './scenario-text.js';

/** The longest part of a log that is drawn; of a longer one it is the end. */
const MAX_CELLS = 64;

/** Of a value, in characters. */
const MAX_SHOWN_LENGTH = 80;

/** What an agent holds at one entry. */
export interface Cell {
  readonly entry: number;
  readonly kind: 'value' | 'no-op' | 'members' | 'hole';
  readonly text: string;
  /** The round at which it was accepted here, if it was. */
  readonly round: number | undefined;
  /** Whether the agent knows it chosen. */
  readonly known: boolean;
  /** Whether a crash would lose it. */
  readonly unwritten: boolean;
}

export type Role =
  | { readonly kind: 'down' | 'paused' | 'alone' | 'unrecorded' }
  | { readonly kind: 'leads' | 'stands'; readonly round: number }
  | { readonly kind: 'follows' | 'promised'; readonly leader: number };

/** What is to be seen of an agent at a moment: plain data, to be drawn and compared. */
export interface NodeView {
  readonly self: number;
  readonly part: Role;
  /** The round that it has promised, and to whom. */
  readonly promised:
    | { readonly round: number; readonly owner: number; readonly unwritten: boolean }
    | undefined;
  /** Entries below it are known chosen here. */
  readonly committed: number;
  /** The first entry that is drawn. */
  readonly first: number;
  readonly cells: readonly Cell[];
  /** Records that a crash would lose. */
  readonly unwritten: number;
}

/** An agent as it is found in a scenario or a recording. */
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
            unwritten: !isWritten((record) => 'owner' in record && record.round === round),
          },
    committed: learner.committed,
    first,
    cells,
    unwritten: unwritten.length,
  };
}

/** One of whom a recording says nothing. */
export function unrecorded(self: number): NodeView {
  const part = { kind: 'unrecorded' } as const;
  return { self, part, promised: undefined, committed: 0, first: 0, cells: [], unwritten: 0 };
}

function roleOf({ proposer, election }: AgentState): Role {
  if (proposer.reign !== undefined) return { kind: 'leads', round: proposer.reign.round };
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

/** Of a long value the beginning is enough to know it by. */
export function shortened(text: string): string {
  return text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text;
}

function kindOf(decree: Decree): Cell['kind'] {
  if (isNoOp(decree)) return 'no-op';
  return decree.id === 0 ? 'members' : 'value';
}
