/** Reads a service from systemd, which has already merged its drop-ins and expanded its specifiers. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { describeError } from '../../common/errors.js';
import { pathExists, readWholeText } from '../../common/file-io.js';
import { printable } from '../../common/logging.js';
import { findProgram } from '../../process/app-command.js';
import { splitWords } from '../../process/shell-words.js';
import { CommandFailure } from '../terminal/failure.js';
import { isApplied } from './setting-names.js';
import { assignmentsIn, type Assignment } from './unit-file.js';

/** The PATH that systemd gives a service. */
export const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Longer than the 25 s after which a D-Bus call fails with a message of its own. */
const TOOL_TIMEOUT_MS = 30_000;

/** The output of `systemctl show`. A property that occurs several times has one line for each value. */
export type Properties = Readonly<Record<string, string>>;

export interface Unit {
  readonly id: string;
  readonly properties: Properties;
  /** The words of `ExecStart`, in which variables are not expanded. */
  readonly command: readonly string[];
  /** The zeroth argument of that command, and whether it has the prefix `+` or `!`. */
  readonly process_name?: string | undefined;
  readonly is_privileged?: boolean;
  /** The assignments of `Environment`. */
  readonly environment: readonly string[];
  /** The commands of `ExecStartPre`; undefined if systemd is too old to report their prefixes. */
  readonly start_pre: readonly UnitCommand[] | undefined;
  /** The commands of `ExecReload`, likewise. */
  readonly reload?: readonly UnitCommand[] | undefined;
  /** The facts about each result of `environmentFilesOf`. */
  readonly file_facts?: ReadonlyMap<string, FileFacts>;
  /** The settings in the unit's files that systemd applies, in order. */
  readonly assignments: readonly Assignment[];
}

/** One `EnvironmentFile` of a unit. */
export interface FileFacts {
  /** For the unit's user. A missing file counts as readable, and as writable if the user can create it. */
  readonly is_readable: boolean;
  readonly is_writable: boolean;
  /** The variables that it sets now. */
  readonly names: readonly string[];
}

export interface UnitCommand {
  readonly words: readonly string[];
  readonly ignores_failure: boolean;
  readonly expands_variables: boolean;
  /** It has the prefix `+` or `!`. */
  readonly is_privileged: boolean;
}

/** Returns the names of the settings in the unit's files. */
export function declaredIn(unit: Unit | undefined): string[] {
  return [...new Set(unit?.assignments.map(({ name }) => name))];
}

export async function outputOf(program: string, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { timeout: TOOL_TIMEOUT_MS })).stdout;
}

async function askSystemd(unit: string, program: string, ...args: readonly string[]): Promise<string> {
  try {
    return await outputOf(program, ...args);
  } catch (error) {
    const cause = describeError(error).trim().split('\n').at(-1) ?? '';
    throw new CommandFailure(
      `cannot read ${unit} with ${program}: ${printable(cause, Infinity)}. This needs systemd and D-Bus. ` +
        'If systemd does not manage the program, pass its pid',
    );
  }
}

export async function readProperties(name: string): Promise<Properties> {
  return propertiesIn(await askSystemd(name, 'systemctl', 'show', '--', name));
}

/** Parses the output of `systemctl show`. */
export function propertiesIn(text: string): Properties {
  const properties: Record<string, string> = {};
  for (const [, key = '', value = ''] of text.matchAll(/^(\w+)=(.*)$/gm)) {
    properties[key] = key in properties ? `${properties[key]}\n${value}` : value;
  }
  return properties;
}

export function listIn(properties: Properties | undefined, name: string): string[] {
  return splitWords(properties?.[name] ?? '');
}

/** The units that systemd stops together with this one. Most of them cannot start while it is masked. */
export function dependentsOf(unit: Pick<Unit, 'properties'> | undefined): string[] {
  const relations = ['RequiredBy', 'RequisiteOf', 'BoundBy', 'ConsistsOf'];
  return [...new Set(relations.flatMap((name) => listIn(unit?.properties, name)))];
}

