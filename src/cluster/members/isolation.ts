/**
 * Decides which voters the others should continue without, although their datagrams arrive (spec.md, "Link checks").
 *
 * A firewall may drop only the packets that a machine receives, or only TCP. That machine still sends heartbeats, so
 * no timeout replaces it, but it cannot commit or serve the clients of other nodes. Each voter therefore reports its
 * faulty links (`link-monitor.ts`), and every node evaluates these reports in the same way:
 *
 * 1. A voter is *isolated* if it lacks working links to a majority.
 * 2. The isolated voters are *excluded* if another voter could serve with a majority that contains none of them.
 *
 * The others ignore an excluded voter as a leader or candidate, and the usual failover follows. Its votes still
 * count, because another voter may fail in a way that these checks do not detect. Without the second
 * condition nothing changes, so a cluster in which TCP fails everywhere still commits small entries over UDP.
 *
 * Exclusion only drops messages, which Paxos tolerates at any time. If nodes disagree about it, that costs time and
 * never data.
 */
import type { AgentIndex } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import { MessageType, type PeerMessage } from '../../core/types/message.js';

/**
 * - `down`: no greeting of the peer arrives.
 * - `udp`: its greetings arrive, but show that it does not receive this node's.
 * - `tcp`: its greetings arrive, but this node cannot connect to it.
 */
export const LINK_FAULTS = ['down', 'udp', 'tcp'] as const;
export type LinkFault = (typeof LINK_FAULTS)[number];

/** The faults that one voter has found, by peer. */
export type LinkFaults = ReadonlyMap<AgentIndex, LinkFault>;

/**
 * `reports` has an entry for each voter whose greetings arrive, and one for this node if it votes. `voters` is the
 * number of all voters, and `canServe` is whether one could lead and run the program.
 */
export function excludedVoters(
  reports: ReadonlyMap<AgentIndex, LinkFaults>,
  voters: number,
  canServe: (voter: AgentIndex) => boolean,
): AgentIndex[] {
  const hasMajority = (
    voter: AgentIndex,
    among: readonly AgentIndex[],
    isBroken: (fault: LinkFault | undefined) => boolean,
  ): boolean => {
    const linked = among.filter(
      (other) => !isBroken(reports.get(voter)?.get(other)) && !isBroken(reports.get(other)?.get(voter)),
    );
    return linked.length >= quorumSize(voters);
  };
  const all = [...reports.keys()];
  // The leader timeout already handles `down`, and that report is briefly outdated whenever a node returns.
  const isolated = all.filter(
    (voter) => !hasMajority(voter, all, (fault) => fault === 'udp' || fault === 'tcp'),
  );
  if (isolated.length === 0) return [];
  const rest = all.filter((voter) => !isolated.includes(voter));
  const has_successor = rest.some(
    (voter) => hasMajority(voter, rest, (fault) => fault !== undefined) && canServe(voter),
  );
  return has_successor ? isolated : [];
}

/** Whether a message must be dropped if its sender is excluded. */
export function claimsLeadership({ type }: Pick<PeerMessage, 'type'>): boolean {
  return type === MessageType.Prepare || type === MessageType.AcceptRequest || type === MessageType.Heartbeat;
}

/** Returns the `links` field of a greeting, such as `2:tcp,3:down`; undefined if all links work. */
export function formatLinkFaults(faults: LinkFaults): string | undefined {
  if (faults.size === 0) return undefined;
  return Array.from(faults, ([peer, fault]) => `${peer + 1}:${fault}`).join();
}

/** Ignores items that a later release may add. */
export function parseLinkFaults(text = ''): LinkFaults {
  const faults = new Map<AgentIndex, LinkFault>();
  for (const [, id, name] of text.matchAll(/(?:^|,)([1-9]\d{0,8}):(\w+)/g)) {
    const fault = LINK_FAULTS.find((known) => known === name);
    if (fault !== undefined) faults.set((Number(id) - 1) as AgentIndex, fault);
  }
  return faults;
}
