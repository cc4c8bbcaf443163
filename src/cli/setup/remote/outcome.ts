/**
 * Reports the state of a cluster after a command has ended early: whether the service is up, what has changed on
 * each machine, and how to finish or to go back.
 *
 * The report compares each machine with its state before the first change. It does not rely on the steps that the
 * command has sent, because one may have failed halfway or have been reverted. Only for a machine that cannot be
 * observed does it say whether any was sent.
 */
import { dirname } from 'node:path';
import type { MemberStatus } from '../../../cluster/members/member-list.js';
import { quorumSize } from '../../../core/types/quorum.js';
import { pathsFor } from '../../derive/files.js';
import { paragraph } from '../../terminal/columns.js';
import { commandLine } from '../../terminal/shell.js';
import { dependentStates, runningDependents } from './dependents.js';
import type { MachineShell } from './shell.js';
import { hostOf, readConfig, readMembers, readReport, readUnit, type NodeReport } from './remote-node.js';
import { REAL_RUNTIME, waitWhile } from './waiting.js';

/** A failover or the start of a node must not be reported as an outage. */
const SETTLING_MS = 10_000;

/** Each is one or more complete sentences. */
export interface WaysOut {
  readonly finish: string;
  /** Undefined if nothing is left to revert. */
  readonly back: string | undefined;
}

export const REPEAT = 'Fix any cause that is named above, and repeat this command.';

export interface Operation {
  /** Is called after the last step has ended. */
  readonly waysOut: () => WaysOut;
  /** The service that serves clients before or after the cluster. */
  readonly original?: { readonly host: string; readonly unit: string } | undefined;
}

export interface Fingerprint {
  /** The checksums of the node's files in /etc, by path. */
  readonly files: ReadonlyMap<string, string>;
  readonly release: string;
  /** Changes whenever the node starts. */
  readonly invocation: string;
}

export interface Baseline {
  readonly shell: MachineShell;
  readonly fingerprint: Fingerprint;
  readonly dependents: readonly string[];
}

export interface MachineState {
  readonly fingerprint: Fingerprint;
  readonly node: 'absent' | 'stopped' | 'unready' | 'ready';
  readonly is_enabled: boolean;
  /** Its node reports that clients are served. */
  readonly is_serving: boolean;
  /** The members as its node lists them; empty unless `is_serving`. */
  readonly members: readonly Pick<MemberStatus, 'address' | 'role' | 'presence'>[];
  /** The original service, if it runs here. */
  readonly original: string | undefined;
  readonly stopped_dependents: readonly string[];
}

export interface MachineOutcome {
  readonly host: string;
  readonly was_changed: boolean;
  readonly before: Fingerprint;
  /** Undefined if the machine could not be observed. */
  readonly now: MachineState | undefined;
}

export async function readBaseline(name: string, shell: MachineShell): Promise<Baseline> {
  return {
    shell,
    fingerprint: await readFingerprint(name, shell),
    dependents: await runningDependents(name, shell),
  };
}

async function readFingerprint(name: string, shell: MachineShell): Promise<Fingerprint> {
  const { config, key, backup_key, environment, variables, override } = pathsFor(name);
  const paths = commandLine([config, key, backup_key, environment, variables]);
  const sums = await shell.attempt(`sha256sum ${paths} ${dirname(override)}/*.conf`);
  return {
    files: new Map(
      [...sums.stdout.matchAll(/^(\w+) +(.+)$/gm)].map(([, sum = '', path = '']) => [path, sum]),
    ),
    release: (await shell.attempt('paxosd --version')).stdout.trim(),
    invocation: (await readUnit(shell, `paxosd@${name}`))['InvocationID'] ?? '',
  };
}

/** Never rejects. Once `impatience` has, it waits for no further machine. */
export async function observeOutcome(
  name: string,
  baselines: readonly Baseline[],
  { original }: Operation,
  impatience: Promise<never>,
): Promise<MachineOutcome[]> {
  const observeOne = async (baseline: Baseline): Promise<MachineOutcome> => {
    const { shell, fingerprint: before } = baseline;
    const unit = original?.host === shell.host ? original.unit : undefined;
    const now = await Promise.race([readState(name, baseline, unit), impatience]).catch(() => undefined);
    return { host: shell.host, was_changed: shell.was_changed, before, now };
  };
  let outcomes: MachineOutcome[] = [];
  const whyUnsettled = async (): Promise<string | undefined> => {
    outcomes = await Promise.all(baselines.map(observeOne));
    const may_recover = outcomes.some(({ now }) => now?.node === 'unready' || now?.node === 'ready');
    return may_recover && !isUp(outcomes) ? 'The service is down.' : undefined;
  };
  // The first round waits for the step in progress, which must not use up the time to settle.
  if ((await whyUnsettled()) !== undefined) await waitWhile(whyUnsettled, SETTLING_MS, REAL_RUNTIME);
  return outcomes;
}

