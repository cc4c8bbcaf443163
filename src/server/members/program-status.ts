import { formatAddress } from '../../core/types/address.js';
import type { Durations } from '../../common/durations.js';
import type { ReplicationMember } from './replication-peers.js';

/** How a reason begins if the kept program is at fault. */
export const NOT_RUNNING = 'the program is not running';

/** What the keeper of this node says of the program that the cluster keeps, for people and in figures. */
export interface ProgramReport {
  /** The program's command, and its database, as the user has named them. */
  readonly program: string;
  readonly file: string;
  /** Size of this node's copy of the database. */
  readonly bytes: number;
  /** Size of the file in which SQLite collects what the program commits here; 0 where it doesn't run. */
  readonly wal_bytes: number;
  /** The epoch that this node's copy has got to; 0: the program has never run. */
  readonly epoch: number;
  /** How often this node has started the program. */
  readonly starts: number;
  /** What of the program isn't kept, a line for each; empty where it doesn't run. */
  readonly unkept: readonly string[];
  /** For how long what the program said here has waited for the log: all of it, and lately. */
  readonly held_back: Durations;
  readonly lately: HeldBack | null;
  /** What keeps the program from running here, or has ended it last; undefined: nothing is known. */
  readonly problem: string | undefined;
  /** Why this node is not ready, apart from a missing primary; undefined if nothing is known. */
  readonly obstacle?: string | undefined;
  /** Absent if there are none. */
  readonly set_aside?: SetAside | undefined;
}

/** The databases that this node has moved away from the `--keep` paths, and their total size. */
export interface SetAside {
  readonly files: number;
  readonly bytes: number;
}

export interface HeldBack {
  readonly p50_ms: number;
  readonly p99_ms: number;
}

/** The program that a cluster keeps, as one of its nodes sees it: a part of `/status`. */
export interface KeptStatus extends Omit<
  ProgramReport,
  'wal_bytes' | 'held_back' | 'lately' | 'problem' | 'obstacle'
> {
  /** The address of the node at which the program runs; null: it runs nowhere, as far as this one has heard. */
  readonly runs_on: string | null;
  /** For how long it runs there; null: it runs nowhere, or did so before this node listened. */
  readonly since_ms: number | null;
  /** At this node: where clients of the program come in. */
  readonly ports: readonly string[];
  /** How long the program's answers waited for the log within the last minutes; null: there were none, or it runs elsewhere. */
  readonly held_back: HeldBack | null;
  /** Why the program doesn't run; null: it does, or this node knows of no reason. */
  readonly problem: string | null;
}

/** The program runs at a node where it didn't run before. */
export interface ProgramMoved {
  /** The member at which it ran last; null: none is known. */
  readonly from: number | null;
  /** Since that member was heard last, if it has fallen silent; null: it had ended the program before. */
  readonly after_ms: number | null;
}

export interface ProgramWatchOptions {
  /** This node's number among the members. */
  readonly self: number;
  readonly now_ms: () => number;
  /** The program runs at this node from now on. */
  readonly onRuns: (moved: ProgramMoved) => void;
}

interface Place {
  readonly member: number;
  readonly epoch: number;
  readonly session: number;
  /** When it was heard last with the program. */
  heard_ms: number;
  /** Undefined: the program may have run there before this node listened. */
  readonly since_ms: number | undefined;
}

/** Follows where the program runs. */
export class ProgramWatch {
  readonly #options: ProgramWatchOptions;
  /** What each member said last: the epoch in which the program runs there, or 0. */
  #said: ReadonlyMap<number, number> = new Map();
  #last: Place | undefined;

  constructor(options: ProgramWatchOptions) {
    this.#options = options;
  }

  /** To be called often: notes what has changed. */
  look(members: readonly ReplicationMember[]): void {
    const { self, now_ms, onRuns } = this.#options;
    const now = now_ms();
    const holder = primaryAmong(members);
    if (holder !== undefined) {
      const { node: member, runs: epoch, session, heard_ms_ago } = holder;
      const before = this.#last;
      const heard_ms = now - heard_ms_ago;
      const is_new = this.#said.get(member) !== epoch;
      if (is_new || before?.member !== member) {
        const since_ms = member === self || this.#said.has(member) ? now : undefined;
        this.#last = { member, epoch, session, heard_ms, since_ms };
        if (member === self) onRuns(movedFrom(before, members, self, now));
      } else before.heard_ms = heard_ms;
    }
    this.#said = new Map(members.map(({ node, runs }) => [node, runs]));
  }

  /** For how long the program runs at this member; null: nobody has seen it begin. */
  since_ms(member: number): number | null {
    const place = this.#last;
    if (place?.member !== member || place.since_ms === undefined) return null;
    return Math.round(this.#options.now_ms() - place.since_ms);
  }
}

/** The member at which the program runs. One that has fallen silent may still name an earlier epoch. */
export function primaryAmong(members: readonly ReplicationMember[]): ReplicationMember | undefined {
  return members
    .filter(({ runs, is_present }) => runs > 0 && is_present)
    .reduce<ReplicationMember | undefined>(
      (best, one) => (one.runs > (best?.runs ?? 0) ? one : best),
      undefined,
    );
}

function movedFrom(
  before: Place | undefined,
  members: readonly ReplicationMember[],
  self: number,
  now_ms: number,
): ProgramMoved {
  if (before === undefined) return { from: null, after_ms: null };
  const there = members.find(({ node }) => node === before.member);
  // In another session it is a later life of that node, which has never run the program.
  const has_ended = there?.session === before.session && there.runs === 0;
  const is_over = has_ended || before.member === self;
  return { from: before.member, after_ms: is_over ? null : Math.round(now_ms - before.heard_ms) };
}

export function keptStatus(
  report: ProgramReport,
  members: readonly ReplicationMember[],
  self: number,
  since_ms: (member: number) => number | null,
): KeptStatus {
  const holder = primaryAmong(members);
  const { program, file, bytes, epoch, starts, lately, problem, obstacle, set_aside } = report;
  const fronts = members.find(({ node }) => node === self)?.fronts ?? '';
  return {
    program,
    file,
    bytes,
    epoch,
    starts,
    ...(set_aside && { set_aside }),
    unkept: holder?.node === self ? report.unkept : [],
    runs_on: holder === undefined ? null : formatAddress(holder.address),
    since_ms: holder === undefined ? null : since_ms(holder.node),
    ports: fronts === '' ? [] : fronts.split(','),
    held_back: holder?.node === self ? lately : null,
    problem: (holder === undefined ? (problem ?? obstacle) : (obstacle ?? primaryProblem(holder))) ?? null,
  };
}

/** Why clients of a program that the cluster keeps wouldn't be answered; undefined: they would, or it keeps none. */
export function whyNotServed(kept: Pick<KeptStatus, 'runs_on' | 'problem'> | undefined): string | undefined {
  if (kept === undefined) return undefined;
  if (kept.runs_on !== null) return kept.problem ?? undefined;
  return kept.problem === null ? NOT_RUNNING : `${NOT_RUNNING}: ${kept.problem}`;
}

function primaryProblem({ node, problem }: ReplicationMember): string | undefined {
  return problem && `on the primary, member ${node}: ${problem}`;
}
