import { join } from 'node:path';
import { checkCommand, inheritedEnvironment, splitCommand } from '../../process/app-command.js';
import type { CallProgram } from './call-run.js';
import { readHeaders } from './headers.js';
import { isUrl, readService } from './service.js';
import { printable, type Log } from '../../common/logging.js';
import { OptionError, type AgentOptions } from '../common/options.js';
import { packageFolder } from '../common/version.js';

/** A parsed flag value such as `pay=https://pay.example/charges`. */
interface Named {
  readonly name: string;
  readonly command: string;
}

/** Restricted because names appear in metrics and log lines. */
const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

/** Parses `NAME=COMMAND`. Throws an OptionError. */
export function readCall(text: string, flag: string): Named {
  const at = text.indexOf('=');
  const name = text.slice(0, Math.max(at, 0));
  const example = `${flag} pay=https://pay.example/charges or ${flag} mail="sendmail -t -i"`;
  if (at < 0)
    throw new OptionError(
      `${flag}: "${printable(text)}" has no name; expected NAME=COMMAND, such as ${example}`,
    );
  if (!NAME.test(name))
    throw new OptionError(
      `${flag}: "${printable(name)}" is not a valid name; use up to 64 ` +
        `letters, digits, dots, hyphens and underscores, such as ${example}`,
    );
  return { name, command: text.slice(at + 1).trim() };
}

export const CALL = '--call';
export const CALL_ONCE = '--call-once';

/**
 * Validates and resolves the targets of `--call` and `--call-once`. Rejects with an OptionError before the
 * node joins the cluster.
 */
export async function callPrograms(
  { calls = [], once_calls = [] }: Pick<AgentOptions, 'calls' | 'once_calls'>,
  log: Log,
): Promise<ReadonlyMap<string, CallProgram>> {
  const programs = new Map<string, CallProgram>();
  const all = [
    ...calls.map((text) => [text, CALL] as const),
    ...once_calls.map((text) => [text, CALL_ONCE] as const),
  ];
  for (const [text, flag] of all) {
    const named = readCall(text, flag);
    if (programs.has(named.name))
      throw new OptionError(`${flag}: ${named.name} is defined twice; each name can have only one command`);
    programs.set(named.name, await programOf(named, flag, log));
  }
  return programs;
}

async function programOf({ name, command }: Named, flag: string, log: Log): Promise<CallProgram> {
  const is_once = flag === CALL_ONCE;
  const options = { command, flag: `${flag} ${name}=`, ownCommands: {}, env: process.env };
  const env = inheritedEnvironment(options);
  const words = splitCommand(command);
  if (typeof words !== 'string' && isUrl(words[0] ?? '')) {
    await checkService(words, `${flag} ${name}`, log);
    const script = join(packageFolder(), 'dist', 'src', 'cli', 'post.js');
    return { name, file: process.execPath, args: [script, ...words], env, is_post: true, is_once };
  }
  const checked = await checkCommand(options);
  if (!checked.ok) throw new OptionError(checked.text);
  if (checked.note !== undefined) log('info', 'call-command', checked.note);
  return { name, file: checked.file, args: checked.args, env, is_post: false, is_once };
}

/** Rejects at startup a configuration that would fail on every call. */
async function checkService(words: readonly string[], flag: string, log: Log): Promise<void> {
  try {
    const { headers } = readService(words);
    if (headers !== undefined)
      await readHeaders(headers, (text) => log('warn', 'call-command', `${flag}: ${text}`));
  } catch (error) {
    throw new OptionError(`${flag}: ${error instanceof Error ? error.message : String(error)}`);
  }
}
