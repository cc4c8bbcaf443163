/**
 * `paxosd setup NAME --undo`: stops the cluster, and returns to the original service on the machine that has the
 * current files.
 *
 * Stopped nodes cannot name their members or their primary, so the command first stores a `Removal` on every
 * machine. A repeated command continues from that.
 *
 * Invariants:
 *
 * - No node can start, even at a reboot, from before the first one stops.
 * - The service starts only after `whyNotCurrent` has passed. Otherwise the cluster is started again.
 * - Moving the primary's data directory commits the removal. That follows a flush of the program's files, and
 *   precedes the start of the service.
 * - Nothing is deleted. The other machines retain their outdated files, and their services stay retired.
 */
import { basename, dirname, join } from 'node:path';
import { identityPath } from '../../../journal/segment.js';
import { markerPath } from '../../../keep/common/reserved-names.js';
import { possibleStatePaths } from '../../../keep/fs/state-directory.js';
import { rolePath } from '../../../keep/program/locks/marker.js';
import { EPOCH_FILE } from '../../../keep/replica/replica.js';
import { replicaDirectory } from '../../arguments/keep-flags.js';
import { pathsFor } from '../../derive/files.js';
import { replacedUnitIn } from '../../derive/override.js';
import { paragraph } from '../../terminal/columns.js';
import { CommandFailure } from '../../terminal/failure.js';
import { print } from '../../terminal/print.js';
import { commandLine } from '../../terminal/shell.js';
import { undoDirectory } from '../undo.js';
import { runningDependents } from './dependents.js';
import type { Machines } from './machines.js';
import { writeFiles } from './node-update.js';
import { REPEAT, type WaysOut } from './outcome.js';
import { whyNotCurrent } from './removal-proof.js';
import { confirmPlan, type RunOptions } from './rolling-restart.js';
import type { MachineShell } from './shell.js';
import { readMembers, readReport, readUnit, type RemoteNode } from './remote-node.js';
import { refuseIfAny, survey } from './survey.js';
import { waitWhile } from './waiting.js';

const READ_SOCKETS = 'cat /proc/net/tcp*';
const READ_BOOT_ID = 'cat /proc/sys/kernel/random/boot_id';

/** The contents of /etc/paxosd/NAME.removal. */
interface Removal {
  /** The hosts of the other members, and those of them that are witnesses. */
  readonly replicas: readonly string[];
  readonly witnesses: readonly string[];
  /** The host that was seen to serve, its epoch, and its replicated directory without links. */
  readonly primary: string;
  readonly epoch: number;
  readonly directory: string;
  /** Identifies the boot of that host in which it served. */
  readonly boot_id: string;
  /** The unit that the node has replaced, and the program's ports. */
  readonly service: string | undefined;
  readonly ports: readonly number[];
  /** The running units that stop with the node, by host. */
  readonly dependents: Readonly<Record<string, readonly string[]>>;
  /** The directory that receives the node's files on each machine. */
  readonly destination: string;
}

export async function removeCluster(machines: Machines, options: RunOptions): Promise<void> {
  const { name } = machines;
  const removal = (await interruptedRemoval(machines)) ?? (await newRemoval(machines));
  const { primary, service, directory, destination } = removal;
  const source = await machines.at(primary);
  const replicas = await Promise.all(removal.replicas.map((host) => machines.at(host)));
  const all = [...replicas, source];
  const summary =
    `Stop replicating ${name}, and keep the data in ${directory} on ${primary}. The proxy's ports close, and any ` +
    'continuous backup ends. Nothing is deleted.';
  const steps = [
    ...all.map(({ host }) => `${host}: disable and stop paxosd@${name}`),
    `${primary}: verify that its files have every acknowledged write`,
    ...(service === undefined ? [] : [`${primary}: enable and start ${service}`]),
    `every machine: move the node's configuration and data to ${destination}`,
  ];
  await confirmPlan(summary, steps, options);

  const { data, removal: path } = pathsFor(name);
  const is_committed = await isCommitted(name, removal, source);
  const has_service = (await hostRunning(service, all)) !== undefined;
  let stage: Stage = is_committed || has_service ? 'committed' : 'stopping';
  await machines.begin(all, {
    waysOut: () => waysOutAt(stage, name, removal),
    original: service === undefined ? undefined : { host: primary, unit: service },
  });
  if (!is_committed) {
    for (const shell of all) await writeFiles(shell, [{ path, after: JSON.stringify(removal), mode: 0o600 }]);
    for (const shell of all) await shell.change(`systemctl disable paxosd@${name}; sync -f /etc`);
    for (const shell of all) await shell.change(`systemctl stop paxosd@${name}`);
    await source.run(commandLine(['sync', '-f', directory]));
    const host = await hostRunning(service, all);
    if (host !== undefined) {
      stage = 'committed';
      throw new CommandFailure(
        `${service} runs on ${host}, so its files may be newer than the cluster's. The nodes stay stopped. ` +
          'See "Removing paxosd by hand" in docs/reference/cluster-commands.md',
      );
    }
    await requireCurrent(name, removal, all, source);
  }
  print(
    paragraph(
      `${primary} has the current files: it was the primary in epoch ${removal.epoch}, and no node has a later one.`,
    ),
  );
  const start =
    service === undefined
      ? ''
      : `systemctl unmask ${commandLine([service])}; systemctl enable --now ${commandLine([service])}`;
  stage = 'committed';
  await source.change([moveScript([data], destination), retireStateScript(removal), start].join('\n'));
  const { config, key, backup_key, environment, variables, override, update } = pathsFor(name);
  const files = [data, key, backup_key, environment, variables, dirname(override), update, config];
  for (const shell of all) await shell.change(`${moveScript(files, destination)}\nsystemctl daemon-reload`);
  stage = 'removed';
  for (const shell of all) await shell.change(`rm -f ${path}`);
  await conclude(removal, source, options.timeout_ms);
}

