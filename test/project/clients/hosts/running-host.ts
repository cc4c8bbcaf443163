import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { eventually } from '../../../support/process.js';
import { PROJECT } from '../../../support/project.js';
import { SOURCES, type Host } from './table.js';

/** Enough concurrent requests to reach every worker of a server. */
const CONNECTIONS = 6;

/** A host under load (`table.ts`), in a process group that includes its workers. */
export class RunningHost {
  /** The acknowledged purchases. */
  readonly purchases: { readonly worker: string; readonly ticket: number }[] = [];
  readonly #host: Host;
  readonly #child: ChildProcess;
  readonly #stop_file: string;
  readonly #load: Promise<unknown>;
  readonly #failures: string[] = [];
  #is_stopping = false;
  /** The number of workers, or of connections to a server, that have finished. */
  #done = 0;
  #stderr = '';

  constructor(host: Host, directory: string, address: string, servers: string) {
    const [program = '', ...args] = host.command(directory, address);
    this.#host = host;
    this.#stop_file = join(directory, 'stop');
    const env = {
      PATH: process.env['PATH'],
      HOME: directory,
      PYTHONPATH: `${SOURCES}:${PROJECT}clients/python`,
      PYTHONDONTWRITEBYTECODE: '1',
      PAXOSD_CLIENT: process.env['PAXOSD_CLIENT'],
      SERVERS: servers,
      STOP: this.#stop_file,
    };
    const child = spawn(program, args, { cwd: directory, env, detached: true });
    this.#child = child;
    child.on('error', (error) => this.#failures.push(error.message));
    child.on('exit', (code) => {
      if (code !== 0 && !this.#is_stopping) this.#failures.push(`the host exited with ${code}`);
    });
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => (this.#stderr += chunk));
    if (host.is_server === true) {
      child.stdout.resume();
      this.#load = Promise.all(Array.from({ length: CONNECTIONS }, () => this.#requestRepeatedly(address)));
    } else {
      createInterface(child.stdout).on('line', (line) => this.#record(line));
      this.#load = Promise.resolve();
    }
  }

  /** Waits until each worker has bought a ticket above `ticket`. */
  async allBuyAbove(ticket: number): Promise<void> {
    await this.#until(`a purchase of each worker above ticket ${ticket}`, () => {
      const later = this.purchases.filter((purchase) => purchase.ticket > ticket);
      return new Set(later.map(({ worker }) => worker)).size >= this.#host.workers;
    });
  }

  /** Waits until no purchase is in progress. */
  async finish(): Promise<void> {
    this.#is_stopping = true;
    writeFileSync(this.#stop_file, '');
    const expected = this.#host.is_server === true ? CONNECTIONS : this.#host.workers;
    await this.#until('the last purchases', () => this.#done === expected);
  }

  async kill(): Promise<void> {
    this.#is_stopping = true;
    try {
      if (this.#child.pid !== undefined) process.kill(-this.#child.pid, 'SIGKILL');
    } catch {
      // The host and its workers have exited.
    }
    await this.#load;
  }

  async #until(description: string, test: () => boolean): Promise<void> {
    const probe = (): true | undefined => this.#failures.length > 0 || test() || undefined;
    await eventually(description, probe, { seen: () => this.#stderr });
    if (this.#failures.length > 0) throw new Error(`${this.#failures[0]}\n${this.#stderr}`);
  }

  #record(line: string): void {
    const [, worker, ticket] = /^(\S+) (\d+):ticket$/.exec(line) ?? [];
    if (worker !== undefined) this.purchases.push({ worker, ticket: Number(ticket) });
    else if (line.endsWith(' done')) this.#done++;
    else this.#failures.push(`a purchase failed: ${line}`);
  }

  async #requestRepeatedly(address: string): Promise<void> {
    try {
      const probe = async (): Promise<true | undefined> =>
        this.#is_stopping || (await this.#request(address)) || undefined;
      await eventually(`a server at ${address}`, probe, { seen: () => this.#stderr });
      while (!this.#is_stopping) {
        if (!(await this.#request(address))) throw new Error('the server has stopped listening');
      }
      this.#done++;
    } catch (error) {
      this.#failures.push(String(error));
    }
  }

  /** Returns false if the server is not listening. */
  async #request(address: string): Promise<boolean> {
    try {
      const [response] = (await once(get(`http://${address}/`, { agent: false }), 'response')) as [
        IncomingMessage,
      ];
      this.#record(await text(response));
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') return false;
      throw error;
    }
  }
}
