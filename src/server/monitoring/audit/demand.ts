/**
 * The leader's part of `paxosd audit`: it runs one audit, and gives a result for every member that should run the
 * application, including those that took no part.
 */
import type { Audits } from '../../../app/audit/audits.js';
import type { AuditOutcome } from '../../../app/audit/coordinator.js';
import type { MemberList, MemberStatus } from '../../../cluster/members/member-list.js';
import type { PeerState } from '../../../cluster/members/peer-state.js';
import { agentOfId, memberId, type AgentIndex } from '../../../core/types/ids.js';
import type { Doubt } from '../../../core/types/message.js';
import type { Omission } from './reasons.js';
import { auditedMembers } from './summary.js';

/**
 * - `equal`: it has the verified reference.
 * - `different`: it differs from the verified reference, or is in doubt since an earlier audit or response.
 * - `unconfirmed`: its state differs from another, and either may be the wrong one. An unverified reference is merely
 *   the leader's state, which may have been edited.
 */
export type MemberResult =
  | { readonly result: 'equal' | 'different' | 'damaged' | 'unconfirmed' }
  | { readonly result: 'uncompared'; readonly reason: Omission };

export interface DemandedAudit {
  /** `equal` only if that is the result of every member. */
  readonly result: 'equal' | 'different' | 'uncompared';
  /** Null if no audit has taken place. */
  readonly entry: number | null;
  readonly members: readonly (AuditedMember & MemberResult)[];
}

interface AuditedMember {
  readonly id: number;
  readonly address: string;
  /** Present if its own state had differed, so that its equality may be that of a copy. */
  readonly has_adopted?: true;
}

export interface DemandParts {
  readonly audits: Pick<Audits, 'demand' | 'report'> | undefined;
  readonly list: () => MemberList;
  readonly peers: { peerState(peer: AgentIndex): Pick<PeerState, 'audit'> };
}

/** These reasons of the leader apply to every member. */
const CLUSTER_REASONS: readonly Omission[] = ['leader-only', 'no-save', 'unsupported'];

export async function demandAudit({ audits, list, peers }: DemandParts): Promise<DemandedAudit> {
  const outcome = (await audits?.demand()) ?? 'unsupported';
  const known = list();
  const members = auditedMembers(known).map((member) => {
    const { id, address } = member;
    const is_self = id === known.self;
    const report = is_self ? audits?.report : peers.peerState(agentOfId(memberId(id))).audit;
    const result = comparedResult(id, outcome) ?? omittedResult({ ...member, is_self }, report, outcome);
    const has_adopted = report?.doubt?.stage === 'adopted';
    return { id, address, ...result, ...(has_adopted && { has_adopted }) };
  });
  const differs = members.some(({ result }) => ['different', 'damaged', 'unconfirmed'].includes(result));
  const is_equal = members.length > 0 && members.every(({ result }) => result === 'equal');
  const result = differs ? 'different' : is_equal ? 'equal' : 'uncompared';
  return { result, entry: typeof outcome === 'string' ? null : outcome.entry, members };
}

const uncompared = (reason: Omission): MemberResult => ({ result: 'uncompared', reason });

/** Undefined if the member has reported no fingerprint. */
function comparedResult(id: number, outcome: AuditOutcome | Omission): MemberResult | undefined {
  if (typeof outcome === 'string') return undefined;
  const { is_verified, members } = outcome;
  const result = members.find(({ member }) => member === agentOfId(memberId(id)))?.result;
  if (result === undefined) return undefined;
  if (result === 'damaged' || (result !== 'incomparable' && is_verified)) return { result };
  if (result !== 'incomparable' && members.some((other) => other.result === 'different')) {
    return { result: 'unconfirmed' };
  }
  const intact = members.filter((other) => other.result !== 'damaged');
  if (intact.length < 2) return uncompared('alone');
  // Without the leader's fingerprint, followers that disagree leave no reference.
  return uncompared(members.some((other) => other.result === 'equal') ? 'bytes' : 'interrupted');
}

/** Whether the doubt may yet end with the repair of the other state. */
function mayPrevail({ stage, may_challenge }: Doubt): boolean {
  return stage === 'reproduced' || (stage === 'rebuilding' && may_challenge);
}

function omittedResult(
  { presence, rollout, is_self }: MemberStatus & { readonly is_self: boolean },
  report: PeerState['audit'],
  outcome: AuditOutcome | Omission,
): MemberResult {
  if (typeof outcome === 'string' && CLUSTER_REASONS.includes(outcome)) return uncompared(outcome);
  if (presence !== 'here') return uncompared('unreachable');
  if (report === undefined) return uncompared('unsupported');
  if (report.doubt !== undefined) return { result: mayPrevail(report.doubt) ? 'unconfirmed' : 'different' };
  if (rollout !== undefined) return uncompared('standby');
  if (typeof outcome !== 'string') return uncompared('unable');
  if (outcome === 'interrupted' || (is_self && outcome === 'alone')) return uncompared(outcome);
  return uncompared(report.is_able ? 'alone' : 'unable');
}
