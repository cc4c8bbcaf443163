/**
 * Limits every wait for the application's process (spec.md, "Application failures").
 *
 * A step, such as a `save`, has no natural time limit, because it depends on the size of the state. So the
 * node distinguishes slow work from a hang by the CPU time and the I/O of the process:
 *
 *     no activity for two polls, or unfinished after the timeout        the step is reported as stalled
 *     no activity for the timeout, or unfinished after ten timeouts     the process is restarted
 *
 * Work in another process, as with `docker run`, looks like a hang. The timeout therefore doubles after each
 * restart, so that every finite step eventually completes. A restart is a crash, which loses no write.
 *
 * Time is counted in polls, so a pause of the whole machine is not held against the application.
 */
import type { After } from '../../../common/platform.js';
import type { ConnectedStep } from '../../stream/hang-watch.js';

/** `register` lasts from the connection to ClientApp, and `reconnect` follows a closed connection. */
export type Step = 'connect' | 'register' | 'reconnect' | ConnectedStep['step'] | 'exit';

/** A step for which the node waits. `entry` distinguishes consecutive steps of one kind. */
export interface Wait {
  readonly step: Step;
  readonly entry?: number;
}

export interface WaitTimes {
  readonly total_ms: number;
  /** The time since the process was last active. */
  readonly idle_ms: number;
}

export interface StepLimits {
  readonly poll_ms: number;
  readonly timeout_ms: number;
}

/** `watchActivity` needs an interval of a few seconds. */
const MAX_POLL_MS = 5000;
const MIN_POLLS_PER_TIMEOUT = 4;

const POLLS_BEFORE_REPORT = 2;

/** An endless loop is active too. */
const TIMEOUTS_IF_ACTIVE = 10;

/** Each completes "the application has not …". */
const GOALS: Readonly<Record<Step, string>> = {
  connect: 'connected to the node',
  register: 'requested the log',
  reconnect: 'connected again',
  load: 'finished loading a snapshot',
  entry: 'responded to entry',
  read: 'responded to a read',
  save: 'finished saving a snapshot',
  commit: 'committed its database',
  exit: 'exited',
};

/** Completes "the application …". */
export function describeWait({ step, entry }: Wait): string {
  return `has not ${GOALS[step]}${step === 'entry' ? ` ${entry}` : ''}`;
}

export function isStartStep({ step }: Wait): boolean {
  return step === 'connect' || step === 'register' || step === 'reconnect';
}

export function judgeWait(
  wait: Wait,
  { total_ms, idle_ms }: WaitTimes,
  { poll_ms, timeout_ms }: StepLimits,
): 'wait' | 'report' | 'restart' {
  const report_ms = POLLS_BEFORE_REPORT * poll_ms;
  // The process has already been killed, and its successor could use the same files.
  if (wait.step === 'exit') return total_ms >= report_ms ? 'report' : 'wait';
  // A process that has closed its connection is rarely still starting.
  if (wait.step === 'reconnect') return total_ms >= report_ms ? 'restart' : 'wait';
  if (idle_ms >= timeout_ms || total_ms >= TIMEOUTS_IF_ACTIVE * timeout_ms) return 'restart';
  // A server that never reads `PAXOS_PORT` may be active forever.
  const unexplained_ms = isStartStep(wait) ? total_ms : idle_ms;
  return unexplained_ms >= report_ms || total_ms >= timeout_ms ? 'report' : 'wait';
}

/** The part of a run that is watched. */
export interface WatchedRun {
  /** Undefined while the node waits for nothing, or is itself working. */
  readonly wait: Wait | undefined;
  /** Returns a function that reports whether the process has computed, read or written since its last call. */
  watchActivity(): () => boolean;
}

export interface StepWatchOptions {
  readonly run: WatchedRun;
  readonly timeout_ms: number;
  readonly after: After;
  /** Each is called at most once for a wait. */
  readonly onReport: (wait: Wait, times: WaitTimes) => void;
  readonly onRestart: (wait: Wait, times: WaitTimes) => void;
}

interface WatchedWait {
  readonly wait: Wait;
  readonly isActive: () => boolean;
  total_ms: number;
  idle_ms: number;
  verdict: ReturnType<typeof judgeWait>;
}

/** Watches one run until `stop`. */
export class StepWatch {
  readonly #options: StepWatchOptions;
  readonly #limits: StepLimits;
  #current: WatchedWait | undefined;
  #cancel: () => void;

  constructor(options: StepWatchOptions) {
    const { timeout_ms, after } = options;
    this.#options = options;
    this.#limits = { timeout_ms, poll_ms: Math.min(MAX_POLL_MS, timeout_ms / MIN_POLLS_PER_TIMEOUT) };
    this.#cancel = after(this.#limits.poll_ms, () => this.#poll());
  }

  /** The current wait, if it has been reported. */
  get stalled(): Wait | undefined {
    const current = this.#current;
    if (current === undefined || current.verdict === 'wait') return undefined;
    return isSameWait(current.wait, this.#options.run.wait) ? current.wait : undefined;
  }

  stop(): void {
    this.#cancel();
  }

  #poll(): void {
    const { run, after } = this.#options;
    const { wait } = run;
    this.#cancel = after(this.#limits.poll_ms, () => this.#poll());
    if (wait === undefined) this.#current = undefined;
    else if (this.#current !== undefined && isSameWait(this.#current.wait, wait)) this.#age(this.#current);
    else this.#current = { wait, isActive: run.watchActivity(), total_ms: 0, idle_ms: 0, verdict: 'wait' };
  }

  #age(current: WatchedWait): void {
    const { poll_ms } = this.#limits;
    if (current.verdict === 'restart') return;
    current.total_ms += poll_ms;
    current.idle_ms = current.isActive() ? 0 : current.idle_ms + poll_ms;
    const verdict = judgeWait(current.wait, current, this.#limits);
    // A report lasts until the step ends, so that the node's readiness does not flap.
    if (verdict === 'wait' || verdict === current.verdict) return;
    current.verdict = verdict;
    if (verdict === 'report') this.#options.onReport(current.wait, current);
    else this.#options.onRestart(current.wait, current);
  }
}

function isSameWait(a: Wait, b: Wait | undefined): boolean {
  return a.step === b?.step && a.entry === b.entry;
}
