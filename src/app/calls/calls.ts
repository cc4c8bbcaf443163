/**
 * Performs the application's outbound calls while this node leads.
 *
 * An application runs on every node and replays the log, so it cannot send an email or charge a card itself.
 * Its response requests a call instead, and the leader makes it:
 *
 * 1. The leader logs that the call begins, with its key.
 * 2. It runs the program or requests the URL of `--call`, and retries until it has an outcome.
 * 3. It logs the outcome, which every node's application receives as an entry.
 *
 * A call stays pending until step 3, so the next leader repeats one that was interrupted.
 *
 * Invariants:
 *
 * - Every attempt of a call has the same idempotency key, on any node.
 * - The key is logged before the first attempt. An application that later replays the entry differently
 *   therefore finds a foreign key in the log, and does not repeat the call under a new one.
 * - An at-most-once call runs only if the entry of step 1 is this leader's, and is not retried once it has
 *   started. Its outcome is otherwise `unknown`.
 * - A call is `refused` only if no earlier attempt can have taken effect. A gateway or a failed login rejects a
 *   retry without looking at its key, so the refusal says nothing about the earlier ones.
 * - No attempt starts while the application replays the log, in which finished calls appear to be pending.
 */
import { fitsDatagram, hasLoneSurrogate, LONE_SURROGATE_TEXT } from '../../core/types/value.js';
import { beginsOfRound, BEGUN_BEFORE, type PendingCall } from '../../core/types/pending-action.js';
import { decreeOfSystemEntry, type CallOutcome } from '../../core/types/system-entry.js';
import type { After } from '../../common/platform.js';
import { CallRun } from './call-run.js';
import { Counters } from '../../common/counters.js';
import { limitedLog, printable, type Log } from '../../common/logging.js';
import { SegmentedMap } from '../../common/segmented-map.js';
import { SLICE_ITEMS } from '../../common/slices.js';
import { CallQueue, type Attempt, type CallEntry } from './call-queue.js';
import {
  isTargetName,
  type AttemptOptions,
  type CallEnd,
  type CallTarget,
  type RunningAttempt,
} from './target.js';
import { runUrl } from './url-run.js';

/** Maximum wait for running calls before a planned stop. Service managers commonly kill after 30 s. */
export const DRAIN_TIMEOUT_MS = 20_000;

/** Minimum interval between checks of the running calls against the pending ones. */
const POLL_MS = 10;

/** The interval between scans grows with the number of pending calls, of which an outage may leave a million. */
const OPEN_PER_MS = 100;

/** Interval at which an entry is proposed again until it is logged, because a leader may drop it. */
const REPEAT_MS = 1000;

/**
 * Limit on call names that are displayed or retained while idle. An application may use arbitrary values as
 * names.
 */
const MAX_SHOWN = 32;

type PendingCalls = ReadonlyMap<string, PendingCall>;

export interface CallsOptions {
  /** The call targets, by name. */
  readonly programs: ReadonlyMap<string, CallTarget>;
  /** The pending calls, by key; undefined while the application is replaying the log. */
  readonly open: () => PendingCalls | undefined;
  /** Proposes an entry about a call. The proposal may be lost. */
  readonly propose: (proposed: CallEntry) => void;
  /** The round in which this node leads; undefined if it does not. */
  readonly round: () => number | undefined;
  /** Returns the idempotency key of a call. */
  readonly keyOf: (call: PendingCall) => string;
  /** Whether clients may have received a response without this call, from another run or version. */
  readonly isDivergent: (call: PendingCall) => boolean;
  /** The cluster time, with which deadlines are compared. */
  readonly time_ms: () => number;
  readonly now_ms: () => number;
  readonly after: After;
  readonly log: Log;
  /** Replaces processes and connections in tests. */
  readonly run?: ((target: CallTarget, options: AttemptOptions) => RunningAttempt) | undefined;
}

/** Summary of the pending calls with one name. */
export interface CallsSummary {
  readonly name: string;
  readonly open: number;
  /** Whether this node has a target for the name. */
  readonly is_named: boolean;
  /** Attempt count, time to the next attempt and last failure reason of the oldest call. */
  readonly tries: number;
  readonly next_in_ms: number | null;
  readonly reason: string;
  /** Time since that call first failed. */
  readonly failing_ms: number;
}

