/**
 * Generates the commands that replace the service with a cluster. They use `init --bootstrap`, not
 * `--auto-init`: packages often create an empty database on every machine, and a cluster that starts here has
 * this machine's data.
 */
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { pathExists } from '../../common/file-io.js';
import type { Address } from '../../index.js';
import { isWithin } from '../../keep/fs/paths.js';
import { commandLine } from '../terminal/shell.js';
import { stateDirectories } from './data-directory.js';
import { pathsFor } from './files.js';
import { linkOf, localPath, retirementCommand } from './retirement.js';
import { nameOf } from './running-process.js';
import type { Service } from './service.js';
import { dependentsOf, workingDirectoryOf, type Unit } from './unit.js';

export async function nextSteps(
  service: Service,
  keep: string | undefined,
  self: Address | undefined,
): Promise<string> {
  const { name, main, unit } = service;
  const { config, override } = pathsFor(name);
  const { address = 'THIS_MACHINE' } = self ?? {};
  const host = address.includes(':') ? `[${address}]` : address;
  const start = [
    ['systemctl', 'daemon-reload'],
    ['systemctl', 'enable', '--now', `paxosd@${name}`],
    ['sync'],
  ];
  const kill = [
    ['kill', `${main.pid}`],
    ['tail', `--pid=${main.pid}`, '--follow', '/dev/null'],
  ];
  // systemd no longer creates the unit's state directories.
  const state = stateDirectories(unit).filter((path) => pathExists(path) && path !== keep);
  const directories = [...state, ...(keep === undefined ? [] : await directoriesToCreate(keep, service))];
  return [
    ...dependentSteps(service),
    step(
      'Install paxosd, the program and its configuration on each other machine.\n' +
        'Then, on this machine only, create the cluster and replace the running program:',
      [
        ['paxosd', 'init', '--config', config, '--bootstrap'],
        ...(unit === undefined ? kill : retire(unit)),
        ...start,
      ],
    ),
    step('The service is down until a second machine has joined. On each other machine, run:', [
      ...(unit === undefined ? [] : retire(unit)),
      ...(await Promise.all(directories.map(createDirectory))),
      ['install', '-d', dirname(config)],
      ['scp', '-p', `root@${host}:${dirname(config)}/${name}.*`, dirname(config)],
      ['scp', '-rp', `root@${host}:${dirname(override)}`, dirname(dirname(override))],
      ...start,
    ]),
    step('Repeat this until it counts every machine as a reachable voter:', [
      ['paxosd', 'members', '--wait', '--config', config],
    ]),
  ].join('');
}

function step(title: string, commands: readonly (readonly string[])[]): string {
  return `\n${title}\n${commands.map((words) => `  ${commandLine(words)}\n`).join('')}`;
}

/** A drop-in can only add dependencies, so each unit is replaced in full. */
function dependentSteps({ name, unit }: Service): string[] {
  const dependents = dependentsOf(unit);
  if (dependents.length === 0) return [];
  const title =
    `These units depend on ${unit?.id} or an alias of it, and would stop with it. On every machine, replace that name with ` +
    `paxosd@${name}.service, and point them at the proxy. Restart them once it responds:`;
  return [step(title, [['systemctl', 'edit', '--full', ...dependents]])];
}

/**
 * systemd enters the working directory before the node has replicated it. `install` sets the owner only of a
 * path that it is given.
 */
async function directoriesToCreate(keep: string, { launch }: Service): Promise<string[]> {
  const working_directory = await workingDirectoryOf(launch.working_directory, launch.user);
  if (!isWithin(working_directory, keep) || !pathExists(working_directory)) return [keep];
  const below: string[] = [];
  for (let path = working_directory; path.length > keep.length; path = dirname(path)) below.unshift(path);
  return [keep, ...below];
}

function retire({ id, properties }: Unit): string[][] {
  const is_local = properties['FragmentPath'] === localPath(id);
  // A masked unit has no ExecStop, so it is stopped first.
  return [['systemctl', 'stop', id], retirementCommand(id, is_local, linkOf(id))];
}

async function createDirectory(path: string): Promise<string[]> {
  const { uid, gid, mode } = statSync(path);
  const owner = ['-o', await nameOf('passwd', `${uid}`), '-g', await nameOf('group', `${gid}`)];
  return ['install', '-d', ...owner, '-m', (mode & 0o7777).toString(8), path];
}
