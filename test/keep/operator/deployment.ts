/** Three real nodes that run `program.py`, and its client. */
import { mkdirSync, mkdtempSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { requestMembers } from '../../../src/cli/commands/members-request.js';
import { parseAddress } from '../../../src/index.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { http, type HttpResponse } from '../../support/node-host.js';
import { runToEnd, WAIT_TIMEOUT_MS } from '../../support/process.js';
import { requireProgress, Violation } from '../../support/violation.js';
import { PROGRAM, type OperatorMachine, type Database } from './machine.js';

/** The period of one primary. */
export interface Epoch {
  readonly number: number;
  readonly primary: OperatorMachine;
}

/** The operator overwrites each file in `settings` at most once, and so never destroys an earlier edit. */
export const SETTINGS_FILES = 24;

/** The paths whose owners the operator changes. */
export const OWNED_PATHS = ['shared', 'shared/private', 'shared/private/key', 'shared/report'] as const;

/** The directories that are ignored at first. The operator removes and restores their patterns. */
export const SCRATCH_DIRECTORIES = ['scratch-1', 'scratch-2'] as const;

/** A promotion compares a directory of up to 32 MiB in full, which would hide a wrong record of a file's contents. */
const SPARSE_FILE_BYTES = 33 * 2 ** 20;

/** A replica that has set files aside this often stops updating its directory until the copies are moved. */
const MAX_SET_ASIDES = 10;

const REQUEST_TIMEOUT_MS = 3_000;

/** Fewer heartbeats than in other tests, because a seed runs for minutes. */
const TIMING_FLAGS = ['--heartbeat-ms', '250', ...STABLE_PRIMARY_FLAGS];

export class Deployment {
  /** The IDs of the acknowledged writes, with their databases. */
  readonly acknowledged = new Map<string, Database>();
  /** The latest epoch that `findPrimary` has seen. It is outdated during a change of roles. */
  epoch: Epoch;
  /** Set at the end of a run. A step that is still in progress must then start no process. */
  is_closed = false;
  #requests = 0;

  private constructor(
    readonly machines: readonly OperatorMachine[],
    readonly trace: (text: string) => void,
  ) {
    this.epoch = { number: 0, primary: machines[0]! };
  }

  /** Installs the data on the first machine. Starts nothing. */
  static async install(
    machines: readonly OperatorMachine[],
    trace: (text: string) => void,
  ): Promise<Deployment> {
    for (const machine of machines) machine.patterns = SCRATCH_DIRECTORIES.map(patternOf);
    await createData(machines[0]!.path);
    return new Deployment(machines, trace);
  }

  get primary(): OperatorMachine {
    return this.epoch.primary;
  }

  get replicas(): OperatorMachine[] {
    return this.machines.filter((machine) => machine !== this.primary);
  }

  get running(): OperatorMachine[] {
    return this.machines.filter(({ node }) => node.running);
  }

  async start(machine: OperatorMachine): Promise<void> {
    if (this.is_closed) throw new Error('the run has ended');
    this.trace(`start ${machine.name}`);
    const ignore = machine.patterns.flatMap((pattern) => ['--keep-ignore', pattern]);
    try {
      await machine.node.start(...machine.flags(`${machine.path}/`), ...ignore, ...TIMING_FLAGS);
    } catch (error) {
      throw new Violation('unavailable', `${machine.name} does not start: ${String(error)}`);
    }
  }

  async stop(machine: OperatorMachine): Promise<void> {
    this.trace(`stop ${machine.name}`);
    machine.node.process.signal('SIGTERM');
    const { code } = await machine.node.process.over(`the shutdown of ${machine.name}`);
    if (code !== 0) throw new Violation('unavailable', `${machine.name} has stopped with exit code ${code}`);
  }

  /** Sends a request to the program, through the proxies of the running nodes in turn. */
  request(method: 'GET' | 'POST', path: string): Promise<HttpResponse> {
    const { running } = this;
    const machine = running[this.#requests++ % running.length];
    if (machine === undefined) return Promise.resolve({ status: 0, body: 'no node is running' });
    return http(machine.url + path, { method, timeout_ms: REQUEST_TIMEOUT_MS });
  }

  async write(database: Database): Promise<HttpResponse> {
    const id = `write-${this.#requests}`;
    const response = await this.request('POST', `/${database}/${id}`);
    if (response.status === 200) this.acknowledged.set(id, database);
    return response;
  }

  /** Repeats a request until it succeeds, and returns the body of the response. */
  async requireResponse(description: string, send: () => Promise<HttpResponse>): Promise<string> {
    let last: HttpResponse | undefined;
    const { body } = await requireProgress(
      'unavailable',
      async () => {
        last = await send();
        return last.status === 200 && last;
      },
      () => `${description} fails: ${JSON.stringify(last)}`,
    );
    return body;
  }

  /** Waits until the program responds, and updates `epoch`. The response also waits for all earlier changes. */
  async findPrimary(): Promise<OperatorMachine> {
    const epoch = await requireProgress(
      'unavailable',
      async () => {
        const { body } = await this.request('GET', '/directory');
        const primary = this.running.find(({ path }) => body === JSON.stringify(path));
        if (primary === undefined) return undefined;
        const kept = (await primary.node.status())?.kept;
        return kept?.runs_on === primary.node.name && { number: kept.epoch, primary };
      },
      () => 'no node runs the program',
    );
    if (epoch.number !== this.epoch.number) {
      this.trace(`${epoch.primary.name} is the primary of epoch ${epoch.number}`);
    }
    this.epoch = epoch;
    return epoch.primary;
  }

  /** A refusal is retried, because the target may be catching up, or a job may be in a write transaction there. */
  async switchOver(target: OperatorMachine): Promise<void> {
    this.trace(`switch over to ${target.name}`);
    const address = parseAddress(target.node.name, 'the target');
    let refusal = '';
    await requireProgress(
      'unavailable',
      async () => {
        await this.#archiveCopiesAtLimit(target);
        const response = await requestMembers(address, `move-program ${target.node.name}`, WAIT_TIMEOUT_MS);
        if (!response.ok) refusal = response.error;
        return (await this.findPrimary()) === target;
      },
      () => `cannot switch over to ${target.name}: ${refusal}`,
    );
  }

  async untilReady(machine: OperatorMachine): Promise<void> {
    let last: HttpResponse | undefined;
    await requireProgress(
      'unavailable',
      async () => {
        last = await machine.node.request('/readyz');
        if (last.status !== 200) await this.#archiveCopiesAtLimit(machine);
        return last.status === 200;
      },
      () => `${machine.name} does not become ready: ${last?.body}`,
    );
  }

  /**
   * Runs `action`, and returns whether `machine` certainly was a replica or stopped all the time. A promotion needs a
   * new epoch, and the node's own status shows that before the promotion begins.
   */
  async staysReplicaDuring(machine: OperatorMachine, action: () => Promise<unknown>): Promise<boolean> {
    const { node } = machine;
    const { epoch } = this;
    const incarnation = node.process;
    const was_running = node.running;
    await action();
    if (!was_running) return node.process === incarnation;
    const number = (await node.status())?.kept?.epoch ?? Infinity;
    return machine !== epoch.primary && number <= epoch.number && node.process === incarnation;
  }

  async #archiveCopiesAtLimit(machine: OperatorMachine): Promise<void> {
    const copies = await this.#setAsideCopies(machine);
    if (copies.length < MAX_SET_ASIDES) return;
    this.trace(`archive the copies that ${machine.name} has set aside`);
    mkdirSync(machine.archive, { recursive: true });
    const target = mkdtempSync(join(machine.archive, 'copies-'));
    for (const path of copies) renameSync(path, join(target, basename(path)));
  }

  async #setAsideCopies(machine: OperatorMachine): Promise<readonly string[]> {
    return (await machine.node.status())?.kept?.directory?.set_aside ?? [];
  }
}

export function patternOf(scratch_directory: string): string {
  return `/${scratch_directory}/`;
}

async function createData(top: string): Promise<void> {
  mkdirSync(join(top, 'db'), { recursive: true });
  const { code, stderr } = await runToEnd(['python3', '-I', '-S', PROGRAM, top, 'create']);
  if (code !== 0) throw new Error(`cannot create the databases: ${stderr}`);
  for (const name of ['uploads', 'settings', 'shared/private']) {
    mkdirSync(join(top, name), { recursive: true });
  }
  const settings = Array.from({ length: SETTINGS_FILES }, (_, number) => `settings/${number}.conf`);
  for (const name of [...settings, 'shared/private/key', 'shared/report', 'sparse']) {
    writeFileSync(join(top, name), `the original ${name}\n`);
  }
  truncateSync(join(top, 'sparse'), SPARSE_FILE_BYTES);
}
