/**
 * Finds the problems of a cluster in the member list and the members' reports. Each has a stable code, a
 * description and a remedy.
 *
 * `CHECKS` has one check per code. A check only reads its inputs, and must tolerate missing reports, because
 * members may be unreachable. Problems are only displayed: no decision of a node depends on them.
 */
import { readAddress } from '../../core/types/address.js';
import { durationText } from '../../core/types/duration.js';
import {
  CAUGHT_UP_ENTRIES,
  foreignClusters,
  keepsUp,
  type MemberList,
  type MemberStatus,
} from '../../cluster/members/member-list.js';
import { commandsVia, type CommandLine } from '../../cluster/members/commands.js';
import { alarmProblems, NO_ALARMS } from '../../app/time/format.js';
import { AGREEMENT_MS } from '../../app/time/cluster-clock.js';
import { callProblems } from '../../app/calls/format.js';
import { isSnapshotFault, SNAPSHOT_FAULTS, snapshotRemedy } from '../../app/runtime/snapshot-check.js';
import { list as listed } from '../../common/english-list.js';
import { quorumSize } from '../../core/types/quorum.js';
import { clusterNameOf, type DiskSpace, type SelfReport } from './self-report.js';
import type { Problem } from './problem.js';
import { divergences, REWRITE_WARNING, setAsideStates } from './audit/problems.js';
import { disksOf } from './format-events.js';
import { SLOW_FLUSH_SHARE } from './event-log.js';
import {
  bypassedProxy,
  emptyDirectory,
  unreplicatedDatabases,
  unreplicatedFiles,
  withoutProgram,
} from './program/program-problems.js';
import { markSymptoms } from './problem-causes.js';
import { settingProblems } from './shared-settings.js';
import type { BrokenLink } from '../../cluster/members/link-monitor.js';
import { phaseOf } from '../../cluster/program/program-phase.js';
import type { Failover } from '../../cluster/program/failover-history.js';
import { recurringFailovers, slowService } from './program/failover-problems.js';

/** Warn below this fraction of free space, because a full disk stops the node. */
const MIN_FREE_SHARE = 0.1;

/** With less free space than this, the data volume counts as full. */
const MIN_FREE_BYTES = 1024 * 1024;

export interface ProblemInputs {
  readonly list: MemberList;
  /** The reports of the members that responded, by ID. */
  readonly reports: ReadonlyMap<number, SelfReport>;
  /** Why a member's votes are ignored; undefined if they count. */
  readonly refusalOf: (member: number) => string | undefined;
  readonly leader_timeout_ms: number;
  /** Whether suggested commands need credentials. */
  readonly has_key: boolean;
  /** The latest failovers of the managed program, oldest first. */
  readonly failovers?: readonly Failover[];
}

type Check = (inputs: ProblemInputs, command: CommandLine) => readonly Problem[];

/**
 * The checks by problem code, most severe first. `paxosd status`, the status page and `paxosd_problems` show
 * their results, and the alert `PaxosdProblem` fires for any code, so a new check needs no metric and no
 * rule. A released code keeps its meaning.
 */
