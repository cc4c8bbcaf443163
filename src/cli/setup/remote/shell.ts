/**
 * Runs scripts as root on one machine.
 *
 * Invariants:
 *
 * - No script starts after an interruption. One that has started runs to its end.
 * - A script inherits the lock, so a later command cannot start before the last script of this one has ended.
 * - The input of a script is in no process's arguments, because `printf` is built into the shell.
 */
import { CommandFailure } from '../../terminal/failure.js';
import { commandLine } from '../../terminal/shell.js';
import type { Connection, ScriptResult } from './connection.js';

export class MachineShell {
  /** Whether `change` has sent a script. If the connection is lost, nothing else is known about the machine. */
  was_changed = false;

  /** `host` names the machine in messages. */
  constructor(
    readonly host: string,
    private readonly connection: Connection,
    private readonly interruption?: AbortSignal,
  ) {}

  /** Returns a shell that still works after an interruption. Its first script follows the one in progress. */
  uninterrupted(): MachineShell {
    return new MachineShell(this.host, this.connection);
  }

  /** Runs a script, which ends at its first failing command. Rejects only after an interruption or a lost connection. */
  async attempt(script: string, input: string | Buffer = ''): Promise<ScriptResult> {
    this.interruption?.throwIfAborted();
    const encoded = Buffer.from(input).toString('base64');
    const shell = commandLine(['sh', '-ec', script]);
    const result = await this.connection.request(`printf %s '${encoded}' | base64 -d | ${shell}`);
    this.interruption?.throwIfAborted();
    return result;
  }

  /** Resolves to the output of a script that must succeed. */
  async run(script: string, input: string | Buffer = ''): Promise<string> {
    const result = await this.attempt(script, input);
    if (result.code !== 0) throw new CommandFailure(`${this.host}: ${errorIn(result)}`);
    return result.stdout;
  }

  /** As `run`, for a script that changes the machine. */
  async change(script: string, input: string | Buffer = ''): Promise<string> {
    this.interruption?.throwIfAborted();
    this.was_changed = true;
    return this.run(script, input);
  }

  /** Resolves to undefined if the file does not exist. */
  async read(path: string): Promise<string | undefined> {
    const file = commandLine([path]);
    const output = await this.run(`if [ -e ${file} ]; then echo; cat ${file}; fi`);
    return output === '' ? undefined : output.slice(1);
  }

  /** Whether `host` is an address of this machine, or resolves to one there. */
  async isAt(host: string): Promise<boolean> {
    const resolved = await this.attempt(commandLine(['getent', 'ahosts', host]));
    const own = await this.attempt('hostname -I || ip -oneline address');
    const addresses = [host, ...(resolved.stdout.match(/^\S+/gm) ?? [])];
    return addresses.some((one) => one.startsWith('127.') || own.stdout.split(/[\s/]+/).includes(one));
  }

  /** Excludes other commands for the cluster `name` from this machine. Resolves to false if one has done that. */
  async lock(name: string): Promise<boolean> {
    if (this.connection.has_lock) return true;
    const path = lockPath(name);
    const take = `umask 077; exec 9>>${path}; umask 022; { flock --nonblock 9 && echo $$ > ${path}; }`;
    this.connection.has_lock = (await this.connection.request(take)).code === 0;
    return this.connection.has_lock;
  }

  /**
   * Resolves to the pid of another command's shell that holds the lock. It does not try the lock, which could make
   * that command fail too.
   */
  async lockHolder(name: string): Promise<string | undefined> {
    if (this.connection.has_lock) return undefined;
    const path = lockPath(name);
    const { stdout } = await this.attempt(`pid=$(cat ${path}); [ /proc/$pid/fd/9 -ef ${path} ]; echo $pid`);
    return stdout.trim() || undefined;
  }
}

export function lockPath(name: string): string {
  return `/run/paxosd-${name}.lock`;
}

export function errorIn({ code, stderr }: ScriptResult): string {
  return stderr.replaceAll(/^paxosd: /gm, '').trim() || `a command has failed with the status ${code}`;
}
