import { Timer } from './timer.js';

/** Reactions to a node that is unresponsive while requests are pending. */
export interface VigilActs {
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
export class Vigil {
  readonly #acts: VigilActs;
  readonly #beside_ms: number;
  readonly #silence_ms: number;
  /** The ping timeout. Each false suspicion doubles it. */
  #patience_ms: number;
  /** The idle time before a ping. It doubles each time a ping succeeds while requests get no response. */
  #pause_ms: number;
  /** Time since the last response. */
  #silent_ms = 0;
  #stage: 'calm' | 'asked' | 'doubted' = 'calm';
  /** The input since the last check. This is cheaper than reading the clock for each message. */
  #heard: 'nothing' | 'life' | 'answers' = 'nothing';
  /** The current check interval and its elapsed part. */
  #look_ms = 0;
  #passed_ms = 0;
  #begun_ms = 0;
  #timer: Timer | undefined;

  constructor(limits: { readonly beside_ms: number; readonly silence_ms: number }, acts: VigilActs) {
    this.#beside_ms = this.#patience_ms = this.#pause_ms = limits.beside_ms;
    this.#silence_ms = limits.silence_ms;
    this.#acts = acts;
    this.#enter('calm');
  }

  /** Called when requests are in flight. */
  begin(): void {
    if (this.#timer !== undefined) return;
    this.#run();
    if (this.#stage === 'doubted') this.#acts.doubt();
  }

  /** Called when no request is in flight. */
  end(): void {
    if (this.#timer === undefined) return;
    this.#timer.stop();
    this.#timer = undefined;
    this.#passed_ms = Math.min(this.#look_ms, this.#passed_ms + performance.now() - this.#begun_ms);
  }

  /** Records a ping response or any other message from the node. */
  hear(what: 'life' | 'answers'): void {
    if (this.#heard !== 'answers') this.#heard = what;
    const isFalseAlarm = this.#stage === 'doubted';
    const isFarOff = what === 'answers' && this.#pause_ms > this.#patience_ms;
    if (!isFalseAlarm && !isFarOff) return;
    if (isFalseAlarm) this.#patience_ms *= 2;
    const isWatching = this.#timer !== undefined;
    this.end();
    this.#check(this.#passed_ms);
    if (isWatching) this.#run();
    if (isFalseAlarm) this.#acts.trust();
  }

  #run(): void {
    this.#begun_ms = performance.now();
    this.#timer = new Timer(this.#look_ms - this.#passed_ms, () => {
      this.#timer = undefined;
      const act = this.#check(this.#look_ms);
      if (this.#silent_ms < this.#silence_ms) this.#run();
      act?.();
    });
  }

  /** Evaluates the input since the last check and returns the action to take. */
  #check(passed_ms: number): (() => void) | undefined {
    const [heard, stage] = [this.#heard, this.#stage];
    this.#heard = 'nothing';
    this.#silent_ms = heard === 'answers' ? 0 : this.#silent_ms + passed_ms;
    if (this.#silent_ms >= this.#silence_ms) return this.#acts.giveUp;
    if (heard === 'answers') {
      this.#patience_ms = Math.max(this.#beside_ms, this.#patience_ms * RECOVERY);
      this.#pause_ms = this.#patience_ms;
    } else if (heard === 'life') this.#pause_ms *= 2;
    this.#enter(heard !== 'nothing' ? 'calm' : stage === 'calm' ? 'asked' : 'doubted');
    if (heard !== 'nothing') return undefined;
    return stage === 'calm' ? this.#acts.ask : this.#acts.doubt;
  }

  #enter(stage: 'calm' | 'asked' | 'doubted'): void {
    this.#stage = stage;
    const wait_ms = { calm: this.#pause_ms, asked: this.#patience_ms, doubted: Infinity }[stage];
    this.#passed_ms = 0;
    this.#look_ms = Math.min(wait_ms, this.#silence_ms - this.#silent_ms);
  }
}
