import { durationText, latencyText } from '../../core/types/duration.js';
import { quorumSize } from '../../core/types/quorum.js';
import type { BackupPlacement } from '../../server/backup/status.js';
import type { ClusterView, KeptView, MemberView } from '../../server/monitoring/cluster-view.js';
import { isLeaderBlocked } from './verdict.js';

/** A node of an earlier release omits `kept` or `backup_state`. */
type OverviewInputs = Pick<ClusterView, 'voters' | 'may_fail' | 'members' | 'troubles' | 'plots'> &
  Partial<Pick<ClusterView, 'kept' | 'backup_state' | 'name'>>;

interface Assessment {
  readonly severity: 'good' | 'fair' | 'bad' | 'neutral';
  /** A few words, and the sentences that explain them. */
  readonly answer: string;
  readonly detail: string;
}

/** The page shows the question, and `paxosd status` the label. */
export interface OverviewItem extends Assessment {
  readonly label: string;
  readonly question: string;
}

/** The latency of an application is taken from this many seconds of the plots. */
const RECENT_S = 60;

const NO_REQUESTS: Assessment = {
  severity: 'neutral',
  answer: 'Not measured',
  detail: 'There were no recent requests.',
};

/** Answers the four questions with which the status page and `paxosd status` begin (docs/reference/status.md). */
export function overviewOf(view: OverviewInputs, age_ms = 0): OverviewItem[] {
  const { kept, members } = view;
  return [
    { label: 'Replicated', question: 'Is the data replicated?', ...assessReplication(view) },
    { label: 'Failover', question: 'Can you lose a machine?', ...assessFailover(view) },
    { label: 'Backup', question: 'Is there a backup?', ...assessBackup(view, age_ms) },
    kept
      ? { label: 'Delay', question: 'How much delay is added?', ...assessDelay(kept, members) }
      : { label: 'Latency', question: 'How long do requests take?', ...assessLatency(view) },
  ];
}

function hasProblem({ troubles }: OverviewInputs, ...codes: string[]): boolean {
  return troubles.some(({ code }) => code !== undefined && codes.includes(code));
}

function assessReplication(view: OverviewInputs): Assessment {
  const { kept, voters } = view;
  if (hasProblem(view, 'directory-empty')) {
    return { severity: 'bad', answer: 'No', detail: 'The data is outside the replicated directory.' };
  }
  if (hasProblem(view, 'database-unreplicated')) {
    return { severity: 'bad', answer: 'No', detail: 'A database is outside the replicated paths.' };
  }
  if (hasProblem(view, 'files-unreplicated')) {
    return { severity: 'bad', answer: 'No', detail: 'Some files are outside the replicated directory.' };
  }
  if (kept?.bytes === 0) {
    const detail =
      kept.member === null
        ? 'The files are replicated before the program starts.'
        : `${kept.file} contains no data. If the program has saved any, --keep names the wrong path.`;
    return { severity: 'fair', answer: 'Nothing yet', detail };
  }
  if (voters === 1) {
    return {
      severity: 'fair',
      answer: 'No',
      detail: 'There is one voter, so writes wait for no other node.',
    };
  }
  if (view.may_fail < 0) {
    const detail = 'Without a quorum, no node can show that it has every acknowledged write.';
    return { severity: 'bad', answer: 'Unknown', detail };
  }
  const copies = `is on at least ${quorumSize(voters)} of ${voters} nodes.`;
  if (!kept) return { severity: 'good', answer: 'Yes', detail: `Every acknowledged write ${copies}` };
  // The node cannot know whether the program acknowledges data that it saves later, or somewhere else.
  const detail = `Every change that the program saves in ${kept.file} ${copies}`;
  if (hasProblem(view, 'proxy-bypassed')) {
    return { severity: 'bad', answer: 'Not for all clients', detail: 'Some clients bypass the proxy.' };
  }
  if (kept.unkept.length === 0) return { severity: 'good', answer: 'Yes', detail };
  return { severity: 'fair', answer: 'See the notes', detail };
}

function assessFailover(view: OverviewInputs): Assessment {
  const { may_fail, members, kept } = view;
  if (may_fail < 0) return { severity: 'bad', answer: 'No', detail: 'Too many nodes have already failed.' };
  if (may_fail === 0) {
    return { severity: 'fair', answer: 'No', detail: 'The next failure can stop the service.' };
  }
  if (hasProblem(view, 'directory-empty', 'database-unreplicated', 'files-unreplicated')) {
    return {
      severity: 'bad',
      answer: 'No',
      detail: 'The program would continue without the unreplicated data.',
    };
  }
  if (kept?.member === null) {
    return { severity: 'fair', answer: 'Unknown', detail: 'The program is not running on any node.' };
  }
  if (isLeaderBlocked(members)) {
    return { severity: 'fair', answer: 'Unknown', detail: 'The leader is not ready.' };
  }
  const tolerance = `The service survives the loss of ${may_fail === 1 ? 'any one node' : `any ${may_fail} nodes`}`;
  const together = mostVotersOnOneHost(members);
  return together > may_fail
    ? { severity: 'fair', answer: 'Partly', detail: `${tolerance}, but ${together} share a machine.` }
    : { severity: 'good', answer: 'Yes', detail: `${tolerance}.` };
}

