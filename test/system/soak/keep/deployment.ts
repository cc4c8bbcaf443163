/** Three machines, each with a network namespace, a small volume and a service manager. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { SEGMENT_BYTES } from '../../../../src/journal/segment.js';
import { linkTarget, processInfo } from '../../../../src/process/processes.js';
import type { ClusterView } from '../../../../src/server/monitoring/cluster-view.js';
import { installDeployment } from '../../../support/deployment.js';
import { must } from '../../../support/violation.js';
import { moveToOwnVolume, processesOf } from '../../faults/partial/machine.js';
import { Network } from '../../faults/support/namespaces.js';
import type { Cluster } from '../../../support/cluster.js';
import { eventually, PAXOSD, paxosd, runToEnd } from '../../../support/process.js';
import { byRole, ProgramMachine, type Machines } from '../../../support/program-machine.js';
import { WORKLOADS, type Options } from './options.js';
import type { Report } from '../report.js';
import type { Workload } from './workload.js';

/** As in `docs/deploy/paxosd@.service`, which does not restart a node after these exit codes. */
const RESTART_DELAY_MS = 3_000;
const STOP_TIMEOUT_MS = 120_000;
const FINAL_EXIT_CODES = [2, 3];

/** A node that has failed repeatedly waits up to a minute before it is eligible again. */
const RECOVERY_WAIT = { timeout_ms: 150_000, poll_ms: 1_000 };

/** Enough to restore the log of a whole run. */
const COMMAND_TIMEOUT_MS = 900_000;

const LOG_INTERVAL_MS = 2_000;

export abstract class Machine extends ProgramMachine {
  abstract readonly workload: Workload;
  override readonly path = join(this.directory, 'data');
  /** Set during a fault that may end the node. */
  may_exit = false;

  override install(): void {
    mkdirSync(this.path);
    this.workload.install?.(this.path);
  }

  get command(): string[] {
    return this.workload.command(this.path, this.port);
  }

  /** Finds processes by their executable, because reading a command line can block on a frozen file system. */
  pids(): Record<'node' | 'replica' | 'backup' | 'program', number[]> {
    if (!this.node.running) return { node: [], replica: [], backup: [], program: [] };
    const { pid } = this.node.process;
    const others = processesOf(this.node).filter((other) => other !== pid);
    const running = (name: string): number[] =>
      others.filter((other) => linkTarget(`/proc/${other}/exe`).includes(name));
    const scripts = running(process.execPath).filter((other) => processInfo(other)?.parent === pid);
    // Of the node's children, only the replica process has its own session.
    const replica = scripts.filter((other) => processInfo(other)?.session === other);
    const backup = scripts.filter((other) => !replica.includes(other));
    return { node: [pid], replica, backup, program: running(this.workload.executable) };
  }
}

export class Deployment {
  readonly backup_directory: string;
  #is_stopping = false;
  readonly #unmounts: (() => void)[] = [];
  readonly #supervisors: Promise<void>[] = [];

  private constructor(
    readonly workload: Workload,
    readonly all: Cluster,
    readonly network: Network,
    readonly machines: Machines<Machine>,
    private readonly report: Report,
  ) {
    this.backup_directory = join(all.directory, 'continuous-backup');
  }

  static async start(options: Options, report: Report): Promise<Deployment> {
    const { upgradeFrom, leaderTimeoutMs, volumeMib } = options;
    const network = await Network.create(3);
    const workload = WORKLOADS[options.program];
    class WorkloadMachine extends Machine {
      readonly workload = workload;
    }
    const { cluster, machines } = await installDeployment(WorkloadMachine, {
      hosts: network.hosts,
      segment_bytes: SEGMENT_BYTES,
      flags: leaderTimeoutMs === undefined ? [] : ['--leader-timeout-ms', `${leaderTimeoutMs}`],
      script: upgradeFrom && join(upgradeFrom, 'dist/src/cli/paxosd.js'),
    });
    const deployment = new Deployment(workload, cluster, network, machines, report);
    mkdirSync(deployment.backup_directory);
    for (const machine of deployment.machines) {
      deployment.#unmounts.push(moveToOwnVolume([machine.node.directory, machine.directory], volumeMib));
      deployment.#supervisors.push(deployment.#supervise(machine));
    }
    await deployment.untilHealthy();
    return deployment;
  }

  /** Restarts the node whenever it exits, and copies its log to a file. */
  async #supervise(machine: Machine): Promise<void> {
    const { node } = machine;
    while (!this.#is_stopping) {
      const child = node.launch(...machine.flags(), '--backup-to', this.backup_directory);
      let saved = 0;
      const saveLog = (): void => {
        this.report.append(`${node.address}.log`, child.stderr.slice(saved));
        saved = child.stderr.length;
      };
      const timer = setInterval(saveLog, LOG_INTERVAL_MS);
      const { code, signal } = await child.ended;
      clearInterval(timer);
      saveLog();
      const text = `${node.address} exited with ${signal ?? `code ${code}`}`;
      if (machine.may_exit && !FINAL_EXIT_CODES.includes(code ?? 0)) this.report.print(text);
      else this.report.violation(text);
      await pause(RESTART_DELAY_MS);
    }
  }

  /** Waits until every node is ready and reports that a failure is tolerated. */
  async untilHealthy(): Promise<void> {
    let last: unknown;
    const poll = async (): Promise<true | undefined> => {
      for (const node of this.all.nodes) {
        const readiness = await node.get('/readyz');
        const { may_fail, troubles } = (await node.get('/cluster')).body as Partial<ClusterView>;
        last = [node.address, readiness, may_fail, troubles?.map(({ text }) => text)];
        if (readiness.status !== 200 || may_fail !== 1) return undefined;
      }
      return true;
    };
    await eventually('a healthy cluster', poll, { ...RECOVERY_WAIT, seen: () => last });
  }

  /** Follows "Upgrading paxosd" in `docs/guides/operate.md`. Afterwards every node runs the build under test. */
  async rollingRestart(): Promise<void> {
    for (const machine of (await byRole(this.machines)).toReversed()) {
      const { node } = machine;
      node.script = PAXOSD;
      machine.may_exit = true;
      node.process.signal('SIGTERM');
      const { code } = await node.process.over(`the exit of ${node.address}`, STOP_TIMEOUT_MS);
      if (code !== 0) this.report.violation(`${node.address} exited with code ${code} after SIGTERM`);
      const isReady = async (): Promise<true | undefined> => (await node.passes('/readyz')) || undefined;
      await eventually(`the readiness of ${node.address}`, isReady, RECOVERY_WAIT);
      machine.may_exit = false;
    }
  }

  /** Runs a `paxosd` command on a machine, and rejects if it fails. */
  async command({ node }: Machine, ...words: string[]): Promise<void> {
    const { code, stderr } = await runToEnd([...node.within, ...paxosd(...words)], {
      timeout_ms: COMMAND_TIMEOUT_MS,
    });
    must(code === 0, `paxosd ${words.join(' ')} exited with code ${code}: ${stderr}`);
  }

  /** The number of lines with this code in the logs of all nodes. */
  countLogged(code: string): number {
    return this.all.nodes.flatMap((node) => node.incarnations.flatMap((child) => child.log(code))).length;
  }

  async stop(): Promise<void> {
    this.#is_stopping = true;
    for (const machine of this.machines) machine.may_exit = true;
    await this.all.release({ keeping_files: true });
    await Promise.all(this.#supervisors);
    for (const unmount of this.#unmounts) unmount();
  }
}
