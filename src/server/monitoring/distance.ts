/** Finds a member that is much nearer to a majority than the one that serves the clients. */
import { commandsVia } from '../../cluster/members/commands.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import type { SelfReport } from './self-report.js';

type Reports = ReadonlyMap<number, SelfReport>;

/** A member is distant if its round trip to a majority exceeds another's by both this time and a factor. */
const DISTANT_MS = 30;

/** Moving the leadership interrupts the clients only briefly, but moving a program restarts it. */
const DISTANT_FACTORS = { leader: 2, primary: 3 };

export interface NearerMember {
  readonly address: string;
  /** States the two round-trip times. */
  readonly comparison: string;
}

/** Returns the nearest member that could take the role, if the member `holder` is distant. */
export function nearerMember(
  role: keyof typeof DISTANT_FACTORS,
  holder: number | null,
  { members }: MemberList,
  reports: Reports,
): NearerMember | undefined {
  const own_ms = reports.get(holder ?? 0)?.majority_round_trip_ms;
  const [nearest] = members
    .flatMap(({ id, address, witness }) => {
      const { kept, ready, majority_round_trip_ms: round_trip_ms } = reports.get(id) ?? {};
      const is_eligible = ready === true && witness !== true && (role === 'leader' || kept !== undefined);
      return is_eligible && round_trip_ms !== undefined ? [{ id, address, round_trip_ms }] : [];
    })
    .sort((a, b) => a.round_trip_ms - b.round_trip_ms);
  if (own_ms === undefined || nearest === undefined) return undefined;
  const { id, address, round_trip_ms } = nearest;
  if (own_ms < Math.max(DISTANT_FACTORS[role] * round_trip_ms, round_trip_ms + DISTANT_MS)) return undefined;
  const comparison =
    `The ${role}, node ${holder}, needs ${own_ms} ms for a round trip to a majority, ` +
    `and node ${id} only ${round_trip_ms} ms.`;
  return { address, comparison };
}

/** Returns a note if another voter would commit much sooner as the leader. */
export function distantLeaderNote(list: MemberList, reports: Reports, has_key: boolean): string | undefined {
  const nearer = nearerMember('leader', list.leader, list, reports);
  if (nearer === undefined) return undefined;
  const command = commandsVia(nearer.address, has_key)(`transfer-leader ${nearer.address}`);
  return `${nearer.comparison} Unless the clients are much nearer to the leader, run "${command}".`;
}
