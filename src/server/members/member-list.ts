import { target } from '../../core/liveness/catchup.js';
import { hasReadyApp, knownLeader } from '../../core/liveness/election.js';
import { runsActiveVersion } from '../../core/state/versions.js';
import { formatAddress } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { indexOf, type Role } from '../../core/types/membership.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { AgentState } from '../../core/state/state.js';
import type { ForeignNode } from './foreign-nodes.js';
import type { PeerState } from './peer-state.js';
import { VERSION } from '../common/version.js';

/** A leader has so many entries in flight. A member that lacks fewer counts as caught up. */
export const CAUGHT_UP_ENTRIES = 1024;

/** Why a member can't lead that is about to go. */
export const STOPPING = 'it is stopping';

/** How a member is there for others. Refused: what it says doesn't count. */
export type Presence = 'here' | 'silent' | 'unheard' | 'refused';

/** What a node knows of the members of its cluster, itself included (spec.md, "Cluster administration"). */
export interface MemberList {
  /** The member that says so. */
  readonly self: number;
  /** Null: none is known. */
  readonly leader: number | null;
  readonly members: readonly MemberStatus[];
  /** Members whose votes can be expected now, and how many of them may fail without stopping the cluster; negative: so many are lacking. */
  readonly answering: number;
  readonly may_fail: number;
  /** The change that is under way, and why it doesn't go on now; null: none is, or it does. */
  readonly change: string | null;
  readonly waits_for: string | null;
  /** The version of the application that decides; null: the log names none. Absent: the node that is asked knows of no versions. */
  readonly deciding?: string | null;
  /** Why the leader answers nobody now; absent: it does, or none is known. */
  readonly unanswered?: string;
  /** Nodes of other clusters that take the one that is asked for a member of theirs. Absent: it is of a release that doesn't tell. */
  readonly neighbours?: readonly ForeignNode[];
}

export interface MemberStatus {
  /** From 1 on, in the order in which members came. */
  readonly id: number;
  readonly address: string;
  readonly role: Role;
  readonly presence: Presence;
  /** What it does, for people. */
  readonly state: string;
  /** Entries that it lacked when it was last heard to say; null: it hasn't said. */
  readonly behind: number | null;
  /** Null: never in this node's life. */
  readonly last_heard_ms_ago: number | null;
  /** Null: it is of one that doesn't tell. */
  readonly release: string | null;
  /** Which version of the application it runs; absent: it hasn't said one. */
  readonly version?: string;
  /** Its application waits to take over: how its answers compare with what clients were told; absent: it doesn't wait. */
  readonly standby?: string;
  /** The program that the cluster keeps runs there; absent: it doesn't. */
  readonly runs_program?: true;
  /** How far its clock is ahead of the cluster's; absent: the log has no time, or the member hasn't said. */
  readonly clock_ahead_ms?: number;
  /** Why its votes don't count, and what to do; absent: they do. */
  readonly refusal?: string;
}

/** What else is known: a change among the members, and who else is about. */
export interface MemberListExtras {
  /** The version of the application that runs on the node itself. */
  readonly version?: string | undefined;
  /** How the answers of that version compare with what clients were told, if it waits. */
  readonly standby?: string | undefined;
  /** The epoch in which the kept program runs on the node itself; 0: it doesn't. */
  readonly runs?: number;
  readonly unanswered?: string | undefined;
  readonly underWay?: string | undefined;
  readonly waitsFor?: string | undefined;
  readonly neighbours?: readonly ForeignNode[];
  /** How far a member's clock is ahead of the cluster's; undefined: that isn't known, or doesn't matter. */
  readonly clockAhead_ms?: (member: AgentIndex) => number | undefined;
}

/** How the others are found. */
export type PeerStateLookup = (peer: AgentIndex) => PeerState;

