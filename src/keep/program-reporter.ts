/**
 * Reports the state of the managed program on this node: to the other members in the greetings (`publish`),
 * and to the status and the metrics (`report`). It reads the components of `ProgramManager`, and causes no
 * event. The decisions on which a failover depends are in `primary/own-report.ts`.
 */
import { conditionIf, type Condition } from '../cluster/conditions/condition.js';
import type { Exposure, ProgramReport, UnreplicatedPaths } from '../cluster/program/program-status.js';
import { formatAddress, type Address } from '../core/types/address.js';
import { clientId } from '../core/types/ids.js';
import type { PrimaryEpoch } from './primary/epoch.js';
import type { JoinedCluster } from './primary/joined-cluster.js';
import type { LocalFailures } from './primary/local-failures.js';
import { eligibilityReport, programCondition, servedEpoch, type Findings } from './primary/own-report.js';
import { hasFailed } from './primary/state-machine.js';
import type { ProgramState } from './primary/state.js';
import type { DataSettings, ProgramData } from './program-data.js';
import type { FirstRun } from './program/health/first-run.js';
import { programEndpoint, type Supervision } from './program/process/supervision.js';
import type { Program } from './program/process/supervisor.js';
import type { SoleCopy } from './program/paths/sole-copy.js';
import type { UnreplicatedFiles } from './program/paths/unreplicated-files.js';
import type { ProgramProxy } from './proxy/proxy.js';
import type { Stats } from './stats.js';

export interface ReporterOptions extends DataSettings {
  readonly fronts: readonly { readonly listen: Address }[];
  readonly is_last_resort: boolean;
  readonly supervision: Supervision;
}

/** The components that last as long as the node. */
export interface ReportedComponents {
  readonly stats: Stats;
  readonly data: ProgramData;
  readonly program: Program;
  readonly proxy: ProgramProxy;
  readonly failures: LocalFailures;
  readonly unreplicated: UnreplicatedFiles;
  readonly sole_copy: SoleCopy;
  readonly first_run: FirstRun;
}

/** The current values of the fields of `ProgramManager` that change. */
export interface ManagerView {
  readonly state: ProgramState;
  /** Undefined until the node has joined the cluster. */
  readonly cluster: JoinedCluster | undefined;
  readonly epoch: PrimaryEpoch | undefined;
  readonly epoch_problem: string | undefined;
  readonly is_stopping: boolean;
  readonly grace_ms: number;
}

export class ProgramReporter {
  readonly #options: ReporterOptions;
  readonly #components: ReportedComponents;
  readonly #view: () => ManagerView;
  #is_serving = false;

  constructor(options: ReporterOptions, components: ReportedComponents, view: () => ManagerView) {
    this.#options = options;
    this.#components = components;
    this.#view = view;
  }

  /** Whether the program accepted clients here at the last `publish`. */
  get is_serving(): boolean {
    return this.#is_serving;
  }

  /** Why the program might not work here. Such a node is the last choice at a failover. */
  get #warning(): string | undefined {
    const { cluster, epoch } = this.#view();
    const { data, failures } = this.#components;
    if (this.#is_serving) return epoch?.problem ?? this.#withholding;
    const { program, cause } = failures;
    const failure = program && `the program failed here; ${this.#retry_command} tries it again: ${program}`;
    const ports = cluster?.peers.primary?.fronts.split(',').length ?? 0;
    const fronts =
      ports > this.#options.fronts.length ? 'it has fewer --front flags than the primary' : undefined;
    return data.warning(fronts ?? failure ?? cause);
  }