/** From `committed` on, the program may have run without the cluster. Once `removed`, no machine has a node. */
type Stage = 'stopping' | 'committed' | 'removed';

function waysOutAt(stage: Stage, name: string, { primary, directory, service }: Removal): WaysOut {
  const { removal: path } = pathsFor(name);
  if (stage === 'stopping') {
    const script = `systemctl enable --now --no-block paxosd@${name} && rm -f ${path}`;
    return { finish: REPEAT, back: `Run "${script}" on every machine.` };
  }
  const back = `Start no node, because its data may be outdated. Finish first, and then set up a new cluster from ${primary}.`;
  if (stage === 'committed') return { finish: REPEAT, back };
  const start = `Check that ${service ?? 'the program'} runs on ${primary}, with its data in ${directory}.`;
  return { finish: `Run "rm -f ${path}" on every machine. ${start}`, back };
}

/** A record is obsolete if every node is enabled, because the cluster may have changed since. */
async function interruptedRemoval(machines: Machines): Promise<Removal | undefined> {
  const { name } = machines;
  const { removal: path } = pathsFor(name);
  const text = await (await machines.contact()).read(path);
  if (text === undefined) return undefined;
  const removal = JSON.parse(text) as Removal;
  const hosts = [...removal.replicas, removal.primary];
  await machines.lock(hosts);
  const units = await Promise.all(
    hosts.map(async (host) => readUnit(await machines.at(host), `paxosd@${name}`)),
  );
  if (units.every((unit) => unit['UnitFileState'] === 'enabled')) return undefined;
  const is_committed = await isCommitted(name, removal, await machines.at(removal.primary));
  const running = hosts.filter((_, i) => !['inactive', 'failed'].includes(units[i]?.['ActiveState'] ?? ''));
  if (is_committed && running.length > 0) {
    refuseIfAny(`undo ${name}`, [
      `${removal.primary} has left the cluster, but a node was started on ${running.join(', ')} since, and may have ` +
        `other writes. Decide which data to keep. For that of ${removal.primary}, stop those nodes and repeat this command.`,
    ]);
  }
  return removal;
}

/**
 * Whether the primary's data directory has been moved to the destination. Its mere absence proves nothing: the
 * machine may have lost its disk, or left the cluster, since the record was written.
 */
export async function isCommitted(
  name: string,
  { primary, destination }: Pick<Removal, 'primary' | 'destination'>,
  source: Pick<MachineShell, 'read'>,
): Promise<boolean> {
  const { data, removal: path } = pathsFor(name);
  if ((await source.read(identityPath(data))) !== undefined) return false;
  if ((await source.read(identityPath(join(destination, basename(data))))) === undefined) {
    refuseIfAny(`undo ${name}`, [
      `${primary} no longer has ${data}, so its files may be outdated, and ${path} is obsolete. Delete that file on ` +
        'every machine, start the cluster, and repeat this command.',
    ]);
  }
  return true;
}

/** On a machine that was replaced, the user probably means only that machine. */
async function requireMember(
  name: string,
  contact: MachineShell,
  nodes: readonly RemoteNode[],
): Promise<void> {
  const identity = await contact.read(identityPath(pathsFor(name).data));
  if (identity === undefined) return;
  const { self } = JSON.parse(identity) as { readonly self: string };
  if (nodes.some(({ member }) => member.address === self)) return;
  const hosts = nodes.map(({ shell }) => shell.host).join(', ');
  refuseIfAny(`undo ${name}`, [
    `The node ${self} is no longer a member, and its files are outdated. To retire only that machine, run ` +
      `"systemctl disable --now paxosd@${name}" on it. To stop replicating, run this command on one of ${hosts}.`,
  ]);
}