const CHECKS: Readonly<Record<string, Check>> = {
  'pair-unprotected': pairProblem,
  'no-leader': ({ list }) => (list.pair?.state === 'waiting' ? [] : withoutLeader(list)),
  'quorum-disk-full': withoutSpace,
  'program-stopped': ({ list, reports }) => withoutProgram(list, reports),
  'awaiting-voter': awaitedVoter,
  'directory-empty': ({ reports }) => emptyDirectory(reports),
  'database-unreplicated': ({ reports }) => unreplicatedDatabases(reports),
  'files-unreplicated': ({ reports }) => unreplicatedFiles(reports),
  'proxy-bypassed': ({ reports }) => bypassedProxy(reports),
  'member-absent': forEachMember(absence),
  'no-failover': ({ list }) => withoutEligibleReplica(list),
  'unit-disabled': ({ reports }) => disabledUnits([...reports.values()]),
  'health-check-failed': ({ list }) => failingCheck(list),
  'failovers-recurring': ({ failovers = [] }) => recurringFailovers(failovers, Date.now()),
  'service-slow': ({ list }) => slowService(list),
  'wrong-source-address': wrongSources,
  'link-broken': linkProblems,
  'member-slow': ({ list }) => slowMembers(list),
  'member-behind': forEachMember(lag),
  'app-diverged': divergences,
  'state-set-aside': setAsideStates,
  'app-invalid-response': forEachMember(invalidResponse),
  'app-handler-failed': failedActions,
  'app-snapshot': forEachMember(snapshotFault),
  'app-save-failed': forEachMember(saveFailure),
  'write-missed': forEachMember(missedWrite),
  'member-not-ready': forEachMember(notReady),
  'app-backlog': forEachMember(appBacklog),
  alarms: (inputs) => alarmProblems(leaderReport(inputs)?.alarms ?? NO_ALARMS),
  calls: (inputs) => callProblems(leaderReport(inputs)?.calls ?? []),
  backup: ({ list, reports }) => reports.get(list.self)?.backup?.problems ?? [],
  'settings-differ': ({ reports, list }) => settingProblems(reports.values(), list.members),
  'disk-space': fullDisks,
  'disk-slow': slowDisks,
  'clock-skew': ({ list }) => clocks(list),
  'log-time-ahead': (inputs) => logTime(leaderReport(inputs)?.alarms.time_ahead_ms),
  'foreign-cluster': ({ list, has_key }) => foreignNodeProblems(list, has_key),
  'change-blocked': ({ list }, command) => stalledChange(list, command),
};

export const PROBLEM_CODES = Object.keys(CHECKS);

/** Lists the problems of a cluster, most severe first, each with its code and a remedy. */
export function problemsOf(inputs: ProblemInputs): Problem[] {
  const { list } = inputs;
  const one = list.members.find(({ id }) => id === (list.leader ?? list.self));
  const command = commandsVia(one?.address ?? 'HOST:PORT', inputs.has_key);
  const problems = Object.entries(CHECKS).flatMap(([code, check]) =>
    check(inputs, command).map((problem) => ({ ...problem, code })),
  );
  return markSymptoms(problems);
}

function forEachMember(check: (member: MemberStatus, ...rest: Parameters<Check>) => Problem[]): Check {
  return (inputs, command) => inputs.list.members.flatMap((member) => check(member, inputs, command));
}

function leaderReport({ list, reports }: ProblemInputs): SelfReport | undefined {
  return reports.get(list.leader ?? 0);
}

function awaitedVoter(inputs: ProblemInputs): Problem[] {
  if (leaderReport(inputs)?.reason_code !== 'awaiting-voter') return [];
  const text = 'The new cluster admits no write yet, because only the first machine of --join votes.';
  return [
    {
      text,
      advice: 'Start the node on another machine. To serve from one disk meanwhile, add --serve-alone.',
    },
  ];
}

function pairProblem(inputs: ProblemInputs): Problem[] {
  const { pair, members } = inputs.list;
  if (pair === undefined || pair.state === 'protected') return [];
  const { text, advice = '' } = pair;
  const demoted = pair.state === 'alone' ? members.find((member) => member.demoted) : undefined;
  const command = (demoted && replacementBySetup(demoted, inputs)) ?? pair.command;
  return [{ text, advice, ...(command !== undefined && { command }) }];
}

function withoutLeader({ leader, may_fail }: MemberList): Problem[] {
  if (may_fail < 0) {
    const lacking = -may_fail;
    return [
      {
        text: `No quorum, so no requests are served: ${lacking} more ${lacking === 1 ? 'node is' : 'nodes are'} needed.`,
        advice:
          'Restart the unreachable nodes. If their disks are permanently ' +
          'lost, rebuild the cluster from the remaining data:',
        command: 'paxosd recover --help',
      },
    ];
  }
  if (leader !== null) return [];
  const advice = 'An election takes less than a second. If this persists, check the nodes’ logs.';
  return [{ text: 'The cluster has no leader, so requests are waiting.', advice }];
}

