/**
 * Generates the drop-in that makes `paxosd@.service` run the program under the conditions that it has now.
 */
import { isWithin } from '../../keep/fs/paths.js';
import { CommandFailure } from '../terminal/failure.js';
import { stateDirectories, writablePaths } from './data-directory.js';
import {
  environmentFile,
  evaluationCommands,
  privilegedPrefix,
  unsetVariables,
  userSetting,
  variablesOf,
} from './environment.js';
import { comment, pathsFor, section, type DerivedFile } from './files.js';
import {
  prefixed,
  preparationOf,
  privilegedCommand,
  reloadCommands,
  shellCommand,
  unitCommand,
} from './preparation.js';
import { redactCommand } from './redaction.js';
import type { Service } from './service.js';
import { SANDBOX_FILTERS, SANDBOX_SWITCHES } from './setting-names.js';
import { copiedSettings } from './unit-settings.js';
import type { Assignment } from './unit-file.js';
import { declaredIn, type Unit, type UnitCommand } from './unit.js';

/** `LimitNOFILE` in the template. */
const TEMPLATE_OPEN_FILES = 65_536;

/** The node notifies systemd with these, and removes them from the program's environment itself. */
const NOTIFICATION_VARIABLE = /^(NOTIFY_SOCKET|WATCHDOG_\w+)$/;

/** Names the unit that the node replaces, for `paxosd setup`. systemd ignores settings that start with X-. */
const REPLACES = 'X-Replaces';

export function replacedUnitIn(override: string): string | undefined {
  return new RegExp(`^${REPLACES}=(.+)$`, 'm').exec(override)?.[1];
}

/** Returns the override, and the file with the program's variables if it has any. */
export function unitFiles(service: Service, keep: string | undefined): DerivedFile[] {
  const paths = pathsFor(service.name);
  const override = overrideFile(service, keep);
  const variables = variablesOf(service);
  if (variables.size === 0) return [override];
  const names = comment(
    `The values are in the file, but are not printed: ${[...variables.keys()].join(', ')}.`,
  );
  return [
    override,
    { path: paths.variables, mode: 0o600, text: environmentFile(variables), shown: `${names}\n` },
  ];
}

export function overrideFile(service: Service, keep: string | undefined): DerivedFile {
  const prefix = privilegedPrefix(service, keep);
  const complete = (command: UnitCommand): string => privilegedCommand(prefixed(prefix, command));
  const redacted = ({ words }: UnitCommand): string =>
    `+${[...prefix, redactCommand(words, service.main)].join(' ')}`;
  return {
    path: pathsFor(service.name).override,
    mode: 0o644,
    text:
      overrideText(service, keep, complete) +
      reloadSection(service, (all) => unitCommand(reloadCommand(service, all))),
    shown:
      overrideText(service, keep, redacted) +
      reloadSection(service, (all) =>
        all.map(({ words }) => redactCommand(words, service.main)).join(' && '),
      ),
  };
}

function reloadSection(service: Service, format: (commands: readonly UnitCommand[]) => string): string {
  const commands = reloadCommands(service);
  if (commands.length === 0) return '';
  return section(
    `From ${service.unit?.id}. "paxosd exec" runs it on the primary, and does nothing on a replica.`,
    `ExecReload=${format(commands)}`,
  );
}

/** systemd must not expand the variables, because its `MAINPID` is the node and it lacks those of the program. */
function reloadCommand({ name }: Service, commands: readonly UnitCommand[]): UnitCommand {
  const exec = ['paxosd', 'exec', '--data-dir', pathsFor(name).data, '--if-primary', '--'];
  const words = [...exec, ...shellCommand(commands)];
  return { words, ignores_failure: false, expands_variables: false, is_privileged: false };
}