/** The proof needs every node, and a node that has just returned may have listed the former members. */
async function requireSameMembers(
  name: string,
  primary: MachineShell,
  nodes: readonly RemoteNode[],
): Promise<void> {
  const { members } = await readMembers(name, primary);
  if (members.map(({ id }) => id).join() === nodes.map(({ member }) => member.id).join()) return;
  refuseIfAny(`undo ${name}`, [`${primary.host} lists other members. Run this command there.`]);
}

async function newRemoval(machines: Machines): Promise<Removal> {
  const { name } = machines;
  const { nodes } = await survey(machines);
  await requireMember(name, await machines.contact(), nodes);
  const reports = await Promise.all(nodes.map(readReport));
  const index = reports.findIndex(
    ({ status }) => status?.ready === true && status.kept?.runs_on === status.address,
  );
  const primary = nodes[index];
  const kept = reports[index]?.status?.kept;
  if (primary === undefined || kept?.directory === undefined) {
    throw new CommandFailure(
      `cannot undo ${name}: no node is serving a replicated directory, so none is known to have the current files. ` +
        'Nothing was changed. See "Removing paxosd by hand" in docs/reference/cluster-commands.md',
    );
  }
  const { shell, values } = primary;
  await requireSameMembers(name, shell, nodes);
  const others = nodes.filter((node) => node !== primary);
  const service = replacedUnitIn((await shell.read(pathsFor(name).override)) ?? '');
  if (service !== undefined && (await readUnit(shell, service))['LoadState'] === 'not-found') {
    refuseIfAny(`undo ${name}`, [
      `${shell.host}: ${service} no longer exists. Install it again, or move the program first.`,
    ]);
  }
  refuseIfAny(`undo ${name}`, (await Promise.all(nodes.map(mountObstacles))).flat());
  const dependents: Record<string, string[]> = {};
  for (const node of nodes) {
    dependents[node.shell.host] = await runningDependents(name, node.shell);
  }
  return {
    replicas: others.map((node) => node.shell.host),
    witnesses: others.filter(({ member }) => member.witness).map((node) => node.shell.host),
    primary: shell.host,
    epoch: kept.epoch,
    directory: (await shell.run(commandLine(['realpath', '-e', kept.directory.path]))).replace(/\n$/, ''),
    boot_id: await shell.run(READ_BOOT_ID),
    service,
    ports: (values.get('front') ?? []).flatMap((front) => /=(\d+)$/.exec(front)?.[1] ?? []).map(Number),
    dependents,
    destination: undoDirectory(name),
  };
}

/** The move of the data directory would fail only after all nodes have stopped. */
async function mountObstacles({ name, shell }: RemoteNode): Promise<string[]> {
  const { data } = pathsFor(name);
  if ((await shell.attempt(`mountpoint --quiet ${data}`)).code !== 0) return [];
  return [
    `${shell.host}: ${data} is a mount point, and cannot be moved. See "Removing paxosd by hand" in docs/reference/cluster-commands.md.`,
  ];
}

/** A node would set aside the files that the service has changed, if the user has started that by hand. */
async function hostRunning(
  service: string | undefined,
  all: readonly MachineShell[],
): Promise<string | undefined> {
  if (service === undefined) return undefined;
  for (const shell of all) {
    if ((await readUnit(shell, service))['ActiveState'] === 'active') return shell.host;
  }
  return undefined;
}

async function requireCurrent(
  name: string,
  removal: Removal,
  all: readonly MachineShell[],
  source: MachineShell,
): Promise<void> {
  const { data, removal: path } = pathsFor(name);
  const nodes = await Promise.all(
    all
      .filter(({ host }) => !removal.witnesses.includes(host))
      .map(async (shell) => ({
        host: shell.host,
        epoch_file: await shell.read(join(replicaDirectory(data), EPOCH_FILE)),
      })),
  );
  // As for the node, the inner state directory takes precedence.
  const [inner, outer] = possibleStatePaths(removal.directory);
  const has_inner = (await source.attempt(commandLine(['test', '-e', inner]))).code === 0;
  const marker = await source.read(markerPath(rolePath(has_inner ? inner : outer)));
  const has_rebooted = (await source.run(READ_BOOT_ID)) !== removal.boot_id;
  const doubt = whyNotCurrent(removal.epoch, { marker, has_rebooted }, nodes);
  if (doubt === undefined) return;
  for (const shell of all) {
    const units = commandLine([`paxosd@${name}`, ...(removal.dependents[shell.host] ?? [])]);
    await shell.change(`systemctl enable paxosd@${name}; systemctl start --no-block -- ${units}`);
  }
  for (const shell of all) await shell.run(`rm -f ${path}`);
  throw new CommandFailure(
    `cannot prove that ${source.host} has the current files: ${doubt}. The cluster was started again. ` +
      'Repeat this command once "paxosd status" shows that it serves',
  );
}

