/** Starts the user's own `ssh`, whose configuration decides on keys, host keys, ports, jump hosts and timeouts. */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { homedir } from 'node:os';
import { resolve } from 'node:path';
import { readWholeText } from '../../../common/file-io.js';
import { filesMatching } from '../../derive/file-facts.js';
import { outputOf } from '../../derive/unit.js';

/** A machine that does not respond must not hold up the command, and with it the locks on the others. */
const DEFAULT_TIMEOUTS = ['ConnectTimeout=15', 'ServerAliveInterval=15'];

/** The limit of OpenSSH. */
const MAX_INCLUDE_DEPTH = 16;

/** Resolves to the output of `ssh -G`. If that fails, so will the login, with a better message. */
function settingsFor(destination: string): Promise<string> {
  return outputOf('ssh', '-G', '--', destination).catch(() => '');
}

function valueIn(settings: string, name: string): string | undefined {
  const value = new RegExp(`^${name} (.*)$`, 'im').exec(settings)?.[1];
  return value === 'none' || value === '0' ? undefined : value;
}

/** Returns the options to add to the user's `settings`, which are the output of `ssh -G`. Pure. */
export function sshOptions(settings: string): string[] {
  const timeouts = DEFAULT_TIMEOUTS.filter((one) => valueIn(settings, one.replace(/=.*/, '')) === undefined);
  const no_command = valueIn(settings, 'RemoteCommand') === undefined ? [] : ['RemoteCommand=none'];
  return ['-T', ...[...timeouts, ...no_command].flatMap((option) => ['-o', option])];
}

/**
 * `ssh` stays in the terminal's process group, so that it can ask for a passphrase. It ignores Ctrl-C, because the
 * command still needs the connection for its report.
 */
export async function startSsh(destination: string, script: string): Promise<ChildProcessWithoutNullStreams> {
  const options = sshOptions(await settingsFor(destination));
  return spawn('sh', [
    '-c',
    'trap "" INT; exec ssh "$@"',
    'sh',
    ...options,
    '--',
    destination,
    `sh -c '${script}'`,
  ]);
}

/** Whether the user's configuration sends `host` to another name. */
export async function isAlias(host: string): Promise<boolean> {
  return (valueIn(await settingsFor(host), 'HostName') ?? host).toLowerCase() !== host.toLowerCase();
}

/** Returns the first name of each `Host` block whose `HostName` is `host`. */
export async function aliasesOf(host: string, directory = `${homedir()}/.ssh`): Promise<string[]> {
  const aliases = new Set<string>();
  let names: readonly string[] = [];
  for (const [keyword, ...values] of await configLines(`${directory}/config`, directory, 0)) {
    if (keyword === 'host' || keyword === 'match') names = keyword === 'host' ? values : [];
    const alias = names.find((name) => /^\w[\w.-]*$/.test(name));
    if (keyword === 'hostname' && values[0] === host && alias !== undefined) aliases.add(alias);
  }
  return [...aliases].filter((alias) => alias !== host);
}

/** Returns the words of each line, with the keyword in lower case, and with included files in their place. */
async function configLines(path: string, directory: string, depth: number): Promise<string[][]> {
  const lines: string[][] = [];
  for (const line of (await readWholeText(path).catch(() => '')).split('\n')) {
    const [keyword = '', ...values] = line.match(/[^\s="]+/g) ?? [];
    lines.push([keyword.toLowerCase(), ...values]);
    if (keyword.toLowerCase() !== 'include' || depth >= MAX_INCLUDE_DEPTH) continue;
    for (const pattern of values.map((value) => resolve(directory, value.replace(/^~/, homedir())))) {
      for (const file of await filesMatching(pattern)) {
        lines.push(...(await configLines(file, directory, depth + 1)));
      }
    }
  }
  return lines;
}
