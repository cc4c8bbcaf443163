/**
 * The settings on which members must agree, because otherwise a failover changes the service. The backup, the
 * tiebreaker, `--keep` and the application version are compared by their own components, which act on a
 * difference.
 */
import { createHash } from 'node:crypto';
import { MAX_PENDING_BYTES } from '../../app/time/pending-limit.js';
import type { AgentOptions } from '../../options/options.js';
import { formatMappings, matchMappings, type PortMapping } from '../../cluster/program/port-mappings.js';
import { list as listed } from '../../common/english-list.js';
import type { MemberStatus } from '../../cluster/members/member-list.js';
import type { ProgramReport } from '../../cluster/program/program-status.js';
import type { AgentState } from '../../core/state/state.js';
import type { Problem } from './problem.js';
import type { SelfReport } from './self-report.js';

/** A longer value ends with a digest, so that a report and a problem stay short. */
const MAX_VALUE_LENGTH = 100;

const PENDING_FLAG = '--max-pending-bytes';

/** The default of `PENDING_FLAG` in the releases 1.x. */
const EARLIER_PENDING_BYTES = 256 * 1024 * 1024;

const SAME_VALUE_ADVICE = 'Give all nodes the same value, and restart the changed nodes one at a time.';

type MemberRelease = Pick<MemberStatus, 'release'> & { readonly id: number };

export type SharedOptions = Pick<AgentOptions, 'calls' | 'once_calls' | 'max_pending_bytes'>;

/**
 * Returns the values by flag. A flag that has no effect on this node is omitted, and is then not compared.
 */
export function sharedSettings(
  config: AgentState['config'],
  options: SharedOptions,
  kept: Pick<ProgramReport, 'fronts' | 'patterns' | 'grace_ms'> | undefined,
): Record<string, string> {
  const settings: Record<string, string> = {
    '--leader-timeout-ms': String(config.leader_timeout_ms),
    '--heartbeat-ms': String(config.heartbeat_ms),
  };
  if (kept?.fronts) settings['--front-mode'] = listText(kept.fronts.map(({ mode }) => mode));
  // The default is safe beside any other value, so only the values that the user has given are compared.
  const retry = kept?.fronts?.find(({ mode }) => mode === 'http')?.retry;
  if (retry !== undefined) settings['--front-retry'] = retry;
  if (kept?.grace_ms !== undefined) settings['--failover-grace-ms'] = String(kept.grace_ms);
  if (kept?.patterns) settings['--keep-ignore'] = listText([...new Set(kept.patterns)].sort());
  if (kept !== undefined || config.is_witness === true) return settings;
  return {
    ...settings,
    '--call': targetNames(options.calls),
    '--call-once': targetNames(options.once_calls),
    [PENDING_FLAG]: String(options.max_pending_bytes ?? MAX_PENDING_BYTES),
  };
}

function nodesText(ids: readonly number[]): string {
  return `${ids.length > 1 ? 'nodes' : 'node'} ${listed(ids)}`;
}

/** The command or URL of a target may differ between machines, and may contain a secret. */
function targetNames(targets: readonly string[] = []): string {
  return listText(targets.flatMap((target) => target.split('=', 1)).sort());
}

function listText(values: readonly string[]): string {
  const text = values.join(' ') || '(none)';
  if (text.length <= MAX_VALUE_LENGTH) return text;
  return `${text.slice(0, MAX_VALUE_LENGTH)}… (${createHash('sha256').update(text).digest('hex').slice(0, 8)})`;
}

/** Returns one problem for each flag whose value differs between the members that report it. */
export function settingProblems(reports: Iterable<SelfReport>, members: readonly MemberRelease[]): Problem[] {
  const all = [...reports].sort((a, b) => a.member - b.member);
  const flags = new Set(all.flatMap(({ settings = {} }) => Object.keys(settings)));
  const lists = all.flatMap(({ fronts }) => (fronts ? [fronts] : []));
  const do_fronts_agree = lists.every((one) => lists.every((other) => isSameOrder(one, other)));
  // The modes are listed in the order of the `--front` flags.
  if (!do_fronts_agree) flags.delete('--front-mode');
  return [
    ...(do_fronts_agree ? [] : difference('--front', all, ({ fronts }) => fronts && formatMappings(fronts))),
    ...[...flags].flatMap((flag) => {
      const advice = flag === PENDING_FLAG ? upgradeAdvice(all, members) : undefined;
      return difference(flag, all, ({ settings }) => settings?.[flag], advice);
    }),
  ];
}

/** Returns the advice for `PENDING_FLAG` if each node has the default of its release, so that an upgrade suffices. */
function upgradeAdvice(
  reports: readonly SelfReport[],
  members: readonly MemberRelease[],
): string | undefined {
  const earlier: number[] = [];
  for (const { member, settings } of reports) {
    const value = settings?.[PENDING_FLAG];
    if (value === undefined) continue;
    const is_earlier = members.find(({ id }) => id === member)?.release?.startsWith('1.') === true;
    if (Number(value) !== (is_earlier ? EARLIER_PENDING_BYTES : MAX_PENDING_BYTES)) return undefined;
    if (is_earlier) earlier.push(member);
  }
  return (
    `These are the defaults of their releases. Upgrade ${nodesText(earlier)}. If the leader's ` +
    `paxosd_pending_bytes exceeds 50 MiB, first give all nodes ${PENDING_FLAG} ${EARLIER_PENDING_BYTES}.`
  );
}

/**
 * The numbers may differ, as on one machine. The order may not, because `--health-url` uses the first port.
 */
function isSameOrder(one: readonly PortMapping[], other: readonly PortMapping[]): boolean {
  return matchMappings(one, other).every((index, position) => index === position);
}

function difference(
  flag: string,
  reports: readonly SelfReport[],
  valueOf: (report: SelfReport) => string | undefined,
  advice = SAME_VALUE_ADVICE,
): Problem[] {
  const members = new Map<string, number[]>();
  for (const report of reports) {
    const value = valueOf(report);
    if (value !== undefined) members.set(value, [...(members.get(value) ?? []), report.member]);
  }
  if (members.size < 2) return [];
  const values = [...members].map(([value, ids]) => `${value} on ${nodesText(ids)}`);
  return [{ text: `The nodes differ in ${flag}: ${values.join('; ')}.`, advice }];
}
