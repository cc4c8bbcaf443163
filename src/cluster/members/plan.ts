import { list } from '../../common/english-list.js';
import { formatAddress } from '../../core/types/address.js';
import type { LearnerState } from '../../core/state/learner-state.js';
import { CLUSTER_NAME_BYTES, FORMAT, type ConfigurationEntry } from '../../core/types/configuration.js';
import {
  indexOf,
  type Member,
  type ConfiguredMembers,
  type Membership,
} from '../../core/types/membership.js';
import { quorumSize } from '../../core/types/quorum.js';

/** The leader's view of a member. */
export interface MemberHealth {
  /** Whether it can be expected to vote on the next entry: it is reachable and caught up. */
  readonly answers: boolean;
  /** True if it has not shown that it has the entries that were committed a few seconds ago. */
  readonly is_lagging?: boolean;
  /**
   * True if it has not shown that it has the entries of earlier terms. They may be of any age although
   * `is_lagging` is false, because the leader may have learnt of them late, or lost its commit index in a crash.
   */
  readonly lacks_inherited?: boolean;
  /** True if it is reachable, but has not applied the latest change of the voters. */
  readonly is_outdated?: boolean;
  /** The journal ID that it has presented; empty if there is none yet. */
  readonly journal: string;
  /** True if it is unreachable. */
  readonly is_unreachable?: boolean;
  /** Why its release cannot process the log; absent if it can. */
  readonly too_old?: string | undefined;
  /** Why it is not promoted to a voter yet; absent if it may be. */
  readonly on_hold?: string | undefined;
  readonly is_witness?: boolean;
}

export type HealthLookup = (member: Member) => MemberHealth;

/** The next step of a membership change. */
export type Step =
  /** Propose this member list. */
  | { readonly kind: 'log'; readonly list: ConfiguredMembers }
  /** The leader itself is leaving, so another member must lead first. */
  | { readonly kind: 'hand-over' }
  /** The change is blocked for the given reason. */
  | { readonly kind: 'wait'; readonly why: string };

/**
 * Returns the next step of the change recorded in the log, one voter at a time (spec.md, "Membership
 * changes"); undefined if no change is pending. Any leader can continue it, so a leader failure never leaves
 * a change half done.
 */
export function nextStep(membership: Membership, self: number, healthOf: HealthLookup): Step | undefined {
  const { members } = membership;
  const leaving = members.find((member) => member.leaving !== undefined && member.role === 'voter');
  const demoted = members.filter(({ demoted_ms }) => demoted_ms !== undefined);
  const returning = demoted.find((member) => isCaughtUp(member, healthOf));
  const readmission = returning && admission(membership, returning, healthOf);
  if (readmission?.kind === 'log') return readmission;
  // A demoted member may never return, so it delays no other change.
  const joining =
    members.find((member) => member.role === 'joining' && !demoted.includes(member)) ?? demoted[0];
  if (leaving === undefined) return joining && admission(membership, joining, healthOf);
  // If the leaving member is still responsive, promote its replacement first, so that fault tolerance never
  // decreases.
  const successor = leaving.leaving === joining?.id ? joining : undefined;
  if (successor !== undefined && !isCaughtUp(successor, healthOf)) {
    return copying(successor, healthOf(successor));
  }
  if (successor !== undefined && !isRemovedFirst(membership, leaving, healthOf)) {
    return admission(membership, successor, healthOf);
  }
  // A burst of writes just before its promotion can leave the replacement far behind.
  const promoted = votersOf(membership).find(({ id }) => id === leaving.leaving);
  if (promoted !== undefined && healthOf(promoted).is_outdated === true && healthOf(leaving).answers) {
    return { kind: 'wait', why: notAppliedText(promoted) };
  }
  if (leaving.id === self) return { kind: 'hand-over' };
  const why = whyNotWithout(membership, leaving, healthOf);
  return why === undefined ? changeRole(membership, leaving, 'gone', healthOf) : { kind: 'wait', why };
}

/** Whether a member would apply a change of the voters at once, and could then take part in an election. */
function isCurrent({ answers, is_lagging }: MemberHealth): boolean {
  return answers && is_lagging !== true;
}

/** A promotion needs more evidence than `isRemovedFirst`, which must not react to the first reports of a term. */
function isUpToDate(health: MemberHealth): boolean {
  return isCurrent(health) && health.lacks_inherited !== true;
}

/**
 * The number of voters that must be current before another member becomes one. The new voter may fail
 * immediately, so they must form a quorum without it. That is impossible when growing from one voter to two.
 */
function neededForPromotion(voter_count: number): number {
  return voter_count === 1 ? 1 : quorumSize(voter_count + 1);
}

/** A voter that lags is removed first only if that unblocks the promotion of its replacement. */
function isRemovedFirst(membership: Membership, leaving: Member, healthOf: HealthLookup): boolean {
  if (!healthOf(leaving).answers) return true;
  if (isCurrent(healthOf(leaving))) return false;
  const voters = votersOf(membership);
  const current = voters.filter((voter) => isCurrent(healthOf(voter))).length;
  return current < neededForPromotion(voters.length) && current >= neededForPromotion(voters.length - 1);
}

