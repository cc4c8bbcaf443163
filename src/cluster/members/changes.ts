/**
 * Executes the operator's membership commands on the leader (spec.md, "Membership changes").
 *
 * A command checks its preconditions, and logs only the intention: a member is `joining` or `leaving`. `poll`
 * then logs the remaining steps, which `nextStep` in `plan.ts` derives from the member list. For example,
 * `replace 3` logs three lists if member 3 is still running:
 *
 *     add      member 4 is joining, and member 3 is leaving      voters 1 2 3
 *     poll     member 4 has caught up, and becomes a voter       voters 1 2 3 4
 *     poll     member 3 is gone                                  voters 1 2 4
 *
 * Invariants:
 *
 * - The log holds the whole state of a change, so any later leader continues it.
 * - Each entry adds or removes at most one voter, so a majority before it overlaps every majority after it.
 *   The next entry waits until the new voters have elected the leader (`#may_log`).
 * - A step relies only on members that have sent a message since the previous step, or since its own planning
 *   began (`#activeSince`). A member that has just crashed still appears to be present, and counting it could
 *   leave the new voters without a quorum.
 * - A command proposes nothing after its deadline. A timeout means that the outcome is unknown, because an
 *   entry that was already proposed may still be chosen.
 */
import { isDeepStrictEqual } from 'node:util';
import { inheritedEnd } from '../../core/state/proposer-state.js';
import { isHandingOver, knownLeader } from '../../core/liveness/election.js';
import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import { FORMAT, formatAfterSnapshot } from '../../core/types/configuration.js';
import { idOfAgent, memberId, type AgentIndex } from '../../core/types/ids.js';
import type { Event } from '../../core/types/event.js';
import { MAX_AGENTS } from '../../core/types/limits.js';
import {
  indexOf,
  type Member,
  type ConfiguredMembers,
  type Membership,
} from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import { isWildcard, isLoopback } from '../../net/common/hosts.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { CommandLine } from './commands.js';
import { ConditionWaiter } from '../../common/condition-waiter.js';
import { isLagging } from './lag-meter.js';
import { CAUGHT_UP_ENTRIES } from './member-list.js';
import type { Peers } from './peers.js';
import {
  nextConfiguration,
  nextStep,
  notAppliedText,
  votersOf,
  whyNotWithout,
  withJournals,
  type MemberHealth,
  type HealthLookup,
  type Step,
} from './plan.js';
import { list } from '../../common/english-list.js';
import type { After } from '../../common/platform.js';
import { commandTimeout, unknownOutcome, type CommandTimeout } from './command-timeout.js';

export interface MembershipChangesOptions {
  readonly state: AgentState;
  /** The ID of this node's journal. */
  readonly journal: string;
  readonly peers: Pick<Peers, 'peerState' | 'journalOf' | 'whyNotAll'>;
  /** Formats commands that messages suggest to the operator. */
  readonly command: CommandLine;
  readonly driver: { dispatch(event: Event): void };
  /**
   * Transfers leadership before this member leaves or moves. Resolves to whether another member now leads.
   */
  readonly handOver: () => Promise<boolean>;
  /** Why a demoted member is not promoted yet; undefined if it may be. */
  readonly whyNotReadmit: (member: Member) => string | undefined;
  /** Returns `bytes` random bytes in hexadecimal. */
  readonly randomHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
}

/** Every running member sends a greeting within this time, even on a busy machine. */
const LIVENESS_CHECK_MS = 2_000;

/** The result of a membership change: the affected member, or the reason for the refusal. */
export type ChangeResult =
  | {
      readonly ok: true;
      readonly member: number;
      /** The member is already running as a learner. */
      readonly is_here?: true;
    }
  | { readonly ok: false; readonly text: string }
  | CommandTimeout
  /** Leadership has moved; the client must retry at the new leader. */
  | { readonly ok: false; readonly is_elsewhere: true };