  get #withholding(): string | undefined {
    return this.#is_serving ? this.#components.sole_copy.withholding : undefined;
  }

  /** Omits the program's command: a greeting truncates long texts, and the program's output comes last. */
  get #exit_cause(): string | undefined {
    const { run } = this.#options;
    const { problem } = this.#components.stats;
    return problem?.startsWith(`${run} `) === true ? `it${problem.slice(run.length)}` : problem;
  }

  get #retry_command(): string {
    const { state, cluster } = this.#view();
    const address = cluster?.peers.address;
    return `"paxosd move-program ${address === undefined ? state.node : formatAddress(address)}"`;
  }

  /** Why the program must not run here. */
  get #ineligible(): Condition | undefined {
    const { data, failures, sole_copy } = this.#components;
    return (
      data.ineligible ??
      conditionIf('data-elsewhere', sole_copy.ineligible) ??
      conditionIf('epoch-unreadable', this.#view().epoch_problem) ??
      conditionIf('restart-loop', failures.restart_limit.problem)
    );
  }

  get #findings(): Findings {
    const { state, cluster, epoch, is_stopping } = this.#view();
    const { data, proxy, failures } = this.#components;
    const slowness = state.primary && cluster?.failovers.slownessIn(state.primary.epoch);
    const shutdown = proxy.is_draining ? 'draining' : 'stopping';
    return {
      is_serving: this.#is_serving,
      ineligible: (this.#ineligible ?? epoch?.capture.fault)?.text,
      warning: this.#warning,
      expects_failure: (failures.cause ?? data.conflict) !== undefined,
      needs_failover:
        epoch?.health?.is_overdue === true ||
        failures.lost_epochs.needs_failover ||
        slowness?.needs_failover === true,
      is_cut_off: state.primary !== undefined && cluster?.failovers.monitor.is_cut_off === true,
      delays_promotion: data.delays_promotion,
      lifecycle: is_stopping ? shutdown : 'running',
    };
  }

  get #proxy_ports(): string[] {
    return this.#options.fronts.map(({ listen }) => listen.port);
  }

  #updateServing(): void {
    const { run, log } = this.#options;
    const { state, epoch } = this.#view();
    const { stats, failures } = this.#components;
    const was_serving = this.#is_serving;
    this.#is_serving = epoch?.is_serving === true;
    if (this.#is_serving === was_serving) return;
    stats.traffic.setRunning(this.#is_serving);
    if (!this.#is_serving) return;
    failures.program = undefined;
    const text =
      `this node is the primary: ${run} accepts connections. ` +
      `Clients can use any node; here the port is ${this.#proxy_ports.join(', ')}`;
    log('info', 'keep-runs', text, { epoch: state.primary?.epoch ?? 0 });
  }

  /** Sends this node's state to the other members, if it has changed. */
  publish(): void {
    const { state, cluster, epoch } = this.#view();
    const { data, program, proxy, failures, sole_copy } = this.#components;
    this.#updateServing();
    const unreplicated = sole_copy.poll();
    if (hasFailed(state) && !this.#is_serving) failures.onRepeatedExits(this.#exit_cause);
    cluster?.peers.publish({
      session: clientId(state.session),
      runs: servedEpoch(state, this.#is_serving, cluster.peers.has_quorum),
      fronts: this.#proxy_ports.join(),
      ...data.report,
      ...eligibilityReport(state, this.#findings),
      // Without this field, release 1.1.0 would forward clients to the proxy ports in plain text.
      tunnel: true,
      unreplicated,
      pid: epoch?.health?.listener ?? program.pid,
      health: programCondition(state, epoch?.health?.condition),
      ...(state.primary?.is_stalled === true && { is_stalled: true }),
      ...(this.#is_serving && !proxy.has_local_dial_failed && { reaches_program: true }),
      ...(this.#options.is_last_resort && { is_last_resort: true }),
      ...(state.last_crashed_epoch > 0 && {
        crashed: state.last_crashed_epoch,
        successor: state.crash_successor,
      }),
      ...(!this.#components.first_run.has_served && { is_untried: true }),
    });
  }

  /**
   * Whether the proxy queues requests until there is a new primary. The node then stays ready for its load
   * balancer.
   */
  get #holds_requests(): boolean {
    const { cluster, epoch_problem } = this.#view();
    const { data, proxy } = this.#components;
    if (!proxy.is_holding || cluster?.peers.primary !== undefined) return false;
    // A pause or a failover must not make a node ready, because a rolling restart would then continue.
    if (data.is_still_unready || epoch_problem !== undefined) return false;
    return cluster?.peers.members.some(({ is_present, is_failing }) => is_present && !is_failing) === true;
  }

  /** The file for which responses are withheld, if it was found before a restart or has been deleted since. */
  get #earlier_finding(): UnreplicatedPaths | undefined {
    const file = this.#components.sole_copy.poll();
    return file === undefined ? undefined : { databases: [file], files: [] };
  }

  get #exposure(): Exposure | undefined {
    return this.#view().epoch?.health?.exposed.report;
  }

  get report(): ProgramReport {
    const { replica_dir, run, directory, supervision, fronts } = this.#options;
    const { state, cluster, epoch, grace_ms } = this.#view();
    const { stats, data, proxy, unreplicated } = this.#components;
    const { status } = data;
    const ineligible = this.#ineligible ?? data.checkout_wait;
    const front = fronts[0] && { listen: fronts[0].listen, is_http: proxy.fronts[0]?.mode === 'http' };
    const about = {
      program: run,
      connections: proxy.counts.connections,
      proxy: proxy.counts,
      fronts: proxy.fronts,
      grace_ms,
      // An absolute path may name a file outside the directory, which is specific to this machine.
      patterns: status.directory && directory.patterns.filter((one) => !one.startsWith('/')),
      ...programEndpoint(supervision, front, cluster?.peers.address),
      proxy_address: fronts[0] && formatAddress(fronts[0].listen),
      ...status,
      epoch: state.epochs.epoch,
      unkept: unreplicated.lines,
      unreplicated: unreplicated.paths ?? this.#earlier_finding,
      exposed: this.#exposure,
      not_ready:
        epoch?.problem ??
        this.#withholding ??
        (ineligible && `this node cannot be the primary: ${ineligible.text}`) ??
        proxy.problem,
      awaited_primary: cluster?.failovers.monitor.is_in_grace === true ? state.epochs.node : undefined,
      holds_requests: this.#holds_requests || undefined,
    };
    return { ...stats.report(about, replica_dir), ...status, copy: data.copy };
  }
}
