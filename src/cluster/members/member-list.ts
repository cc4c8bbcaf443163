import { target } from '../../core/liveness/catchup.js';
import { knownLeader } from '../../core/liveness/election.js';
import { formatAddress } from '../../core/types/address.js';
import { idOfAgent, type AgentIndex } from '../../core/types/ids.js';
import { indexOf, type Member, type Role } from '../../core/types/membership.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { AgentState } from '../../core/state/state.js';
import type { ForeignNode } from './foreign-nodes.js';
import { isLagging } from './lag-meter.js';
import type { PeerState } from './peer-state.js';
import type { Rollout } from './rollout.js';
import { VERSION } from '../../common/version.js';
import { isExclusion, type Condition } from '../conditions/condition.js';
import type { BrokenLink } from './link-monitor.js';
import { EXCLUSION_TEXTS } from './isolation.js';

/** A member that lags by fewer entries counts as caught up, because a leader can have this many in flight. */
export const CAUGHT_UP_ENTRIES = 1024;

/**
 * Reachability of a member: reachable (`here`), unreachable (`silent`), never seen (`unheard`), or rejected
 * (`refused`).
 */
export type Presence = 'here' | 'silent' | 'unheard' | 'refused';

/** One node's view of all members, including itself (spec.md, "Cluster administration"). */
export interface MemberList {
  /** The ID of the reporting member. */
  readonly self: number;
  /** Null if no leader is known. */
  readonly leader: number | null;
  readonly members: readonly MemberStatus[];
  /**
   * The number of reachable voters, and how many may fail while a quorum and an eligible member remain
   * (negative if quorum is lost).
   */
  readonly answering: number;
  readonly may_fail: number;
  /** The membership change in progress, and the reason why it is blocked; each null if there is none. */
  readonly change: string | null;
  readonly waits_for: string | null;
  /**
   * The active application version; null if the log names none, absent in releases without version support.
   */
  readonly deciding?: string | null;
  /** Why the leader cannot serve requests; absent if it can or if no leader is known. */
  readonly unanswered?: string;
  /**
   * Nodes of other clusters that address the reporting node as one of their members. Absent in older
   * releases.
   */
  readonly neighbours?: readonly ForeignNode[];
  /** Absent unless the reporting node has a tiebreaker and is one of a pair. */
  readonly pair?: PairStatus;
  /** The lasting faults between running members; absent if there are none. */
  readonly broken_links?: readonly BrokenLink[];
  /** The IDs of the running members that report themselves as slow; absent if there are none. */
  readonly slow_members?: readonly number[];
  /** The IDs of the running members on which a request has waited for a second; absent if there are none. */
  readonly delayed_members?: readonly number[];
  /** Present if a member has a managed program, running or not. */
  readonly has_program?: true;
}

/** The state of two members with a tiebreaker (docs/guides/small-clusters.md). */
export interface PairStatus {
  /**
   * `protected`: either member may fail. `unprotected`: both serve, but a failover might be impossible.
   * `alone`: one is demoted. `waiting`: this node cannot serve until the other returns or a claim succeeds.
   */
  readonly state: 'protected' | 'unprotected' | 'alone' | 'waiting';
  /** Complete sentences: the state and its cause, the remedy, and a command that completes the remedy. */
  readonly text: string;
  readonly advice?: string;
  readonly command?: string;
  /** While `alone`: the time of the demotion, in Unix milliseconds. */
  readonly since_ms?: number;
  /** Present if this node has found that its cluster was replaced. */
  readonly successor?: Successor;
}

/** A restored or recovered cluster that has taken over the backup. */
export interface Successor {
  /** The timeline to which it uploads. */
  readonly timeline: string;
  /** The addresses of its members at its last upload. */
  readonly addresses: readonly string[];
}

/** The tiebreaker is usable, but a member that won it could not serve clients. */
const INELIGIBLE_PAIR: PairStatus = {
  state: 'unprotected',
  text: 'A failure now could stop the service: a member is not able to take over.',
  advice: 'The state of that member in "paxosd members" gives the cause.',
};

