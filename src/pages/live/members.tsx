import type { JSX } from 'preact';
import { durationText } from '../../core/types/duration.js';
import type { ClusterView, MemberView } from '../../server/monitoring/cluster-view.js';
import { useAgo } from './age.js';
import { number, size } from './format.js';
import { remarkOf, roleOf } from './member-role.js';

function styleOf({ leads, presence, report }: MemberView): string {
  if (presence !== 'here') return 'gone';
  if (leads) return 'leads';
  return report?.ready === false ? 'busy' : 'follows';
}

/** Describes a member's reachability or replication progress. */
function progressText(
  { leads, behind, keeps_up, presence, last_heard_ms_ago, report }: MemberView,
  ago: (ms: number) => string,
): string {
  if (presence !== 'here') {
    return last_heard_ms_ago === null ? 'never seen' : `last seen ${ago(last_heard_ms_ago)}`;
  }
  if (leads) return report?.ready === false ? 'not serving clients' : 'serving clients';
  if (behind === null) return 'lag unknown';
  return keeps_up ? 'up to date' : `${number(behind)} entries behind`;
}

function Member({ member, view }: { member: MemberView; view: ClusterView }): JSX.Element {
  const { id, address, presence, report, release } = member;
  const ago = useAgo();
  const absence = presence === 'refused' ? 'rejected' : 'unreachable';
  const remark = remarkOf(member, view.kept);
  const rows: readonly (readonly [string, string])[] =
    report === null
      ? [['release', release ?? 'unknown']]
      : [
          ['clients', number(report.connections)],
          ['log', size(report.journal_bytes)],
          ...(report.disk === null ? [] : [['free', size(report.disk.free_bytes)] as const]),
          ['uptime', durationText(report.uptime_ms)],
        ];
  return (
    <li class={`member ${styleOf(member)}`}>
      <h3>
        <span class="dot" aria-hidden="true" /> Node {id}
        {id === view.asked && <span class="quiet"> · this node</span>}
      </h3>
      <p class="state">{presence === 'here' ? roleOf(member, view.kept) : absence}</p>
      {remark !== '' && <p>{remark}</p>}
      <p>{progressText(member, ago)}</p>
      <p class="address">{address}</p>
      <dl>
        {rows.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
    </li>
  );
}

export function Members({ view }: { view: ClusterView }): JSX.Element {
  return (
    <section aria-labelledby="nodes">
      <h2 id="nodes">Nodes</h2>
      <ul class="members">
        {view.members.map((member) => (
          <Member key={member.id} member={member} view={view} />
        ))}
      </ul>
    </section>
  );
}