export function isDiskFull(disk: DiskSpace | null | undefined): boolean {
  return disk ? disk.size_bytes > 0 && disk.free_bytes < MIN_FREE_BYTES : false;
}

/**
 * A voter with a full disk counts as reachable, but votes only for entries that fit into its preallocated
 * journal.
 */
function withoutSpace({ list, reports }: ProblemInputs): Problem[] {
  const voters = list.members.filter(({ role }) => role === 'voter');
  const full = voters
    .filter(({ id, presence }) => presence === 'here' && isDiskFull(reports.get(id)?.disk))
    .map(({ id }) => ({ member: id }));
  const quorum = quorumSize(voters.length);
  if (list.answering < quorum || list.answering - full.length >= quorum) return [];
  const are = full.length === 1 ? 'is' : 'are';
  const text = `${theDisks(full)} ${are} full and the other voters are no quorum, so requests can block.`;
  return [{ text, advice: 'Free disk space. Blocked requests then resume or can be retried.' }];
}

/** Unreachable, slow and lagging voters, broken links and pairs have their own reports. */
function withoutEligibleReplica(list: MemberList): Problem[] {
  const { members, answering, may_fail, pair, broken_links, slow_members } = list;
  const has_spare_voter = answering > quorumSize(members.filter(({ role }) => role === 'voter').length);
  if (may_fail !== 0 || !has_spare_voter || (pair ?? broken_links ?? slow_members) !== undefined) return [];
  if (members.some(({ catching_up }) => catching_up)) return [];
  if (
    !members.some(({ runs_program, program }) => runs_program === true || phaseOf(program ?? {}) === 'paused')
  ) {
    return [];
  }
  const advice =
    'A new replica becomes eligible once it has all files. The state of each member shows the cause.';
  return [{ text: 'Too few nodes are eligible as primary, so one failure could stop the service.', advice }];
}

function disabledUnits(reports: readonly SelfReport[]): Problem[] {
  const disabled = reports.filter(({ unit, is_unit_disabled }) => unit !== undefined && is_unit_disabled);
  if (disabled.length === 0) return [];
  const members = disabled.map(({ member }) => member).toSorted((a, b) => a - b);
  const subject = members.length === 1 ? `Node ${members[0]}` : `Nodes ${listed(members)}`;
  const units = [...new Set(disabled.map(({ unit }) => unit))];
  return [
    {
      text: `${subject} would not start after a reboot, because ${units.join(' or ')} is disabled.`,
      advice: 'If you are removing paxosd, finish that. Otherwise enable the unit on each of those machines:',
      command: `systemctl enable ${units[0]}`,
    },
  ];
}

function failingCheck({ members }: MemberList): Problem[] {
  const advice =
    'Its log has the cause (keep-check-failed). The program is restarted if the failures continue.';
  return members
    .filter(({ program }) => program?.health === 'failing')
    .map(({ id }) => ({ text: `The program’s last health check on node ${id} failed.`, advice }));
}

/**
 * Returns the address from which the datagrams of a member arrive, if another member drops them for that
 * reason.
 */
function wrongSourceOf(id: number, { reports }: ProblemInputs): string | undefined {
  return [...reports.values()]
    .flatMap(({ wrong_sources = [] }) => wrong_sources)
    .find(({ member }) => member === id)?.source;
}

function wrongSources(inputs: ProblemInputs): Problem[] {
  return inputs.list.members.flatMap(({ id, address }) => {
    const source = wrongSourceOf(id, inputs);
    if (source === undefined) return [];
    const text = `Node ${id} is a member at ${address}, but its datagrams come from ${source} and are dropped.`;
    const advice =
      `If its machine has several addresses, start it with --listen ${address} instead ` +
      'of a wildcard address. Otherwise, check for address translation between the nodes.';
    return [{ text, advice }];
  });
}