async function readState(
  name: string,
  baseline: Baseline,
  original: string | undefined,
): Promise<MachineState> {
  const shell = baseline.shell.uninterrupted();
  const fingerprint = await readFingerprint(name, shell);
  const report = await readReport({ name, shell });
  const has_original =
    original !== undefined && (await readUnit(shell, original))['ActiveState'] === 'active';
  // A witness is ready without knowing of the program, and a proxy can be while it holds requests.
  const is_serving =
    report.is_ready &&
    report.status?.kept?.runs_on !== null &&
    !(await readConfig(name, shell)).values.has('witness');
  return {
    fingerprint,
    node: nodeStateOf(report, fingerprint.files.has(pathsFor(name).config)),
    is_enabled: report.unit['UnitFileState'] === 'enabled',
    is_serving,
    members: is_serving ? (await readMembers(name, shell)).members : [],
    original: has_original ? original : undefined,
    stopped_dependents: (await dependentStates(shell, baseline.dependents)).stopped,
  };
}

function nodeStateOf({ unit, is_ready }: NodeReport, has_config: boolean): MachineState['node'] {
  if (is_ready) return 'ready';
  const is_stopped = ['inactive', 'failed'].includes(unit['ActiveState'] ?? '') && !unit['Job'];
  if (!is_stopped) return 'unready';
  return has_config ? 'stopped' : 'absent';
}

function isUp(outcomes: readonly MachineOutcome[]): boolean {
  const stopped_hosts = outcomes
    .filter(({ now }) => now?.node === 'stopped' || now?.node === 'absent')
    .map(({ host }) => host);
  return outcomes.some(
    ({ now }) => now && (now.original !== undefined || (now.is_serving && hasQuorum(now, stopped_hosts))),
  );
}

/**
 * Whether a majority of the voters is reachable and was not observed as stopped. A node stays ready until it
 * detects the loss of its quorum, which may be after the report.
 */
function hasQuorum({ members }: MachineState, stopped_hosts: readonly string[]): boolean {
  const voters = members.filter(({ role }) => role === 'voter');
  const running = voters.filter((one) => one.presence === 'here' && !stopped_hosts.includes(hostOf(one)));
  return running.length >= quorumSize(voters.length);
}

/** Returns the whole message of a command that has ended with the error `cause`. Pure. */
export function describeOutcome(
  name: string,
  cause: string,
  outcomes: readonly MachineOutcome[],
  { finish, back }: WaysOut,
): string {
  const is_down = !isUp(outcomes) && outcomes.every(({ now }) => now !== undefined);
  const not_up = is_down
    ? 'The service is down.'
    : 'Whether the service is up is unknown. Run "paxosd status" on one of its machines.';
  return [
    is_down ? `THE SERVICE IS DOWN: no machine of ${name} serves clients.\n` : '',
    `${cause}\n\n`,
    paragraph(isUp(outcomes) ? 'The service is up.' : not_up),
    ...outcomes.map((outcome) => paragraph(`${outcome.host}: ${describeMachine(name, outcome)}`, '- ')),
    // A command in these must not be shortened or wrapped.
    `To finish: ${finish}`,
    back === undefined ? '' : `\nTo go back: ${back}`,
  ].join('');
}

const NODE_TEXTS = {
  absent: 'It has no node.',
  stopped: 'Its node is stopped.',
  unready: 'Its node is not ready.',
  ready: 'Its node is ready.',
} as const;

function describeMachine(name: string, { was_changed, before, now }: MachineOutcome): string {
  if (now === undefined) {
    return was_changed
      ? 'Not observed. This command has sent it changes, and a step that has arrived runs to its end.'
      : 'Not observed. This command has not changed it.';
  }
  const { node, is_enabled, original, stopped_dependents } = now;
  const changes = changesBetween(before, now.fingerprint);
  const is_disabled = !is_enabled && node !== 'absent';
  const is_unchanged = changes.length === 0 && !is_disabled && !(was_changed && node === 'stopped');
  const start = commandLine(['systemctl', 'start', ...stopped_dependents]);
  const sentences = [
    is_unchanged && 'Unchanged.',
    ...changes,
    NODE_TEXTS[node],
    is_disabled && `paxosd@${name} is disabled, and does not start after a reboot.`,
    original !== undefined && `${original} runs there.`,
    stopped_dependents.length > 0 &&
      `Units that depend on the node have stopped. Once it runs, run "${start}" there.`,
  ];
  return sentences.filter((sentence) => sentence !== false).join(' ');
}

function changesBetween(before: Fingerprint, now: Fingerprint): string[] {
  const paths = new Set([...before.files.keys(), ...now.files.keys()]);
  const changed = [...paths].filter((path) => before.files.get(path) !== now.files.get(path));
  const has_started = now.invocation !== '' && now.invocation !== before.invocation;
  return [
    ...(changed.length === 0 ? [] : [`Changed: ${changed.join(', ')}.`]),
    ...(now.release === before.release ? [] : [`It has paxosd ${now.release || 'only in part'}.`]),
    ...(has_started ? [before.invocation === '' ? 'Started.' : 'Restarted.'] : []),
  ];
}
