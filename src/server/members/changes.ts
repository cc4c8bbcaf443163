import { isDeepStrictEqual } from 'node:util';
import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import { FORMAT, formatAfterSnapshot } from '../../core/types/configuration.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { Event } from '../../core/types/event.js';
import { MAX_AGENTS } from '../../core/types/limits.js';
import { indexOf, type Member, type MemberList, type Membership } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import { isWildcard, isLoopback } from '../../net/common/hosts.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { CommandLine } from './commands.js';
import { ConditionWaiter } from '../common/condition-waiter.js';
import { CAUGHT_UP_ENTRIES } from './member-list.js';
import type { Peers } from './peers.js';
import {
  nextConfiguration,
  list,
  nextStep,
  votersOf,
  whyNotWithout,
  withJournals,
  type Condition,
  type Conditions,
  type Step,
} from './plan.js';
import type { After } from '../../driver/ports.js';

export interface MembershipChangesOptions {
  readonly state: AgentState;
  /** The name of this node's own journal. */
  readonly journal: string;
  readonly peers: Pick<Peers, 'peerState' | 'journalOf' | 'whyNotAll'>;
  /** How what an operator is to type is written. */
  readonly command: CommandLine;
  readonly driver: { dispatch(event: Event): void };
  /** Has another member lead, as this one is to go. Resolves to whether the other one leads. */
  readonly handOver: () => Promise<boolean>;
  /** Draws so many bytes, as hexadecimal digits. */
  readonly drawHex: (bytes: number) => string;
  readonly after: After;
  readonly now_ms: () => number;
}

/** By then every member that runs has greeted again, even on a busy machine. */
const LIVENESS_CHECK_MS = 2_000;

/** The outcome of a change: the member that it was about, or why nothing has changed. */
export type ChangeResult =
  | {
      readonly ok: true;
      readonly member: number;
      /** It runs already, and has only followed so far. */
      readonly is_here?: true;
    }
  | { readonly ok: false; readonly text: string }
  /** Another member leads now, and is to be asked. */
  | { readonly ok: false; readonly is_elsewhere: true };

/** Members that come and go, as a leader sees to them (spec.md, "Membership changes"). The core logs what is decided here. */
export class MembershipChanges {
  readonly #options: MembershipChangesOptions;
  readonly #waiter: ConditionWaiter;
  /** Since when the next step behind this change is thought of: those on whom it relies have to be heard after that. */
  #liveness_check = { no: -1, since_ms: 0 };

  constructor(options: MembershipChangesOptions) {
    this.#options = options;
    this.#waiter = new ConditionWaiter(options.after);
  }

