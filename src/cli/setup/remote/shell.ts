/**
 * A root shell on one machine, which lasts for a whole command. It runs through the user's own `ssh`, so the
 * user's configuration decides on keys and host keys, and asks for a passphrase once.
 *
 * Invariants:
 *
 * - A script starts only once it has arrived completely, and then runs to its end even if the connection is lost,
 *   because its output goes to files.
 * - A script inherits the lock, so a later command cannot start before the last script of this one has ended.
 * - The input of a script is in no process's arguments, because `printf` is built into the shell.
 */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { createInterface } from 'node:readline';
import { describeError } from '../../../common/errors.js';
import { SYSTEM_PATH } from '../../derive/unit.js';
import { CommandFailure } from '../../terminal/failure.js';
import { commandLine } from '../../terminal/shell.js';

/** A machine that does not respond must not hold up the command, and with it the locks on the others. */
const SSH_OPTIONS = ['-T', '-o', 'ConnectTimeout=15', '-o', 'ServerAliveInterval=15'];

/** `sudo` cannot ask for a password, because the standard input carries the scripts. */
const BECOME_ROOT = `sh -c '[ "$(id -u)" = 0 ] && exec sh; exec sudo -n sh'`;

/** `$work` is in memory, for small and secret files. `$bulk` is on disk. Only root can read either. */
const PROLOGUE = `export PATH=${SYSTEM_PATH}; cd /; umask 022
work=$(mktemp -d /run/paxosd-setup.XXXXXX) && bulk=$(mktemp -d /var/tmp/paxosd-setup.XXXXXX) || exit
export work bulk; trap 'rm -rf "$work" "$bulk"' EXIT; trap exit HUP PIPE TERM
`;

/** Other lines come from the user's login scripts. */
const RESULT = /paxosd-result (\d+) (\S*) (\S*)$/;

const MAX_ERROR_LENGTH = 2_000;

export interface ScriptResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class MachineShell {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #lines: AsyncIterator<string, undefined>;
  readonly #closed: Promise<unknown>;
  #errors = '';
  #has_lock = false;

  /** `host` names the machine in messages, and `child` is a shell that reads its standard input. */
  constructor(
    readonly host: string,
    child: ChildProcessWithoutNullStreams,
    prologue = PROLOGUE,
  ) {
    this.#child = child;
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    this.#closed = new Promise((resolve) => child.once('close', resolve));
    const note = (text: string): void => {
      this.#errors = (this.#errors + text).slice(-MAX_ERROR_LENGTH);
    };
    child.stderr.setEncoding('utf8').on('data', note);
    child.on('error', (error) => note(describeError(error)));
    // The end of the output reports a lost connection.
    child.stdin.on('error', () => undefined).write(prologue);
  }

  /** The shell has its own session, so that Ctrl-C does not leave a script half done. */
  static local(host: string): MachineShell {
    return new MachineShell(host, spawn('sh', { detached: true, env: { PATH: SYSTEM_PATH } }));
  }

  static overSsh(host: string, destination: string): MachineShell {
    return new MachineShell(host, spawn('ssh', [...SSH_OPTIONS, '--', destination, BECOME_ROOT]));
  }

  /** Runs a script, which ends at its first failing command. Rejects only if the connection is lost. */
  attempt(script: string, input: string | Buffer = ''): Promise<ScriptResult> {
    const encoded = Buffer.from(input).toString('base64');
    return this.#request(`printf %s '${encoded}' | base64 -d | ${commandLine(['sh', '-ec', script])}`);
  }

  /** Resolves to the output of a script that must succeed. */
  async run(script: string, input: string | Buffer = ''): Promise<string> {
    const result = await this.attempt(script, input);
    if (result.code !== 0) throw new CommandFailure(`${this.host}: ${errorIn(result)}`);
    return result.stdout;
  }

  /** Resolves to undefined if the file does not exist. */
  async read(path: string): Promise<string | undefined> {
    const file = commandLine([path]);
    const output = await this.run(`if [ -e ${file} ]; then echo; cat ${file}; fi`);
    return output === '' ? undefined : output.slice(1);
  }

  /** Excludes other commands for the cluster `name` from this machine, until `close`. */
  async lock(name: string): Promise<void> {
    if (this.#has_lock) return;
    const path = `/run/paxosd-${name}.lock`;
    this.#child.stdin.write(`umask 077; exec 9>>${path}; umask 022\n`);
    if ((await this.#request(`{ flock --nonblock 9 && echo $$ > ${path}; }`)).code !== 0) {
      // sshd can take hours to notice that a client has vanished. An idle `sh` defers every other signal.
      const pid = (await this.read(path))?.trim() || 'PID';
      throw new CommandFailure(
        `${this.host}: another command is changing ${name}, or completing its last step, and holds ${path}. ` +
          `Repeat this command when that has ended. If it has lost its machine or its connection, run "kill -KILL ${pid}" on ${this.host}`,
      );
    }
    this.#has_lock = true;
  }

  async close(): Promise<void> {
    this.#child.stdin.end();
    await this.#closed;
  }

  async #request(command: string): Promise<ScriptResult> {
    const report = 'echo "paxosd-result $? $(base64 -w0 <"$work/out") $(base64 -w0 <"$work/err")"';
    // Without its closing brace, a truncated request is a syntax error.
    this.#child.stdin.write(`{ ${command} >"$work/out" 2>"$work/err"; ${report}; }\n`);
    for (let next = await this.#lines.next(); next.done !== true; next = await this.#lines.next()) {
      const [, code, stdout = '', stderr = ''] = RESULT.exec(next.value) ?? [];
      const decode = (text: string): string => Buffer.from(text, 'base64').toString();
      if (code !== undefined) return { code: Number(code), stdout: decode(stdout), stderr: decode(stderr) };
    }
    await this.#closed;
    throw new CommandFailure(
      `cannot run commands on ${this.host}: ${this.#errors.trim() || 'the connection has ended'}\n` +
        'Every machine must be reachable with ssh, as root or as a user whose sudo needs no password. --ssh names the user',
    );
  }
}

export function errorIn({ code, stderr }: ScriptResult): string {
  return stderr.replaceAll(/^paxosd: /gm, '').trim() || `a command has failed with the status ${code}`;
}
