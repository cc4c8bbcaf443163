/**
 * Finds the machines of a cluster, and reads the state of their nodes. It uses only systemd and the public
 * commands of paxosd, so the machines may run an earlier release.
 */
import type { MemberList, MemberStatus } from '../../../cluster/members/member-list.js';
import { formatAddress, parseAddress, type Address, type AgentStatus } from '../../../index.js';
import { connectable } from '../../config/admin-config.js';
import { settingsIn } from '../../config/config-file.js';
import { pathsFor } from '../../derive/files.js';
import { propertiesIn, type Properties } from '../../derive/unit.js';
import { paragraph } from '../../terminal/columns.js';
import { CommandFailure } from '../../terminal/failure.js';
import { commandLine } from '../../terminal/shell.js';
import type { Machines } from './machines.js';
import { errorIn, type MachineShell } from './shell.js';

/** Upgrades from earlier releases have additional steps. */
const OLDEST_RELEASE = '0.8.0';

/** A busy node must not count as one that is down. */
const PATIENT = '--timeout-ms=10000';

/** A machine need not have curl. */
const READY_PROBE = String.raw`exec 3<>"/dev/tcp/$1/$2" && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && cat <&3`;

/** The values of a configuration file as they are written, by name. */
export type Values = ReadonlyMap<string, readonly string[]>;

export interface RemoteNode {
  /** The name of the cluster. */
  readonly name: string;
  /** As at the start of the command. So are `config` and `values`. */
  readonly member: MemberStatus;
  readonly shell: MachineShell;
  readonly config: string;
  readonly values: Values;
}

export interface Survey {
  readonly list: MemberList;
  readonly nodes: readonly RemoteNode[];
}

export interface NodeReport {
  readonly unit: Properties;
  readonly is_ready: boolean;
  /** Undefined if the node does not respond, or if `readReadiness` has found it ready. */
  readonly status: AgentStatus | undefined;
}

export function hostOf({ address }: Pick<MemberStatus, 'address'>): string {
  return parseAddress(address, 'a member').address;
}

export async function valuesIn(text: string, path: string): Promise<Values> {
  const settings = await settingsIn(Buffer.from(text), path);
  return new Map(settings.map(({ name, values }) => [name, values.map((value) => value.text)]));
}

/** Returns the addresses of `join`, each of whose values may be a list with commas. */
export function joinOf(values: Values): string[] {
  return (values.get('join') ?? []).flatMap((text) => text.split(',')).map((address) => address.trim());
}

/** Throws if there is any obstacle. */
export function refuseIfAny(operation: string, obstacles: readonly string[]): void {
  if (obstacles.length === 0) return;
  const list = obstacles
    .map((text) => (text.includes('\n') ? `- ${text}\n` : paragraph(text, '- ')))
    .join('');
  throw new CommandFailure(`cannot ${operation}. Nothing was changed.\n${list.trimEnd()}`);
}

/** Locks and checks the machines of all members, except those at `skipped_hosts`. */
export async function survey(machines: Machines, skipped_hosts: readonly string[] = []): Promise<Survey> {
  const { name } = machines;
  const hostsIn = ({ members }: MemberList): string[] =>
    members.map(hostOf).filter((host) => !skipped_hosts.includes(host));
  const contact = await machines.contact();
  const found = await findMembers(machines, contact, skipped_hosts);
  const hosts = hostsIn(found.list);
  const self = found.list.members.find(({ id }) => id === found.list.self);
  await machines.lock(hosts, found.shell === contact && self ? hostOf(self) : undefined);
  // Another command may have changed the members before the locks were taken.
  const list = await readMembers(name, found.shell);
  if (hostsIn(list).join() !== hosts.join() || new Set(hosts).size < hosts.length) {
    refuseIfAny(`change ${name}`, ['Its members are changing, or share a machine. See "paxosd members".']);
  }
  const nodes: RemoteNode[] = [];
  for (const member of list.members.filter((one) => hosts.includes(hostOf(one)))) {
    const shell = await machines.at(hostOf(member));
    nodes.push({ name, member, shell, ...(await readConfig(name, shell)) });
  }
  refuseIfAny(`change ${name}`, (await Promise.all(nodes.map(obstaclesOf))).flat());
  return { list, nodes };
}

/** If the contact's own node is down, it asks the other machines of `join`. */
async function findMembers(
  machines: Machines,
  contact: MachineShell,
  skipped_hosts: readonly string[],
): Promise<{ readonly list: MemberList; readonly shell: MachineShell }> {
  const { name } = machines;
  const { values } = await readConfig(name, contact);
  const others = joinOf(values).map((address) => hostOf({ address }));
  for (const host of [contact.host, ...others.filter((one) => !skipped_hosts.includes(one))]) {
    const shell = await machines.at(host);
    const list = await readMembers(name, shell).catch(() => undefined);
    if (list !== undefined) return { list, shell };
  }
  throw new CommandFailure(
    `cannot list the members of ${name}: none of its nodes responds. See "journalctl -u paxosd@${name}"`,
  );
}

