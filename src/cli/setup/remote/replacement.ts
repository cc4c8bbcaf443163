/**
 * `paxosd setup NAME --replace HOST[=NEW_HOST]`: replaces a member whose machine or disk is lost. It updates the
 * `join` lists, runs `paxosd replace`, and imports the installation on the new machine.
 */
import { isIPv6 } from 'node:net';
import type { MemberList, MemberStatus } from '../../../cluster/members/member-list.js';
import { formatAddress, OptionError, parseAddress } from '../../../index.js';
import { identityPath } from '../../../journal/segment.js';
import { pathsFor } from '../../derive/files.js';
import { CommandFailure } from '../../terminal/failure.js';
import { print } from '../../terminal/print.js';
import { commandLine } from '../../terminal/shell.js';
import { hookList } from '../hooks.js';
import type { Preview } from '../install.js';
import { editSettings, type Edits } from './config-edit.js';
import { importCommand, releaseObstacles, type ImportOptions } from './create.js';
import type { Machines } from './machines.js';
import { writeFiles } from './node-update.js';
import { isVoter } from './observation.js';
import { REPEAT } from './outcome.js';
import { confirmPlan } from './rolling-restart.js';
import { editedConfig } from './settings.js';
import { errorIn } from './shell.js';
import { hostOf, readMembers, type RemoteNode, type Values } from './remote-node.js';
import { joinOf, refuseIfAny, survey } from './survey.js';
import { waitWhile } from './waiting.js';

export interface Replacement {
  readonly old_host: string;
  readonly new_host: string;
}

export function parseReplacement(text: string): Replacement {
  const hosts = text.split('=').map((host) => host.replace(/^\[(.*)\]$/, '$1'));
  const [old_host = '', new_host = old_host] = hosts;
  const isHost = (host: string): boolean => /^\w[\w.-]*$/.test(host) || isIPv6(host);
  if (hosts.length <= 2 && hosts.every(isHost)) return { old_host, new_host };
  throw new OptionError(
    '--replace: expected HOST or HOST=NEW_HOST, without ports, such as 10.0.0.3=10.0.0.4',
  );
}

export interface ReplacementPlan {
  /** The address of the new member. */
  readonly address: string;
  /** The member for `paxosd replace`; undefined if an earlier attempt has run that. */
  readonly lost: MemberStatus | undefined;
}

function noMemberText({ members }: MemberList, host: string): string {
  return `No member is at ${host}. The members are at ${members.map(hostOf).join(', ')}. Use node addresses, and not aliases of ssh.`;
}

/** Returns the plan, or the obstacle. `has_data`: the new machine has the data directory of a node. Pure. */
export function planReplacement(
  list: MemberList,
  { old_host, new_host }: Replacement,
  has_data: boolean,
): ReplacementPlan | string {
  const at = (host: string): MemberStatus[] => list.members.filter((member) => hostOf(member) === host);
  const running = `The node at ${old_host} is running. To move it to another machine, stop and disable it first.`;
  if (old_host !== new_host && at(old_host).some(({ presence }) => presence === 'here')) return running;
  const successor = at(new_host).find((member) => member.role === 'joining' && !isVoter(member));
  if (successor !== undefined) return { address: successor.address, lost: undefined };
  const [old] = at(old_host);
  const [present] = at(new_host).filter(({ presence }) => presence === 'here');
  if (present !== undefined && has_data && (old === undefined || old === present)) {
    return { address: present.address, lost: undefined };
  }
  if (old === undefined) return noMemberText(list, old_host);
  if (old.presence === 'here') return running;
  if (old.witness) {
    return `${old_host} is a witness, whose configuration differs from the others. Replace it by hand.`;
  }
  if (old_host !== new_host && at(new_host).length > 0) return `${new_host} already has a member.`;
  if (has_data) {
    return `${new_host} has the data directory of a node. If that is intact, start the node. Otherwise stop the node, and move the directory away.`;
  }
  if (list.leader === null) {
    return 'The cluster has no leader. See "Recovering from quorum loss" in docs/guides/operate.md.';
  }
  return {
    address: formatAddress({ ...parseAddress(old.address, 'a member'), address: new_host }),
    lost: old,
  };
}

/** A host in `front` stands for each machine's own address only while `join` lists it, so it changes too. */
export function addressEdits(values: Values, { old_host, new_host }: Replacement, address: string): Edits {
  if (old_host === new_host) return new Map();
  const join = joinOf(values).map((one) => (hostOf({ address: one }) === old_host ? address : one));
  const prefixOf = (host: string): string => formatAddress({ address: host, port: '' });
  const front = (values.get('front') ?? []).map((one) =>
    one.startsWith(prefixOf(old_host)) ? prefixOf(new_host) + one.slice(prefixOf(old_host).length) : one,
  );
  return new Map([
    ['join', [...new Set([...join, address])]],
    ['front', front],
  ]);
}