/** Joins the sentences of a `PairStatus`; undefined if there is none, or if it is not in the state `only`. */
export function pairText(pair: PairStatus | undefined, only = pair?.state): string | undefined {
  if (pair === undefined || pair.state !== only) return undefined;
  // `asTyped` completes only a quoted command.
  const command = pair.command === undefined ? undefined : `"${pair.command}"`;
  return [pair.text, pair.advice, command].filter((part) => part !== undefined).join(' ');
}

export interface MemberStatus {
  /** Assigned from 1 in the order in which members were added. */
  readonly id: number;
  readonly address: string;
  readonly role: Role;
  /** Present if it is `joining` because it was demoted. */
  readonly demoted?: true;
  /** Present if it reports that it is a witness. */
  readonly witness?: true;
  readonly presence: Presence;
  /** Why the cluster continues without this running member: `isolated` or `too-slow`. */
  readonly exclusion?: string;
  /** A description of its activity, for display. */
  readonly state: string;
  /** Its lag in entries at its last report; null if it has not reported, or no leader is known. */
  readonly behind: number | null;
  /** Present if it is still copying the log, so that the cluster cannot rely on it after a failure. */
  readonly catching_up?: true;
  /** Null if no message has arrived since the reporting node started. */
  readonly last_heard_ms_ago: number | null;
  /** Its paxosd version; null for releases that do not report it. */
  readonly release: string | null;
  /** Its application version, if reported. */
  readonly version?: string;
  /** If it runs a standby version: how that version's responses compare with those that clients received. */
  readonly standby?: string;
  /** Present if its version is not the active one. */
  readonly rollout?: Rollout;
  /** Present if it runs the managed program. */
  readonly runs_program?: true;
  /** Present if it reports that the program has never accepted clients there. */
  readonly untried?: true;
  /** Present if it was started with `--last-resort`. */
  readonly last_resort?: true;
  /** Present on the primary: the program's condition and main process. */
  readonly program?: { readonly health: string; readonly pid: number | undefined };
  /**
   * Offset of its clock from the cluster time; absent if the log has no time or the member has not reported.
   */
  readonly clock_ahead_ms?: number;
  /** Why its votes are ignored, and the remedy; absent if they count. */
  readonly refusal?: string;
}

/** Inputs of `memberList` that are not part of the core's state. */
export interface MemberListExtras {
  /** The local application version. */
  readonly version?: string | undefined;
  /** Present if the local version is a standby. */
  readonly standby?: PeerState['standby'];
  readonly rollout?: Rollout | undefined;
  /** This node's report on the managed program. */
  readonly keeps?: PeerState['keeps'];
  readonly unanswered?: string | undefined;
  readonly pair?: PairStatus | undefined;
  readonly broken_links?: readonly BrokenLink[];
  readonly slow_members?: readonly number[];
  readonly delayed_members?: readonly number[];
  readonly in_progress?: string | undefined;
  readonly blocked_by?: string | undefined;
  readonly neighbours?: readonly ForeignNode[];
  /** Offset of a member's clock from the cluster time; undefined if unknown or if the time is not in use. */
  readonly clockAhead_ms?: (member: AgentIndex) => number | undefined;
}

export type PeerStateLookup = (peer: AgentIndex) => PeerState;

