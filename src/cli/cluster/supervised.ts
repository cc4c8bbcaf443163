import { DRAIN_TIMEOUT_MS } from '../../app/calls/calls.js';
import type { RolloutState } from '../../app/upgrade/rollout-state.js';
import type { Log, LogLevel } from '../../common/logging.js';
import type { Agent, AgentStatus } from '../../index.js';
import type { NodeFlags } from '../arguments/node-flags.js';
import { proxySettings, type ProxyFlags } from '../arguments/proxy-flags.js';
import { programStop_ms } from '../arguments/supervision-flags.js';
import { Exit } from '../terminal/failure.js';
import type { Progress } from '../terminal/progress-text.js';
import { FINAL_SNAPSHOT_MS, MAX_OVERTIME_MS } from '../../app/upgrade/final-snapshot.js';

/** `remedies` is empty if `cause` includes the only one. */
export type Blockage = NonNullable<RolloutState['advice']>;

export interface LogEvent {
  readonly level: LogLevel;
  readonly code: string;
  readonly text: string;
}

export interface VersionReport {
  readonly is_active: boolean;
  /** Set if the version is blocked. */
  readonly blocked: Blockage | null;
}

/** The interval at which a node checks whether its `VersionReport` has changed. */
const VERSION_POLL_MS = 200;

/**
 * IPC message from a node to `paxosd cluster`.
 * - `started`: the node is listening.
 * - `leader`: the current leader, possibly the node itself; null if unknown.
 * - `version`: whether the node's application version is the active one, and if not, the operator's options.
 * - `progress`: progress of a long task; null when it has finished.
 * - `log`: a line of the node's log, with `--report-log`.
 */
export type NodeReport =
  | { readonly report: 'started' }
  | { readonly report: 'leader'; readonly leader: string | null }
  | ({ readonly report: 'version' } & VersionReport)
  | { readonly report: 'progress'; readonly progress: Progress | null }
  | ({ readonly report: 'log' } & LogEvent);

/** Sends a report to the cluster command, unless that has exited. */
export function reportToCluster(report: NodeReport): void {
  if (process.connected) process.send?.(report, undefined, undefined, () => undefined);
}

/** The log of a node whose parent selects the lines to show. */
export const reportLog: Log<string> = (level, code, text) => {
  if (level !== 'debug') reportToCluster({ report: 'log', level, code, text });
};

/** An application that has not requested the log after this time is reported, with the reason. */
const SLOW_START_MS = 10_000;

/** The report of a node whose version is active, or the first one, if it must also have a working application. */
function startReport({ ready, app }: AgentStatus, waited_ms: number): VersionReport {
  if (ready || !('saves' in app) || app.obstacle === null) return { is_active: ready, blocked: null };
  const failure = app.has_failed === true ? `the application ${app.last_end}` : undefined;
  const cause = failure ?? (app.done === null && waited_ms >= SLOW_START_MS ? app.obstacle : undefined);
  return { is_active: false, blocked: cause === undefined ? null : { cause, remedies: [] } };
}

/**
 * Reports the state of the application version now, and after each change. With `awaits_app`, a version counts as
 * active only while the node is ready.
 */
export function reportVersion(agent: Pick<Agent, 'status' | 'catch_up'>, awaits_app: boolean): void {
  const began_ms = performance.now();
  // Until the entries in its journal are committed, the node may not know the active version.
  const { accepted } = agent.status.entries;
  let reported = '';
  const poll = (): void => {
    const { rollout, entries } = agent.catch_up;
    const blocked =
      rollout?.state === 'blocked' ? (rollout.advice ?? { cause: rollout.reason, remedies: [] }) : null;
    const is_active = rollout === undefined && entries.chosen >= accepted;
    const state =
      is_active && awaits_app
        ? startReport(agent.status, performance.now() - began_ms)
        : { is_active, blocked };
    const report = { report: 'version', ...state } as const;
    if (JSON.stringify(report) !== reported) reportToCluster(report);
    reported = JSON.stringify(report);
  };
  poll();
  setInterval(poll, VERSION_POLL_MS).unref();
}

/** Validates an IPC message; returns undefined if it is not a report. */
export function asReport(message: unknown): NodeReport | undefined {
  if (typeof message !== 'object' || message === null || !('report' in message)) return undefined;
  if (message.report === 'started') return { report: 'started' };
  if (message.report === 'version' && 'is_active' in message) return message as NodeReport;
  if (message.report === 'log' && 'text' in message) return message as NodeReport;
  if (message.report === 'progress' && 'progress' in message) {
    return { report: 'progress', progress: message.progress as Progress | null };
  }
  if (message.report !== 'leader' || !('leader' in message)) return undefined;
  const { leader } = message;
  return typeof leader === 'string' || leader === null ? { report: 'leader', leader } : undefined;
}

/** Shutdown timeout of an orphaned node, which has no parent to kill it if it hangs. */
const ORPHAN_GRACE_MS = 10_000 + FINAL_SNAPSHOT_MS + MAX_OVERTIME_MS;

/** What a node with a proxy may wait for its switchover and its peers, besides the proxy's own timeouts. */
const SWITCHOVER_GRACE_MS = 15_000;

/** Returns how long a stopping node may wait for its program, its proxy's clients or its running calls. */
export function stopWait_ms(
  flags: Parameters<typeof programStop_ms>[0] & ProxyFlags & Pick<NodeFlags, 'call' | 'callOnce'>,
): number {
  const has_calls = flags.call !== undefined || flags.callOnce !== undefined;
  const { modes, wait_ms, drain_ms } = proxySettings(flags);
  const proxy_ms = modes.length > 0 ? SWITCHOVER_GRACE_MS + wait_ms + 2 * drain_ms : 0;
  return programStop_ms(flags) + proxy_ms + (has_calls ? DRAIN_TIMEOUT_MS : 0);
}

/** Calls `stop` when the cluster command exits for any reason, so that no node outlives it. */
export function onClusterGone(stop: () => void, stop_wait_ms = 0): void {
  const end = (): void => {
    setTimeout(() => process.exit(Exit.Failed), ORPHAN_GRACE_MS + stop_wait_ms).unref();
    stop();
  };
  if (process.connected) process.once('disconnect', end);
  else end();
}