function linkProblems(inputs: ProblemInputs): Problem[] {
  const isExplained = ({ peer }: BrokenLink): boolean => wrongSourceOf(peer, inputs) !== undefined;
  const broken_links = (inputs.list.broken_links ?? []).filter((link) => !isExplained(link));
  const advice =
    'Check the firewalls, routes, MTU and limits on open files. The node ports need UDP and TCP in both directions.';
  // Both ends of a link may report the same fault.
  const texts = [...new Set(broken_links.map(describeLink))];
  // One firewall breaks several links, so the first problem lists them all.
  return texts.map((text, index) =>
    index === 0 ? { text: texts.join(' '), advice } : { text, advice, explained_by: 'link-broken' },
  );
}

function slowMembers({ members, slow_members = [] }: MemberList): Problem[] {
  const slow = members.filter(({ id }) => slow_members.includes(id));
  const excluded = slow.filter(({ exclusion }) => exclusion === 'too-slow');
  const advice = [
    slow.length > 1
      ? 'Look for a cause that the machines share, such as their storage, or a lack of CPU time or memory on their host.'
      : 'Check its disk, its network, and its limits on I/O, CPU time and memory.',
  ];
  if (excluded.length > 0) advice.push('A faster node leads in the meantime.');
  if (excluded.some(({ runs_program }) => runs_program)) {
    advice.push('The program moves if its requests keep waiting; to move it now, run "paxosd move-program".');
  }
  // Several slow nodes usually have one cause, so the first problem names them all.
  return slow.map(({ id }, index) => {
    const subject = index === 0 && slow.length > 1 ? `Nodes ${listed(slow_members)}` : `Node ${id}`;
    const text = `${subject} cannot store or transfer data in time.`;
    return { text, advice: advice.join(' '), ...(index > 0 && { explained_by: 'member-slow' }) };
  });
}

function describeLink({ member, peer, fault }: BrokenLink): string {
  switch (fault) {
    case 'down':
      return `Node ${member} receives no UDP datagrams from node ${peer}.`;
    case 'udp':
      return `Node ${peer} receives no UDP datagrams from node ${member}.`;
    case 'tcp':
      return `Node ${member} cannot send data to node ${peer} over TCP.`;
    case 'connect':
      return `Node ${member} cannot open new TCP connections to node ${peer}, although an established one works.`;
  }
}

function absence(member: MemberStatus, inputs: ProblemInputs, command: CommandLine): Problem[] {
  const { list, refusalOf } = inputs;
  const { id, address, role, presence } = member;
  // The machine at this address may now hold the restored data, which a replacement would discard.
  if (list.pair?.successor !== undefined) return [];
  const refusal = refusalOf(id);
  const replacement = replacementAdvice(member, inputs, command);
  if (refusal !== undefined) {
    const advice = `It needs its own disk, the correct key file and the same member list as the others. Correct that, and restart it.${replacement}`;
    return [{ text: `The votes of node ${id} are ignored: ${refusal}.`, advice }];
  }
  // A joining member is covered by `stalledChange`.
  if (role === 'joining' || presence === 'here') return [];
  // An excluded member is running, so it needs neither a restart nor a replacement.
  if (list.slow_members?.includes(id) === true || wrongSourceOf(id, inputs) !== undefined) return [];
  if (list.broken_links?.some((link) => link.member === id || link.peer === id) === true) return [];
  const text = `Node ${id} at ${address} ${presence === 'silent' ? 'is unreachable' : 'has never responded'}.`;
  const unit = inputs.reports.get(list.self)?.unit;
  if (unit === undefined || !hasOwnMachines(list)) return [{ text, advice: `Restart it.${replacement}` }];
  const advice = `Restart it.${replacement} To restart it, run this on its machine:`;
  return [{ text, advice, command: `systemctl restart ${unit}` }];
}

/**
 * A replaced node can never return, so this is not the problem's command, which users copy without reading the
 * condition. Without a quorum, the cluster cannot replace a member.
 */
