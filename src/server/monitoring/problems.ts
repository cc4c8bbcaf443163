import {
  CAUGHT_UP_ENTRIES,
  foreignClusters,
  type MemberList,
  type MemberStatus,
} from '../members/member-list.js';
import { commandsVia, type CommandLine } from '../members/commands.js';
import { alarmProblems, NO_ALARMS } from '../time/format.js';
import { AGREEMENT_MS } from '../time/cluster-clock.js';
import { callProblems } from '../calls/format.js';
import { RUNS_NOWHERE } from '../members/kept-program.js';
import { list as listed } from '../members/plan.js';
import type { SelfReport, Problem } from './cluster-view.js';
import { disksOf } from './format-events.js';
import { SLOW_FLUSH_SHARE } from './event-log.js';

/** Warn below this fraction of free space, because a full disk stops the node. */
const MIN_FREE_SHARE = 0.1;

/** A new leader needs several consecutive flushes before its first heartbeat. */
const TIMEOUT_PER_FLUSH = 5;

export interface ProblemInputs {
  readonly list: MemberList;
  /** The reports of the members that responded, by ID. */
  readonly reports: ReadonlyMap<number, SelfReport>;
  /** Why a member's votes are ignored; undefined if they count. */
  readonly refusalOf: (member: number) => string | undefined;
  readonly leader_timeout_ms: number;
  /** Whether suggested commands need credentials. */
  readonly has_key: boolean;
}

/** Lists the problems of a cluster, most severe first, each with a remedy. */
export function problemsOf(findings: ProblemInputs): Problem[] {
  const { list, reports } = findings;
  const one = list.members.find(({ id }) => id === (list.leader ?? list.self));
  const command = commandsVia(one?.address ?? 'HOST:PORT', findings.has_key);
  return [
    ...withoutLeader(list),
    ...withoutProgram(findings),
    ...list.members.flatMap((member) => absence(member, findings, command)),
    ...list.members.flatMap((member) => condition(member, reports.get(member.id), findings)),
    ...alarmProblems(reports.get(list.leader ?? 0)?.alarms ?? NO_ALARMS),
    ...callProblems(reports.get(list.leader ?? 0)?.calls ?? []),
    ...disks(findings),
    ...clocks(list),
    ...neighbours(list, findings.has_key),
    ...stalledChange(list, command),
    ...missingKey(reports.values()),
  ];
}

function withoutLeader({ leader, may_fail }: MemberList): Problem[] {
  if (may_fail < 0) {
    const lacking = -may_fail;
    return [
      {
        text: `No majority answers, so no request does: ${lacking} more ${lacking === 1 ? 'node has' : 'nodes have'} to.`,
        advice:
          'Start the silent nodes again. If their disks are lost for good, make a new cluster of what is left:',
        command: 'paxosd recover --help',
      },
    ];
  }
  if (leader !== null) return [];
  const advice =
    'An election takes less than a second. If this stays, the nodes’ logs say what is in the way.';
  return [{ text: 'No node leads at the moment, so requests wait.', advice }];
}

/** Reports a managed program that is not running. Nodes with the same reason are listed together. */
function withoutProgram({ list, reports }: ProblemInputs): Problem[] {
  const kept = [...reports.values()].flatMap(({ member, kept: one }) => (one ? [{ member, ...one }] : []));
  if (list.leader === null || kept.length === 0 || kept.some(({ runs_on }) => runs_on !== null)) return [];
  const members = new Map<string, number[]>();
  for (const { member, problem } of kept)
    if (problem !== null) members.set(problem, [...(members.get(problem) ?? []), member]);
  const reasons = [...members].map(
    ([problem, ids]) =>
      `${ids.length > 1 ? 'nodes' : 'node'} ${listed(ids.sort((a, b) => a - b))}: ${problem}`,
  );
  const advice =
    reasons.length === 0
      ? 'Another node goes on with it within a second or so. If this stays, the nodes’ logs say what is in the way.'
      : `What the nodes say: ${reasons.join('; ')}.`;
  return [{ text: 'The program runs nowhere at the moment, so its clients wait.', advice }];
}

function absence(member: MemberStatus, { refusalOf }: ProblemInputs, command: CommandLine): Problem[] {
  const { id, address, role, presence } = member;
  const refusal = refusalOf(id);
  if (refusal !== undefined)
    return [
      {
        text: `The votes of node ${id} don’t count: ${refusal}.`,
        advice: 'Put the right disk or the right key file back, or have another machine take its place:',
        command: command(`replace ${id} HOST:PORT`),
      },
    ];
  // A joining member is covered by `stalledChange`.
  if (role === 'joining' || presence === 'here') return [];
  return [
    {
      text: `Node ${id} at ${address} ${presence === 'silent' ? 'has fallen silent' : 'was never heard'}.`,
      advice: 'Start it again on its machine. If its disk is lost, have another machine take its place:',
      command: command(`replace ${id} HOST:PORT`),
    },
  ];
}