export function memberList(
  state: AgentState,
  stateOf: PeerStateLookup,
  ineligible: Condition | undefined,
  extras: MemberListExtras = {},
): MemberList {
  const { version, standby, keeps, clockAhead_ms, broken_links = [], slow_members = [] } = extras;
  const { unanswered = '', in_progress, blocked_by, neighbours: foreign_nodes = [] } = extras;
  const { config, learner } = state;
  const { members, voters } = learner.membership;
  const leader = knownLeader(state);
  const present = members.filter(({ role }) => role !== 'gone');

  const reachable = reachableVoters(state, stateOf, { ineligible, keeps, version, standby }, slow_members);
  return {
    self: idOfAgent(config.self),
    leader: leader === undefined ? null : idOfAgent(leader),
    members: present.map((member) => {
      const index = indexOf(member);
      const { id, role, leaving } = member;
      const place = {
        id,
        address: formatAddress(member.address),
        role,
        ...roleFlags(state, member, stateOf),
      };
      const plan = leaving === undefined ? '' : '; leaves';
      const clock_ahead_ms = clockAhead_ms?.(index);
      const clock = clock_ahead_ms !== undefined && { clock_ahead_ms: Math.round(clock_ahead_ms) };
      if (index === config.self) {
        return {
          ...place,
          ...own(state, ineligible, programText(keeps, ineligible) + plan),
          ...primaryFlag(keeps),
          ...versionFields(extras),
          ...clock,
        };
      }
      const peerState = stateOf(index);
      const presence = presenceOf(peerState);
      const there = presence === 'here' ? peerState.keeps : undefined;
      return {
        ...place,
        presence,
        ...(peerState.exclusion && { exclusion: peerState.exclusion }),
        state:
          (presence === 'here'
            ? activityOf(peerState, index === leader, role)
            : absenceOf(peerState, presence)) +
          programText(there, peerState.ineligible) +
          plan,
        ...progressOf(state, peerState.behind, isCopying(state, peerState)),
        last_heard_ms_ago: peerState.idle_ms ?? null,
        release: peerState.release ?? null,
        ...versionFields(peerState),
        ...primaryFlag(there),
        ...clock,
        ...(peerState.refusal !== undefined && { refusal: peerState.refusal }),
      };
    }),
    answering: reachable.length,
    ...protection(reachable, voters.length, extras.pair, broken_links),
    ...impairments(extras),
    change: in_progress ?? null,
    waits_for: blocked_by ?? null,
    deciding: learner.active_version?.version ?? null,
    ...(unanswered !== '' && { unanswered }),
    neighbours: foreign_nodes,
  };
}

/** Omits the empty lists. */
function impairments(
  extras: MemberListExtras,
): Pick<MemberList, 'broken_links' | 'slow_members' | 'delayed_members'> {
  const { broken_links = [], slow_members = [], delayed_members = [] } = extras;
  return {
    ...(broken_links.length > 0 && { broken_links }),
    ...(slow_members.length > 0 && { slow_members }),
    ...(delayed_members.length > 0 && { delayed_members }),
  };
}

function roleFlags(
  { config }: AgentState,
  member: Member,
  stateOf: PeerStateLookup,
): Pick<MemberStatus, 'demoted' | 'witness'> {
  const index = indexOf(member);
  const is_witness = index === config.self ? config.is_witness : stateOf(index).witness;
  return {
    ...(member.demoted_ms !== undefined && { demoted: true }),
    ...(is_witness === true && { witness: true }),
  };
}

function own(
  state: AgentState,
  ineligible: Condition | undefined,
  plan: string,
): Omit<MemberStatus, 'id' | 'address' | 'role'> {
  const { proposer } = state;
  const follows = knownLeader(state) === undefined ? 'knows no leader' : 'follows';
  const part = proposer.term
    ? `leads, round ${proposer.term.round}`
    : proposer.candidate
      ? 'stands'
      : follows;
  return {
    presence: 'here',
    state: (ineligible === undefined ? part : `${part}; ${ineligible.text}`) + plan,
    ...progressOf(state, ownLag(state), isSelfCopying(state)),
    last_heard_ms_ago: 0,
    release: VERSION,
  };
}

function ownLag(state: AgentState): number {
  return Math.max(0, target(state) - state.learner.committed);
}

/** Without a leader, this node does not know where the log ends, so it knows no member's lag. */
function progressOf(
  state: AgentState,
  behind: number | undefined,
  is_copying: boolean,
): Pick<MemberStatus, 'behind' | 'catching_up'> {
  if (knownLeader(state) === undefined) return { behind: null };
  return { behind: behind ?? null, ...(is_copying && { catching_up: true }) };
}

/**
 * A voter takes no part in an election until it has copied the latest change of the members, and accepts only a
 * limited amount of new writes during a copy. A few entries can be large, so their age counts too.
 */
function isCopying({ learner, config }: AgentState, peer: PeerState): boolean {
  const { behind = 0, changes = Infinity, lag_ms = 0 } = peer;
  if (behind === 0) return false;
  return (
    behind >= CAUGHT_UP_ENTRIES || changes < learner.membership.no || isLagging(lag_ms, config.heartbeat_ms)
  );
}

