import { formatAddress, readAddress, type Address } from './address.js';
import { agentIndex, agentOfId, idOfAgent, type AgentIndex, type MemberId } from './ids.js';
import { disarm, readTiebreaker, type LoggedTiebreaker } from './tiebreaker.js';

/**
 * Member roles. `joining`: becomes a voter once it has caught up. `learner`: never votes. `gone`: was a voter
 * until the latest change of voters.
 */
export const ROLES = ['voter', 'joining', 'learner', 'gone'] as const;
export type Role = (typeof ROLES)[number];

/** A member as recorded in the log (spec.md, "Membership changes"). */
export interface Member {
  readonly id: MemberId;
  readonly address: Address;
  /**
   * The id of its journal; empty if not known yet. A member that returns with a different journal has lost
   * its votes.
   */
  readonly journal: string;
  readonly role: Role;
  /** Set if it is to be removed: `true`, or the id of its replacement. */
  readonly leaving?: true | number;
  /** Set on a `joining` member that was one of two voters: when it was demoted, in Unix milliseconds. */
  readonly demoted_ms?: number;
}

/** The voters of a round. They are fixed when the campaign starts, regardless of later log entries. */
export interface Electorate {
  /** Number of changes of voters so far. */
  readonly generation: number;
  /** Sorted by id. Votes are counted by index in this list. */
  readonly voters: readonly AgentIndex[];
  /** Set if `voters` is only the winner of the generation's claim (spec.md, "Tiebreaker"). */
  readonly is_claim?: true;
}

/** The members of the cluster as of some log entry. */
export interface Membership extends Electorate {
  /** Number of valid configuration entries so far. */
  readonly no: number;
  /** The id of the next member to be added. */
  readonly next: number;
  /** Sorted by id. */
  readonly members: readonly Member[];
  /** Absent unless the log names a tiebreaker. */
  readonly tiebreaker?: LoggedTiebreaker;
}

/** The members in a configuration entry: always the complete list, never a difference. */
export type ConfiguredMembers = Pick<Membership, 'next' | 'members'>;

/** The founding membership. `agents` is in the order of `compareAddresses`. */
export function firstMembers(agents: readonly Address[]): Membership {
  const members = agents.map((address, i): Member => ({
    id: idOfAgent(agentIndex(i)),
    address,
    journal: '',
    role: 'voter',
  }));
  return { no: 0, generation: 0, next: agents.length + 1, members, voters: votersOf(members) };
}

/**
 * The membership after the next configuration entry; undefined if the change is invalid. At most one voter
 * may be added or removed at a time, so that every old majority intersects every new majority.
 */
export function changeMembers(
  before: Membership,
  { next, members }: ConfiguredMembers,
): Membership | undefined {
  const voters = votersOf(members);
  const changes =
    voters.filter((one) => !before.voters.includes(one)).length +
    before.voters.filter((one) => !voters.includes(one)).length;
  if (voters.length === 0 || changes > 1) return undefined;
  const changed = { no: before.no + 1, generation: before.generation + changes, next, members, voters };
  const { tiebreaker } = before;
  if (tiebreaker === undefined) return changed;
  return { ...changed, tiebreaker: changes === 0 ? tiebreaker : disarm(tiebreaker, before.voters) };
}

export function votersOf(members: readonly Member[]): AgentIndex[] {
  return members.filter(({ role }) => role === 'voter').map(indexOf);
}

export function indexOf({ id }: Pick<Member, 'id'>): AgentIndex {
  return agentOfId(id);
}

export function memberAt({ members }: Pick<Membership, 'members'>, agent: AgentIndex): Member | undefined {
  return members.find(({ id }) => id === idOfAgent(agent));
}

/** Whether the agent was removed and is no longer listed, not even as `gone`. */
export function isRemoved(membership: Pick<Membership, 'members' | 'next'>, agent: AgentIndex): boolean {
  return memberAt(membership, agent) === undefined && idOfAgent(agent) < membership.next;
}

/** The address of any other voter. */
export function otherMember(
  { members }: Pick<Membership, 'members'>,
  agent: AgentIndex,
): Address | undefined {
  return members.find((member) => member.role === 'voter' && indexOf(member) !== agent)?.address;
}

export function addressAt(membership: Pick<Membership, 'members'>, agent: AgentIndex): Address | undefined {
  return memberAt(membership, agent)?.address;
}

/** The comma-separated member addresses; undefined if they are those of the founding members. */
export function newAddresses(
  { members }: Pick<Membership, 'members'>,
  agents: readonly Address[],
): string | undefined {
  const here = members.filter(({ role }) => role !== 'gone').map(({ address }) => formatAddress(address));
  const text = here.join(',');
  return text === agents.map(formatAddress).join(',') ? undefined : text;
}

/** Converts a member to its form in the log. */
export function writeMember({ address, ...member }: Member): object {
  return { ...member, address: formatAddress(address) };
}

/** The inverse of `writeMember`; undefined for invalid input. */
export function readMember(input: unknown): Member | undefined {
  const { id, address, journal, role, leaving, demoted_ms } = (input ?? {}) as Readonly<
    Record<string, unknown>
  >;
  const known = ROLES.find((one) => one === role);
  const place = readAddress(address);
  if (!isId(id) || place === undefined || typeof journal !== 'string' || known === undefined) {
    return undefined;
  }
  const member = { id, address: place, journal, role: known, ...(isCount(demoted_ms) && { demoted_ms }) };
  return leaving === true || isId(leaving) ? { ...member, leaving } : member;
}

/** Serializes a complete membership, for use where the log that produced it is unavailable. */
export function writeMembership({ no, generation, next, members, tiebreaker }: Membership): object {
  return { no, generation, next, members: members.map(writeMember), ...(tiebreaker && { tiebreaker }) };
}

/** The inverse of `writeMembership`; undefined for invalid input. */
export function readMembership(input: unknown): Membership | undefined {
  const {
    no,
    generation,
    next,
    members,
    tiebreaker: stored,
  } = (input ?? {}) as Readonly<Record<string, unknown>>;
  const list = readMembers(members);
  if (!isCount(no) || !isCount(generation) || !isId(next) || list === undefined) return undefined;
  const tiebreaker = readTiebreaker(stored);
  return { no, generation, next, members: list, voters: votersOf(list), ...(tiebreaker && { tiebreaker }) };
}

/** Parses a member list; undefined if any element is invalid. */
export function readMembers(input: unknown): readonly Member[] | undefined {
  const members = Array.isArray(input) ? input.map(readMember) : [undefined];
  return members.every((member) => member !== undefined) ? members : undefined;
}

function isCount(input: unknown): input is number {
  return input === 0 || isId(input);
}

export function isId(input: unknown): input is MemberId {
  return Number.isSafeInteger(input) && Number(input) > 0;
}
