/** Opens the connections of one command, and finds the name by which the user's `ssh` knows each machine. */
import { spawn } from 'node:child_process';
import { OptionError } from '../../../index.js';
import { SYSTEM_PATH } from '../../derive/unit.js';
import { askSecret } from '../../terminal/prompt.js';
import { BECOME_ROOT, Connection } from './connection.js';
import { MachineShell } from './shell.js';
import { aliasesOf, isAlias, startSsh } from './ssh.js';

/** The value of `--ssh`. */
export interface Login {
  /** The user for all machines, unless one of `others` names its own. */
  readonly user: string | undefined;
  /** One machine of the cluster. */
  readonly host: string;
  /** The destinations of further machines, in any order. */
  readonly others: readonly string[];
}

export function parseLogin(text: string): Login {
  const pattern = /^(?:(\w[\w.@-]*)@)?([\w:][\w.:-]*)$/;
  const [first = '', ...others] = text.split(',');
  const [, user, host] = pattern.exec(first) ?? [];
  if (host !== undefined && others.every((other) => pattern.test(other))) return { user, host, others };
  throw new OptionError(
    '--ssh: expected HOST or USER@HOST, or several with commas. Put ports and other options into ~/.ssh/config',
  );
}

export function formatLogin({ user, host, others }: Login): string {
  return [user === undefined ? host : `${user}@${host}`, ...others].join(',');
}

/** Call the methods for one machine at a time, because a login may ask at the terminal. */
export class Logins {
  /** The logins by their destination, including those that have failed. That of this machine has none. */
  readonly #logins = new Map<string | undefined, Promise<Connection>>();
  readonly #connections: Connection[] = [];
  /** The last password that the user has entered. It stays in this process. */
  #password: string | undefined;

  constructor(
    private readonly name: string,
    private readonly login: Login | undefined,
    private readonly interruption: AbortSignal,
  ) {}

  /** `host` names this machine in messages. */
  local(host: string): Promise<Connection> {
    return this.#open(host, undefined);
  }

  /** Logs in to `ssh_host`, which is the machine `host`. */
  through(ssh_host: string, host = ssh_host): Promise<Connection> {
    const user = ssh_host.includes('@') ? undefined : this.login?.user;
    return this.#open(host, user === undefined ? ssh_host : `${user}@${ssh_host}`);
  }

  /**
   * Logs in to the machine that has the node address `host`. It tries the machines of `--ssh`, then the address
   * and its aliases. A user who has named one machine by an alias probably reaches all in that way.
   */
  async find(host: string): Promise<Connection> {
    const { login } = this;
    const listed = login === undefined ? [] : [login.host, ...login.others];
    const aliases = await aliasesOf(host);
    const prefers_alias = aliases.length > 0 && login !== undefined && (await isAlias(login.host));
    const failures = new Map<string, Error>();
    for (const name of new Set([...listed, ...(prefers_alias ? [...aliases, host] : [host, ...aliases])])) {
      try {
        const connection = await this.through(name, listed.includes(name) ? name : host);
        if (name === host || (await new MachineShell(name, connection).isAt(host))) return connection;
      } catch (error) {
        failures.set(name, error as Error);
        // Another name for the machine would repeat the wrong passwords, and so could lock the account.
        if (!listed.includes(name) && (this.#connections.at(-1)?.prompts ?? 0) > 0) throw error;
      }
    }
    const relevant = [...aliases, ...listed, host].map((name) => failures.get(name));
    throw relevant.find((error) => error !== undefined) ?? new Error(`no login to ${host} was tried`);
  }

  #open(host: string, destination: string | undefined): Promise<Connection> {
    const login = this.#logins.get(destination) ?? this.#logIn(host, destination);
    this.#logins.set(destination, login);
    return login;
  }

  async #logIn(host: string, destination: string | undefined): Promise<Connection> {
    this.interruption.throwIfAborted();
    // A local shell has its own session, so that Ctrl-C does not leave a script half done.
    const child =
      destination === undefined
        ? spawn('sh', ['-c', BECOME_ROOT], { detached: true, env: { PATH: SYSTEM_PATH } })
        : await startSsh(destination, BECOME_ROOT);
    const is_under_sudo = process.env['SUDO_USER'] !== undefined;
    const connection = new Connection(child, { name: this.name, host, destination, is_under_sudo });
    this.#connections.push(connection);
    await connection.open(async (is_retry) => {
      if (is_retry || this.#password === undefined) {
        const question = `${is_retry ? 'That password was rejected. ' : ''}Password for sudo on ${destination ?? host}: `;
        this.#password = await askSecret(question, this.interruption);
      }
      return this.#password;
    });
    return connection;
  }

  cancel(): void {
    for (const connection of this.#connections) connection.cancelLogin();
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.close()));
  }
}
