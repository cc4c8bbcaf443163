import { Timer } from './timer.js';

/** Reactions to a node that is unresponsive while requests are pending. */
export interface FailureDetectorActions {
  /** Ping the node. */
  readonly ask: () => void;
  /** The ping timed out: try other servers concurrently. */
  readonly doubt: () => void;
  /** The suspected node has responded. */
  readonly trust: () => void;
  /** No request has received a response for too long, whether or not pings did. */
  readonly giveUp: () => void;
}

/** Decay factor of the ping timeout, applied at each check that finds responses. */
const RECOVERY = 0.99;

/**
 * Detects an unresponsive node while requests are in flight on one connection (clients/README.md, "Client").
 * A node with a slow application still responds to pings, but a crashed or partitioned node does not. Time
 * counts only while a request is pending, accumulates across cancelled requests, and excludes periods in
 * which this process was suspended.
 */
export class FailureDetector {
  readonly #acts: FailureDetectorActions;
  readonly #beside_ms: number;
  readonly #silence_ms: number;
  /** The ping timeout. Each false suspicion doubles it. */
  #ping_timeout_ms: number;
  /** The idle time before a ping. It doubles each time a ping succeeds while requests get no response. */
  #pause_ms: number;
  /** Time since the last response. */
  #silent_ms = 0;
  #stage: 'calm' | 'asked' | 'suspect' = 'calm';
  /** The input since the last check. This is cheaper than reading the clock for each message. */
  #received: 'nothing' | 'pong' | 'answers' = 'nothing';
  /** The current check interval and its elapsed part. */
  #interval_ms = 0;
  #passed_ms = 0;
  #begun_ms = 0;
  #timer: Timer | undefined;

  constructor(
    limits: { readonly beside_ms: number; readonly silence_ms: number },
    acts: FailureDetectorActions,
  ) {
    this.#beside_ms = limits.beside_ms;
    this.#ping_timeout_ms = limits.beside_ms;
    this.#pause_ms = limits.beside_ms;
    this.#silence_ms = limits.silence_ms;
    this.#acts = acts;
    this.#enter('calm');
  }

  /** Called when requests are in flight. */
  begin(): void {
    if (this.#timer !== undefined) return;
    this.#run();
    if (this.#stage === 'suspect') this.#acts.doubt();
  }

  /** Called when no request is in flight. */
  end(): void {
    if (this.#timer === undefined) return;
    this.#timer.stop();
    this.#timer = undefined;
    this.#passed_ms = Math.min(this.#interval_ms, this.#passed_ms + performance.now() - this.#begun_ms);
  }

  /** Records a ping response or any other message from the node. */
  record(input: 'pong' | 'answers'): void {
    if (this.#received !== 'answers') this.#received = input;
    const isFalseAlarm = this.#stage === 'suspect';
    const isFarOff = input === 'answers' && this.#pause_ms > this.#ping_timeout_ms;
    if (!isFalseAlarm && !isFarOff) return;
    if (isFalseAlarm) this.#ping_timeout_ms *= 2;
    const isWatching = this.#timer !== undefined;
    this.end();
    this.#check(this.#passed_ms);
    if (isWatching) this.#run();
    if (isFalseAlarm) this.#acts.trust();
  }

  #run(): void {
    this.#begun_ms = performance.now();
    this.#timer = new Timer(this.#interval_ms - this.#passed_ms, () => {
      this.#timer = undefined;
      const act = this.#check(this.#interval_ms);
      if (this.#silent_ms < this.#silence_ms) this.#run();
      act?.();
    });
  }

  /** Evaluates the input since the last check and returns the action to take. */
  #check(passed_ms: number): (() => void) | undefined {
    const received = this.#received;
    const stage = this.#stage;
    this.#received = 'nothing';
    this.#silent_ms = received === 'answers' ? 0 : this.#silent_ms + passed_ms;
    if (this.#silent_ms >= this.#silence_ms) return this.#acts.giveUp;
    if (received === 'answers') {
      this.#ping_timeout_ms = Math.max(this.#beside_ms, this.#ping_timeout_ms * RECOVERY);
      this.#pause_ms = this.#ping_timeout_ms;
    } else if (received === 'pong') this.#pause_ms *= 2;
    this.#enter(received !== 'nothing' ? 'calm' : stage === 'calm' ? 'asked' : 'suspect');
    if (received !== 'nothing') return undefined;
    return stage === 'calm' ? this.#acts.ask : this.#acts.doubt;
  }

  #enter(stage: 'calm' | 'asked' | 'suspect'): void {
    this.#stage = stage;
    const wait_ms = { calm: this.#pause_ms, asked: this.#ping_timeout_ms, suspect: Infinity }[stage];
    this.#passed_ms = 0;
    this.#interval_ms = Math.min(wait_ms, this.#silence_ms - this.#silent_ms);
  }
}
