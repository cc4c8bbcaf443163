/**
 * Decides which voters the others should continue without, although their datagrams arrive (spec.md, "Link
 * checks").
 *
 * A firewall may drop only the packets that a machine receives, or only TCP. That machine still sends
 * heartbeats, so no timeout replaces it, but it cannot commit or serve the clients of other nodes. Each voter
 * therefore reports its faulty links (`link-monitor.ts`), and every node evaluates these reports in the same
 * way:
 *
 * 1. A voter is *isolated* if it lacks working links to a majority. For the primary, a link works as long as
 *    its established connections do, because replacing it would interrupt the clients that they serve.
 * 2. The isolated voters are *excluded* if another voter could serve with a majority that contains none of
 *    them.
 *
 * A voter that reports itself as slow (`own-pace.ts`) is excluded likewise, if that other voter is fast.
 *
 * The others ignore an excluded voter as a leader or candidate, and elect another. An isolated primary is
 * replaced after its grace period, while a slow one keeps the program and commits as a client. The votes of
 * both still count, because another voter may fail in a way that these checks do not detect. Without the
 * second condition nothing changes, so a cluster in which TCP fails everywhere still commits small entries
 * over UDP.
 *
 * Exclusion only drops messages, which Paxos tolerates at any time. If nodes disagree about it, that costs
 * time and never data.
 */
import { agentOfId, idOfAgent, memberId, type AgentIndex } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import { MessageType, type PeerMessage } from '../../core/types/message.js';

/**
 * - `down`: no greeting of the peer arrives.
 * - `udp`: its greetings arrive, but show that it does not receive this node's.
 * - `tcp`: its greetings arrive, but this node cannot connect to it and send a full packet.
 * - `connect`: likewise, but one of the two serves the program, and the proxy tunnel between them works.
 */
export const LINK_FAULTS = ['down', 'udp', 'tcp', 'connect'] as const;
export type LinkFault = (typeof LINK_FAULTS)[number];

/** The faults that one voter has found, by peer. */
export type LinkFaults = ReadonlyMap<AgentIndex, LinkFault>;

/** A `moderate` machine keeps the leadership, but is no reason to take it from a `slow` one. */
export const PACES = ['fast', 'moderate', 'slow'] as const;
export type Pace = (typeof PACES)[number];

/** Why a voter is excluded. These are condition codes. */
export type Exclusion = 'isolated' | 'too-slow';

/** Each completes "member 2 …". */
export const EXCLUSION_TEXTS: Readonly<Record<Exclusion, string>> = {
  isolated: 'has no working links to a majority',
  'too-slow': 'stores or transfers data much more slowly than the other voters',
};

/**
 * A conclusion takes effect after it has held for this long, which exceeds the interval of the TCP probes. If
 * all links or disks fail together, the first node to notice would otherwise appear to be the faulty one.
 */
export const SETTLE_MS = 2_500;

export interface VoterReport {
  readonly faults: LinkFaults;
  /** Undefined if its release reports none. */
  readonly pace: Pace | undefined;
}

export interface ExclusionInputs {
  /** Has an entry for each voter whose greetings arrive, and one for this node if it votes. */
  readonly reports: ReadonlyMap<AgentIndex, VoterReport>;
  /** The number of all voters. */
  readonly voters: number;
  /** Whether a voter could lead and run the program. */
  readonly canServe: (voter: AgentIndex) => boolean;
  readonly isExcluded: (voter: AgentIndex) => boolean;
  /** Whether a managed program runs on a voter. */
  readonly isPrimary?: (voter: AgentIndex) => boolean;
}

export function excludedVoters(inputs: ExclusionInputs): Map<AgentIndex, Exclusion> {
  const { reports } = inputs;
  const all = [...reports.keys()];
  const excluded = new Map<AgentIndex, Exclusion>();
  // The leader timeout already handles `down`, and that report is briefly outdated whenever a node returns.
  const isolates = (voter: AgentIndex, fault: LinkFault | undefined): boolean =>
    fault === 'udp' || fault === 'tcp' || (fault === 'connect' && inputs.isPrimary?.(voter) !== true);
  const isolated = all.filter((voter) => !hasMajority(inputs, voter, all, (fault) => isolates(voter, fault)));
  const linked = all.filter((voter) => !isolated.includes(voter));
  if (isolated.length > 0 && hasSuccessor(inputs, linked)) {
    for (const voter of isolated) excluded.set(voter, 'isolated');
  }
  for (const voter of linked.filter((one) => reports.get(one)?.pace === 'slow')) {
    if (hasFasterSuccessor(inputs, voter, linked)) excluded.set(voter, 'too-slow');
  }
  return excluded;
}

function hasFasterSuccessor(
  inputs: ExclusionInputs,
  slow: AgentIndex,
  linked: readonly AgentIndex[],
): boolean {
  const { reports, isExcluded, canServe } = inputs;
  const fast = linked.filter((voter) => reports.get(voter)?.pace === 'fast');
  const not_slow = linked.filter((voter) => reports.get(voter)?.pace !== 'slow');
  // An election slows the successor briefly, which must not end the exclusion.
  if (isExcluded(slow)) return hasSuccessor(inputs, not_slow);
  return hasSuccessor({ ...inputs, canServe: (voter) => fast.includes(voter) && canServe(voter) }, not_slow);
}

/** Whether one of `among` could serve with a majority that consists only of them. */
function hasSuccessor(inputs: ExclusionInputs, among: readonly AgentIndex[]): boolean {
  return among.some(
    (voter) => hasMajority(inputs, voter, among, (fault) => fault !== undefined) && inputs.canServe(voter),
  );
}

function hasMajority(
  { reports, voters }: ExclusionInputs,
  voter: AgentIndex,
  among: readonly AgentIndex[],
  isBroken: (fault: LinkFault | undefined) => boolean,
): boolean {
  const works = (from: AgentIndex, to: AgentIndex): boolean => !isBroken(reports.get(from)?.faults.get(to));
  return among.filter((other) => works(voter, other) && works(other, voter)).length >= quorumSize(voters);
}

/** Whether a message must be dropped if its sender is excluded. */
export function claimsLeadership({ type }: Pick<PeerMessage, 'type'>): boolean {
  return type === MessageType.Prepare || type === MessageType.AcceptRequest || type === MessageType.Heartbeat;
}

/** Returns the `links` field of a greeting, such as `2:tcp,3:down`; undefined if all links work. */
export function formatLinkFaults(faults: LinkFaults): string | undefined {
  if (faults.size === 0) return undefined;
  return Array.from(faults, ([peer, fault]) => `${idOfAgent(peer)}:${fault}`).join();
}

/** Ignores items that a later release may add. */
export function parseLinkFaults(text = ''): LinkFaults {
  const faults = new Map<AgentIndex, LinkFault>();
  for (const [, id, name] of text.matchAll(/(?:^|,)([1-9]\d{0,8}):(\w+)/g)) {
    const fault = LINK_FAULTS.find((known) => known === name);
    if (fault !== undefined) faults.set(agentOfId(memberId(Number(id))), fault);
  }
  return faults;
}
