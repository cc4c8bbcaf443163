/** Opens the shells of one command, and closes them at its end. */
import { OptionError } from '../../../index.js';
import { isThisMachine } from '../../commands/own-address.js';
import { MachineShell } from './shell.js';

/** Names the local machine in messages, before its address in the cluster is known. */
const THIS_MACHINE = 'this machine';

/** The value of `--ssh`: one machine of the cluster, and the user for all of them. */
export interface Login {
  readonly user: string | undefined;
  readonly host: string;
}

export function parseLogin(text: string): Login {
  const [, user, host] = /^(?:(\w[\w.@-]*)@)?([\w:][\w.:-]*)$/.exec(text) ?? [];
  if (host !== undefined) return { user, host };
  throw new OptionError('--ssh: expected HOST or USER@HOST. Put ports and other options into ~/.ssh/config');
}

export class Machines {
  readonly #shells = new Map<string, MachineShell>();

  constructor(
    /** The name of the cluster. */
    readonly name: string,
    private readonly login: Login | undefined,
  ) {}

  /** Returns the machine that describes the cluster: that of `--ssh`, or else this one. */
  async contact(): Promise<MachineShell> {
    if (this.login !== undefined) return this.at(this.login.host);
    if (isRoot()) return this.#add(this.#shells.get(THIS_MACHINE) ?? MachineShell.local(THIS_MACHINE));
    throw new OptionError(
      `cannot reach ${this.name}: run the command as root on one of its machines, or name one with --ssh [USER@]HOST`,
    );
  }

  /** `ssh_host` is the name by which the user's `ssh` knows the machine. Call this for one machine at a time. */
  async at(host: string, ssh_host = host): Promise<MachineShell> {
    const known = this.#shells.get(host);
    if (known !== undefined) return known;
    const user = this.login?.user;
    // The user's configuration of ssh may send a loopback address elsewhere, as through a tunnel.
    const is_local = isRoot() && ssh_host !== this.login?.host && (await isThisMachine(host));
    const shell = is_local
      ? MachineShell.local(host)
      : MachineShell.overSsh(host, user === undefined ? ssh_host : `${user}@${ssh_host}`);
    return this.#add(shell);
  }

  async #add(shell: MachineShell): Promise<MachineShell> {
    this.#shells.set(shell.host, shell);
    await shell.run('true');
    return shell;
  }

  /**
   * Connects to all `hosts`, and locks them. `contact_host` is the one that `--ssh` names, possibly by another
   * address. Two commands lock in the same order, so one of them gets every machine.
   */
  async lock(hosts: readonly string[], contact_host?: string): Promise<void> {
    for (const host of hosts) await this.at(host, host === contact_host ? this.login?.host : host);
    for (const host of hosts.toSorted()) await (await this.at(host)).lock(this.name);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#shells.values()].map((shell) => shell.close()));
  }
}

function isRoot(): boolean {
  return process.getuid?.() === 0;
}

export async function withMachines(
  name: string,
  login: Login | undefined,
  use: (machines: Machines) => Promise<void>,
): Promise<void> {
  const machines = new Machines(name, login);
  await use(machines).finally(() => machines.close());
}
