/**
 * Decides the steps that turn a machine into a node, or why it must stay as it is. The function is pure.
 *
 * - Every refusal precedes the first change.
 * - No step replaces a file, and a step whose result exists is omitted. The plan of an interrupted set-up is
 *   therefore the rest of the original plan.
 * - The configuration is the last file. If it exists, so do the others, and the set-up can continue although
 *   the service from which they were derived has stopped.
 * - A running service is stopped only after the node's checks have passed in its unit.
 * - A replaced service is durably retired before the data directory exists. If the service is back beside
 *   that directory, the user has returned to it, and the node's data is outdated.
 */
import { formatAddress } from '../../index.js';
import { isWithin } from '../../keep/fs/paths.js';
import { pathsFor, type DerivedFile } from '../derive/files.js';
import { retirementCommand } from '../derive/retirement.js';
import { paragraph } from '../terminal/columns.js';
import { CommandFailure } from '../terminal/failure.js';
import { commandLine } from '../terminal/shell.js';
import { homeOf, type Directory, type Installation } from './installation.js';
import type { Machine, OriginalUnit } from './machine.js';

/** `create` makes this machine's data the cluster's, and `join` replaces it with the cluster's. */
export type Purpose = 'create' | 'join';

export type Step =
  | { readonly kind: 'command'; readonly words: readonly string[] }
  | { readonly kind: 'file'; readonly file: DerivedFile }
  | { readonly kind: 'check'; readonly name: string };

const command = (...words: string[]): Step => ({ kind: 'command', words });

export function describeStep(step: Step): string {
  if (step.kind === 'check') {
    return `run the node's checks as its user, in the sandbox of paxosd@${step.name}`;
  }
  return step.kind === 'command' ? commandLine(step.words) : `create ${step.file.path}`;
}

export function planOf(purpose: Purpose, installation: Installation, machine: Machine): Step[] {
  const obstacles = [
    ...machine.obstacles,
    ...fileObstacles(installation, machine),
    ...ownerObstacles(installation, machine),
    ...serviceObstacles(installation, machine),
    ...(machine.data_directory === 'initialized' ? [] : clusterObstacles(purpose, machine)),
  ];
  const { name } = installation;
  if (obstacles.length > 0) {
    const list = obstacles.map((text) => paragraph(text, '- ')).join('');
    throw new CommandFailure(`cannot set up ${name}. Nothing was changed.\n${list.trimEnd()}`);
  }
  const { config } = pathsFor(name);
  const is_new = machine.data_directory === 'empty';
  const files = installation.files
    .filter(({ path }) => !machine.files.has(path))
    .toSorted((a, b) => Number(a.path === config) - Number(b.path === config));
  const unit = `paxosd@${name}`;
  return [
    ...(is_new ? userSteps(installation, machine) : []),
    ...files.map((file): Step => ({ kind: 'file', file })),
    ...(is_new ? backupKeySteps(installation, machine) : []),
    ...retirementSteps(name, machine.original),
    // An interrupted attempt may have retired the service, but not yet durably.
    ...(is_new && machine.original ? [syncStep([])] : []),
    ...(is_new && purpose === 'create' ? [command('paxosd', 'init', '--config', config, '--bootstrap')] : []),
    ...(machine.is_enabled ? [] : [command('systemctl', 'enable', unit)]),
    command('systemctl', 'daemon-reload'),
    syncStep(is_new ? installation.directories : []),
    command('systemctl', 'start', '--no-block', unit),
  ];
}

/** Root creates the file, and the node reads it. One that the user has copied keeps its owner. */
function backupKeySteps({ backup_key, user }: Installation, { files }: Machine): Step[] {
  return backup_key === undefined || files.has(backup_key.path)
    ? []
    : [command('chown', user, backup_key.path)];
}

/** A plain `sync` would wait for every file system, while the service is stopped. */
function syncStep(directories: readonly Directory[]): Step {
  const outermost = directories
    .map(({ path }) => path)
    .filter((path, _, all) => !all.some((other) => other !== path && isWithin(path, other)));
  return command('sync', '-f', '/etc', '/var/lib', ...outermost);
}

/** Whether the node has the user and the directory of `paxosd@.service`, which no package creates. */
function hasTemplateDefaults({ name, user, working_directory, replaces }: Installation): boolean {
  return replaces === undefined && user === name && working_directory === homeOf(name);
}

/** An empty replicated directory, such as a new mount point, gets its owner as if it were missing. */
function directoriesToInstall({ directories }: Installation, machine: Machine): Directory[] {
  const { owners, keep, is_keep_empty } = machine;
  return directories.filter(
    ({ path, user }) => !owners.has(path) || (path === keep && is_keep_empty && owners.get(path) !== user),
  );
}

function userSteps(installation: Installation, machine: Machine): Step[] {
  const { users, owners } = machine;
  const { user, working_directory: home } = installation;
  const created = directoriesToInstall(installation, machine).map(directoryStep);
  if (!hasTemplateDefaults(installation)) return created;
  return [
    ...(users.has(user) ? [] : [command('useradd', '--system', '--user-group', '--home-dir', home, user)]),
    ...created,
    // With the slash, chown also enters a home that is a symbolic link.
    ...(owners.has(home) ? [command('chown', '-R', `${user}:`, `${home}/`)] : []),
  ];
}

function directoryStep({ path, user, group, mode }: Directory): Step {
  return command('install', '-d', '-o', user, '-g', group ?? user, '-m', mode.toString(8), path);
}

