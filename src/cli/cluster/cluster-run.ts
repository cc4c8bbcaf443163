import { formatAddress, parseAddress, type Address } from '../../index.js';
import type { NodePlan } from './cluster-layout.js';
import { ClusterNode, type NodeExit } from './cluster-node.js';
import {
  describeExit,
  leaderLine,
  nodeLine,
  manualStartCommand,
  nextSteps,
  type ClusterEndpoints,
} from './cluster-format.js';
import { Exit, isPermanent } from '../terminal/failure.js';
import type { Progress } from '../terminal/progress-text.js';
import type { Blockage, LogEvent, NodeReport } from './supervised.js';
import { FINAL_SNAPSHOT_MS, MAX_OVERTIME_MS } from '../../app/upgrade/final-snapshot.js';

/** Bounds of the exponential restart backoff. */
const RESTART_MIN_MS = 500;
const RESTART_MAX_MS = 10_000;

/** Uptime after which the backoff is reset. */
const STEADY_MS = 10_000;

/** Time until SIGKILL. It exceeds the combined shutdown timeouts for clients, application and journal. */
const STOP_GRACE_MS = 10_000 + FINAL_SNAPSHOT_MS + MAX_OVERTIME_MS;

export interface ClusterOptions {
  readonly plans: readonly NodePlan[];
  /** Returns the arguments of `paxosd start` that are also shown to the user for a manual start. */
  readonly argsOf: (plan: NodePlan) => string[];
  /** Additional arguments that apply only under the cluster command. */
  readonly extra_args: readonly string[];
  readonly endpoints: ClusterEndpoints;
  readonly restart: boolean;
  /** Omits the nodes and the example commands, which an earlier start has printed. */
  readonly is_quiet?: boolean;
  /** Omits the changes of the leader, which do not end while an application keeps crashing. */
  readonly hides_leaders?: boolean;
  /** The time that a node may wait for its program, clients or calls, which is added to `STOP_GRACE_MS`. */
  readonly stop_wait_ms?: number;
  /** Receives the nodes' log lines, each prefixed with the node's port. */
  readonly onLogLine: (line: string) => void;
  /** Receives a node's progress; undefined means that its task has finished. */
  readonly onProgress: (plan: NodePlan, progress: Progress | undefined) => void;
  /** Receives the log of a node that has `--report-log`. */
  readonly onLog?: (plan: NodePlan, event: LogEvent) => void;
  /** Called once for each cause that keeps the application's version from becoming active. */
  readonly onBlocked: (blockage: Blockage, leader: Address) => void;
  /** Called once, when the cluster first serves. */
  readonly onServing?: () => void;
  /** Prints a message for the user. */
  readonly announce: (line: string) => void;
}

interface Member {
  readonly node: ClusterNode;
  readonly args: readonly string[];
  /** Number of launches, including the current one. */
  launches: number;
  restart_ms: number;
  restart_timer?: NodeJS.Timeout | undefined;
}

/** Supervises the nodes of a local cluster. `run` resolves when all have exited. */
export class Cluster {
  readonly #options: ClusterOptions;
  readonly #members: Member[];
  #leader: string | undefined;
  #has_explained = false;
  /** The last cause that `onBlocked` has received. */
  #blocked_by: string | undefined;
  #is_stopping = false;
  #exit: Exit = Exit.Ok;
  #onAllEnded: (exit: Exit) => void = () => undefined;