export function notAppliedText({ id }: Member): string {
  return `member ${id} is still copying the entries before the change, and takes no part in an election until then`;
}

function isCaughtUp(member: Member, healthOf: HealthLookup): boolean {
  const health = healthOf(member);
  const { journal, too_old, on_hold } = health;
  return isUpToDate(health) && journal !== '' && too_old === undefined && on_hold === undefined;
}

function copying({ id, address }: Member, { too_old, on_hold, is_unreachable, journal }: MemberHealth): Step {
  const state = journal === '' ? 'has not responded yet' : 'is unreachable';
  if (is_unreachable === true) {
    return { kind: 'wait', why: `member ${id} ${state}; start it at ${formatAddress(address)}` };
  }
  if (too_old !== undefined) return { kind: 'wait', why: `member ${id} cannot become a voter: ${too_old}` };
  if (on_hold !== undefined) return { kind: 'wait', why: `member ${id} is not promoted yet: ${on_hold}` };
  return {
    kind: 'wait',
    why: `member ${id} is catching up with the log; it becomes a voter when it has finished`,
  };
}

function admission(membership: Membership, member: Member, healthOf: HealthLookup): Step {
  if (!isCaughtUp(member, healthOf)) return copying(member, healthOf(member));
  const voters = votersOf(membership);
  const answering = voters.filter((voter) => isUpToDate(healthOf(voter))).length;
  const enough = neededForPromotion(voters.length);
  if (answering < enough) {
    const lagging = voters.find((voter) => healthOf(voter).answers && !isCurrent(healthOf(voter)));
    const advice =
      lagging && `. Member ${lagging.id} lags by seconds; reduce the load until it has caught up`;
    const why =
      `member ${member.id} becomes a voter when ${enough} other ` +
      `voters are reachable and up to date; currently: ${answering}${advice ?? ''}`;
    return { kind: 'wait', why };
  }
  return changeRole(membership, member, 'voter', healthOf);
}

function changeRole(
  { next, members }: Membership,
  { id }: Member,
  role: Member['role'],
  healthOf: HealthLookup,
): Step {
  // Members removed by an earlier change are no longer needed in the list.
  const staying = members.filter((member) => member.role !== 'gone');
  const changed = staying.map((member) => (member.id === id ? withRole(member, role) : member));
  return { kind: 'log', list: { next, members: withJournals(changed, healthOf) } };
}

/**
 * The list that demotes one of two voters (spec.md, "Tiebreaker"). A voter that is already leaving is removed
 * instead.
 */
export function withDemoted(
  { next, members }: Membership,
  { id, leaving }: Member,
  demoted_ms: number,
  journalOf: (member: Member) => string,
): ConfiguredMembers {
  const staying = members.filter(({ role }) => role !== 'gone');
  const changed = withJournals(staying, (member) => ({ answers: true, journal: journalOf(member) })).map(
    (member) => {
      if (member.id !== id) return member;
      return leaving === undefined
        ? { ...withRole(member, 'joining'), demoted_ms }
        : withRole(member, 'gone');
    },
  );
  return { next, members: changed };
}

/** Also clears `leaving` and `demoted_ms`. */
function withRole({ id, address, journal }: Member, role: Member['role']): Member {
  return { id, address, journal, role };
}

/** Binds each voter to the journal ID that it has presented. */
export function withJournals(members: readonly Member[], healthOf: HealthLookup): Member[] {
  return members.map((member) => {
    if (member.role !== 'voter' || member.journal !== '') return member;
    return { ...member, journal: healthOf(member).journal };
  });
}

export function votersOf({ members, voters }: Membership): Member[] {
  return members.filter((member) => voters.includes(indexOf(member)));
}

/**
 * Refuses to remove a voter if the remaining voters have no quorum. Returns undefined if the removal is safe.
 */
export function whyNotWithout(
  membership: Membership,
  member: Member,
  healthOf: HealthLookup,
): string | undefined {
  const others = votersOf(membership).filter(({ id }) => id !== member.id);
  if (others.length > 0 && others.every((voter) => healthOf(voter).is_witness === true)) {
    return (
      `without member ${member.id} only witnesses would vote, and a witness never leads; ` +
      'remove them first, or add another member'
    );
  }
  const unreachable = others.filter((voter) => !healthOf(voter).answers);
  if (others.length - unreachable.length >= quorumSize(others.length)) return undefined;
  const subject = list(others.map(({ id }) => id));
  const which = list(unreachable.map(({ id }) => id));
  const [does, them] = unreachable.length > 1 ? ['do', 'them'] : ['does', 'it'];
  return (
    `without member ${member.id} the voters are ${subject}, and ${which} ${does} not ` +
    `respond: the cluster would lose its quorum; start ${which}, or remove ${them} first`
  );
}

/**
 * Returns the next configuration entry for a leader to propose. `randomHex` generates the cluster name if
 * there is none yet.
 */
export function nextConfiguration(
  { membership, configuration }: Pick<LearnerState, 'membership' | 'configuration'>,
  randomHex: (bytes: number) => string,
): ConfigurationEntry {
  const { cluster = randomHex(CLUSTER_NAME_BYTES) } = configuration ?? {};
  return { no: membership.no + 1, cluster, format: FORMAT };
}