export async function readConfig(
  name: string,
  shell: MachineShell,
): Promise<Pick<RemoteNode, 'config' | 'values'>> {
  const path = pathsFor(name).config;
  const config = await shell.read(path);
  if (config !== undefined) return { config, values: await valuesIn(config, `${shell.host}:${path}`) };
  throw new CommandFailure(
    `${shell.host} has no node of ${name}, because ${path} does not exist. From a workstation, name a machine with --ssh`,
  );
}

export async function readMembers(name: string, shell: MachineShell): Promise<MemberList> {
  return JSON.parse(
    await shell.run(`paxosd members --json ${PATIENT} --config ${pathsFor(name).config}`),
  ) as MemberList;
}

export async function readUnit(shell: MachineShell, unit: string): Promise<Properties> {
  const names = 'LoadState,ActiveState,UnitFileState,Job,NRestarts,ExecMainStatus,User';
  return propertiesIn(await shell.run(commandLine(['systemctl', 'show', '--property', names, '--', unit])));
}

/** Resolves to undefined if the node cannot respond. */
async function statusAddress({ name, shell }: RemoteNode, unit: Properties): Promise<Address | undefined> {
  if (!['active', 'reloading'].includes(unit['ActiveState'] ?? '')) return undefined;
  const [http] = (await readConfig(name, shell)).values.get('http') ?? [];
  return http === undefined ? undefined : connectable(parseAddress(http, 'http'));
}

export async function readReport(node: RemoteNode): Promise<NodeReport> {
  const { name, shell } = node;
  const unit = await readUnit(shell, `paxosd@${name}`);
  const address = await statusAddress(node, unit);
  if (address === undefined) return { unit, is_ready: false, status: undefined };
  const words = [
    'paxosd',
    'status',
    '--json',
    PATIENT,
    '--config',
    pathsFor(name).config,
    formatAddress(address),
  ];
  const result = await shell.attempt(commandLine(words));
  const [status] = result.code === 0 ? (JSON.parse(result.stdout) as AgentStatus[]) : [];
  return { unit, is_ready: status?.ready === true, status };
}

/**
 * As `readReport`, but omits the status of a ready node. Each `paxosd status` takes a second of CPU time, which is
 * too much for polling a small machine that serves clients.
 */
export async function readReadiness(node: RemoteNode): Promise<NodeReport> {
  const unit = await readUnit(node.shell, `paxosd@${node.name}`);
  const at = await statusAddress(node, unit);
  if (at === undefined) return { unit, is_ready: false, status: undefined };
  const probe = commandLine(['timeout', '10', 'bash', '-c', READY_PROBE, '-', at.address, at.port]);
  const { stdout } = await node.shell.attempt(probe);
  return /^HTTP\/1\.\d 200 /.test(stdout) ? { unit, is_ready: true, status: undefined } : readReport(node);
}

async function obstaclesOf(node: RemoteNode): Promise<string[]> {
  const { name, member, shell, values } = node;
  const { config } = pathsFor(name);
  const { unit, status } = await readReport(node);
  const obstacles: string[] = [];
  // A node that starts after the user has returned to the plain program would set its newer files aside.
  if (unit['UnitFileState'] !== 'enabled') {
    obstacles.push(`paxosd@${name} is not enabled. If the machine still belongs to the cluster, enable it.`);
  }
  if (!values.has('http')) obstacles.push(`${config} has no "http" setting. Add one, and restart the node.`);
  if (status !== undefined && status.address !== member.address) {
    obstacles.push(`Its node is ${status.address}, not ${member.address}. Check where ssh leads.`);
  }
  if (status !== undefined && status.version.localeCompare(OLDEST_RELEASE, 'en', { numeric: true }) < 0) {
    obstacles.push(
      `It runs release ${status.version}. Upgrade it by hand, as in docs/appendix/upgrade-notes.md.`,
    );
  }
  return obstacles.map((text) => `${shell.host}: ${text}`);
}

/** Returns the error that the machine's own release finds in the configuration `text`, if any. */
export async function whyInvalid({ name, shell }: RemoteNode, text: string): Promise<string | undefined> {
  const result = await shell.attempt(
    'cat > "$work/check.yaml"; paxosd config check "$work/check.yaml"',
    text,
  );
  if (result.code === 0) return undefined;
  return `${shell.host}: ${errorIn(result).replaceAll(/\S+\/check\.yaml/g, pathsFor(name).config)}`;
}