export async function replaceMachine(
  machines: Machines,
  replacement: Replacement,
  options: ImportOptions,
): Promise<void> {
  const { name } = machines;
  const { old_host, new_host } = replacement;
  const { config, data } = pathsFor(name);
  const operation = `replace ${old_host}`;
  const { list, nodes } = await survey(machines, [old_host, new_host], (found) => {
    // The survey would wait for the lost machine, which it skips only under its own address.
    const is_known = found.members.some((member) => [old_host, new_host].includes(hostOf(member)));
    refuseIfAny(operation, is_known ? [] : [noMemberText(found, old_host)]);
  });
  await machines.lock([new_host]);
  const target = await machines.at(new_host);
  const plan = planReplacement(list, replacement, (await target.read(identityPath(data))) !== undefined);
  if (typeof plan === 'string') {
    refuseIfAny(operation, [plan]);
    return;
  }
  refuseIfAny(operation, await releaseObstacles(target));
  const { source, installation } = await exportFrom(nodes);
  // The old host's name may no longer resolve, and the new machine must find its own address in `join`.
  const edited_installation = await withEdits(
    installation,
    config,
    addressEdits(source.values, replacement, plan.address),
  );
  const preview = JSON.parse(
    await target.run(importCommand(name, 'preview', options), edited_installation),
  ) as Preview;

  const edited = await Promise.all(
    nodes.map(async (node) => ({
      node,
      files: await editedConfig(node, addressEdits(node.values, replacement, plan.address)),
    })),
  );
  const changes = edited.filter(({ files }) => files.length > 0);
  const request =
    plan.lost && commandLine(['paxosd', 'replace', `${plan.lost.id}`, plan.address, '--config', config]);
  print(`==> ${new_host} <==\n\n${preview.plan}`);
  const steps = [
    ...changes.map(({ node }) => `${node.shell.host}: put ${new_host} into ${config}, without a restart`),
    ...(request === undefined ? [] : [`${source.shell.host}: ${request}`]),
    `${new_host}: import the installation of ${source.shell.host}, as above`,
  ];
  await confirmPlan(
    plan.lost === undefined
      ? `There is already a member at ${plan.address}. Complete its installation, and remove no member.`
      : `Replace the member at ${old_host} with a new one at ${plan.address}. The old one can never return. Settings of that machine alone, such as last-resort, are not carried over.`,
    steps,
    options,
  );

  for (const { node } of changes) {
    if ((await node.shell.read(config)) === node.config) continue;
    refuseIfAny(operation, [`${node.shell.host}: ${config} was edited meanwhile. Repeat this command.`]);
  }
  const back =
    `If "paxosd members" lists a new member at ${plan.address}, the old one cannot return. Otherwise start the old ` +
    `machine, and put ${old_host} back into any changed configuration.`;
  const shells = [...nodes.map(({ shell }) => shell), target];
  await machines.begin(shells, { waysOut: () => ({ finish: REPEAT, back }) });
  for (const { node, files } of changes) await writeFiles(node.shell, files);
  if (request !== undefined) await source.shell.change(request);
  print(`${new_host}: joining the cluster\n`);
  await target.change(importCommand(name, 'execute', options), (await exportFrom([source])).installation);
  await awaitMembership(source, options.timeout_ms);
  print(await source.shell.run(`paxosd members --config ${config}`));
  print(hookList(preview.hooks.map((place) => `${new_host}:${place}`)));
}

async function awaitMembership({ name, shell }: RemoteNode, timeout_ms: number): Promise<void> {
  const obstacle = await waitWhile(
    async () => (await readMembers(name, shell)).change ?? undefined,
    timeout_ms,
  );
  if (obstacle !== undefined) throw new CommandFailure(`the replacement is not complete: ${obstacle}`);
}

/** Edits the file `config` in the output of `--export`. */
export async function withEdits(installation: string, config: string, edits: Edits): Promise<string> {
  const document = JSON.parse(installation) as { files: { path: string; text: string }[] };
  for (const file of document.files) {
    if (file.path === config) file.text = await editSettings(file.text, edits);
  }
  return `${JSON.stringify(document)}\n`;
}

/** A machine with a setting of its own, such as `last-resort`, refuses the export. A witness has no program. */
async function exportFrom(
  nodes: readonly RemoteNode[],
): Promise<{ source: RemoteNode; installation: string }> {
  const errors: string[] = [];
  for (const source of nodes.filter(
    ({ member, values }) => member.presence === 'here' && !values.has('witness'),
  )) {
    const result = await source.shell.attempt(`paxosd setup ${source.name} --export`);
    if (result.code === 0) return { source, installation: result.stdout };
    errors.push(`${source.shell.host}: ${errorIn(result)}`);
  }
  throw new CommandFailure(`no other member can export the installation.\n${errors.join('\n')}`.trimEnd());
}