export function memberList(
  state: AgentState,
  stateOf: PeerStateLookup,
  unfit: string | undefined,
  {
    version,
    standby,
    runs = 0,
    unanswered = '',
    underWay,
    waitsFor,
    neighbours = [],
    clockAhead_ms,
  }: MemberListExtras = {},
): MemberList {
  const { config, learner } = state;
  const { members, voters } = learner.membership;
  const leader = knownLeader(state);
  const present = members.filter(({ role }) => role !== 'gone');
  const answering = voters.filter((voter) => voter === config.self || stateOf(voter).is_present).length;
  return {
    self: config.self + 1,
    leader: leader === undefined ? null : leader + 1,
    members: present.map((member) => {
      const index = indexOf(member);
      const { id, role, leaving } = member;
      const place = { id, address: formatAddress(member.address), role };
      const plan = leaving === undefined ? '' : '; leaves';
      const clock_ahead_ms = clockAhead_ms?.(index);
      const clock = clock_ahead_ms !== undefined && { clock_ahead_ms: Math.round(clock_ahead_ms) };
      if (index === config.self)
        return {
          ...place,
          ...own(state, unfit, programText(runs) + plan),
          ...(runs > 0 && { runs_program: true as const }),
          ...(version !== undefined && { version }),
          ...(standby !== undefined && { standby }),
          ...clock,
        };
      const peerState = stateOf(index);
      const presence = presenceOf(peerState);
      const there = presence === 'here' ? (peerState.keeps?.runs ?? 0) : 0;
      return {
        ...place,
        presence,
        state:
          (presence === 'here' ? activityOf(peerState, index === leader, role) : ABSENT[presence]) +
          programText(there) +
          plan,
        behind: peerState.behind ?? null,
        last_heard_ms_ago: peerState.heard_ms_ago ?? null,
        release: peerState.release ?? null,
        ...(peerState.version !== undefined && { version: peerState.version }),
        ...(peerState.standby !== undefined && { standby: peerState.standby.about }),
        ...(there > 0 && { runs_program: true as const }),
        ...clock,
        ...(peerState.refusal !== undefined && { refusal: peerState.refusal }),
      };
    }),
    answering,
    may_fail: answering - quorumSize(voters.length),
    change: underWay ?? null,
    waits_for: waitsFor ?? null,
    deciding: learner.deciding?.version ?? null,
    ...(unanswered !== '' && { unanswered }),
    neighbours,
  };
}

function own(
  state: AgentState,
  unfit: string | undefined,
  plan: string,
): Omit<MemberStatus, 'id' | 'address' | 'role'> {
  const { proposer, learner } = state;
  const follows = knownLeader(state) === undefined ? 'knows no leader' : 'follows';
  const part = proposer.reign
    ? `leads, round ${proposer.reign.round}`
    : proposer.candidate
      ? 'stands'
      : follows;
  return {
    presence: 'here',
    state: (unfit === undefined ? part : `${part}; ${unfit}`) + plan,
    behind: Math.max(0, target(state) - learner.committed),
    last_heard_ms_ago: 0,
    release: VERSION,
  };
}

const programText = (runs: number): string => (runs > 0 ? '; runs the program' : '');

const ABSENT = { silent: 'silent', unheard: 'never heard', refused: 'refused' } as const;

function presenceOf({ refusal, is_present, heard_ms_ago }: PeerState): Presence {
  if (refusal !== undefined) return 'refused';
  if (is_present) return 'here';
  return heard_ms_ago === undefined ? 'unheard' : 'silent';
}

function activityOf({ unfit }: PeerState, leads: boolean, role: Role): string {
  const part = leads ? 'leads' : role === 'joining' ? 'copies' : 'follows';
  return unfit === undefined ? part : `${part}; ${unfit}`;
}

/**
 * Why this node should not be made the leader now; undefined: it may be. `no_substitute`: why its application couldn't go on in
 * the place of the leader's, as far as that is known.
 */
export function whyUnfit(
  state: AgentState,
  is_stopping: boolean,
  no_substitute: string | undefined,
): string | undefined {
  if (is_stopping) return STOPPING;
  if (state.catchup.installs) return 'it is getting a snapshot';
  if (state.proposer.reign === undefined && no_substitute !== undefined)
    return no_substitute.replace(/^the /, 'its ');
  if (!runsActiveVersion(state)) return `version ${state.clients.answers.version ?? ''} waits`;
  return hasReadyApp(state) ? undefined : "its application isn't ready";
}

/** Other clusters whose nodes take the one that is asked for a member of theirs, each with the addresses of these nodes. */
export function foreignClusters({ neighbours = [] }: Pick<MemberList, 'neighbours'>): [string, string[]][] {
  const clusters = new Map<string, string[]>();
  for (const { address, belongs_to } of neighbours)
    clusters.set(belongs_to, [...(clusters.get(belongs_to) ?? []), address].sort());
  return [...clusters];
}

/** Why a member can't take the lead over now; undefined: it can. */
export function whyNoSuccessor(id: number, address: string, peerState: PeerState): string | undefined {
  const { refusal, is_present, heard_ms_ago, behind = 0, release, unfit } = peerState;
  const name = `member ${id}`;
  if (refusal !== undefined) return `the votes of ${name} don't count: ${refusal}`;
  if (!is_present && heard_ms_ago === undefined) return `${name} has not answered since this node started`;
  if (!is_present) return `${name} has not answered for ${Math.round((heard_ms_ago ?? 0) / 1000)} s`;
  if (release === undefined)
    return `${name} (${address}) runs a release that can't take the lead over; upgrade it first`;
  if (unfit !== undefined) return `${name} can't lead now: ${unfit}`;
  if (behind < CAUGHT_UP_ENTRIES) return undefined;
  return `${name} is ${behind.toLocaleString('en')} entries behind; it can lead when it has caught up`;
}
