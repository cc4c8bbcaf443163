import { formatAddress, readAddress, type Address } from './address.js';
import { agentIndex, type AgentIndex } from './ids.js';
import { mutants } from './mutants.js';

/**
 * What a member does. `joining`: it votes as soon as it has caught up. `learner`: it never does. `gone`: it voted until the
 * latest change of voters.
 */
export const ROLES = ['voter', 'joining', 'learner', 'gone'] as const;
export type Role = (typeof ROLES)[number];

/** A member as the log knows it (spec.md, "Membership changes"). */
export interface Member {
  /** Its name for ever: 1, 2, 3, … in the order in which members came. An agent's index is one less. */
  readonly id: number;
  /** Where it is to be found. */
  readonly address: Address;
  /** The name of its journal: a member that comes with another one has forgotten what it voted for. Empty: not known yet. */
  readonly journal: string;
  readonly role: Role;
  /** It is to be removed: `true`, or the id of the member that takes its place. */
  readonly leaving?: true | number;
}

/** The voters of a round: settled when its candidate stands, whatever is logged later. */
export interface Electorate {
  /** How often the voters had changed by then. */
  readonly generation: number;
  /** By their ids. Their places here are what votes are counted by. */
  readonly voters: readonly AgentIndex[];
}

/** The members of the cluster, behind some entry of the log. */
export interface Membership extends Electorate {
  /** How many entries have said so. */
  readonly no: number;
  /** The id of the next member to be added. */
  readonly next: number;
  /** By their ids. */
  readonly members: readonly Member[];
}

/** What an entry says of the members: all of them, never a difference. */
export type MemberList = Pick<Membership, 'next' | 'members'>;

/** The members that a cluster began with, in the order of `compareAddresses`. */
export function firstMembers(agents: readonly Address[]): Membership {
  const members = agents.map((address, i) => ({ id: i + 1, address, journal: '', role: 'voter' }) as const);
  const voters = agents.map((_, i) => agentIndex(i));
  return { no: 0, generation: 0, next: agents.length + 1, members, voters };
}

/**
 * What follows when the next entry about the members is chosen: undefined if it counts for nothing. One voter may come or go
 * at a time, so that any majority of those before shares a member with any of those after.
 */
export function changeMembers(before: Membership, { next, members }: MemberList): Membership | undefined {
  const voters = votersOf(members);
  const changes =
    voters.filter((one) => !before.voters.includes(one)).length +
    before.voters.filter((one) => !voters.includes(one)).length;
  if (voters.length === 0 || (changes > 1 && !mutants.two_voters_at_once)) return undefined;
  return { no: before.no + 1, generation: before.generation + changes, next, members, voters };
}

function votersOf(members: readonly Member[]): AgentIndex[] {
  return members.filter(({ role }) => role === 'voter').map(indexOf);
}

export function indexOf({ id }: Pick<Member, 'id'>): AgentIndex {
  return agentIndex(id - 1);
}

export function memberAt({ members }: Pick<Membership, 'members'>, agent: AgentIndex): Member | undefined {
  return members.find(({ id }) => id === agent + 1);
}

/** Whether this agent was removed so long ago that the voters of now don't even know of it. */
export function isRemoved(membership: Pick<Membership, 'members' | 'next'>, agent: AgentIndex): boolean {
  return memberAt(membership, agent) === undefined && agent + 1 < membership.next;
}

/** Where some other voter is. */
export function otherMember(
  { members }: Pick<Membership, 'members'>,
  agent: AgentIndex,
): Address | undefined {
  return members.find((member) => member.role === 'voter' && indexOf(member) !== agent)?.address;
}

export function addressAt(membership: Pick<Membership, 'members'>, agent: AgentIndex): Address | undefined {
  return memberAt(membership, agent)?.address;
}

/** Where the members are, separated by commas; undefined if they are those that the cluster began with. */
export function newAddresses(
  { members }: Pick<Membership, 'members'>,
  agents: readonly Address[],
): string | undefined {
  const here = members.filter(({ role }) => role !== 'gone').map(({ address }) => formatAddress(address));
  const text = here.join(',');
  return text === agents.map(formatAddress).join(',') ? undefined : text;
}

/** As it stands in the log. */
export function writeMember({ address, ...member }: Member): object {
  return { ...member, address: formatAddress(address) };
}

/** Undefined for anything that `writeMember` doesn't write. */
export function readMember(input: unknown): Member | undefined {
  const { id, address, journal, role, leaving } = (input ?? {}) as Readonly<Record<string, unknown>>;
  const known = ROLES.find((one) => one === role);
  const place = readAddress(address);
  if (!isId(id) || place === undefined || typeof journal !== 'string' || known === undefined)
    return undefined;
  const member = { id, address: place, journal, role: known };
  return leaving === true || isId(leaving) ? { ...member, leaving } : member;
}

/** All of it, for where no log is at hand that would lead to it. */
export function writeMembership({ no, generation, next, members }: Membership): object {
  return { no, generation, next, members: members.map(writeMember) };
}

/** Undefined for anything that `writeMembership` doesn't write. */
export function readMembership(input: unknown): Membership | undefined {
  const { no, generation, next, members } = (input ?? {}) as Readonly<Record<string, unknown>>;
  const list = readMembers(members);
  if (!isCount(no) || !isCount(generation) || !isId(next) || list === undefined) return undefined;
  return { no, generation, next, members: list, voters: votersOf(list) };
}

/** All of them, or undefined. */
export function readMembers(input: unknown): readonly Member[] | undefined {
  const members = Array.isArray(input) ? input.map(readMember) : [undefined];
  return members.every((member) => member !== undefined) ? members : undefined;
}

function isCount(input: unknown): input is number {
  return input === 0 || isId(input);
}

export function isId(input: unknown): input is number {
  return Number.isSafeInteger(input) && Number(input) > 0;
}
