import { describeError } from '../../common/errors.js';
import {
  checkCommand,
  inheritedEnvironment,
  splitCommand,
  type CommandOptions,
} from '../../process/app-command.js';
import { readHeaders } from './headers.js';
import { isUrl, readService, type Service } from './service.js';
import { isTargetName, type CallTarget } from './target.js';
import type { Log } from '../../common/logging.js';
import { OptionError, type AgentOptions } from '../../options/options.js';

/** A parsed flag value such as `pay=https://pay.example/charges`. */
interface Named {
  readonly name: string;
  readonly command: string;
}

/** Parses `NAME=COMMAND`. Throws an OptionError, which reaches the log and so quotes no part that may be a secret. */
export function readCall(text: string, flag: string): Named {
  const at = text.indexOf('=');
  const name = text.slice(0, Math.max(at, 0));
  const example = `${flag} pay=https://pay.example/charges or ${flag} refund=./refund.sh`;
  if (at < 0) {
    throw new OptionError(`${flag}: a target has no name; expected NAME=COMMAND, such as ${example}`);
  }
  if (!isTargetName(name)) {
    throw new OptionError(
      `${flag}: the text before "=" is not a valid name; use up to 64 ` +
        `letters, digits, dots, hyphens and underscores, such as ${example}`,
    );
  }
  return { name, command: text.slice(at + 1).trim() };
}

export const CALL = '--call';
export const CALL_ONCE = '--call-once';

type CallOptions = Pick<AgentOptions, 'calls' | 'once_calls'>;

/** A target whose program or headers file has not been read yet. `label` begins its error messages. */
type ParsedCall = { readonly name: string; readonly label: string; readonly is_once: boolean } & (
  | { readonly service: Service }
  | { readonly command: CommandOptions }
);

/** Parses the targets of `--call` and `--call-once`. Throws an OptionError. */
export function parseCalls({ calls = [], once_calls = [] }: CallOptions): ParsedCall[] {
  const names = new Set<string>();
  return [...calls, ...once_calls].map((text, i) => {
    const is_once = i >= calls.length;
    const flag = is_once ? CALL_ONCE : CALL;
    const { name, command } = readCall(text, flag);
    if (names.has(name)) {
      throw new OptionError(`${flag}: ${name} is defined twice; each name can have only one command`);
    }
    names.add(name);
    const call = { name, label: `${flag} ${name}`, is_once };
    const words = splitCommand(command);
    if (typeof words === 'string' || !isUrl(words[0] ?? '')) {
      return { ...call, command: { command, flag: `${call.label}=`, ownCommands: {}, env: process.env } };
    }
    try {
      return { ...call, service: readService(words) };
    } catch (error) {
      throw callError(call.label, error);
    }
  });
}

/**
 * Resolves the targets before the node joins the cluster. Rejects with an OptionError if every call would
 * fail.
 */
export async function callPrograms(options: CallOptions, log: Log): Promise<ReadonlyMap<string, CallTarget>> {
  const programs = new Map<string, CallTarget>();
  for (const call of parseCalls(options)) programs.set(call.name, await targetOf(call, log));
  return programs;
}

async function targetOf(call: ParsedCall, log: Log): Promise<CallTarget> {
  const { name, label, is_once } = call;
  if ('service' in call) {
    const { service } = call;
    const warn = (text: string): void => log('warn', 'call-command', `${label}: ${text}`);
    if (service.headers !== undefined) {
      await readHeaders(service.headers, warn).catch((error: unknown) => {
        throw callError(label, error);
      });
    }
    return { name, service, is_once };
  }
  const checked = await checkCommand(call.command);
  if (!checked.ok) throw new OptionError(checked.text);
  if (checked.note !== undefined) log('info', 'call-command', checked.note);
  return { name, file: checked.file, args: checked.args, env: inheritedEnvironment(call.command), is_once };
}

function callError(label: string, error: unknown): OptionError {
  return new OptionError(`${label}: ${describeError(error)}`);
}