  #command(words: string): string {
    return this.#options.command(words);
  }

  get #membership(): Membership {
    return this.#options.state.learner.membership;
  }

  /** Whether this node can log a change now: it leads among those who vote by now, and nothing else is on its way. */
  get #mayLog(): boolean {
    const { reign } = this.#options.state.proposer;
    const { generation, no } = this.#membership;
    return reign !== undefined && reign.electorate.generation === generation && reign.configures <= no;
  }

  readonly #conditionOf = (member: Member): Condition => {
    const { state, peers, journal } = this.#options;
    const index = indexOf(member);
    if (index === state.config.self) return { answers: true, journal };
    const { is_present, behind } = peers.peerState(index);
    // A member of an older release doesn't say how far it is: its presence has to do.
    const answers = is_present && (behind ?? 0) < CAUGHT_UP_ENTRIES;
    return {
      answers,
      is_silent: !is_present,
      journal: peers.journalOf(index),
      too_old: answers ? this.#whyIncompatible(index) : undefined,
    };
  };

  /** As a leader, a member of an older release would pass over which version of the application decides, and what time it is. */
  #whyIncompatible(index: AgentIndex): string | undefined {
    const { state, peers } = this.#options;
    const { deciding, skips, time } = state.learner;
    const format = formatAfterSnapshot({ deciding, skips, time_ms: time?.now_ms });
    return format > FORMAT ? peers.whyNotAll(format, (peer) => peer !== index) : undefined;
  }

  /** Only a member that was heard after this moment answers. A member that died a moment before still counts as present. */
  #activeSince(since_ms: number): Conditions {
    const { state, peers, now_ms } = this.#options;
    return (member) => {
      const condition = this.#conditionOf(member);
      if (indexOf(member) === state.config.self) return condition;
      const { heard_ms_ago = Infinity } = peers.peerState(indexOf(member));
      return { ...condition, answers: condition.answers && heard_ms_ago < now_ms() - since_ms };
    };
  }

  #step(conditions = this.#conditionOf): Step | undefined {
    return nextStep(this.#membership, this.#options.state.config.self + 1, conditions);
  }

  /** What is under way, for people; undefined: nothing is. */
  get underWay(): string | undefined {
    const { members } = this.#membership;
    const leaving = members.find(({ leaving, role }) => leaving !== undefined && role === 'voter');
    const joining = members.find(({ role }) => role === 'joining');
    if (leaving === undefined) return joining && `member ${joining.id} is joining`;
    if (typeof leaving.leaving !== 'number') return `member ${leaving.id} is leaving`;
    return `member ${leaving.leaving} takes the place of member ${leaving.id}`;
  }

  /** Why it doesn't go on right now, as far as this node can tell; undefined: it does, or nothing is under way. */
  get waitsFor(): string | undefined {
    const step = this.#options.state.proposer.reign === undefined ? undefined : this.#step();
    return step?.kind === 'wait' ? step.why : undefined;
  }

  /** Goes on with what is under way, if this node leads. To be called now and then, and whenever the members have changed. */
  poll(): void {
    this.#waiter.poll();
    const { state, handOver } = this.#options;
    // This node leads, and was removed: the others need a leader of their own.
    if (state.proposer.reign !== undefined && !this.#membership.voters.includes(state.config.self))
      return void handOver();
    if (!this.#mayLog) return;
    const step = this.#step();
    if (step?.kind === 'hand-over') return void handOver();
    if (step?.kind !== 'log') return;
    const { no } = this.#membership;
    if (this.#liveness_check.no !== no) this.#liveness_check = { no, since_ms: this.#options.now_ms() };
    if (isDeepStrictEqual(this.#step(this.#activeSince(this.#liveness_check.since_ms)), step))
      this.#log(step.list);
  }

  #log(members: MemberList): void {
    const { state, driver, drawHex, now_ms } = this.#options;
    // The members that vote for this change are there, and can be relied on for the next one.
    this.#liveness_check = { no: this.#membership.no + 1, since_ms: now_ms() };
    const configuration = { ...nextConfiguration(state.learner, drawHex), list: members };
    driver.dispatch({ type: 'configure', configuration });
  }

  /** Nobody is told anything any more. */
  stop(): void {
    this.#waiter.stop();
  }

  /** Resolves to whether it has come to that in time. */
  #waitFor(
    isOver: () => boolean,
    timeout_ms = this.#options.state.config.request_timeout_ms,
  ): Promise<boolean> {
    return this.#waiter.holds(isOver, timeout_ms);
  }

  /** Logs the list that was made of this one, and resolves to why that didn't come to pass; undefined: it did. */
  async #commit({ no }: Membership, members: MemberList): Promise<string | undefined> {
    const ready = await this.#waitFor(() => this.#mayLog || this.#membership.no > no);
    if (ready && this.#membership.no === no) this.#log(members);
    const isOver = await this.#waitFor(() => this.#membership.no > no);
    if (!isOver)
      return `nobody can say yet whether it was logged; look at "${this.#command('members')}" before you try again`;
    if (isDeepStrictEqual(this.#membership.members, members.members)) return undefined;
    return 'another change came first; try again';
  }

  /** Adds a member, which then copies the log. Asked again, it says the same. */
  async add(address: Address, role: 'joining' | 'learner', instead?: Member): Promise<ChangeResult> {
    const before = this.#membership;
    const { next, members } = before;
    const known = members.find((member) => isAt(member, address) && member.id !== instead?.id);
    const isSame = known?.role === role && (instead === undefined || instead.leaving === known.id);
    if (known !== undefined && isSame && known.journal === '') return { ok: true, member: known.id };
    if (known?.role === 'learner' && role === 'joining' && instead === undefined) return this.#promote(known);
    const refusal = this.#whyNotAdd(address, role, known, instead);
    if (refusal !== undefined) return { ok: false, text: refusal };
    const fresh: Member = { id: next, address, journal: '', role };
    const others = members.map((member) =>
      member.id === instead?.id ? { ...member, leaving: next } : member,
    );
    const text = await this.#commit(before, {
      next: next + 1,
      members: [...withJournals(others, this.#conditionOf), fresh],
    });
    return text === undefined ? { ok: true, member: next } : { ok: false, text };
  }

  /** One that has only followed is to vote. */
  async #promote({ id }: Member): Promise<ChangeResult> {
    const refusal = this.#whyBusy() ?? this.#whyTooOld();
    if (refusal !== undefined) return { ok: false, text: refusal };
    const before = this.#membership;
    const { next, members } = before;
    const changed = members.map((member): Member => {
      return member.id === id ? { ...member, role: 'joining' } : member;
    });
    const text = await this.#commit(before, { next, members: changed });
    return text === undefined ? { ok: true, member: id, is_here: true } : { ok: false, text };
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
    if (members.length >= MAX_AGENTS)
      return `there are ${members.length} members, and there can't be more; remove one first`;
    return (role === 'joining' ? this.#whyBusy() : undefined) ?? this.#whyTooOld(instead);
  }

  /** Voters change one at a time. */
  #whyBusy(): string | undefined {
    const { underWay } = this;
    if (underWay === undefined) return undefined;
    const joining = this.#membership.members.find(({ role }) => role === 'joining');
    const way =
      joining === undefined ? '' : `, or give it up with "${this.#command(`remove ${joining.id}`)}"`;
    return `${underWay}, and only one change is made at a time; wait with "${this.#command('members --wait')}"${way}`;
  }

  /** A release that doesn't know changes of members would count votes of members that are gone. */
  #whyTooOld(but?: Member): string | undefined {
    const { state, peers } = this.#options;
    const index = but && indexOf(but);
    // Once all have said that they know this, members that are away needn't say it again. But one that is here may have gone
    // back to an older release.
    const isAgreed = state.learner.configuration !== undefined;
    return peers.whyNotAll(
      FORMAT,
      (peer) => peer === index || (isAgreed && !peers.peerState(peer).is_present),
    );
  }

  /** Removes a member. Resolves when the others have a leader among themselves: only then it may be switched off. */
  async remove(id: number): Promise<ChangeResult> {
    const before = this.#membership;
    const { members, next } = before;
    const member = members.find((one) => one.id === id);
    if (member === undefined || member.role === 'gone') {
      if (id < next && id > 0) return { ok: true, member: id };
      return { ok: false, text: this.unknown(String(id)) };
    }
    const refusal = this.#whyNotRemove(member) ?? (await this.#whyNeeded(member));
    if (refusal !== undefined) return { ok: false, text: refusal };
    const text = await this.#commit(before, { next, members: without(members, member) });
    if (text !== undefined) return { ok: false, text };
    this.poll();
    const isGone = await this.#waitFor(() => this.#isDoneWithout(id));
    if (isGone) return { ok: true, member: id };
    return {
      ok: false,
      text: `member ${id} is leaving, but still needed; wait with "${this.#command('members --wait')}"`,
    };
  }

  #isDoneWithout(id: number): boolean {
    const { reign } = this.#options.state.proposer;
    const isVoter = votersOf(this.#membership).some((voter) => voter.id === id);
    return !isVoter && (reign === undefined || reign.electorate.generation === this.#membership.generation);
  }

  #whyNotRemove(member: Member): string | undefined {
    const { id, role, leaving } = member;
    if (role !== 'voter' || leaving === true) return undefined;
    if (votersOf(this.#membership).length === 1)
      return `member ${id} is the only voter; to end the cluster stop it with "paxosd done"`;
    const busy = leaving === undefined ? this.#whyBusy() : undefined;
    return busy ?? this.#whyTooOld(member);
  }

  /** Asks who is there before a voter goes. */
  async #whyNeeded(member: Member): Promise<string | undefined> {
    if (member.role !== 'voter' || member.leaving === true) return undefined;
    const heard = this.#activeSince(this.#options.now_ms());
    const why = (): string | undefined => whyNotWithout(this.#membership, member, heard);
    return (await this.#waitFor(() => why() === undefined, LIVENESS_CHECK_MS)) ? undefined : why();
  }

  /** Adds a member that takes the place of another one. */
  replace(id: number, address: Address): Promise<ChangeResult> {
    const instead = this.#membership.members.find((member) => member.id === id && member.role !== 'gone');
    if (instead?.role === 'voter') return this.add(address, 'joining', instead);
    const text =
      instead === undefined
        ? this.unknown(String(id))
        : `member ${id} doesn't vote, so nobody has to take its place; give it up with "${this.#command(`remove ${id}`)}", and add another one`;
    return Promise.resolve({ ok: false, text });
  }

  /** A member is to be found elsewhere from now on. Nobody else's vote depends on that. */
  async move(id: number, address: Address): Promise<ChangeResult> {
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
    // The others would look for the leader where it isn't yet, and notice only by its silence. So another member leads first.
    if (this.#isSelf(member) && (await this.#options.handOver())) return { ok: false, is_elsewhere: true };
    const moved = members.map((one) => (one === member ? { ...one, address } : one));
    const text = await this.#commit(before, { next, members: moved });
    return text === undefined ? { ok: true, member: id } : { ok: false, text };
  }

  #isSelf(member: Member): boolean {
    return indexOf(member) === this.#options.state.config.self;
  }

  /** A new address may be wrong: the others have to be able to log another one without this member. */
  async #whyNoQuorumWithout(member: Member): Promise<string | undefined> {
    const voters = votersOf(this.#membership);
    if (member.role !== 'voter' || voters.length === 1) return undefined;
    const heard = this.#activeSince(this.#options.now_ms());
    const answering = (): number => voters.filter((one) => one.id !== member.id && heard(one).answers).length;
    const enough = quorumSize(voters.length);
    if (await this.#waitFor(() => answering() >= enough, LIVENESS_CHECK_MS)) return undefined;
    return (
      `${enough} of the other voters have to answer before member ${member.id} moves, and ${answering()} do: if the address ` +
      'were wrong, nothing could be logged any more; bring others back, or add one first'
    );
  }

  /** Answers a command that names no member. */
  unknown(name: string): string {
    const ids = this.#membership.members.filter(({ role }) => role !== 'gone').map(({ id }) => id);
    const who = ids.length === 1 ? `the only member is ${list(ids)}` : `the members are ${list(ids)}`;
    return `there is no member ${name}; ${who}`;
  }
}

/** Why nobody can be at this address beside these members. `known`: who is there. */
function whyNotAt(
  address: Address,
  members: readonly Member[],
  known: Member | undefined,
): string | undefined {
  const where = formatAddress(address);
  if (isWildcard(address) || address.address.startsWith('0.'))
    return `${where} is no address under which others reach a node`;
  if (known !== undefined && known.role !== 'gone') return `${where} is the address of member ${known.id}`;
  const far = members.find((member) => isLoopback(member.address) !== isLoopback(address));
  if (far === undefined) return undefined;
  return `${where} and member ${far.id} at ${formatAddress(far.address)} could not reach each other: one is a loopback address`;
}

function isAt({ address }: Member, wanted: Address): boolean {
  return sameAddress(address, wanted);
}

/** Removes a member that doesn't vote, or marks a voter as leaving. A member that was to take its place stays. */
function without(members: readonly Member[], { id, role }: Member): Member[] {
  if (role === 'voter')
    return members.map((member) => (member.id === id ? { ...member, leaving: true } : member));
  return members
    .filter((member) => member.id !== id)
    .map((member) => {
      const { leaving, ...staying } = member;
      return leaving === id ? staying : member;
    });
}