function isSelfCopying(state: AgentState): boolean {
  const behind = ownLag(state);
  return behind >= CAUGHT_UP_ENTRIES || (behind > 0 && state.catchup.source !== undefined);
}

/** Whether a member is known to have the log, apart from the entries in flight. */
export function keepsUp({ behind, catching_up }: Pick<MemberStatus, 'behind' | 'catching_up'>): boolean {
  return behind !== null && behind < CAUGHT_UP_ENTRIES && catching_up === undefined;
}

function primaryFlag(
  keeps: PeerState['keeps'],
): Pick<MemberStatus, 'runs_program' | 'program' | 'untried' | 'last_resort'> {
  const { runs = 0, health, pid, is_untried, is_last_resort } = keeps ?? {};
  return {
    ...(runs > 0 && { runs_program: true }),
    ...(is_untried === true && { untried: true }),
    ...(is_last_resort === true && { last_resort: true }),
    ...(health !== undefined && { program: { health, pid } }),
  };
}

/** Omits the cause of ineligibility if it is `ineligible`, which the state already shows. */
function programText(keeps: PeerState['keeps'], ineligible: Condition | undefined): string {
  if (keeps === undefined) return '';
  if (keeps.runs > 0) return '; runs the program';
  if (keeps.health !== undefined) return `; primary, ${keeps.health}`;
  if (keeps.problem === undefined) return '';
  const is_shown = ineligible?.text === keeps.problem;
  return `; not eligible as primary${is_shown ? '' : `: ${keeps.problem}`}`;
}

function versionFields({
  version,
  standby,
  rollout,
}: Pick<MemberListExtras, 'version' | 'standby' | 'rollout'>): Pick<
  MemberStatus,
  'version' | 'standby' | 'rollout'
> {
  return {
    ...(version !== undefined && { version }),
    ...(standby !== undefined && { standby: standby.about }),
    ...(rollout !== undefined && { rollout }),
  };
}

type ReachableVoter = Pick<PeerState, 'ineligible' | 'keeps' | 'version' | 'standby'> & {
  readonly id: number;
  readonly is_slow: boolean;
  readonly is_copying: boolean;
};

function reachableVoters(
  state: AgentState,
  stateOf: PeerStateLookup,
  local: Omit<ReachableVoter, 'id' | 'is_slow' | 'is_copying'>,
  slow_members: readonly number[],
): ReachableVoter[] {
  return state.learner.membership.voters.flatMap((voter) => {
    const id = idOfAgent(voter);
    const is_slow = slow_members.includes(id);
    if (voter === state.config.self) return [{ ...local, id, is_slow, is_copying: isSelfCopying(state) }];
    const peer = stateOf(voter);
    return peer.is_present ? [{ ...peer, id, is_slow, is_copying: isCopying(state, peer) }] : [];
  });
}

/** A pair is protected only if the tiebreaker is usable and either voter could serve alone. */
function protection(
  reachable: readonly ReachableVoter[],
  voters: number,
  pair: PairStatus | undefined,
  broken_links: readonly BrokenLink[],
): Pick<MemberList, 'may_fail' | 'pair' | 'has_program'> {
  const has_failover = pair?.state === 'protected';
  const may_fail = tolerance(reachable, has_failover ? 1 : quorumSize(voters), broken_links);
  return {
    may_fail,
    ...(pair && { pair: has_failover && may_fail < 1 ? INELIGIBLE_PAIR : pair }),
    ...(reachable.some(({ keeps }) => keeps !== undefined) && { has_program: true }),
  };
}

/** How many of the reachable voters may fail; negative if they are no quorum. */
function tolerance(
  reachable: readonly ReachableVoter[],
  quorum: number,
  broken_links: readonly BrokenLink[],
): number {
  const lasting = fullyLinked(reachable, broken_links).filter(
    ({ ineligible, is_slow, is_copying }) =>
      !is_slow && !is_copying && ineligible?.code !== 'disk-full' && !isExclusion(ineligible),
  );
  const spare = Math.min(lasting.length - quorum, failuresToOutage(lasting, quorum) - 1);
  return Math.min(reachable.length - quorum, Math.max(0, spare));
}