function replacementAdvice(member: MemberStatus, inputs: ProblemInputs, command: CommandLine): string {
  if (inputs.list.may_fail < 0) return '';
  const replacement = replacementBySetup(member, inputs) ?? command(`replace ${member.id} HOST:PORT`);
  return ` Only if its disk is permanently lost, replace the node with "${replacement}".`;
}

function hasOwnMachines({ members }: MemberList): boolean {
  return new Set(members.map(({ address }) => readAddress(address)?.address)).size === members.length;
}

/** `paxosd setup` needs systemd and one machine for each member, and replaces no witness. */
function replacementBySetup(
  { address, witness }: MemberStatus,
  { list, reports }: ProblemInputs,
): string | undefined {
  const name = clusterNameOf(reports.get(list.self));
  if (name === undefined || witness === true || !hasOwnMachines(list)) return undefined;
  return `paxosd setup ${name} --replace ${readAddress(address)?.address}`;
}

function lag(member: MemberStatus, { has_key }: ProblemInputs): Problem[] {
  const { id, address, behind, presence } = member;
  if (behind === null || keepsUp(member) || presence !== 'here') return [];
  const text = `Node ${id} is ${behind.toLocaleString('en')} entries behind.`;
  const advice =
    'It catches up automatically. If the lag does not decrease, check its disk and network. To wait for it:';
  return [{ text, advice, command: commandsVia(address, has_key)('members --wait') }];
}

function invalidResponse({ id }: MemberStatus, { reports }: ProblemInputs): Problem[] {
  const invalid_response = reports.get(id)?.invalid_response;
  if (invalid_response === undefined) return [];
  const advice = 'Fix the application, and test it. Restarting it clears this problem.';
  const text = `The application on node ${id} ${invalid_response}.`;
  return [{ text, advice, command: 'paxosd conform app --help' }];
}

/** Every node executes the same entries, so the one that has seen the most failures reports for all. */
function failedActions({ reports }: ProblemInputs): Problem[] {
  const [failed] = [...reports.values()]
    .flatMap(({ member, failed_actions }) => (failed_actions ? [{ member, ...failed_actions }] : []))
    .sort((a, b) => b.last_entry - a.last_entry || b.count - a.count);
  if (failed === undefined) return [];
  const { member, count, last_entry } = failed;
  const earlier = count > 1 ? `, and on ${(count - 1).toLocaleString('en')} before it` : '';
  const text =
    `The application's handler failed on the alarm or call result at entry ${last_entry}${earlier}. ` +
    'Its changes were undone, and it will not be delivered again.';
  const advice =
    `The log of node ${member} has the exception. Deploy a fix, and repeat the lost work with a request. ` +
    'Restarting the applications clears this problem.';
  return [{ text, advice }];
}

function snapshotFault({ id }: MemberStatus, { reports }: ProblemInputs): Problem[] {
  const fault = reports.get(id)?.snapshot_fault;
  if (fault === undefined || !isSnapshotFault(fault)) return [];
  const advice = `${snapshotRemedy(fault)}. See "Unfinished snapshots" in the application reference.`;
  return [
    {
      text: `The application on node ${id} ${SNAPSHOT_FAULTS[fault]}, so the node retains its growing log.`,
      advice,
    },
  ];
}

function saveFailure({ id }: MemberStatus, { reports }: ProblemInputs): Problem[] {
  const failure = reports.get(id)?.save_failure;
  if (failure === undefined) return [];
  const text = `The application on node ${id} fails repeatedly to save a snapshot: it ${failure}.`;
  const advice =
    'Without snapshots, the log grows without bound. Check its output, and its limits on memory and disk space.';
  return [{ text, advice }];
}