/** The files of `EnvironmentFile`, as a unit file names them: an optional one starts with "-". */
export function environmentFilesOf(unit: Pick<Unit, 'properties'> | undefined): string[] {
  const listed = unit?.properties['EnvironmentFiles'] ?? '';
  return [...listed.matchAll(/^(.+) \(ignore_errors=(yes|no)\)$/gm)].map(([, path = '', is_optional]) =>
    is_optional === 'yes' ? `-${path}` : path,
  );
}

export async function readUnit(properties: Properties): Promise<Unit> {
  const id = properties['Id'] ?? '';
  const [start] = await exactProperty<[path: string, argv: string[]][]>(id, 'ExecStart');
  const command = start === undefined ? [] : [await locate(start[0]), ...start[1].slice(1)];
  const [details] = await commandsOf(id, 'ExecStartEx').catch(() => []);
  return {
    id,
    properties,
    command,
    process_name: start?.[1][0],
    is_privileged: details?.is_privileged === true,
    environment: await exactProperty<string[]>(id, 'Environment'),
    start_pre: await startPreCommands(id).catch(() => undefined),
    reload: await commandsOf(id, 'ExecReloadEx').catch(() => undefined),
    assignments: await readAssignments(id),
  };
}

/** Each file starts outside any section, so they are parsed separately. */
async function readAssignments(id: string): Promise<Assignment[]> {
  const fragment = await exactProperty<string>(id, 'FragmentPath', 'Unit');
  const drop_ins = await exactProperty<string[]>(id, 'DropInPaths', 'Unit');
  const texts = await Promise.all(
    [fragment, ...drop_ins].filter((path) => pathExists(path)).map((path) => readWholeText(path)),
  );
  return texts.flatMap((text) => assignmentsIn(text, id)).filter(isApplied);
}

/** systemd finds a program on its own fixed path, whereas the node would search the program's `PATH`. */
async function locate(program: string): Promise<string> {
  if (program.includes('/')) return program;
  const found = await findProgram(program, { command: program, ownCommands: {}, env: { PATH: SYSTEM_PATH } });
  return typeof found === 'string' ? program : (found[0] ?? program);
}

export function startPreCommands(id: string): Promise<UnitCommand[]> {
  return commandsOf(id, 'ExecStartPreEx');
}

async function commandsOf(id: string, property: string): Promise<UnitCommand[]> {
  const commands = await exactProperty<[path: string, argv: string[], flags: string[]][]>(id, property);
  return Promise.all(
    commands.map(async ([path, argv, flags]) => ({
      words: [await locate(path), ...argv.slice(1)],
      ignores_failure: flags.includes('ignore-failure'),
      expands_variables: !flags.includes('no-env-expand'),
      is_privileged: flags.includes('privileged') || flags.includes('no-setuid'),
    })),
  );
}

/** Resolves the value of `WorkingDirectory`, as a unit file or `systemctl show` spells it. */
export async function workingDirectoryOf(value: string, user: string): Promise<string> {
  const path = value.replace(/^[-!]/, '');
  if (path !== '~') return resolve('/', path);
  const entry = await outputOf('getent', 'passwd', user).catch(() => '');
  const home = entry.split(':')[5];
  if (home) return resolve('/', home);
  throw new CommandFailure(`cannot resolve WorkingDirectory=~: the user ${user} has no home directory`);
}

/** `systemctl show` does not preserve the boundaries between a command's words, and D-Bus does. */
async function exactProperty<T>(id: string, name: string, section = 'Service'): Promise<T> {
  const label = id.replaceAll(/^\d|[^A-Za-z\d]/g, (character) => `_${character.charCodeAt(0).toString(16)}`);
  const object = ['org.freedesktop.systemd1', `/org/freedesktop/systemd1/unit/${label}`];
  const property = [...object, `org.freedesktop.systemd1.${section}`, name];
  const text = await askSystemd(id, 'busctl', '--json=short', 'get-property', ...property);
  return (JSON.parse(text) as { data: T }).data;
}

/** Returns the system service in whose cgroup the process runs, if any. */
export async function enclosingUnit(pid: number): Promise<string | undefined> {
  const cgroups = await readWholeText(`/proc/${pid}/cgroup`);
  return /^(?:0:|\d+:name=systemd):(?:\/[^/\n]+\.slice)*\/([^/\n]+\.service)$/m.exec(cgroups)?.[1];
}
