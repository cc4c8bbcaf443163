/** Finds the machines of a cluster, locks them, and checks that a command can change them. */
import type { MemberList } from '../../../cluster/members/member-list.js';
import { isTooOld, UPGRADE_PROCEDURE } from '../../../common/oldest-release.js';
import { pathsFor } from '../../derive/files.js';
import { paragraph } from '../../terminal/columns.js';
import { CommandFailure } from '../../terminal/failure.js';
import type { Machines } from './machines.js';
import { hostOf, readConfig, readMembers, readReport, type RemoteNode, type Values } from './remote-node.js';
import { errorIn, type MachineShell } from './shell.js';

export interface Survey {
  readonly list: MemberList;
  readonly nodes: readonly RemoteNode[];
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

/**
 * Locks and checks the machines of all members, except those at `skipped_hosts`. `checkMembers` can refuse the
 * command before any further machine is contacted.
 */
export async function survey(
  machines: Machines,
  skipped_hosts: readonly string[] = [],
  checkMembers: (list: MemberList) => void = () => undefined,
): Promise<Survey> {
  const { name } = machines;
  const hostsIn = ({ members }: MemberList): string[] =>
    members.map(hostOf).filter((host) => !skipped_hosts.includes(host));
  const contact = await machines.contact();
  const found = await findMembers(machines, contact, skipped_hosts);
  checkMembers(found.list);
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
    const shell = host === contact.host ? contact : await machines.at(host);
    const list = await readMembers(name, shell).catch(() => undefined);
    if (list !== undefined) return { list, shell };
  }
  throw new CommandFailure(
    `cannot list the members of ${name}: none of its nodes responds. See "journalctl -u paxosd@${name}"`,
  );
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
  if (status !== undefined && isTooOld(status.version)) {
    obstacles.push(`It runs release ${status.version}. ${UPGRADE_PROCEDURE}.`);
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
