import { fitsDatagram } from '../../core/types/value.js';
import { BEGUN_BEFORE, type PendingCall } from '../../core/types/pending-action.js';
import { decreeOfSystemEntry, type CallOutcome } from '../../core/types/system-entry.js';
import type { After } from '../../driver/ports.js';
import { CallRun, type CallEnd, type CallProgram, type CallRunOptions } from './call-run.js';
import { Counters } from '../../common/counters.js';
import { limitedLog, type Log } from '../../common/logging.js';
import { CallQueue, type Attempt, type CallEntry } from './call-queue.js';

/** Calls at a time: each is a process at least. */
const MAX_BUSY = 16;

/** What is under way here is compared with the table of what is open so often at most. */
const POLL_MS = 20;

/**
 * All that is open is gone through less often the more there is. While a service is down, a hundred thousand calls may wait, and to go through
 * them takes a tenth of a second.
 */
const OPEN_PER_MS = 100;

/** What the log doesn't say yet is said again: a leader may have dropped it. */
const REPEAT_MS = 1000;

/** Names that are shown, and kept without need: an application may take its values for names. */
const MAX_SHOWN = 32;

export interface CallsOptions {
  /** By name. */
  readonly programs: ReadonlyMap<string, CallProgram>;
  /** The calls that are open, by key; undefined: that isn't known, as the application is given the log again. */
  readonly open: () => ReadonlyMap<string, PendingCall> | undefined;
  /** Has something logged about a call; it may get lost. */
  readonly say: (proposed: CallEntry) => void;
  /** In which this node leads; undefined: it doesn't. */
  readonly round: () => number | undefined;
  /** By which whoever is called knows a call: no other one of any cluster has the same. */
  readonly keyOf: (call: PendingCall) => string;
  readonly now_ms: () => number;
  readonly after: After;
  readonly log: Log;
  /** What runs the programs, if not the system; for tests. */
  readonly run?: (options: CallRunOptions) => Pick<CallRun, 'end'>;
}

/** The open calls of one name, for people. */
export interface CallsSummary {
  readonly name: string;
  readonly open: number;
  /** Whether this node has a command for it. */
  readonly is_named: boolean;
  /** Of the one that has waited longest: how often it was tried, when it is tried next, and why nothing came of it. */
  readonly tries: number;
  readonly next_in_ms: number | null;
  readonly reason: string;
  /** For how long it has come to nothing. */
  readonly failing_ms: number;
}

/** What a node says of the calls that it makes. */
export interface CallsStatus {
  /** How many are open; none where another node leads. */
  readonly count: number;
  readonly open: readonly CallsSummary[];
  /** How tries have ended here: `done`, `refused`, `unknown`, or `again`. */
  readonly ended: readonly { readonly name: string; readonly outcome: string; readonly times: number }[];
}

/**
 * Makes the calls that the application has wished, as long as this node leads. Each is made until its outcome is in
 * the log, here or at the next leader, always under the same key.
 */