function appBacklog({ id }: MemberStatus, { reports }: ProblemInputs): Problem[] {
  const backlog = reports.get(id)?.backlog;
  if (backlog === undefined) return [];
  const subject = `The application on node ${id} cannot keep up`;
  if (backlog.queued > 0) {
    const text = `${subject}, so requests wait or are refused (${backlog.queued.toLocaleString('en')} queued).`;
    return [
      {
        text,
        advice: 'Reduce the load, or make the application faster. More nodes do not add capacity for writes.',
      },
    ];
  }
  const text = `${subject}: it is ${backlog.entries.toLocaleString('en')} entries behind the log.`;
  const advice =
    'It must execute them before it can serve clients. If the lag does not decrease, check the CPU time and disk of that machine.';
  return [{ text, advice }];
}

function missedWrite({ id }: MemberStatus, { reports }: ProblemInputs): Problem[] {
  const missed_write = reports.get(id)?.kept?.missed_write;
  if (missed_write === undefined) return [];
  const advice =
    'Run PRAGMA integrity_check on the database, check that node’s disk, and change the file only through SQLite. ' +
    'Restarting the node clears this problem.';
  return [{ text: `On node ${id}, ${missed_write}.`, advice }];
}

const HAS_OWN_PROBLEM: ReadonlySet<SelfReport['reason_code']> = new Set([
  'too-slow',
  'awaiting-voter',
] as const);

/** Reports a member that is not ready, unless another problem has the cause. */
function notReady({ id, address, behind }: MemberStatus, inputs: ProblemInputs): Problem[] {
  const { leader } = inputs.list;
  const report = inputs.reports.get(id);
  if (report === undefined || leader === null || (behind ?? 0) >= CAUGHT_UP_ENTRIES) return [];
  const { differs_at, reason, reason_code, suggestion } = report;
  if (reason === null || differs_at !== null || HAS_OWN_PROBLEM.has(reason_code)) return [];
  // A problem of the leader affects all nodes and is reported only once.
  if (id !== leader && leaderReport(inputs)?.ready === false) return [];
  // `withoutProgram` does not cover a member that has lost contact with a running primary.
  const is_running = [...inputs.reports.values()].some(({ kept }) => kept !== null && kept.runs_on !== null);
  if (!is_running && (reason_code === 'program-stopped' || reason_code === 'program-failed')) return [];
  const text = `Node ${id} cannot serve requests: ${suggestion?.text ?? reason}.`;
  const commandLine = commandsVia(address, inputs.has_key);
  const command = suggestion && { command: commandLine(suggestion.command) };
  const advice = notReadyAdvice(report, id === leader);
  if (id !== leader || !mayWorkElsewhere(report, inputs.list)) return [{ text, advice, ...command }];
  const transfer = `If the application fails only on this node, run "${commandLine('transfer-leader')}".`;
  // The suggested command discards a request, so the harmless remedy comes first.
  const remedies = suggestion ? [transfer, advice] : [advice, transfer];
  return [{ text, advice: remedies.join(' '), ...command }];
}

/**
 * Whether another voter's application may work although this one does not. A leader that is elected again with the
 * same failure stays for a while (`AppFailures`).
 */
function mayWorkElsewhere({ reason_code, kept }: SelfReport, { members }: MemberList): boolean {
  const is_app =
    reason_code === 'app-starting' || reason_code === 'app-crashing' || reason_code === 'app-hanging';
  return is_app && kept === null && members.filter(({ role }) => role === 'voter').length > 1;
}

function notReadyAdvice({ reason_code, kept, suggestion }: SelfReport, is_leader: boolean): string {
  if (suggestion?.command.startsWith('rewrite ') === true) return REWRITE_WARNING;
  if (suggestion?.command.startsWith('accept-version ') === true) {
    return 'Run the command below only if you expect the differences. A version that misreads the snapshot loses data.';
  }
  if (suggestion?.command.startsWith('skip ') === true) {
    return 'As a last resort, the command below discards that entry permanently, so the application never receives it.';
  }
  if (reason_code === 'connection-limit') {
    const flags = kept
      ? '--front-max-connections (for the node port, --max-connections)'
      : '--max-connections';
    return `Close idle clients, or raise ${flags} and the limit on open files.`;
  }
  return `${is_leader ? 'Requests are waiting' : 'Clients use the other nodes'}. If this persists, check its log.`;
}

