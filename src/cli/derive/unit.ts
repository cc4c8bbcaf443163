/** Reads a service from systemd, which has already merged its drop-ins and expanded its specifiers. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describeError } from '../../common/errors.js';
import { readWholeText } from '../../common/file-io.js';
import { printable } from '../../common/logging.js';
import { splitWords } from '../../process/shell-words.js';
import { CommandFailure } from '../terminal/failure.js';

/** Longer than the 25 s after which a D-Bus call fails with a message of its own. */
const TOOL_TIMEOUT_MS = 30_000;

/** The output of `systemctl show`. A property that occurs several times has one line for each value. */
export type Properties = Readonly<Record<string, string>>;

export interface Unit {
  readonly id: string;
  readonly properties: Properties;
  /** The words of `ExecStart`, in which variables are not expanded. */
  readonly command: readonly string[];
  /** The assignments of `Environment`. */
  readonly environment: readonly string[];
  /** The commands of `ExecStartPre`; undefined if systemd is too old to report their prefixes. */
  readonly start_pre: readonly UnitCommand[] | undefined;
  /** The settings in the unit's files, in order. Only the specifiers for the unit's name are expanded. */
  readonly assignments: readonly Assignment[];
}

export interface Assignment {
  readonly name: string;
  readonly value: string;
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
  const properties: Record<string, string> = {};
  const text = await askSystemd(name, 'systemctl', 'show', '--', name);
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
  const command = start === undefined ? [] : [start[0], ...start[1].slice(1)];
  const environment = await exactProperty<string[]>(id, 'Environment');
  const files = await askSystemd(id, 'systemctl', 'cat', '--', id);
  const start_pre = await startPreCommands(id).catch(() => undefined);
  return { id, properties, command, environment, start_pre, assignments: assignmentsIn(files, id) };
}

async function startPreCommands(id: string): Promise<UnitCommand[]> {
  const commands = await exactProperty<[path: string, argv: string[], flags: string[]][]>(
    id,
    'ExecStartPreEx',
  );
  return commands.map(([path, argv, flags]) => ({
    words: [path, ...argv.slice(1)],
    ignores_failure: flags.includes('ignore-failure'),
    expands_variables: !flags.includes('no-env-expand'),
    is_privileged: flags.includes('privileged') || flags.includes('no-setuid'),
  }));
}

/** `systemctl show` does not preserve the boundaries between a command's words, and D-Bus does. */
async function exactProperty<T>(id: string, name: string): Promise<T> {
  const label = id.replaceAll(/^\d|[^A-Za-z\d]/g, (character) => `_${character.charCodeAt(0).toString(16)}`);
  const object = ['org.freedesktop.systemd1', `/org/freedesktop/systemd1/unit/${label}`];
  const property = [...object, 'org.freedesktop.systemd1.Service', name];
  const text = await askSystemd(id, 'busctl', '--json=short', 'get-property', ...property);
  return (JSON.parse(text) as { data: T }).data;
}

/** Parses the files of the unit `id`. A continuation line is part of a value, which may be a secret. */
export function assignmentsIn(text: string, id: string): Assignment[] {
  const lines = text.replaceAll(/^\s*[#;].*\n/gm, '').replaceAll(/\\\r?\n/g, ' ');
  return [...lines.matchAll(/^\s*(\w+)[ \t]*=(.*)$/gm)].map(([, name = '', value = '']) => ({
    name,
    value: expandNameSpecifiers(value.trim(), id),
  }));
}

function expandNameSpecifiers(value: string, id: string): string {
  const full_name = id.replace(/\.service$/, '');
  const [prefix = '', instance = ''] = full_name.split('@');
  const unescaped = instance
    .replaceAll('-', '/')
    .replaceAll(/\\x([\da-f]{2})/g, (_, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)));
  const values: Record<string, string> = { n: id, N: full_name, p: prefix, i: instance, I: unescaped };
  return value.replaceAll(/%(.)/g, (specifier, letter: string) => values[letter] ?? specifier);
}

/** Returns the system service in whose cgroup the process runs, if any. */
export async function enclosingUnit(pid: number): Promise<string | undefined> {
  const cgroups = await readWholeText(`/proc/${pid}/cgroup`);
  return /^(?:0:|\d+:name=systemd):(?:\/[^/\n]+\.slice)*\/([^/\n]+\.service)$/m.exec(cgroups)?.[1];
}