export class Calls {
  readonly #options: CallsOptions;
  readonly #log: Log;
  readonly #queues = new Map<string, CallQueue>();
  readonly #attempts = new Map<string, Attempt>();
  /** Those that are being made, or whose outcome the log doesn't have yet. */
  readonly #busy = new Set<Attempt>();
  /** When all that is open is gone through next. */
  #compare_ms = -Infinity;
  readonly #ended = new Counters<string>();
  #cancelPoll: (() => void) | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(options: CallsOptions) {
    this.#options = options;
    this.#log = limitedLog(options.log, options.now_ms);
  }

  /** To be called when events were handled: more or less may be open, and another node may lead. */
  poll(): void {
    const { round, open } = this.#options;
    if (this.#attempts.size === 0 && !open()?.size) return;
    if (round() === undefined) return this.stop();
    this.#cancelPoll ??= this.#options.after(POLL_MS, () => {
      this.#cancelPoll = undefined;
      this.#advance();
    });
  }

  /** The next leader makes the calls. */
  stop(): void {
    for (const attempt of this.#attempts.values()) this.#close(attempt);
    this.#cancelPoll?.();
    this.#cancelTimer?.();
    this.#cancelPoll = this.#cancelTimer = undefined;
    this.#compare_ms = -Infinity;
    this.#queues.clear();
  }

  /** How many names are kept. */
  get names(): number {
    return this.#queues.size;
  }

  get summary(): CallsSummary[] {
    const first = new Map<string, { readonly attempt: Attempt; open: number }>();
    for (const attempt of this.#attempts.values()) {
      const found = first.get(attempt.queue.name);
      if (found !== undefined) found.open++;
      else if (first.size < MAX_SHOWN) first.set(attempt.queue.name, { attempt, open: 1 });
    }
    const now_ms = this.#options.now_ms();
    return [...first].map(([name, { attempt, open }]) => ({
      name,
      open,
      is_named: attempt.queue.program !== undefined,
      tries: attempt.tries,
      reason: attempt.reason,
      next_in_ms: attempt.state === 'busy' ? null : Math.max(0, attempt.at_ms - now_ms),
      failing_ms: attempt.failing_ms === undefined ? 0 : now_ms - attempt.failing_ms,
    }));
  }

  /** Undefined: this node has nobody to call, and was asked for nobody. */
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
    // What runs goes on: an application that is given the log again opens and closes what is long past.
    if (open === undefined) return;
    for (const attempt of this.#busy) this.#follow(attempt, open.get(attempt.call.key));
    if (this.#options.now_ms() >= this.#compare_ms) this.#compare(open);
    this.#beginDue(open);
  }

  #compare(open: ReadonlyMap<string, PendingCall>): void {
    const now_ms = this.#options.now_ms();
    this.#compare_ms = now_ms + Math.floor(open.size / OPEN_PER_MS);
    for (const [key, attempt] of this.#attempts) if (!open.has(key)) this.#close(attempt);
    for (const [key, call] of open) {
      const known = this.#attempts.get(key);
      if (known === undefined) this.#attempts.set(key, this.#queueOf(call.name).open(call, now_ms));
      else this.#follow(known, call);
    }
  }

  #queueOf(name: string): CallQueue {
    let queue = this.#queues.get(name);
    if (queue !== undefined) return queue;
    const program = this.#options.programs.get(name);
    queue = new CallQueue(name, program);
    this.#queues.set(name, queue);
    if (program === undefined)
      this.#log(
        'warn',
        'call-unnamed',
        `the application calls ${name}, which stays open: start this node with --call ${name}=…`,
      );
    return queue;
  }

  #beginDue(open: ReadonlyMap<string, PendingCall>): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    const now_ms = this.#options.now_ms();
    const queues = [...this.#queues.values()];
    let busy = queues.reduce((sum, queue) => sum + queue.busy, 0);
    while (busy < MAX_BUSY) {
      const due = queues.filter(({ next_ms }) => next_ms <= now_ms);
      // No name waits for the others to have none.
      const queue = due.reduce<CallQueue | undefined>(
        (best, one) => (best && best.busy <= one.busy ? best : one),
        undefined,
      );
      const attempt = queue?.take();
      if (attempt === undefined) break;
      const call = open.get(attempt.call.key);
      if (call === undefined) {
        this.#close(attempt);
        continue;
      }
      attempt.call = call;
      this.#busy.add(attempt);
      busy++;
      this.#begin(attempt);
    }
    const next_ms = Math.min(...queues.map((queue) => queue.next_ms));
    if (busy < MAX_BUSY && next_ms < Infinity)
      this.#cancelTimer = this.#options.after(Math.max(next_ms - now_ms, 0), () => this.#advance());
  }

  /**
   * What may be done once only begins when the log has that this node begins it. Where the log has another round, nobody knows how far it
   * came.
   */
  #begin(attempt: Attempt): void {
    const { call, queue, begins } = attempt;
    if (call.begun === BEGUN_BEFORE)
      return this.#settle(
        attempt,
        'unknown',
        '',
        'another version of the application may have called for it',
      );
    if (queue.program?.is_once !== true) return this.#run(attempt);
    if (call.begun === undefined) {
      attempt.begins ??= this.#options.round();
      return this.#propose(attempt, { of: call.key, begins: attempt.begins });
    }
    if (call.begun === begins) return this.#run(attempt);
    this.#settle(attempt, 'unknown', '', 'another leader has begun it, and nobody knows how far that came');
  }

  /** The log may say more of a call than before; undefined: it is closed. */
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
    const { run = (options) => new CallRun(options), keyOf, log } = this.#options;
    if (queue.program === undefined) return;
    attempt.tries++;
    attempt.run = run({
      program: queue.program,
      value: call.value,
      log,
      key: keyOf(call),
      onOver: (end) => this.#over(attempt, end),
    });
  }

  #over(attempt: Attempt, { outcome, answer, reason, has_begun }: CallEnd): void {
    const { queue, state } = attempt;
    if (state === 'closed') return;
    attempt.run = undefined;
    if (outcome !== 'again') {
      queue.answered();
      if (answer === undefined) this.#warnResponseDropped(queue.name);
      this.#settle(attempt, outcome, answer ?? '', reason);
    } else if (queue.program?.is_once === true && has_begun) {
      this.#settle(attempt, 'unknown', '', reason);
    } else {
      this.#ended.count(`${queue.name} again`);
      this.#busy.delete(attempt);
      const pause_ms = queue.putBack(attempt, reason, this.#options.now_ms());
      const text = `${queue.name}: ${reason}; it is called again in ${pause_ms / 1000} s`;
      this.#log('warn', 'call-again', text, { call: attempt.call.key, tries: attempt.tries });
      this.#advance();
    }
  }

  /** The application is to hear what came of it. */
  #settle(attempt: Attempt, outcome: CallOutcome, answer: string, reason: string): void {
    const { call, queue, tries } = attempt;
    this.#ended.count(`${queue.name} ${outcome}`);
    if (outcome !== 'done') {
      const level = outcome === 'unknown' ? 'warn' : 'info';
      this.#log(level, `call-${outcome}`, `${queue.name}: ${outcome}: ${reason}`, { call: call.key, tries });
    }
    const proposed = { of: call.key, outcome, ...(answer !== '' && { answer }) };
    const isShort = fitsDatagram(
      decreeOfSystemEntry({ ...proposed, time_ms: Number.MAX_SAFE_INTEGER }).value,
    );
    if (!isShort) this.#warnResponseDropped(queue.name);
    this.#propose(attempt, isShort ? proposed : { of: call.key, outcome });
  }

  #warnResponseDropped(name: string): void {
    const text = `${name}: the answer is no text, or too long for the log: the application gets none`;
    this.#log('warn', 'call-answer', text);
  }

  /** Says it until the log has it. */
  #propose(attempt: Attempt, proposed: CallEntry): void {
    attempt.proposed = proposed;
    this.#options.say(proposed);
    this.#options.after(REPEAT_MS, () => {
      if (attempt.state === 'busy' && attempt.proposed === proposed) this.#propose(attempt, proposed);
    });
  }

  /** It is decided, or somebody else's. */
  #close(attempt: Attempt): void {
    attempt.queue.close(attempt);
    attempt.run?.end();
    attempt.run = undefined;
    this.#busy.delete(attempt);
    this.#attempts.delete(attempt.call.key);
    if (this.#queues.size > MAX_SHOWN && attempt.queue.is_idle) this.#queues.delete(attempt.queue.name);
  }
}