/** Only addresses are compared, so containers or virtual machines on one host count as separate machines. */
function mostVotersOnOneHost(members: readonly MemberView[]): number {
  const hosts = members
    .filter(({ role, presence }) => role === 'voter' && presence === 'here')
    .map(({ address }) => address.replace(/:\d+$/, '').replace(/^(127\.[\d.]+|\[::1\])$/, 'localhost'));
  return Math.max(0, ...hosts.map((host) => hosts.filter((other) => other === host).length));
}

const PLACEMENTS: Readonly<Record<BackupPlacement, string>> = {
  'same-device': 'On the same device as the data',
  'same-machine': 'On the same machine as the data',
};

function assessBackup({ backup_state: backup, name }: OverviewInputs, age_ms: number): Assessment {
  if (!backup) {
    const remedy =
      name === undefined
        ? 'Add --backup-to, or run "paxosd backup DIR" for a local cluster.'
        : `Run "paxosd setup ${name} --backup-to s3://BUCKET/PREFIX".`;
    return {
      severity: 'fair',
      answer: 'None configured',
      detail: `Replicas cannot undo a deletion. ${remedy}`,
    };
  }
  const { url, lag_ms, is_restorable, is_healthy, verified_ms_ago, placement } = backup;
  const lag = lag_ms === 0 ? 'up to date' : `${durationText(Math.max(lag_ms, 1000))} behind`;
  const verified =
    verified_ms_ago === null ? 'not verified yet' : `verified ${durationText(verified_ms_ago + age_ms)} ago`;
  const detail = `${url} is ${is_restorable ? `${lag}, ${verified}` : 'not restorable yet'}.`;
  if (placement !== undefined) {
    const advice = 'One failure can destroy both. Give --backup-to an s3:// URL or a network mount.';
    return {
      severity: is_healthy ? 'fair' : 'bad',
      answer: PLACEMENTS[placement],
      detail: `${detail} ${advice}`,
    };
  }
  if (!is_healthy) return { severity: 'bad', answer: 'Unhealthy', detail };
  return is_restorable
    ? { severity: 'good', answer: 'Yes', detail }
    : { severity: 'fair', answer: 'Not yet', detail };
}

function assessDelay(kept: KeptView, members: readonly MemberView[]): Assessment {
  const { member, held_back: delay, response_time, costly = [] } = kept;
  if (member === null) {
    const detail = `The program is ${kept.health === 'paused' ? 'paused' : 'not running'}.`;
    return { severity: 'bad', answer: 'Clients are waiting', detail };
  }
  // Only released responses are timed, so the last figures would hide a primary that withholds them all.
  if (members.find(({ id }) => id === member)?.report?.ready !== true) {
    return {
      severity: 'fair',
      answer: 'Unknown',
      detail: 'The primary is not ready, or has sent no report.',
    };
  }
  if (delay === null) return NO_REQUESTS;
  const total = response_time ? `, out of ${latencyText(response_time.p50_ms)} in total` : '';
  const cause = costly.length === 0 ? '' : ' The notes name the cause.';
  return {
    severity: costly.length === 0 ? 'neutral' : 'fair',
    answer: `${latencyText(delay.p50_ms)} per response`,
    detail: `Median wait for replication${total}; p99 ${latencyText(delay.p99_ms)}.${cause}`,
  };
}

function assessLatency({ plots, members }: OverviewInputs): Assessment {
  // Only responses are timed, so the last figures would hide a cluster that sends none.
  if (!members.some(({ leads }) => leads) || isLeaderBlocked(members)) {
    return { severity: 'bad', answer: 'Clients are waiting', detail: 'No leader serves requests.' };
  }
  const medians = plots.median_ms.slice(-RECENT_S).filter((value) => value !== null);
  const typical_ms = medians.sort((a, b) => a - b)[Math.floor(medians.length / 2)];
  if (typical_ms === undefined) return NO_REQUESTS;
  const detail = 'Typical for the last minute, including replication.';
  return { severity: 'neutral', answer: `${latencyText(typical_ms)} per request`, detail };
}

/**
 * Returns the warnings about the program's files, except for the findings, which are listed as problems.
 */
export function notesOnFiles(kept: KeptView): string[] {
  const { databases = [], files = [] } = kept.unreplicated ?? {};
  return kept.unkept.filter((line) => ![...databases, ...files].some((path) => line.startsWith(`${path} `)));
}