function retirementSteps(name: string, original: OriginalUnit | undefined): Step[] {
  if (original === undefined) return [];
  const { id, is_running, is_local, link, is_retired } = original;
  const check: Step = { kind: 'check', name };
  return [
    // A masked unit has no ExecStop, so it is stopped first.
    ...(is_running ? [check, command('systemctl', 'stop', id)] : []),
    ...(is_retired ? [] : [command(...retirementCommand(id, is_local, link))]),
  ];
}

function fileObstacles({ name, files }: Installation, machine: Machine): string[] {
  const { config, key, data } = pathsFor(name);
  const paths = files.map(({ path }) => path);
  const different = files
    .filter(({ path, text }) => settingsIn(machine.files.get(path) ?? text) !== settingsIn(text))
    .map(({ path }) => path);
  if (machine.data_directory !== 'initialized') {
    const obstacles = different.map(
      (path) => `${path} exists with other contents. If no node needs it, move it away.`,
    );
    if (machine.data_directory === 'empty') return obstacles;
    return [...obstacles, `${data} has files, but is not the data directory of a node. Move them away.`];
  }
  // With the files of a new cluster, the members of an earlier one would start again and serve outdated data.
  const missing = paths.filter((path) => [config, key].includes(path) && !machine.files.has(path));
  const findings = [
    ...different.map((path) => `${path} exists with other contents`),
    ...missing.map((path) => `${path} is missing`),
  ];
  if (findings.length === 0) return [];
  return [
    `${data} belongs to an earlier node, and ${findings.join(', and ')}. If that node is a member of this ` +
      `cluster, correct its files by hand. If its cluster is no longer in use, run "systemctl disable --now paxosd@${name}", ` +
      `and move ${data} away together with those files. Otherwise choose another name.`,
  ];
}

/** The comments of a derived file name a pid, which may change before the set-up is repeated. */
function settingsIn(text: string): string {
  return text.replaceAll(/^#.*\n/gm, '');
}

function ownerObstacles(installation: Installation, machine: Machine): string[] {
  const { user, working_directory: home, directories } = installation;
  const { users, owners, keep, data_directory } = machine;
  if (data_directory === 'initialized') return [];
  const has_defaults = hasTemplateDefaults(installation);
  const needed = [user, ...directoriesToInstall(installation, machine).map((one) => one.user)];
  const obstacles = [...new Set(needed)]
    .filter((one) => !users.has(one) && !(has_defaults && one === user))
    .map((one) => `The user ${one} does not exist. Install the program's package, or create the user.`);
  if (has_defaults && !users.has(user) && machine.has_group) {
    obstacles.push(
      `The group ${user} exists without such a user, and its members could read the data. Choose another name, or run ` +
        `"useradd --system --gid ${user} --home-dir ${home} ${user}".`,
    );
  }
  const wanted = directories.find(({ path }) => path === keep);
  if (wanted === undefined || (has_defaults && isWithin(wanted.path, home))) return obstacles;
  const owner = owners.get(wanted.path) ?? wanted.user;
  if (user === 'root' || owner === wanted.user || machine.is_keep_empty) return obstacles;
  const create = users.has(wanted.user) ? '' : `useradd --system --user-group ${wanted.user} && `;
  const chown = commandLine(['chown', '-R', `${wanted.user}:`, wanted.path]);
  return [
    ...obstacles,
    `${wanted.path} belongs to ${owner}, but the node needs it as ${wanted.user}. If no other program uses it, ` +
      `run "${create}${chown}".`,
  ];
}

function serviceObstacles({ name }: Installation, { original, data_directory }: Machine): string[] {
  if (original === undefined) return [];
  const { id, is_running, is_local, is_retired, dependents, starters } = original;
  if (data_directory === 'initialized') {
    if (is_retired && !is_running) return [];
    return [
      `${id} was put back into use after paxosd@${name} had replaced it, so its files may be newer than the ` +
        'cluster\'s. See "Removing paxosd by hand" in docs/reference/cluster-commands.md.',
    ];
  }
  const replaceIn = (units: readonly string[]): string =>
    `Replace that name with paxosd@${name}.service in "${commandLine(['systemctl', 'edit', '--full', ...units])}"`;
  const obstacles: string[] = [];
  if (dependents.length > 0) {
    obstacles.push(
      `These units depend on ${id}, and would stop with it: ${dependents.join(', ')}. ${replaceIn(dependents)}.`,
    );
  }
  if (is_local && starters.length > 0) {
    obstacles.push(
      `${id} is in /etc, so it cannot be masked, and these units would start it again: ${starters.join(', ')}. ` +
        `${replaceIn(starters)}, or remove those units.`,
    );
  }
  return obstacles;
}

function clusterObstacles(purpose: Purpose, { peers, running_peers }: Machine): string[] {
  const [running] = running_peers;
  if (purpose === 'create') {
    if (running === undefined) return [];
    return [
      `A node already runs at ${formatAddress(running)}, so this would create a second cluster. To add this ` +
        'machine to that one, use --export there and --import here.',
    ];
  }
  if (running !== undefined) return [];
  return [
    `No node responds over TCP at ${peers.map(formatAddress).join(' or ') || 'another address of "join"'}. Start ` +
      "the first machine's node, and open the node port between all machines, for TCP and UDP in both directions.",
  ];
}