function overrideText(
  service: Service,
  keep: string | undefined,
  formatCommand: (command: UnitCommand) => string,
): string {
  const { name, main, unit, launch } = service;
  const { config, key } = pathsFor(name);
  const mounts = keep === undefined ? [] : [setting('RequiresMountsFor', quoted(keep))];
  const copied = copiedSettings(unit, keep);
  const has_higher_limit = main.max_open_files > TEMPLATE_OPEN_FILES;
  return [
    '[Unit]\n',
    section('The service that the node replaces.', ...(unit === undefined ? [] : [`${REPLACES}=${unit.id}`])),
    section('The replicated directory must be mounted first.', ...mounts),
    section(`Copied from ${unit?.id}.`, ...copied.unit.map(lineOf)),
    '\n[Service]\n',
    section(
      `The user and the working directory of ${launch.source}.`,
      setting('User', userSetting(service)),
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
      `The privileged commands of ${unit?.id}. They now run on every machine, before the node starts.`,
      ...preparationOf(service).before_node.map((command) => `ExecStartPre=${formatCommand(command)}`),
    ),
    // This comes second, because a privileged command may write an EnvironmentFile.
    section(
      `Evaluates the variables of ${launch.source} for "run-environment". Only the program and its commands get them.`,
      ...evaluationCommands(service, keep).map(evaluationSetting),
    ),
    section(`Copied from ${unit?.id}.`, ...copied.service.map(lineOf)),
    section(
      `As in ${launch.source}.`,
      setting('UMask', launch.umask),
      ...(has_higher_limit ? [`LimitNOFILE=${main.max_open_files}`] : []),
    ),
    section(`The variables that systemd sets, as for ${launch.source}.`, ...environmentSettings(service)),
    section(
      'The replicated directory, and any paths that the unit declares as writable.',
      ...writeAccess(unit, keep),
    ),
    section(
      'The program now runs without these restrictions of paxosd@.service. Delete a line to enable one.',
      ...relaxedSandbox(unit),
    ),
    section(`The filters of ${unit?.id}, each followed by what the node needs.`, ...widenedFilters(unit)),
  ].join('');
}

function evaluationSetting(words: readonly string[]): string {
  const command = { words, ignores_failure: false, expands_variables: false, is_privileged: true };
  return `ExecStartPre=${privilegedCommand(command).replaceAll(/ (?="?--property=)/g, ' \\\n  ')}`;
}

function environmentSettings(service: Service): string[] {
  const unset = unsetVariables(service).filter((name) => !NOTIFICATION_VARIABLE.test(name));
  // Otherwise this variable would lead the program to the node's data directory.
  const state = stateDirectories(service.unit).join(':');
  return [
    ...unset.map((name) => setting('UnsetEnvironment', quoted(name))),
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

function relaxedSandbox(unit: Unit | undefined): string[] {
  const properties = unit?.properties ?? {};
  const declared = declaredIn(unit);
  const switches = SANDBOX_SWITCHES.filter(
    (name) => properties[name] !== (name === 'ProtectSystem' ? 'strict' : 'yes'),
  );
  const capabilities = declared.includes('CapabilityBoundingSet') ? properties['CapabilityBoundingSet'] : '~';
  return [
    ...switches.map((name) => setting(name, properties[name] ?? 'no')),
    ...Object.keys(SANDBOX_FILTERS)
      .filter((name) => !hasFilter(unit, name))
      .map((name) => `${name}=`),
    ...(capabilities ? [setting('CapabilityBoundingSet', capabilities)] : []),
  ];
}

/**
 * The template's filter could block the program, and the program's could block the node. A later assignment
 * extends an allow list and shortens a deny list, so the result admits both.
 */
function widenedFilters(unit: Unit | undefined): string[] {
  return Object.entries(SANDBOX_FILTERS).flatMap(([name, needed]) => {
    const own = unit?.assignments.filter((one) => one.name === name) ?? [];
    return hasFilter(unit, name) ? [`${name}=`, ...own.map(lineOf), `${name}=${needed}`] : [];
  });
}

function hasFilter(unit: Unit | undefined, name: string): boolean {
  return Boolean(unit?.assignments.findLast((one) => one.name === name)?.value);
}

/** The value comes from a unit file, so it is already escaped. */
function lineOf({ name, value }: Assignment): string {
  return `${name}=${value}`;
}

/** The program chooses the names of its directories, and systemd executes this file as root. */
export function setting(name: string, value: string): string {
  if (/[\p{Cc}\\]/u.test(value)) {
    throw new CommandFailure(
      `cannot derive ${name}: ${JSON.stringify(value)} has a control character, a backslash or a quote. Rename it`,
    );
  }
  return `${name}=${value.replaceAll('%', '%%')}`;
}

export function quoted(word: string): string {
  return /[\s"']/.test(word) ? JSON.stringify(word) : word;
}
