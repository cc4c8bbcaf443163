/**
 * Generates the drop-in that makes `paxosd@.service` run the program under the conditions that it has now.
 */
import { isWithin } from '../../keep/fs/paths.js';
import { CommandFailure } from '../terminal/failure.js';
import { stateDirectories, writablePaths } from './data-directory.js';
import { variablesOf } from './environment.js';
import { pathsFor, section } from './files.js';
import type { Service } from './service.js';
import { environmentFilesOf, type Properties, type Unit } from './unit.js';

/** `LimitNOFILE` in the template. */
const TEMPLATE_OPEN_FILES = 65_536;

/** The restrictions that the template enables, and that `no` disables. */
export const SANDBOX_SWITCHES = [
  'NoNewPrivileges',
  'LockPersonality',
  'PrivateDevices',
  'PrivateTmp',
  'PrivateUsers',
  'ProtectClock',
  'ProtectControlGroups',
  'ProtectHome',
  'ProtectHostname',
  'ProtectKernelLogs',
  'ProtectKernelModules',
  'ProtectKernelTunables',
  'ProtectSystem',
  'RemoveIPC',
  'RestrictNamespaces',
  'RestrictRealtime',
  'RestrictSUIDSGID',
];

/**
 * The template's filters. The program's own could block the node, so a unit that has one gets the template's.
 */
export const SANDBOX_FILTERS = ['RestrictAddressFamilies', 'SystemCallArchitectures', 'SystemCallFilter'];

const COPIED = [
  'SupplementaryGroups',
  'AmbientCapabilities',
  'RuntimeDirectory',
  'RuntimeDirectoryMode',
  'LogsDirectory',
  'LogsDirectoryMode',
  'CacheDirectory',
  'CacheDirectoryMode',
  'ConfigurationDirectory',
  'ConfigurationDirectoryMode',
];

/** Settings that the generated files express, or whose job the node takes over. */
const TRANSLATED = [
  'Description',
  'Documentation',
  'WantedBy',
  'Alias',
  'Type',
  'ExecStart',
  'PIDFile',
  'Restart',
  'RestartSec',
  'User',
  'Group',
  'UMask',
  'WorkingDirectory',
  'Environment',
  'EnvironmentFile',
  'LimitNOFILE',
  'StateDirectory',
  'ReadWritePaths',
  'ReadWriteDirectories',
  'CapabilityBoundingSet',
];

/** Returns the names of the unit's settings that the drop-in does not reproduce. */
export function omittedSettings({ declared }: Unit): string[] {
  const handled = new Set([...SANDBOX_SWITCHES, ...COPIED, ...TRANSLATED]);
  return declared.filter((name) => !handled.has(name));
}

export function overrideFile(service: Service, keep: string | undefined): string {
  const { name, main, unit, launch } = service;
  const { config, key } = pathsFor(name);
  const mounts = keep === undefined ? [] : [setting('RequiresMountsFor', quoted(keep))];
  const copied = COPIED.filter((one) => unit?.declared.includes(one));
  const has_higher_limit = main.max_open_files > TEMPLATE_OPEN_FILES;
  return [
    '[Unit]\n',
    section('The replicated directory must be mounted first.', ...mounts),
    '\n[Service]\n',
    section(
      `The user and the working directory of ${launch.source}.`,
      setting('User', launch.user),
      ...(launch.group === '' ? [] : [setting('Group', launch.group)]),
      setting('WorkingDirectory', launch.working_directory),
    ),
    section(
      'Root creates and copies these private files, and the node reads them.',
      'ExecStartPre=',
      setting('ExecStartPre', `+chown ${quoted(launch.user)} ${key}`),
      setting('ExecStartPre', `+chgrp ${quoted(main.group)} ${config}`),
    ),
    section(
      `As in process ${main.pid}.`,
      setting('UMask', main.umask),
      ...(has_higher_limit ? [`LimitNOFILE=${main.max_open_files}`] : []),
    ),
    section(`The environment of ${launch.source}.`, ...environmentSettings(service)),
    section(`Copied from ${unit?.id}.`, ...copied.map((one) => setting(one, unit?.properties[one] ?? ''))),
    section(
      'The replicated directory, and any paths that the unit declares as writable.',
      ...writeAccess(unit, keep),
    ),
    section(
      'The program now runs without these restrictions of paxosd@.service. Delete a line to enable one.',
      ...relaxedSandbox(unit?.properties ?? {}, unit?.declared ?? []),
    ),
  ].join('');
}

function environmentSettings(service: Service): string[] {
  const { name, unit, launch } = service;
  const own = variablesOf(service).size > 0 ? [pathsFor(name).environment] : [];
  // The environment of a process already includes these files.
  const files = launch.is_from_unit ? environmentFilesOf(unit) : [];
  // Otherwise this variable would lead the program to the node's data directory.
  const state = stateDirectories(unit).join(':');
  return [
    ...[...own, ...files].map((path) => setting('EnvironmentFile', path)),
    state === ''
      ? 'UnsetEnvironment=STATE_DIRECTORY'
      : setting('Environment', quoted(`STATE_DIRECTORY=${state}`)),
  ];
}

function writeAccess(unit: Unit | undefined, keep: string | undefined): string[] {
  // Each path becomes a mount point, and the replicated directory must contain none.
  const others = writablePaths(unit).filter((path) => keep === undefined || !isWithin(path, keep));
  const paths = [...(keep === undefined ? [] : [keep]), ...others.map((path) => `-${path}`)];
  return ['ReadWritePaths=', ...paths.map((path) => setting('ReadWritePaths', quoted(path)))];
}

function relaxedSandbox(properties: Properties, declared: readonly string[]): string[] {
  const switches = SANDBOX_SWITCHES.filter(
    (name) => properties[name] !== (name === 'ProtectSystem' ? 'strict' : 'yes'),
  );
  const capabilities = declared.includes('CapabilityBoundingSet') ? properties['CapabilityBoundingSet'] : '~';
  return [
    ...switches.map((name) => setting(name, properties[name] ?? 'no')),
    ...SANDBOX_FILTERS.filter((name) => !declared.includes(name)).map((name) => `${name}=`),
    ...(capabilities ? [setting('CapabilityBoundingSet', capabilities)] : []),
  ];
}

/** The program chooses the names of its directories, and systemd executes this file as root. */
function setting(name: string, value: string): string {
  if (/[\p{Cc}\\]/u.test(value)) {
    throw new CommandFailure(
      `cannot derive ${name}: ${JSON.stringify(value)} has a control character, a backslash or a quote. Rename it`,
    );
  }
  return `${name}=${value.replaceAll('%', '%%')}`;
}

function quoted(word: string): string {
  return /[\s"']/.test(word) ? JSON.stringify(word) : word;
}
