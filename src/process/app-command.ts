import { constants } from 'node:fs';
import { access, stat } from 'node:fs/promises';
import { delimiter, join, resolve } from 'node:path';
import type { Address } from '../core/types/address.js';
import { printable } from '../common/logging.js';
import { changedByShell, joinWords, shellSign, splitWords, withShell } from './shell-words.js';

export interface CommandOptions {
  /** The command, as it would be written in a shell. */
  readonly command: string;
  /** By which flag it was given, if not by `--app`; `--call pay=` if the command follows at once. */
  readonly flag?: string;
  /**
   * Programs that come with paxosd, for `--app kvapp`: name → the words that run it, such as
   * `[process.execPath, '/…/kvapp.js']`. Used when PATH holds no program of that name, as in a checkout.
   */
  readonly ownCommands: Readonly<Record<string, readonly string[]>>;
  /** The versions of their rules, by the same names. */
  readonly ownVersions?: Readonly<Record<string, string>>;
  /** The folder that holds the launchers of paxosd's programs, if there is one; the last on the child's PATH. */
  readonly binFolder?: string | undefined;
  /** The environment that the child inherits. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** A command ready to be run without a shell, or what is wrong with it and what to do. */
export type CheckedCommand =
  | {
      readonly ok: true;
      readonly file: string;
      readonly args: readonly string[];
      /** What the application may get otherwise than it was meant. */
      readonly note?: string;
    }
  | { readonly ok: false; readonly text: string };

/**
 * Splits an `--app` command as a shell would and finds its program, without running it (spec.md, "Applications").
 * The same check serves for a clear refusal when a node starts and before each start of the application.
 */
export async function checkCommand(options: CommandOptions): Promise<CheckedCommand> {
  const { command, flag = '--app' } = options;
  const about = flag.replace(/=$/, '');
  const typed = flag === about ? `${flag} ` : flag;
  const refusal = (text: string): CheckedCommand => ({ ok: false, text: `${about}: ${text}` });
  const words = splitCommand(command);
  if (typeof words === 'string') return refusal(words);
  const [program = '', ...args] = words;
  if (program === '')
    return refusal(
      `the command is empty; give a program, such as ${typed}${flag === '--app' ? 'kvapp' : '"python3 notes.py 8000"'}`,
    );
  const found = await findProgram(program, options);
  const sign = shellSign(command);
  if (sign !== undefined) {
    // Programs of ours have a name here only.
    const isOurs = typeof found !== 'string' && found.length > 1;
    const line = isOurs ? command.replace(program, () => joinWords(found)) : command;
    const text = `no shell runs the command, so ${printable(sign)} would do nothing; have one run it:`;
    return refusal(`${text} ${typed}${printable(withShell(line.trim()), Infinity)}`);
  }
  if (typeof found === 'string') return refusal(found);
  const [file = '', ...ownArgs] = found;
  const changed = changedByShell(command);
  const note = `${about}: no shell runs the command: the ${flag === '--app' ? 'application' : 'program'} gets ${printable(changed ?? '')} as it is written`;
  return { ok: true, file, args: [...ownArgs, ...args], ...(changed !== undefined && { note }) };
}

/** Where a program is and what it is to be called with, or what is wrong with it. */
export async function findProgram(
  program: string,
  options: CommandOptions,
): Promise<readonly string[] | string> {
  if (program.includes('/')) {
    const file = resolve(program);
    return (await faultOf(file)) ?? [file];
  }
  const found = await findOnPath(program, searchPath(options));
  if (found !== undefined) return [found];
  const own = Object.hasOwn(options.ownCommands, program) ? options.ownCommands[program] : undefined;
  if (own !== undefined) return own;
  const name = printable(program);
  return `no such program "${name}" on PATH; install it, or give its path (./${name})`;
}

/**
 * Python as it has to be here, unless the environment says otherwise: what is printed is shown at once, and not lost at
 * the end; and texts are hashed alike in each life, so that a set has one order.
 */
const HELPFUL = { PYTHONUNBUFFERED: '1', PYTHONHASHSEED: '0' };

const OWN_SECRETS: ReadonlySet<string> = new Set(['PAXOSD_KEY_FILE', 'PAXOSD_CLIENT']);

/** The node's environment, as programs get it that it runs. */
export function inheritedEnvironment(options: CommandOptions): Record<string, string | undefined> {
  // The node's own secrets stay with it; and the application speaks plain text with its node.
  const own = Object.entries(options.env).filter(([name]) => !OWN_SECRETS.has(name));
  return { ...Object.fromEntries(own), PATH: searchPath(options) };
}

/** The environment of an application that is to connect to `listener` (spec.md, "Applications"). */
export function childEnvironment(
  options: CommandOptions,
  listener: Address,
): Record<string, string | undefined> {
  return {
    ...HELPFUL,
    ...inheritedEnvironment(options),
    PAXOS_ADDR: listener.address,
    PAXOS_PORT: listener.port,
  };
}

/** What the application's arguments end with: the flags of the reference implementation. */
export function listenerFlags(listener: Address): readonly string[] {
  return [`-paxos_addr=${listener.address}`, `-paxos_port=${listener.port}`];
}

/** The words of a command, or what is wrong with it. */
export function splitCommand(command: string): readonly string[] | string {
  if (command.includes('\0')) return 'the command holds a NUL character';
  try {
    return splitWords(command);
  } catch {
    return `a quote or an escape is not finished in: ${printable(command)}`;
  }
}

function searchPath(options: CommandOptions): string {
  const path = options.env['PATH'] ?? '';
  return [path, options.binFolder ?? ''].filter((part) => part !== '').join(delimiter);
}

async function findOnPath(program: string, path: string): Promise<string | undefined> {
  for (const folder of path.split(delimiter)) {
    const file = resolve(join(folder, program));
    if ((await faultOf(file)) === undefined) return file;
  }
  return undefined;
}

/** Why `file` can't be run, as far as can be told without running it; undefined if nothing speaks against it. */
async function faultOf(file: string): Promise<string | undefined> {
  try {
    const found = await stat(file);
    if (!found.isFile()) return `${printable(file)} is no file that can be run`;
  } catch {
    return `no such program ${printable(file)}`;
  }
  try {
    await access(file, constants.X_OK);
    return undefined;
  } catch {
    return `${printable(file)} may not be executed; allow it with chmod +x, or name its interpreter first`;
  }
}