  constructor(options: ClusterOptions) {
    this.#options = options;
    const width = Math.max(...options.plans.map(({ address }) => address.port.length));
    this.#members = options.plans.map((plan) => {
      const args = options.argsOf(plan);
      const node: ClusterNode = new ClusterNode({
        plan,
        args: [...args, ...options.extra_args],
        onReport: (report) => this.#onReport(node, report),
        onLine: (line) => options.onLogLine(`${plan.address.port.padStart(width)} | ${line}`),
        onEnded: (end) => this.#onEnded(member, end),
      });
      const member: Member = { node, args, launches: 0, restart_ms: RESTART_MIN_MS };
      return member;
    });
  }

  run(): Promise<Exit> {
    const ended = new Promise<Exit>((resolve) => (this.#onAllEnded = resolve));
    for (const member of this.#members) this.#launch(member);
    return ended;
  }

  /**
   * Sends SIGTERM to all nodes, and SIGKILL after `STOP_GRACE_MS`. `run` resolves with `exit` if all stop
   * cleanly.
   */
  stop(exit: Exit = Exit.Ok): void {
    if (this.#is_stopping) return;
    this.#is_stopping = true;
    this.#exit = exit;
    for (const { node, restart_timer } of this.#members) {
      clearTimeout(restart_timer);
      node.signal('SIGTERM');
    }
    setTimeout(() => this.kill(), STOP_GRACE_MS + (this.#options.stop_wait_ms ?? 0)).unref();
    this.#endIfAllEnded();
  }

  kill(): void {
    for (const { node } of this.#members) node.signal('SIGKILL');
  }

  #launch(member: Member): void {
    member.restart_timer = undefined;
    member.launches++;
    member.node.launch();
    const { plan, pid } = member.node;
    if (pid !== undefined && this.#options.is_quiet !== true) this.#options.announce(nodeLine(plan, pid));
  }

  #onReport(node: ClusterNode, report: NodeReport): void {
    if (report.report === 'progress') {
      return this.#options.onProgress(node.plan, report.progress ?? undefined);
    }
    if (report.report === 'log') return this.#options.onLog?.(node.plan, report);
    if (this.#is_stopping) return;
    if (report.report === 'leader') this.#onLeader(node, report.leader);
    this.#explain();
  }

  #onLeader(node: ClusterNode, leader: string | null): void {
    if (leader !== node.address && this.#leader === node.address) this.#leader = undefined;
    if (leader === null || leader === this.#leader) return;
    // Trust only the leader's own report if it is a running child: reports from its peers may be stale.
    const named = this.#nodeAt(leader);
    if (named?.is_alive && named !== node) return;
    this.#leader = leader;
    if (this.#options.hides_leaders !== true) this.#options.announce(leaderLine(leader, named?.pid));
  }

  /**
   * Prints the next steps once, when a leader exists, every running node is listening and the application's
   * version is active. While that version is blocked, reports that instead.
   */
  #explain(): void {
    const address = this.#leader;
    const are_ready = this.#members.every(({ node }) => node.has_started || !node.is_alive);
    if (this.#is_stopping || address === undefined || !are_ready) return;
    const { is_active = true, blocked = null } = this.#nodeAt(address)?.version ?? {};
    if (blocked !== null && blocked.cause !== this.#blocked_by) {
      this.#blocked_by = blocked.cause;
      this.#options.onBlocked(blocked, parseAddress(address, 'the leader'));
    }
    if (this.#has_explained || !is_active) return;
    this.#has_explained = true;
    const { announce, plans, endpoints, restart, is_quiet = false, onServing } = this.#options;
    const leader = { address, pid: this.#nodeAt(address)?.pid };
    if (!is_quiet) for (const line of nextSteps(plans, leader, endpoints, restart)) announce(line);
    onServing?.();
  }

  #nodeAt(address: string): ClusterNode | undefined {
    return this.#members.find(({ node }) => node.address === address)?.node;
  }

  #onEnded(member: Member, end: NodeExit): void {
    const { node } = member;
    this.#options.onProgress(node.plan, undefined);
    if (this.#leader === node.address) this.#leader = undefined;
    if (this.#is_stopping) this.#onStopped(node, end);
    else this.#report(member, end);
    this.#explain();
    this.#endIfAllEnded();
  }

  #onStopped(node: ClusterNode, end: NodeExit): void {
    // SIGTERM may arrive before the node has installed its handler.
    if (end.code === 0 || end.signal === 'SIGTERM') return;
    this.#exit = Exit.Failed;
    this.#options.announce(`${describeNode(node, end)} ${describeExit(end)}.`);
  }

  /** Reports a node's exit, then restarts the node or stops the cluster if necessary. */
  #report(member: Member, end: NodeExit): void {
    const { announce, restart } = this.#options;
    const { node, args } = member;
    announce(`${describeNode(node, end)} ${describeExit(end)}.`);
    if (end.code !== 0) this.#exit = Exit.Failed;
    const refused = !end.had_started && end.signal === null && end.code !== 0;
    // A removed member exits with `Exit.Refused`; the remaining nodes keep running.
    if (refused && member.launches === 1 && end.code !== Exit.Refused) {
      announce(
        'The cluster could not be started; stopping the other nodes. Fix the error above and try again.',
      );
      return this.stop(Exit.Failed);
    }
    if (restart && end.code !== 0 && !isPermanent(end.code)) return this.#restartLater(member, end);
    if (end.code !== Exit.Refused) {
      announce(`To restart it, run in another terminal:\n  ${manualStartCommand(args)}`);
    }
  }

  #restartLater(member: Member, { uptime_ms, had_started }: NodeExit): void {
    if (had_started && uptime_ms >= STEADY_MS) member.restart_ms = RESTART_MIN_MS;
    const wait_ms = member.restart_ms;
    member.restart_ms = Math.min(wait_ms * 2, RESTART_MAX_MS);
    this.#options.announce(`Restarting ${formatAddress(member.node.plan.address)} in ${wait_ms} ms.`);
    member.restart_timer = setTimeout(() => this.#launch(member), wait_ms);
  }

  #endIfAllEnded(): void {
    const is_over = this.#members.every(
      ({ node, restart_timer }) => !node.is_alive && (this.#is_stopping || restart_timer === undefined),
    );
    if (!is_over) return;
    // A node that the user has restarted in another terminal may still be running.
    if (!this.#is_stopping) this.#options.announce('All nodes that this command started have exited.');
    this.#onAllEnded(this.#exit);
  }
}

function describeNode({ address }: ClusterNode, { pid }: NodeExit): string {
  return `node ${address}${pid === undefined ? '' : ` (pid ${pid})`}`;
}
