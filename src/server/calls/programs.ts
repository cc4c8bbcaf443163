import { checkCommand, inheritedEnvironment, splitCommand } from '../../process/app-command.js';
import { readHeaders } from './headers.js';
import { isUrl, readService, type Service } from './service.js';
import { isTargetName, type CallTarget } from './target.js';
import { printable, type Log } from '../../common/logging.js';
import { OptionError, type AgentOptions } from '../common/options.js';

/** A parsed flag value such as `pay=https://pay.example/charges`. */
interface Named {
  readonly name: string;
  readonly command: string;
}

/** Parses `NAME=COMMAND`. Throws an OptionError. */
export function readCall(text: string, flag: string): Named {
  const at = text.indexOf('=');
  const name = text.slice(0, Math.max(at, 0));
  const example = `${flag} pay=https://pay.example/charges or ${flag} mail="sendmail -t -i"`;
  if (at < 0)
    throw new OptionError(
      `${flag}: "${printable(text)}" has no name; expected NAME=COMMAND, such as ${example}`,
    );
  if (!isTargetName(name))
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
): Promise<ReadonlyMap<string, CallTarget>> {
  const programs = new Map<string, CallTarget>();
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

async function programOf({ name, command }: Named, flag: string, log: Log): Promise<CallTarget> {
  const is_once = flag === CALL_ONCE;
  const options = { command, flag: `${flag} ${name}=`, ownCommands: {}, env: process.env };
  const env = inheritedEnvironment(options);
  const words = splitCommand(command);
  if (typeof words !== 'string' && isUrl(words[0] ?? ''))
    return { name, service: await checkService(words, `${flag} ${name}`, log), is_once };
  const checked = await checkCommand(options);
  if (!checked.ok) throw new OptionError(checked.text);
  if (checked.note !== undefined) log('info', 'call-command', checked.note);
  return { name, file: checked.file, args: checked.args, env, is_once };
}

/** Rejects at startup a configuration that would fail on every call. */
async function checkService(words: readonly string[], flag: string, log: Log): Promise<Service> {
  try {
    const service = readService(words);
    const { headers } = service;
    if (headers !== undefined)
      await readHeaders(headers, (text) => log('warn', 'call-command', `${flag}: ${text}`));
    return service;
  } catch (error) {
    throw new OptionError(`${flag}: ${error instanceof Error ? error.message : String(error)}`);
  }
}
