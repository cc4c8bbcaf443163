/** The machines of one command: their shells, their locks, and what the command has begun to do to them. */
import { pathExists } from '../../../common/file-io.js';
import { OptionError } from '../../../index.js';
import { isThisMachine } from '../../commands/own-address.js';
import { pathsFor } from '../../derive/files.js';
import { CommandFailure } from '../../terminal/failure.js';
import { commandLine, ownCommand } from '../../terminal/shell.js';
import type { Connection } from './connection.js';
import { formatLogin, Logins, type Login } from './logins.js';
import { readBaseline, type Baseline, type Operation } from './outcome.js';
import { lockPath, MachineShell } from './shell.js';

/** Names the local machine in messages, before its address in the cluster is known. */
const THIS_MACHINE = 'this machine';

export class Machines {
  readonly logins: Logins;
  readonly #shells = new Map<string, MachineShell>();
  /** Set from just before the first change. */
  progress: { readonly operation: Operation; readonly baselines: readonly Baseline[] } | undefined;

  constructor(
    /** The name of the cluster. */
    readonly name: string,
    private readonly login: Login | undefined,
    readonly interruption: AbortSignal,
  ) {
    this.logins = new Logins(name, login, interruption);
  }

  /** Returns the machine that describes the cluster: that of `--ssh`, or else this one. */
  async contact(): Promise<MachineShell> {
    return this.#shell(this.login?.host ?? THIS_MACHINE, () => this.#connectToContact());
  }

  async #connectToContact(host?: string): Promise<Connection> {
    if (this.login !== undefined) return this.logins.through(this.login.host, host);
    if (isRoot() || pathExists(pathsFor(this.name).config)) return this.logins.local(host ?? THIS_MACHINE);
    throw new OptionError(
      `cannot reach ${this.name}: run the command on one of its machines, or name one with --ssh [USER@]HOST`,
    );
  }

  /** Returns the machine with the node address `host`. Call this for one machine at a time. */
  at(host: string): Promise<MachineShell> {
    return this.#shell(host, async () => {
      // The user's configuration of ssh may send a loopback address elsewhere, as through a tunnel.
      const may_be_local = isRoot() ? host !== this.login?.host : this.#shells.has(THIS_MACHINE);
      return may_be_local && (await isThisMachine(host)) ? this.logins.local(host) : this.logins.find(host);
    });
  }

  async #shell(host: string, connect: () => Promise<Connection>): Promise<MachineShell> {
    const shell = this.#shells.get(host) ?? new MachineShell(host, await connect(), this.interruption);
    this.#shells.set(host, shell);
    return shell;
  }

  /**
   * Connects to all `hosts`, and locks them. `contact_host` is the one that `--ssh` names first, possibly by another
   * address. Two commands lock in the same order, so one of them gets every machine.
   */
  async lock(hosts: readonly string[], contact_host?: string): Promise<void> {
    if (contact_host !== undefined && this.login !== undefined && hosts.includes(contact_host)) {
      await this.#shell(contact_host, () => this.#connectToContact(contact_host));
    }
    const shells: MachineShell[] = [];
    for (const host of hosts.toSorted()) shells.push(await this.at(host));
    for (const shell of shells) {
      if (!(await shell.lock(this.name))) throw await this.#lockFailure(shell, shells);
    }
  }

  /** sshd can take hours to notice that a client has vanished. An idle `sh` defers every other signal. */
  async #lockFailure(first: MachineShell, all: readonly MachineShell[]): Promise<CommandFailure> {
    const remedies: string[] = [];
    for (const shell of all) {
      const pid = await shell.lockHolder(this.name);
      if (pid !== undefined) remedies.push(`\n  "kill -KILL ${pid}" on ${shell.host}`);
    }
    const if_lost = ` If it has lost its machine or its connection, run:${remedies.join('')}`;
    return new CommandFailure(
      `${first.host}: another command is changing ${this.name}, or completing its last step, and holds ` +
        `${lockPath(this.name)}. Repeat this command when that has ended.${remedies.length > 0 ? if_lost : ''}`,
    );
  }

  /** Call before the first change to `shells`. If the command then ends early, it reports their state. */
  async begin(shells: readonly MachineShell[], operation: Operation): Promise<void> {
    const baselines = await Promise.all(shells.map((shell) => readBaseline(this.name, shell)));
    this.progress = { operation, baselines };
  }

  /** Returns `paxosd setup` with these flags, in quotes, as the user would type it here. */
  setupCommand(...flags: readonly string[]): string {
    const login = this.login === undefined ? [] : ['--ssh', formatLogin(this.login)];
    return `"${commandLine([...ownCommand(), 'setup', this.name, ...flags, ...login])}"`;
  }
}

function isRoot(): boolean {
  return process.getuid?.() === 0;
}