export class MembershipChanges {
  readonly #options: MembershipChangesOptions;
  readonly #waiter: ConditionWaiter;
  /**
   * When planning of the step after change `no` began. The members that the step relies on must respond after
   * this time.
   */
  #liveness_check = { no: -1, since_ms: 0 };
  /** The generation of the voters, and the configuration number with which this process first saw it, or else 0. */
  #voters_change: { readonly generation: number; readonly no: number };

  constructor(options: MembershipChangesOptions) {
    this.#options = options;
    this.#waiter = new ConditionWaiter(options.after);
    this.#voters_change = { generation: this.#membership.generation, no: 0 };
  }

  #command(words: string): string {
    return this.#options.command(words);
  }

  get #membership(): Membership {
    return this.#options.state.learner.membership;
  }

  /**
   * Whether this node can propose a change: it leads the current set of voters, has committed the inherited
   * entries, and no other change or leadership transfer is in progress. Otherwise the core drops the
   * proposal.
   */
  get #may_log(): boolean {
    const { state } = this.#options;
    const { term } = state.proposer;
    if (term === undefined || isHandingOver(state)) return false;
    if (state.learner.committed < inheritedEnd(term)) return false;
    const { generation, no } = this.#membership;
    return term.electorate.generation === generation && term.configures <= no;
  }

  readonly #healthOf = (member: Member): MemberHealth => {
    const { state, peers, journal } = this.#options;
    const index = indexOf(member);
    if (index === state.config.self) return { answers: true, journal };
    const {
      is_present,
      behind,
      lag_ms = 0,
      committed = Infinity,
      changes = Infinity,
      witness,
      ineligible,
    } = peers.peerState(index);
    // A basic member does not report its progress, so being reachable is enough.
    const answers = is_present && (behind ?? 0) < CAUGHT_UP_ENTRIES;
    const { term } = state.proposer;
    return {
      answers,
      is_lagging: isLagging(lag_ms, state.config.heartbeat_ms),
      lacks_inherited: term !== undefined && committed < inheritedEnd(term),
      is_outdated: is_present && changes < this.#voters_change.no,
      is_unreachable: !is_present,
      is_witness: witness === true,
      on_hold: ineligible?.code === 'disk-full' ? ineligible.text : this.#options.whyNotReadmit(member),
      journal: peers.journalOf(index),
      too_old: answers ? this.#whyIncompatible(index) : undefined,
    };
  };

  /**
   * Rejects a member whose release would, as leader, ignore the active application version or the cluster
   * time.
   */
  #whyIncompatible(index: AgentIndex): string | undefined {
    const { state, peers } = this.#options;
    const { active_version, skips, time, membership, configuration } = state.learner;
    const format = formatAfterSnapshot({
      active_version,
      skips,
      time_ms: time?.now_ms,
      membership,
      configuration,
    });
    return format > FORMAT ? peers.whyNotAll(format, (peer) => peer !== index) : undefined;
  }

  /**
   * Counts only members that have sent a message after `since_ms`. `is_present` alone stays true for a while
   * after a crash.
   */
  #activeSince(since_ms: number): HealthLookup {
    const { state, peers, now_ms } = this.#options;
    return (member) => {
      const condition = this.#healthOf(member);
      if (indexOf(member) === state.config.self) return condition;
      const { idle_ms = Infinity } = peers.peerState(indexOf(member));
      return { ...condition, answers: condition.answers && idle_ms < now_ms() - since_ms };
    };
  }

  #step(healthOf = this.#healthOf): Step | undefined {
    return nextStep(this.#membership, idOfAgent(this.#options.state.config.self), healthOf);
  }

  /** Describes the change in progress, if any. */
  get in_progress(): string | undefined {
    const demoted = this.#membership.members.find(({ demoted_ms }) => demoted_ms !== undefined);
    return this.#requested ?? (demoted && `member ${demoted.id} is demoted and will rejoin`);
  }

  /** Describes the change in progress that an operator has requested, if any. */
  get #requested(): string | undefined {
    const { members } = this.#membership;
    const leaving = members.find(({ leaving, role }) => leaving !== undefined && role === 'voter');
    const joining = members.find(isNewcomer);
    if (leaving === undefined) return joining && `member ${joining.id} is joining`;
    if (typeof leaving.leaving !== 'number') return `member ${leaving.id} is leaving`;
    return `member ${leaving.leaving} is replacing member ${leaving.id}`;
  }

  /**
   * The last step of a change of voters. Until the new voters elect the leader, it commits with a majority of
   * the previous ones, so the change is not complete. Undefined on other nodes, and after that election.
   */
  get pending_election(): { readonly in_progress: string; readonly blocked_by: string } | undefined {
    const { electorate } = this.#options.state.proposer.term ?? {};
    if (electorate === undefined || electorate.generation === this.#membership.generation) return undefined;
    const previous = list(electorate.voters.map(idOfAgent));
    return {
      in_progress: 'the new voters have not elected a leader yet',
      blocked_by: `until the new voters elect a leader, writes are committed by a majority of the previous voters: ${previous}`,
    };
  }

  /**
   * After that election, a voter may still be copying the entries before the change, and could take no part in
   * another one. Undefined on other nodes than the leader, and once all reachable voters have applied the change.
   */
  get pending_voters(): { readonly in_progress: string; readonly blocked_by: string } | undefined {
    if (this.#options.state.proposer.term === undefined) return undefined;
    const outdated = votersOf(this.#membership).find((voter) => this.#healthOf(voter).is_outdated === true);
    return outdated && { in_progress: 'the voters have changed', blocked_by: notAppliedText(outdated) };
  }

  /** Why the change in progress is blocked; undefined if it is not, or if this node does not lead. */
  get blocked_by(): string | undefined {
    const step = this.#options.state.proposer.term === undefined ? undefined : this.#step();
    return step?.kind === 'wait' ? step.why : undefined;
  }

  /**
   * Advances the change in progress if this node leads. Call periodically and after each membership change.
   */
  poll(): void {
    this.#waiter.poll();
    const { state, handOver } = this.#options;
    const { generation, no } = this.#membership;
    if (generation !== this.#voters_change.generation) this.#voters_change = { generation, no };
    // A leader that has been removed must transfer leadership.
    if (state.proposer.term !== undefined && !this.#membership.voters.includes(state.config.self)) {
      return void handOver();
    }
    if (!this.#may_log) return;
    const step = this.#step();
    if (step?.kind === 'hand-over') return void handOver();
    if (step?.kind !== 'log') return;
    if (this.#liveness_check.no !== no) this.#liveness_check = { no, since_ms: this.#options.now_ms() };
    if (isDeepStrictEqual(this.#step(this.#activeSince(this.#liveness_check.since_ms)), step)) {
      this.#log(step.list);
    }
  }

  #log(members: ConfiguredMembers): void {
    const { state, driver, randomHex, now_ms } = this.#options;
    // Votes for this change prove that their senders are alive for the next step.
    this.#liveness_check = { no: this.#membership.no + 1, since_ms: now_ms() };
    const configuration = { ...nextConfiguration(state.learner, randomHex), list: members };
    driver.dispatch({ type: 'configure', configuration });
  }

  /** Cancels all pending waits. */
  stop(): void {
    this.#waiter.stop();
  }

  /** Resolves to whether `isOver` became true before the timeout. */
  #waitFor(
    isOver: () => boolean,
    timeout_ms = this.#options.state.config.request_timeout_ms,
  ): Promise<boolean> {
    return this.#waiter.waitFor(isOver, timeout_ms);
  }

  /**
   * Proposes `members` as the successor of `before`. Resolves to undefined on success.
   *
   * Each configuration number is used once, and the leader also logs entries that change no member, such as
   * the one before the first snapshot. If such an entry takes the number, `retry` repeats the whole command
   * with its checks. It passes on the deadline of the first attempt, after which nothing is proposed: the
   * client may have given up.
   */
  async #commit(
    before: Membership,
    members: ConfiguredMembers,
    retry: (deadline_ms: number) => Promise<ChangeResult>,
    deadline_ms = this.#options.now_ms() + this.#options.state.config.request_timeout_ms,
  ): Promise<ChangeResult | undefined> {
    const { no } = before;
    const { state, now_ms } = this.#options;
    const advice = `check "${this.#command('members')}" before you try again`;
    const isElsewhere = (): boolean => (knownLeader(state) ?? state.config.self) !== state.config.self;
    const isReady = (): boolean => this.#may_log || this.#membership.no > no || isElsewhere();
    const is_ready = await this.#waitFor(isReady, Math.max(0, deadline_ms - now_ms()));
    if (isElsewhere()) return { ok: false, is_elsewhere: true };
    if (!is_ready || now_ms() >= deadline_ms) return commandTimeout('the change', advice);
    const is_proposed = this.#membership.no === no;
    if (is_proposed) this.#log(members);
    if (!(await this.#waitFor(() => this.#membership.no > no))) return commandTimeout('the change', advice);
    const after = this.#membership;
    if (isDeepStrictEqual(after.members, members.members)) return undefined;
    // Only the latest membership is visible. The first of several entries may have been this change.
    if (is_proposed && after.no > no + 1) {
      return unknownOutcome(`the change may have been applied together with later ones; ${advice}`);
    }
    if (isDeepStrictEqual(after.members, before.members)) return retry(deadline_ms);
    return { ok: false, text: 'another membership change was applied first; try again' };
  }

  /** Adds a member, which then catches up with the log. Idempotent. */
  async add(
    address: Address,
    role: 'joining' | 'learner',
    instead?: Member,
    deadline_ms?: number,
  ): Promise<ChangeResult> {
    const before = this.#membership;
    const { next, members } = before;
    const known = members.find((member) => isAt(member, address) && member.id !== instead?.id);
    const is_same = known?.role === role && (instead === undefined || instead.leaving === known.id);
    if (known !== undefined && is_same && known.journal === '') return { ok: true, member: known.id };
    if (known?.role === 'learner' && role === 'joining' && instead === undefined) {
      return this.#promote(known, deadline_ms);
    }
    const refusal = this.#whyNotAdd(address, role, known, instead);
    if (refusal !== undefined) return { ok: false, text: refusal };
    const fresh: Member = { id: memberId(next), address, journal: '', role };
    const others = members.flatMap((member) => {
      if (member.id !== instead?.id) return member;
      return member.role === 'voter' ? { ...member, leaving: next } : [];
    });
    const added = { next: next + 1, members: [...withJournals(others, this.#healthOf), fresh] };
    const retry = (until_ms: number): Promise<ChangeResult> => this.add(address, role, instead, until_ms);
    const failure = await this.#commit(before, added, retry, deadline_ms);
    return failure ?? { ok: true, member: next };
  }

  /** Starts promoting a learner to a voter. */
  async #promote(learner: Member, deadline_ms?: number): Promise<ChangeResult> {
    const { id } = learner;
    const refusal = this.#whyBusy() ?? this.#whyTooOld();
    if (refusal !== undefined) return { ok: false, text: refusal };
    const before = this.#membership;
    const { next, members } = before;
    const changed = members.map((member): Member => {
      return member.id === id ? { ...member, role: 'joining' } : member;
    });
    const retry = (until_ms: number): Promise<ChangeResult> => this.#promote(learner, until_ms);
    const failure = await this.#commit(before, { next, members: changed }, retry, deadline_ms);
    return failure ?? { ok: true, member: id, is_here: true };
  }

  #whyNotAdd(
    address: Address,
    role: 'joining' | 'learner',
    known: Member | undefined,
    instead: Member | undefined,
  ): string | undefined {
    const { members } = this.#membership;
    const refusal = whyNotAt(address, members, known);
    if (refusal !== undefined) return refusal;
    if (members.length >= MAX_AGENTS) {
      return `the cluster already has the maximum of ${members.length} members; remove one first`;
    }
    return (role === 'joining' ? this.#whyBusy() : undefined) ?? this.#whyTooOld(instead);
  }

  /** Voters change one at a time. */
  #whyBusy(): string | undefined {
    const in_progress = this.#requested;
    if (in_progress === undefined) return undefined;
    const joining = this.#membership.members.find(isNewcomer);
    const hint =
      joining === undefined ? '' : `, or cancel it with "${this.#command(`remove ${joining.id}`)}"`;
    return `${in_progress}, and only one change can run at a time; wait with "${this.#command('members --wait')}"${hint}`;
  }

  /** A release without support for membership changes would count the votes of removed members. */
  #whyTooOld(but?: Member): string | undefined {
    const { state, peers } = this.#options;
    const index = but && indexOf(but);
    // Once the log has a configuration entry, all members have confirmed support, so unreachable ones are
    // exempt. A reachable member is checked again because it may have been replaced by a basic member.
    const is_agreed = state.learner.configuration !== undefined;
    return peers.whyNotAll(
      FORMAT,
      (peer) => peer === index || (is_agreed && !peers.peerState(peer).is_present),
    );
  }

  /**
   * Removes a member. Resolves when the remaining members have a leader; only then is it safe to shut the
   * member down.
   */
  async remove(id: number, deadline_ms?: number): Promise<ChangeResult> {
    const before = this.#membership;
    const { members, next } = before;
    const member = members.find((one) => one.id === id);
    if (member === undefined || member.role === 'gone') {
      if (id < next && id > 0) return { ok: true, member: id };
      return { ok: false, text: this.unknown(String(id)) };
    }
    const refusal = this.#whyNotRemove(member) ?? (await this.#whyNeeded(member));
    if (refusal !== undefined) return { ok: false, text: refusal };
    const retry = (until_ms: number): Promise<ChangeResult> => this.remove(id, until_ms);
    const failure = await this.#commit(
      before,
      { next, members: without(members, member) },
      retry,
      deadline_ms,
    );
    if (failure !== undefined) return failure;
    this.poll();
    const is_gone = await this.#waitFor(() => this.#isDoneWithout(id));
    if (is_gone) return { ok: true, member: id };
    return unknownOutcome(
      `member ${id} is leaving but is still needed; wait with "${this.#command('members --wait')}"`,
    );
  }

  #isDoneWithout(id: number): boolean {
    const { term } = this.#options.state.proposer;
    const is_voter = votersOf(this.#membership).some((voter) => voter.id === id);
    return !is_voter && (term === undefined || term.electorate.generation === this.#membership.generation);
  }

  #whyNotRemove(member: Member): string | undefined {
    const { id, role, leaving } = member;
    if (role !== 'voter' || leaving === true) return undefined;
    if (votersOf(this.#membership).length === 1) {
      return `member ${id} is the only voter; to stop the cluster, run "paxosd done"`;
    }
    const busy = leaving === undefined ? this.#whyBusy() : undefined;
    return busy ?? this.#whyTooOld(member);
  }

  /** Checks that a quorum of the remaining voters is alive before a voter is removed. */
  async #whyNeeded(member: Member): Promise<string | undefined> {
    if (member.role !== 'voter' || member.leaving === true) return undefined;
    const healthOf = this.#activeSince(this.#options.now_ms());
    const why = (): string | undefined => whyNotWithout(this.#membership, member, healthOf);
    return (await this.#waitFor(() => why() === undefined, LIVENESS_CHECK_MS)) ? undefined : why();
  }

  /** Adds a member that replaces a voter or a demoted member. */
  replace(id: number, address: Address): Promise<ChangeResult> {
    const instead = this.#membership.members.find((member) => member.id === id && member.role !== 'gone');
    if (instead?.role === 'voter' || instead?.demoted_ms !== undefined) {
      return this.add(address, 'joining', instead);
    }
    const text =
      instead === undefined
        ? this.unknown(String(id))
        : `member ${id} is not a voter and needs no replacement; remove it ` +
          `with "${this.#command(`remove ${id}`)}" and add another member`;
    return Promise.resolve({ ok: false, text });
  }

  /** Changes a member's address. The set of voters is unchanged. */
  async move(id: number, address: Address, deadline_ms?: number): Promise<ChangeResult> {
    const before = this.#membership;
    const { next, members } = before;
    const member = members.find((one) => one.id === id && one.role !== 'gone');
    if (member === undefined) return { ok: false, text: this.unknown(String(id)) };
    if (isAt(member, address)) return { ok: true, member: id };
    const others = members.filter((one) => one !== member);
    const known = others.find((one) => isAt(one, address));
    const refusal =
      whyNotAt(address, others, known) ?? this.#whyTooOld(member) ?? (await this.#whyNoQuorumWithout(member));
    if (refusal !== undefined) return { ok: false, text: refusal };
    // Transfer leadership first. Otherwise peers would send to the leader's new address and notice only after
    // a timeout.
    if (this.#isSelf(member) && (await this.#options.handOver())) return { ok: false, is_elsewhere: true };
    const moved = members.map((one) => (one === member ? { ...one, address } : one));
    const retry = (until_ms: number): Promise<ChangeResult> => this.move(id, address, until_ms);
    const failure = await this.#commit(before, { next, members: moved }, retry, deadline_ms);
    return failure ?? { ok: true, member: id };
  }

  #isSelf(member: Member): boolean {
    return indexOf(member) === this.#options.state.config.self;
  }

  /** The new address may be wrong, so the other voters must form a quorum that can correct it. */
  async #whyNoQuorumWithout(member: Member): Promise<string | undefined> {
    const voters = votersOf(this.#membership);
    if (member.role !== 'voter' || voters.length === 1) return undefined;
    const healthOf = this.#activeSince(this.#options.now_ms());
    const answering = (): number =>
      voters.filter((one) => one.id !== member.id && healthOf(one).answers).length;
    const enough = quorumSize(voters.length);
    if (await this.#waitFor(() => answering() >= enough, LIVENESS_CHECK_MS)) return undefined;
    return (
      `${enough} other voters must be reachable before member ${member.id} ` +
      `moves, and ${answering()} are: a wrong address would cost the ` +
      'cluster its quorum. Start the other voters, or add one first'
    );
  }

  /** Returns the error message for an unknown member. */
  unknown(name: string): string {
    const ids = this.#membership.members.filter(({ role }) => role !== 'gone').map(({ id }) => id);
    const subject = ids.length === 1 ? `the only member is ${list(ids)}` : `the members are ${list(ids)}`;
    return `there is no member ${name}; ${subject}`;
  }
}

/**
 * Why `address` cannot be used in a cluster with these members. `known` is the member that already has it.
 */
function whyNotAt(
  address: Address,
  members: readonly Member[],
  known: Member | undefined,
): string | undefined {
  const where = formatAddress(address);
  if (isWildcard(address) || address.address.startsWith('0.')) {
    return `${where} is not an address at which other nodes can reach a member`;
  }
  if (known !== undefined && known.role !== 'gone') return `${where} is the address of member ${known.id}`;
  const far = members.find((member) => isLoopback(member.address) !== isLoopback(address));
  if (far === undefined) return undefined;
  return `${where} and member ${far.id} at ${formatAddress(far.address)} could not reach each other: one is a loopback address`;
}

function isNewcomer({ role, demoted_ms }: Member): boolean {
  return role === 'joining' && demoted_ms === undefined;
}

function isAt({ address }: Member, wanted: Address): boolean {
  return sameAddress(address, wanted);
}

/**
 * Removes a non-voting member, or marks a voter as leaving. A member that was added to replace the voter
 * stays.
 */
function without(members: readonly Member[], { id, role }: Member): Member[] {
  if (role === 'voter') {
    return members.map((member) => (member.id === id ? { ...member, leaving: true } : member));
  }
  return members
    .filter((member) => member.id !== id)
    .map((member) => {
      const { leaving, ...staying } = member;
      return leaving === id ? staying : member;
    });
}