/** The status of a node's outbound calls. */
export interface CallsStatus {
  /** Number of pending calls; 0 on a follower. */
  readonly count: number;
  readonly open: readonly CallsSummary[];
  /** Counts of attempts on this node by outcome: `done`, `refused`, `unknown` or `again`. */
  readonly ended: readonly { readonly name: string; readonly outcome: string; readonly times: number }[];
}

export class Calls {
  readonly #options: CallsOptions;
  readonly #log: Log;
  readonly #queues = new Map<string, CallQueue>();
  readonly #attempts = new SegmentedMap<string, Attempt>();
  /** Attempts that are running or whose outcome is not logged yet. */
  readonly #busy = new Set<Attempt>();
  /** Time of the next full scan of the pending calls. */
  #compare_ms = -Infinity;
  /** The scan in progress. Each step compares one call. */
  #scan: { readonly open: PendingCalls; readonly steps: Iterator<void> } | undefined;
  readonly #ended = new Counters<string>();
  /** The callers of `drain`. Each callback is called once no attempt is busy. */
  readonly #drains = new Set<() => void>();
  #cancelPoll: (() => void) | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(options: CallsOptions) {
    this.#options = options;
    this.#log = limitedLog(options.log, options.now_ms);
  }

  /** Call after each batch of events, which may change the pending calls or the leader. */
  poll(): void {
    const { round, open } = this.#options;
    if (this.#attempts.size === 0 && !open()?.size) return;
    if (round() === undefined) return this.stop();
    this.#cancelPoll ??= this.#options.after(POLL_MS, () => {
      this.#cancelPoll = undefined;
      this.#advance();
    });
  }

  /** Cancels all attempts. The next leader repeats them. */
  stop(): void {
    for (const attempt of this.#busy) this.#close(attempt);
    this.#attempts.clear();
    this.#scan = undefined;
    this.#cancelPoll?.();
    this.#cancelTimer?.();
    this.#cancelPoll = undefined;
    this.#cancelTimer = undefined;
    this.#compare_ms = -Infinity;
    this.#queues.clear();
    this.#notifyDrained();
  }

  /**
   * Starts no further attempts until the returned function is called. Calls `onDrained` once, possibly
   * synchronously, when the outcomes of the running attempts are logged or after `DRAIN_TIMEOUT_MS`.
   */
  drain(onDrained: () => void): () => void {
    const { after, log } = this.#options;
    let is_waiting = true;
    const finish = (): void => {
      cancel();
      if (!is_waiting) return;
      is_waiting = false;
      onDrained();
    };
    const cancel = after(DRAIN_TIMEOUT_MS, finish);
    this.#drains.add(finish);
    if (!this.#is_drained) {
      const text = `waiting up to ${DRAIN_TIMEOUT_MS / 1000} s for running calls before a planned change of leader`;
      log('info', 'call-drain', text, { calls: this.#busy.size });
    } else finish();
    return () => {
      cancel();
      if (this.#drains.delete(finish)) this.poll();
    };
  }

  /**
   * Without a usable application no outcome can be confirmed, and waiting would only delay the next leader.
   */
  get #is_drained(): boolean {
    return this.#busy.size === 0 || this.#options.open() === undefined;
  }

  #notifyDrained(): void {
    if (this.#drains.size > 0 && this.#is_drained) for (const finish of [...this.#drains]) finish();
  }

  /** Number of call names being tracked. */
  get names(): number {
    return this.#queues.size;
  }

  get summary(): CallsSummary[] {
    const oldest = this.#queues.values().flatMap((queue) => (queue.oldest ? [queue.oldest] : []));
    const now_ms = this.#options.now_ms();
    return [...oldest.take(MAX_SHOWN)].map((attempt) => ({
      name: attempt.queue.name,
      open: attempt.queue.size,
      is_named: attempt.queue.target !== undefined,
      tries: attempt.tries,
      reason: attempt.reason,
      next_in_ms: attempt.state === 'busy' ? null : Math.max(0, attempt.at_ms - now_ms),
      failing_ms: attempt.failing_ms === undefined ? 0 : now_ms - attempt.failing_ms,
    }));
  }

  /** Undefined if the node has no call targets and no pending calls. */
  get status(): CallsStatus | undefined {
    if (this.#options.programs.size === 0 && this.#attempts.size === 0) return undefined;
    const ended = Object.entries(this.#ended.all()).map(([how, times]) => {
      const [name = '', outcome = ''] = how.split(' ');
      return { name, outcome, times };
    });
    return { count: this.#attempts.size, open: this.summary, ended };
  }

  #advance(): void {
    const open = this.#options.open();
    // Leave running attempts alone during replay, which opens and closes calls that finished long ago.
    if (open === undefined) return this.#notifyDrained();
    for (const attempt of this.#busy) this.#follow(attempt, open.get(attempt.call.key));
    if (this.#options.now_ms() >= this.#compare_ms) this.#compare(open);
    if (this.#drains.size > 0) this.#notifyDrained();
    else this.#beginDue(open);
  }

  /** Continues the scan for one slice. A new run of the application has other calls, and needs a new scan. */
  #compare(open: PendingCalls): void {
    if (this.#scan?.open !== open) this.#scan = { open, steps: this.#scanSteps(open) };
    for (let count = 0; count < SLICE_ITEMS; count++) {
      if (this.#scan.steps.next().done !== true) continue;
      this.#scan = undefined;
      this.#compare_ms = this.#options.now_ms() + Math.floor(open.size / OPEN_PER_MS);
      return;
    }
    this.poll();
  }

  *#scanSteps(open: PendingCalls): Generator<void, void> {
    for (const [key, attempt] of this.#attempts) {
      if (!open.has(key)) this.#close(attempt);
      yield;
    }
    for (const [key, call] of open) {
      const known = this.#attempts.get(key);
      if (known !== undefined) this.#follow(known, call);
      else this.#attempts.set(key, this.#queueOf(call.name).open(call, this.#options.now_ms()));
      yield;
    }
  }

  #queueOf(name: string): CallQueue {
    let queue = this.#queues.get(name);
    if (queue !== undefined) return queue;
    queue = new CallQueue(name, this.#options.programs.get(name));
    this.#queues.set(name, queue);
    if (queue.target === undefined) {
      const remedy = isTargetName(name)
        ? `start this node with --call ${name}=…`
        : 'the name is not valid for --call, so correct it in the application';
      const text = `no target is configured for call ${printable(name)}, so it remains pending; ${remedy}`;
      this.#log('warn', 'call-unnamed', text);
    }
    return queue;
  }

  #beginDue(open: PendingCalls): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    const now_ms = this.#options.now_ms();
    for (;;) {
      const ready = this.#queuesWithCapacity();
      // Serve the queue with the fewest running calls first, so that none starves.
      const [queue] = ready.filter(({ next_ms }) => next_ms <= now_ms).sort((a, b) => a.busy - b.busy);
      const attempt = queue?.take(now_ms);
      if (attempt === undefined) {
        const next_ms = Math.min(...ready.map((one) => one.next_ms));
        if (next_ms < Infinity) {
          this.#cancelTimer = this.#options.after(next_ms - now_ms, () => this.#advance());
        }
        return;
      }
      const call = open.get(attempt.call.key);
      if (call === undefined) this.#close(attempt);
      else {
        attempt.call = call;
        this.#busy.add(attempt);
        this.#begin(attempt);
      }
    }
  }

  /** Returns the queues whose kind of target is below its total limit. */
  #queuesWithCapacity(): CallQueue[] {
    const queues = [...this.#options.programs.keys()].flatMap((name) => this.#queues.get(name) ?? []);
    return queues.filter(
      ({ limits }) =>
        queues.reduce((sum, one) => sum + (one.limits === limits ? one.busy : 0), 0) < limits.total,
    );
  }

  /**
   * Takes the next step of a busy attempt: logs its start record, runs it, or gives it up. An at-most-once
   * call runs only if the start record is this node's.
   */
  #begin(attempt: Attempt): void {
    const { call, queue } = attempt;
    const { time_ms, isDivergent, round } = this.#options;
    // `AlarmScheduler` logs the outcome of a call whose deadline has passed.
    if ((call.until_ms ?? Infinity) <= time_ms()) {
      this.#busy.delete(attempt);
      queue.retire(attempt);
    } else if (call.begun === BEGUN_BEFORE || (call.begun === undefined && isDivergent(call))) {
      const reason = 'another version or run of the application may already have made this call';
      this.#settle(attempt, 'unknown', '', reason);
    } else if (call.begun === undefined && hasLoneSurrogate(call.value)) {
      // The target would receive another value.
      this.#settle(attempt, 'refused', '', LONE_SURROGATE_TEXT);
    } else if (call.begun === undefined) {
      attempt.begins ??= beginsOfRound(round() ?? 0);
      this.#propose(attempt, { of: call.key, begins: attempt.begins });
    } else if (queue.target?.is_once === true && call.begun !== attempt.begins) {
      this.#settle(attempt, 'unknown', '', 'a previous leader started this call and did not log its outcome');
    } else this.#run(attempt);
  }

  /** Updates an attempt with the logged state of its call; `call` is undefined once it is finished. */
  #follow(attempt: Attempt, call: PendingCall | undefined): void {
    if (call === undefined) return this.#close(attempt);
    if (call === attempt.call) return;
    attempt.call = call;
    if (attempt.proposed?.begins === undefined || call.begun === undefined) return;
    attempt.proposed = undefined;
    this.#begin(attempt);
  }

  #run(attempt: Attempt): void {
    const { call, queue } = attempt;
    const { run = (target, options) => this.#start(target, options), keyOf } = this.#options;
    if (queue.target === undefined) return;
    attempt.tries++;
    const onOver = (end: CallEnd): void => this.#over(attempt, end);
    attempt.run = run(queue.target, { value: call.value, key: keyOf(call), onOver });
  }

  #start(target: CallTarget, options: AttemptOptions): RunningAttempt {
    if ('service' in target) return runUrl(target.service, options);
    return new CallRun({ ...options, program: target, log: this.#options.log });
  }

  #over(attempt: Attempt, end: CallEnd): void {
    const { outcome, answer, reason, has_started } = end;
    const { queue, state } = attempt;
    if (state !== 'busy') return;
    attempt.run = undefined;
    const may_have_effect = attempt.has_started || attempt.call.begun !== attempt.begins;
    attempt.has_started ||= has_started;
    if (outcome !== 'again') {
      queue.answered();
      if (answer === undefined) this.#warnResponseDropped(queue.name);
      if (outcome === 'refused' && may_have_effect) {
        this.#settle(
          attempt,
          'unknown',
          answer ?? '',
          `${reason}, but an earlier attempt may have taken effect`,
        );
      } else this.#settle(attempt, outcome, answer ?? '', reason);
    } else if (queue.target?.is_once === true && has_started) {
      this.#settle(attempt, 'unknown', '', reason);
    } else {
      this.#ended.count(`${queue.name} again`);
      this.#busy.delete(attempt);
      const pause_ms = queue.putBack(attempt, end, this.#options.now_ms());
      const text = `${queue.name}: ${reason}; retrying the call in ${pause_ms / 1000} s`;
      this.#log('warn', 'call-again', text, { call: attempt.call.key, tries: attempt.tries });
      this.#advance();
    }
  }

  /** Proposes the outcome, which the log delivers to the application. */
  #settle(attempt: Attempt, outcome: CallOutcome, answer: string, reason: string): void {
    const { call, queue, tries } = attempt;
    this.#ended.count(`${queue.name} ${outcome}`);
    if (outcome !== 'done') {
      const level = outcome === 'unknown' ? 'warn' : 'info';
      this.#log(level, `call-${outcome}`, `${queue.name}: ${outcome}: ${reason}`, { call: call.key, tries });
    }
    const proposed = { of: call.key, outcome, ...(answer !== '' && { answer }) };
    const is_short = fitsDatagram(
      decreeOfSystemEntry({ ...proposed, time_ms: Number.MAX_SAFE_INTEGER }).value,
    );
    if (!is_short) this.#warnResponseDropped(queue.name);
    this.#propose(attempt, is_short ? proposed : { of: call.key, outcome });
  }

  #warnResponseDropped(name: string): void {
    const text =
      `${name}: the call's response is not UTF-8 or is too long ` +
      'for the log; the application receives only the outcome';
    this.#log('warn', 'call-answer', text);
  }

  /** Proposes the entry repeatedly until it is logged. */
  #propose(attempt: Attempt, proposed: CallEntry): void {
    attempt.proposed = proposed;
    this.#options.propose(proposed);
    this.#options.after(REPEAT_MS, () => {
      if (attempt.state === 'busy' && attempt.proposed === proposed) this.#propose(attempt, proposed);
    });
  }

  /** Discards an attempt whose outcome is logged or that the next leader will repeat. */
  #close(attempt: Attempt): void {
    attempt.queue.close(attempt);
    attempt.run?.end();
    attempt.run = undefined;
    this.#busy.delete(attempt);
    this.#attempts.delete(attempt.call.key);
    if (this.#queues.size > MAX_SHOWN && attempt.queue.is_idle) this.#queues.delete(attempt.queue.name);
  }
}