function moveScript(paths: readonly string[], destination: string): string {
  return `install -d -m 700 ${destination}
    for path in ${commandLine(paths)}; do
      if [ -e "$path" ]; then mv --backup=numbered --target-directory ${destination} "$path"; fi
    done
    sync -f /etc /var/lib`;
}

/**
 * Moves the state directories of the replicated directory to the destination. They can be larger than the data,
 * and `mv` would copy one from another volume while the service is down. The contents of such a directory therefore
 * move into a subdirectory, where no later node takes them for its own records or replicates them.
 */
function retireStateScript({ directory, destination }: Removal): string {
  const retired = basename(destination);
  return `volume() { stat --format %d "$1"; findmnt --noheadings --first-only --output TARGET --target "$1"; }
    for state in ${commandLine(possibleStatePaths(directory))}; do
      [ -e "$state" ] || continue
      if [ "$(volume "$state")" = "$(volume ${destination})" ]; then
        mv --backup=numbered --target-directory ${destination} "$state"
      else
        mkdir -p "$state/${retired}"
        find "$state/" -mindepth 1 -maxdepth 1 ! -name '*.undone-*' -exec mv --target-directory "$state/${retired}" {} +
      fi
    done
    sync -f ${commandLine([directory])}`;
}

/** Resolves to sentences on what remains of the cluster. */
async function remainsOf(removal: Removal, source: MachineShell): Promise<string> {
  const { primary, replicas, directory, destination, dependents } = removal;
  const places = [destination];
  for (const state of possibleStatePaths(directory)) {
    const retired = join(state, basename(destination));
    if ((await source.attempt(commandLine(['test', '-e', retired]))).code === 0) places.push(retired);
  }
  const stopped = [...new Set(Object.values(dependents).flat())].join(', ');
  return [
    ...(replicas.length === 0
      ? []
      : [`Do not use the files on ${replicas.join(', ')}, which may be outdated.`]),
    `The nodes' files, including any that they had set aside on ${primary}, are in ${places.join(' and ')}.`,
    ...(stopped === ''
      ? []
      : [`These units depend on a node, and have stopped. Edit and start them: ${stopped}.`]),
  ].join(' ');
}

async function conclude(removal: Removal, source: MachineShell, timeout_ms: number): Promise<void> {
  const { service, ports, primary, directory } = removal;
  const rest = await remainsOf(removal, source);
  if (service === undefined) {
    print(paragraph(`Start the program on ${primary}, with its data in ${directory}. ${rest}`));
    return;
  }
  if (!(await awaitService(source, service, ports, timeout_ms))) {
    throw new CommandFailure(
      `the cluster was removed, but ${service} does not serve on ${primary}. See "journalctl -u ${service}" there. ${rest}`,
    );
  }
  const listeners = listenersIn(await source.run(READ_SOCKETS)).filter(({ port }) => ports.includes(port));
  const clients = listeners.every(({ is_loopback }) => is_loopback)
    ? ', but only on loopback. If you have moved it there for the proxy, revert that edit and restart it. Otherwise point its clients there'
    : '. Point its clients there';
  print(
    paragraph(`${service} runs on ${primary}, and listens on port ${ports.join(', ')}${clients}. ${rest}`),
  );
}

/** Resolves to whether the service has come to listen on all `ports`. */
async function awaitService(
  shell: MachineShell,
  service: string,
  ports: readonly number[],
  timeout_ms: number,
): Promise<boolean> {
  let is_serving = false;
  await waitWhile(async () => {
    const { ActiveState: state = '' } = await readUnit(shell, service);
    const listening = listenersIn(await shell.run(READ_SOCKETS)).map(({ port }) => port);
    is_serving = state === 'active' && ports.every((port) => listening.includes(port));
    const has_stopped = state === 'failed' || state === 'inactive';
    return is_serving || has_stopped
      ? undefined
      : `${service} does not listen on port ${ports.join(', ')} yet.`;
  }, timeout_ms);
  return is_serving;
}

/** Parses the tables /proc/net/tcp and tcp6, in which the state 0A means listening and addresses are little-endian. */
export function listenersIn(tables: string): { readonly port: number; readonly is_loopback: boolean }[] {
  return [...tables.matchAll(/^ *\d+: (\w+):(\w{4}) \S+ 0A /gm)].map(([, address = '', port = '']) => ({
    port: Number.parseInt(port, 16),
    is_loopback: /^((0{16}F{4}0{4})?\w{6}7F|0{24}01000000)$/.test(address),
  }));
}