/** Reports skewed clocks. They are harmless while the clocks of a majority agree. */
function clocks({ members }: MemberList): Problem[] {
  return members.flatMap(({ id, clock_ahead_ms = 0 }) => {
    if (Math.abs(clock_ahead_ms) <= AGREEMENT_MS) return [];
    const direction = clock_ahead_ms > 0 ? 'ahead' : 'behind';
    const advice =
      'The cluster uses the clocks of a majority. Correct this clock and synchronize it with NTP.';
    return [
      { text: `The clock of node ${id} is ${durationText(Math.abs(clock_ahead_ms))} ${direction}.`, advice },
    ];
  });
}

function logTime(ahead_ms: number | undefined): Problem[] {
  if (ahead_ms === undefined) return [];
  const advice =
    'A majority of the clocks was wrong. The log time cannot go back, so it advances at half speed ' +
    `and alarms take twice as long for the next ${durationText(2 * ahead_ms)}.`;
  return [{ text: `The log time is ${durationText(ahead_ms)} ahead of the clocks.`, advice }];
}

function fullDisks({ reports }: ProblemInputs): Problem[] {
  const full = [...reports.values()].flatMap(({ member, disk }) =>
    disk !== null && disk.free_bytes < disk.size_bytes * MIN_FREE_SHARE
      ? [{ member, free_bytes: disk.free_bytes }]
      : [],
  );
  if (full.length === 0) return [];
  const least = Math.min(...full.map(({ free_bytes }) => free_bytes));
  const left = `${Math.round(least / 2 ** 20).toLocaleString('en')} MiB are left`;
  const [are, where] = full.length === 1 ? ['is', ''] : ['are', ' on the fullest'];
  return [
    {
      text: `${theDisks(full)} ${are} nearly full: ${left}${where}.`,
      advice: 'Free disk space, or use larger disks. A node stops when its disk is full.',
    },
  ];
}

function slowDisks({ reports, leader_timeout_ms }: ProblemInputs): Problem[] {
  const slow = [...reports.values()].filter(
    ({ flush_ms }) => flush_ms > leader_timeout_ms * SLOW_FLUSH_SHARE,
  );
  if (slow.length === 0) return [];
  const most = Math.max(...slow.map(({ flush_ms }) => flush_ms));
  return [
    {
      text: `${theDisks(slow)} took ${slow.length === 1 ? '' : 'up to '}${Math.round(most)} ms for a write within the last minute.`,
      advice: 'Such delays slow down writes, and can move the leadership. If they recur, use faster disks.',
    },
  ];
}

function theDisks(nodes: readonly { readonly member: number }[]): string {
  return disksOf(nodes.map(({ member }) => member)).replace('the', 'The');
}

/**
 * Reports independent clusters that share an address. Each of them has an unreachable member, and after a
 * restore they may be splitting the clients.
 */
function foreignNodeProblems(known: MemberList, has_key: boolean): Problem[] {
  const { members, self } = known;
  const own = members.find(({ id }) => id === self)?.address ?? '';
  return foreignClusters(known).map(([cluster, addresses]) => ({
    text:
      `${listed(addresses)} ${addresses.length > 1 ? 'treat' : 'treats'} ` +
      `node ${self} as a member of ${cluster}.`,
    advice:
      'Both clusters may be accepting writes. If one has replaced the other, stop the old one and compare ' +
      'their data. If you need both, remove this address from the other cluster:',
    command: commandsVia(addresses[0] ?? '', has_key)(`remove ${own}`),
  }));
}

function stalledChange({ change, waits_for }: MemberList, command: CommandLine): Problem[] {
  if (change === null || waits_for === null) return [];
  const advice = `In progress: ${change}.`;
  return [
    { text: `A membership change is blocked: ${waits_for}.`, advice, command: command('members --wait') },
  ];
}
