import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';
import { basename, delimiter, join, resolve } from 'node:path';
import { describeError } from '../common/errors.js';
import { isPathError } from '../common/path-errors.js';
import type { Address } from '../core/types/address.js';
import { printable } from '../common/logging.js';
import { registerCommand } from '../common/command-arguments.js';
import { changedByShell, joinWords, shellSign, splitWords, withShell } from './shell-words.js';

export interface CommandOptions {
  /** The command in shell syntax. */
  readonly command: string;
  /**
   * The flag to name in messages, by default `--app`. It ends with `=` if the command follows directly, as in
   * `--call pay=`.
   */
  readonly flag?: string;
  /**
   * Bundled programs such as `kvapp`, by name, with the arguments that run them. They are used if PATH has no
   * such program, as in a checkout.
   */
  readonly ownCommands: Readonly<Record<string, readonly string[]>>;
  /** The application versions of `ownCommands`. */
  readonly ownVersions?: Readonly<Record<string, string>>;
  /** The directory to which relative paths refer, if it is not this process's working directory. */
  readonly cwd?: string | undefined;
  /** The environment that the child inherits. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** A command that can run without a shell, or an error message with a remedy. */
export type CheckedCommand =
  | {
      readonly ok: true;
      readonly file: string;
      readonly args: readonly string[];
      /** A warning that the application may receive an argument differently than intended. */
      readonly note?: string;
    }
  /** `is_missing`: the command is well-formed, but this machine cannot execute its program. */
  | { readonly ok: false; readonly text: string; readonly is_missing?: true };

/**
 * Splits a command as a shell would and locates its program, without running it (spec.md, "Applications"). It
 * runs when the node starts, to fail early, and before each start of the application. Its messages reach the
 * log, so they quote no argument, which may be a password.
 */
export async function checkCommand(options: CommandOptions): Promise<CheckedCommand> {
  const { command, flag = '--app' } = options;
  const about = flag.replace(/=$/, '');
  const typed = flag === about ? `${flag} ` : flag;
  const refusal = (text: string): CheckedCommand => ({ ok: false, text: `${about}: ${text}` });
  const words = splitCommand(command);
  if (typeof words === 'string') return refusal(words);
  registerCommand(command, words);
  const [program = '', ...args] = words;
  if (program === '') {
    return refusal(
      `the command is empty; give a program, such as ${typed}${flag === '--app' ? 'kvapp' : '"python3 notes.py 8000"'}`,
    );
  }
  const found = await findProgram(program, options);
  const variable = /^\w+=/.exec(program)?.[0];
  if (variable !== undefined && typeof found === 'string') {
    return refusal(`the command is not run by a shell, so ${variable} sets no variable; put "env" before it`);
  }
  const sign = shellSign(command);
  if (sign !== undefined) {
    // A shell would not find a bundled program by its name.
    const is_ours = typeof found !== 'string' && found.length > 1;
    const line = `${joinWords(is_ours ? found : [program])} …`;
    const text = `the command is not run by a shell, so ${printable(sign)} has no effect`;
    const remedy = `${typed}${printable(withShell(line), Infinity)}`;
    return refusal(`${text}; put the rest of the command in place of … and use: ${remedy}`);
  }
  if (typeof found === 'string') return { ok: false, text: `${about}: ${found}`, is_missing: true };
  const [file = '', ...ownArgs] = found;
  const changed = changedByShell(command);
  const note =
    `${about}: the command is not run by a shell: ` +
    `the ${flag === '--app' ? 'application' : 'program'} receives argument ${changed} literally`;
  return { ok: true, file, args: [...ownArgs, ...args], ...(changed !== undefined && { note }) };
}

/** Returns the absolute path of a program with its leading arguments, or an error message. */
export async function findProgram(
  program: string,
  options: CommandOptions,
): Promise<readonly string[] | string> {
  if (program.includes('/')) {
    const file = resolve(options.cwd ?? '', program);
    const fault = await faultOf(file);
    if (fault === undefined) return [file];
    const bundled = basename(file);
    return Object.hasOwn(options.ownCommands, bundled)
      ? `${fault}; to run the bundled application, give only its name, ${bundled}`
      : fault;
  }
  const found = await findOnPath(program, options);
  if (found !== undefined) return [found];
  const own = Object.hasOwn(options.ownCommands, program) ? options.ownCommands[program] : undefined;
  if (own !== undefined) return own;
  const name = printable(program);
  return `no such program "${name}" on PATH; install it, or give its path (./${name})`;
}

/**
 * Defaults for Python: unbuffered output appears immediately and is not lost at exit, and a fixed hash seed
 * gives sets the same order in every run.
 */
const PYTHON_DEFAULTS = { PYTHONUNBUFFERED: '1', PYTHONHASHSEED: '0' };

/** Names the private directory of an application. Each process gets its own, so it is never inherited. */
export const APP_DIR_VARIABLE = 'PAXOSD_APP_DIR';

const own_secrets = new Set(['PAXOSD_KEY_FILE', 'PAXOSD_CLIENT']);

/** Omits further variables from `inheritedEnvironment`. An embedded node must not delete those of its caller. */
export function withholdVariables(names: readonly string[]): void {
  for (const name of names) own_secrets.add(name);
}

/** Returns the part of the node's environment that its children inherit. */
export function inheritedEnvironment(options: CommandOptions): Record<string, string | undefined> {
  // Children must not get the node's credentials. The application connects to its node in plain text.
  const own = Object.entries(options.env).filter(
    ([name]) => !own_secrets.has(name) && !name.startsWith('PAXOSD_S3_') && name !== APP_DIR_VARIABLE,
  );
  return { ...Object.fromEntries(own), PATH: searchPath(options) };
}

/**
 * The environment of an application that is to connect to `listener`, whose line limit is `max_line_bytes`
 * (spec.md, "Applications"). `directory` is its private directory.
 */
export function childEnvironment(
  options: CommandOptions,
  listener: Address,
  max_line_bytes: number,
  directory?: string,
): Record<string, string | undefined> {
  return {
    ...PYTHON_DEFAULTS,
    ...inheritedEnvironment(options),
    PAXOS_ADDR: listener.address,
    PAXOS_PORT: listener.port,
    PAXOS_MAX_LINE_BYTES: String(max_line_bytes),
    ...(directory !== undefined && { [APP_DIR_VARIABLE]: directory }),
  };
}

/** The flags of the reference implementation, which are appended to the application's arguments. */
export function listenerFlags(listener: Address): readonly string[] {
  return [`-paxos_addr=${listener.address}`, `-paxos_port=${listener.port}`];
}

/** Returns the words of a command, or an error message. */
export function splitCommand(command: string): readonly string[] | string {
  if (command.includes('\0')) return 'the command contains a NUL character';
  try {
    return splitWords(command);
  } catch {
    return 'unterminated quote or escape in the command';
  }
}

function searchPath(options: CommandOptions): string {
  return options.env['PATH'] ?? '';
}

async function findOnPath(program: string, options: CommandOptions): Promise<string | undefined> {
  for (const directory of searchPath(options).split(delimiter)) {
    const file = resolve(options.cwd ?? '', join(directory, program));
    if ((await faultOf(file)) === undefined) return file;
  }
  return undefined;
}

/** Returns the reason why `file` cannot be executed, if one is detectable without running it. */
async function faultOf(file: string): Promise<string | undefined> {
  try {
    const found = await stat(file);
    if (!found.isFile()) return `${printable(file)} is not a regular file`;
  } catch (error) {
    if (!isPathError(error)) return `cannot examine ${printable(file)}: ${describeError(error)}`;
    return `no such program ${printable(file)}`;
  }
  try {
    await access(file, constants.X_OK);
    return undefined;
  } catch {
    return `${printable(file)} is not executable; run chmod +x on it, or start the command with its interpreter`;
  }
}