function condition(member: MemberStatus, report: SelfReport | undefined, findings: ProblemInputs): Problem[] {
  const { id, address, behind } = member;
  const found: Problem[] = [];
  if (behind !== null && behind >= CAUGHT_UP_ENTRIES) {
    found.push({
      text: `Node ${id} is ${behind.toLocaleString('en')} entries behind.`,
      advice:
        'It fetches them by itself. If the number doesn’t fall, look at its disk and its network; this waits for it:',
      command: commandsVia(address, findings.has_key)('members --wait'),
    });
  }
  if (report === undefined) return found;
  const { differs_at, reason } = report;
  if (differs_at !== null) {
    found.push({
      text: `The application of node ${id} answered entry ${differs_at} otherwise than clients were told.`,
      advice:
        'It is of another version than the others, or isn’t deterministic. Start that node with the program that was there before.',
    });
  }
  // A problem of the leader affects all nodes and is reported only once.
  const { leader } = findings.list;
  const isTold = leader === null || (behind ?? 0) >= CAUGHT_UP_ENTRIES;
  const isLeaders = id !== leader && findings.reports.get(leader ?? 0)?.ready === false;
  const isProgram = reason?.startsWith(RUNS_NOWHERE) === true;
  if (reason !== null && differs_at === null && !isTold && !isLeaders && !isProgram) {
    const advice =
      id === leader
        ? 'Requests wait meanwhile. If this stays, its log says more.'
        : 'Clients go to the others meanwhile. If this stays, its log says more.';
    // The reason may end with a suggested command, which is shown separately.
    const [typed = '', wish] = /(?:, or type)?: paxosd ((?:rewrite|skip) \d+)$/.exec(reason) ?? [];
    const command = wish === undefined ? {} : { command: commandsVia(address, findings.has_key)(wish) };
    const why = reason.slice(0, reason.length - typed.length);
    found.push({ text: `Node ${id} can’t answer: ${why}.`, advice, ...command });
  }
  return found;
}

/** Reports skewed clocks. They are harmless while the clocks of a majority agree. */
function clocks({ members }: MemberList): Problem[] {
  return members.flatMap(({ id, clock_ahead_ms = 0 }) => {
    if (Math.abs(clock_ahead_ms) <= AGREEMENT_MS) return [];
    const way = clock_ahead_ms > 0 ? 'ahead' : 'behind';
    const advice =
      'The cluster goes by the clocks of a majority. Set this one right on its machine, and keep it so by NTP.';
    return [{ text: `The clock of node ${id} is ${span(Math.abs(clock_ahead_ms))} ${way}.`, advice }];
  });
}

const SPANS = [
  ['day', 86_400],
  ['hour', 3_600],
  ['minute', 60],
  ['second', 1],
] as const;

function span(ms: number): string {
  const s = Math.round(ms / 1000);
  const [unit, length] = SPANS.find(([, least]) => s >= least) ?? SPANS[3];
  const count = Math.round(s / length);
  return `${count.toLocaleString('en')} ${unit}${count === 1 ? '' : 's'}`;
}

/** Reports full and slow disks, with one entry of each kind for all affected nodes. */
function disks({ reports, leader_timeout_ms }: ProblemInputs): Problem[] {
  const found: Problem[] = [];
  const all = [...reports.values()];
  const full = all.flatMap(({ member, disk }) =>
    disk !== null && disk.free_bytes < disk.size_bytes * MIN_FREE_SHARE
      ? [{ member, free_bytes: disk.free_bytes }]
      : [],
  );
  if (full.length > 0) {
    const least = Math.min(...full.map(({ free_bytes }) => free_bytes));
    const left = `${Math.round(least / 2 ** 20).toLocaleString('en')} MiB are left`;
    const [are, where] = full.length === 1 ? ['is', ''] : ['are', ' on the fullest'];
    found.push({
      text: `${theDisks(full)} ${are} nearly full: ${left}${where}.`,
      advice: 'Make room, or use larger disks. A node whose disk is full stops.',
    });
  }
  const slow = all.filter(({ flush_ms }) => flush_ms > leader_timeout_ms * SLOW_FLUSH_SHARE);
  if (slow.length > 0) {
    const most = Math.max(...slow.map(({ flush_ms }) => flush_ms));
    found.push({
      text: `${theDisks(slow)} took ${slow.length === 1 ? '' : 'up to '}${Math.round(most)} ms for a write within the last minute.`,
      advice:
        'Leaders may be given up for that. Use faster disks, or start all nodes with a longer patience:',
      command: `paxosd start --leader-timeout-ms ${Math.ceil((most * TIMEOUT_PER_FLUSH) / 100) * 100} …`,
    });
  }
  return found;
}

function theDisks(nodes: readonly { readonly member: number }[]): string {
  return disksOf(nodes.map(({ member }) => member)).replace('the', 'The');
}

/**
 * Reports independent clusters that share an address. This is not an error, but each of them has an
 * unreachable member.
 */
function neighbours(known: MemberList, has_key: boolean): Problem[] {
  const { members, self } = known;
  const own = members.find(({ id }) => id === self)?.address ?? '';
  return foreignClusters(known).map(([cluster, addresses]) => ({
    text: `${listed(addresses)} ${addresses.length > 1 ? 'take' : 'takes'} node ${self} for a member of ${cluster}.`,
    advice: 'Both clusters go on. Have the other one go on without this address:',
    command: commandsVia(addresses[0] ?? '', has_key)(`remove ${own}`),
  }));
}

function stalledChange({ change, waits_for }: MemberList, command: CommandLine): Problem[] {
  if (change === null || waits_for === null) return [];
  const advice = `Under way: ${change}.`;
  return [
    { text: `A change of the members waits: ${waits_for}.`, advice, command: command('members --wait') },
  ];
}

function missingKey(reports: Iterable<SelfReport>): Problem[] {
  const open = [...reports].filter(({ is_open }) => is_open);
  if (open.length === 0) return [];
  return [
    {
      text: 'Everybody who can reach the nodes can read, change and stop this cluster.',
      advice: 'Make a key once, and name it on every node with --key:',
      command: 'paxosd key new cluster.key',
    },
  ];
}
