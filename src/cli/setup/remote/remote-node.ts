/**
 * Reads the state of one machine's node. It uses only systemd and the public commands of paxosd, so the machine may
 * run an earlier release.
 */
import type { MemberList, MemberStatus } from '../../../cluster/members/member-list.js';
import { formatAddress, parseAddress, type Address, type AgentStatus } from '../../../index.js';
import type { ClusterView } from '../../../server/monitoring/cluster-view.js';
import { connectable } from '../../config/admin-config.js';
import { settingsIn } from '../../config/config-file.js';
import { pathsFor } from '../../derive/files.js';
import { propertiesIn, type Properties } from '../../derive/unit.js';
import { CommandFailure } from '../../terminal/failure.js';
import { commandLine } from '../../terminal/shell.js';
import type { MachineShell } from './shell.js';

/** A busy node must not count as one that is down. */
const PATIENT = '--timeout-ms=10000';

/** A machine need not have curl. */
const READY_PROBE = String.raw`exec 3<>"/dev/tcp/$1/$2" && printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3 && cat <&3`;

/** The token stays in the shell's memory. `paxosd status --json` has no problems, and its text has no codes. */
const CLUSTER_PROBE = String.raw`token=$(paxosd key client setup --role read --config "$3" | sed -n 's/^token //p')
  exec 3<>"/dev/tcp/$1/$2" && printf 'GET /cluster HTTP/1.0\r\nauthorization: Bearer %s\r\n\r\n' "$token" >&3 && cat <&3`;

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
  const names = 'LoadState,ActiveState,UnitFileState,Job,NRestarts,ExecMainStatus,User,InvocationID';
  return propertiesIn(await shell.run(commandLine(['systemctl', 'show', '--property', names, '--', unit])));
}

/** Resolves to undefined if the node cannot respond. */
async function statusAddress(
  { name, shell }: Pick<RemoteNode, 'name' | 'shell'>,
  unit: Properties,
): Promise<Address | undefined> {
  if (!['active', 'reloading'].includes(unit['ActiveState'] ?? '')) return undefined;
  const [http] = (await readConfig(name, shell)).values.get('http') ?? [];
  return http === undefined ? undefined : connectable(parseAddress(http, 'http'));
}

export async function readReport(node: Pick<RemoteNode, 'name' | 'shell'>): Promise<NodeReport> {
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

/** Returns the codes of the cluster's problems, as this node sees them. Rejects if a running node withholds them. */
export async function readProblemCodes(node: RemoteNode, unit: Properties): Promise<string[]> {
  const at = await statusAddress(node, unit);
  if (at === undefined) return [];
  const words = [
    'timeout',
    '20',
    'bash',
    '-c',
    CLUSTER_PROBE,
    '-',
    at.address,
    at.port,
    pathsFor(node.name).config,
  ];
  const [head = '', body = ''] = (await node.shell.run(commandLine(words))).split('\r\n\r\n');
  if (!/^HTTP\/1\.\d 200 /.test(head)) {
    throw new CommandFailure(`${node.shell.host}: cannot read the problems of its node: ${body}`);
  }
  return (JSON.parse(body) as ClusterView).troubles.flatMap(({ code }) => code ?? []);
}
