/**
 * Generates the commands that replace the service with a cluster. They use `init --bootstrap`, not `--auto-init`:
 * packages often create an empty database on every machine, and a cluster that starts here has this machine's data.
 */
import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Address } from '../../index.js';
import { commandLine } from '../terminal/shell.js';
import { pathsFor } from './files.js';
import { nameOf } from './running-process.js';
import type { Service } from './service.js';
import type { Unit } from './unit.js';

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
  return [
    step('On this machine, create the cluster and replace the running program:', [
      ['paxosd', 'init', '--config', config, '--bootstrap'],
      ...(unit === undefined ? kill : retire(unit)),
      ...start,
    ]),
    step(
      'When the proxy responds, install paxosd, the program and its configuration on each other machine, and run:',
      [
        ...(unit === undefined ? [] : retire(unit)),
        ...(keep === undefined ? [] : [await createDirectory(keep)]),
        ['install', '-d', dirname(config)],
        ['scp', '-p', `root@${host}:${dirname(config)}/${name}.*`, dirname(config)],
        ['scp', '-rp', `root@${host}:${dirname(override)}`, dirname(dirname(override))],
        ...start,
      ],
    ),
    step('Repeat this until it lists every machine as a voter:', [
      ['paxosd', 'members', '--wait', '--config', config],
    ]),
  ].join('');
}

function step(title: string, commands: readonly (readonly string[])[]): string {
  return `\n${title}\n${commands.map((words) => `  ${commandLine(words)}\n`).join('')}`;
}

/** A dependency or a package upgrade can start a disabled unit. A mask prevents that, but needs the name in /etc. */
function retire({ id, properties }: Unit): string[][] {
  const is_local = properties['FragmentPath'] === `/etc/systemd/system/${id}`;
  // A masked unit has no ExecStop, so it is stopped first.
  return [
    ['systemctl', 'stop', id],
    ['systemctl', is_local ? 'disable' : 'mask', id],
  ];
}

async function createDirectory(path: string): Promise<string[]> {
  const { uid, gid, mode } = statSync(path);
  const owner = ['-o', await nameOf('passwd', `${uid}`), '-g', await nameOf('group', `${gid}`)];
  return ['install', '-d', ...owner, '-m', (mode & 0o7777).toString(8), path];
}