/** Returns voters that all reach each other. Any majority of them could continue without the rest. */
function fullyLinked(
  voters: readonly ReachableVoter[],
  broken_links: readonly BrokenLink[],
): ReachableVoter[] {
  const linksOf = ({ id }: ReachableVoter): BrokenLink[] =>
    broken_links.filter(({ member, peer }) => member === id || peer === id);
  const linked: ReachableVoter[] = [];
  // Taking the voters with the fewest faults first leaves out the faulty machine instead of its peers.
  for (const voter of voters.toSorted((a, b) => linksOf(a).length - linksOf(b).length)) {
    const has_fault = linked.flatMap(linksOf).some((link) => linksOf(voter).includes(link));
    if (!has_fault) linked.push(voter);
  }
  return linked;
}

/** The fewest failures after which no remaining voter could serve clients. */
function failuresToOutage(voters: readonly ReachableVoter[], quorum: number): number {
  if (voters.some(({ keeps }) => keeps !== undefined)) {
    return voters.filter(
      ({ keeps }) => keeps !== undefined && !keeps.is_failing && keeps.problem === undefined,
    ).length;
  }
  // Without the active version, a standby version takes over only with a majority whose responses match.
  const matching = voters.filter(({ standby }) => standby?.is_alike === true && standby.is_blocked !== true);
  const largest = Math.max(
    0,
    ...matching.map((one) => matching.filter(({ version }) => version === one.version).length),
  );
  return (
    voters.filter(({ ineligible }) => ineligible === undefined).length + Math.max(0, largest - quorum + 1)
  );
}

const ABSENT = {
  silent: 'silent',
  unheard: 'never heard',
  refused: 'refused',
  isolated: 'isolated',
  'too-slow': 'too slow',
} as const;

function absenceOf({ exclusion }: PeerState, presence: keyof typeof ABSENT): string {
  return ABSENT[exclusion ?? presence];
}

function presenceOf({ refusal, is_present, idle_ms }: PeerState): Presence {
  if (refusal !== undefined) return 'refused';
  if (is_present) return 'here';
  return idle_ms === undefined ? 'unheard' : 'silent';
}

function activityOf({ ineligible, exclusion }: PeerState, leads: boolean, role: Role): string {
  if (exclusion !== undefined) return ABSENT[exclusion];
  const part = leads ? 'leads' : role === 'joining' ? 'copies' : 'follows';
  return ineligible === undefined ? part : `${part}; ${ineligible.text}`;
}

/** Groups the addresses of foreign nodes by the description of their cluster. */
export function foreignClusters({
  neighbours: foreign_nodes = [],
}: Pick<MemberList, 'neighbours'>): [string, string[]][] {
  const clusters = new Map<string, string[]>();
  for (const { address, belongs_to } of foreign_nodes) {
    clusters.set(belongs_to, [...(clusters.get(belongs_to) ?? []), address].sort());
  }
  return [...clusters];
}

/** Why leadership cannot be transferred to a member now; undefined if it can. */
export function whyNoSuccessor(id: number, address: string, peerState: PeerState): string | undefined {
  const { refusal, is_present, idle_ms, behind = 0, release, ineligible } = peerState;
  const name = `member ${id}`;
  if (refusal !== undefined) return `the votes of ${name} are ignored: ${refusal}`;
  if (peerState.exclusion) return `${name} ${EXCLUSION_TEXTS[peerState.exclusion]}`;
  if (!is_present && idle_ms === undefined) return `${name} has not responded since this node started`;
  if (!is_present) return `${name} has not responded for ${Math.round((idle_ms ?? 0) / 1000)} s`;
  if (release === undefined) {
    return `${name} (${address}) runs a release without leadership transfer; upgrade it first`;
  }
  if (ineligible !== undefined) return `${name} cannot lead now: ${ineligible.text}`;
  if (behind < CAUGHT_UP_ENTRIES) return undefined;
  return `${name} is ${behind.toLocaleString('en')} entries behind; it can lead when it has caught up`;
}
