import type { AgentIndex } from '../core/types/ids.js';
import type { PortStatus } from './ports.js';
import type { After } from '../common/platform.js';

/**
 * A busy leader sends messages constantly. It is probed after this share of the leader timeout without one.
 */
const QUIET_SHARE = 1 / 4;

/** Minimum interval between two probes. */
const PAUSE_MS = 1_000;

export interface LeaderProbeOptions {
  readonly heartbeat_ms: number;
  readonly leader_timeout_ms: number;
  readonly after: After;
  /** A monotonic clock. */
  readonly now_ms: () => number;
  /** Checks whether a process listens on an agent's port. Returns a function that cancels the check. */
  readonly query: (leader: AgentIndex, onAnswer: (answer: PortStatus) => void) => () => void;
  /** Called when the leader's port starts refusing connections. */
  readonly onGone: (leader: AgentIndex) => void;
}

/**
 * Detects that the leader's process has exited before the leader timeout expires, because its host refuses
 * connections to its port (spec.md, "Liveness"). A failed or partitioned host and a hung process are left to
 * the timeout. A refusal counts only if this agent has connected successfully while following this leader,
 * since a firewall may refuse every connection.
 */
export class LeaderProbe {
  readonly #options: LeaderProbeOptions;
  /** Time without a message before a probe: for a busy leader, and for one that only sends Heartbeats. */
  readonly #busy_quiet_ms: number;
  readonly #idle_quiet_ms: number;
  #leader: AgentIndex | undefined;
  /** The last result for the leader's port. */
  #port: PortStatus = 'unknown';
  #last_seen_ms = -Infinity;
  /** Whether the leader's last two messages were close together. */
  #busy = false;
  #requested_ms = -Infinity;
  #endWait: (() => void) | undefined;
  #cancelProbe: (() => void) | undefined;

  constructor(options: LeaderProbeOptions) {
    const { heartbeat_ms, leader_timeout_ms } = options;
    this.#options = options;
    this.#busy_quiet_ms = leader_timeout_ms * QUIET_SHARE;
    this.#idle_quiet_ms = Math.max(this.#busy_quiet_ms, (heartbeat_ms + leader_timeout_ms) / 2);
  }

  /** Sets the leader to monitor; undefined if there is none or this agent leads. */
  follow(leader: AgentIndex | undefined): void {
    this.stop();
    if (leader === undefined) return;
    this.#leader = leader;
    this.#query(leader);
  }

  /** Called for each message from the leader. */
  onMessage(): void {
    const now_ms = this.#options.now_ms();
    this.#busy = now_ms - this.#last_seen_ms < this.#busy_quiet_ms;
    this.#last_seen_ms = now_ms;
    if (this.#leader === undefined || this.#port === 'refused') return;
    if (this.#port === 'listens') {
      if (this.#endWait === undefined) this.#wait(this.#quiet_ms);
    } else if (this.#cancelProbe === undefined && now_ms >= this.#requested_ms + PAUSE_MS) {
      this.#query(this.#leader);
    }
  }

  stop(): void {
    this.#leader = undefined;
    this.#port = 'unknown';
    this.#requested_ms = -Infinity;
    this.#endWait?.();
    this.#endWait = undefined;
    this.#cancelProbe?.();
    this.#cancelProbe = undefined;
  }

  get #quiet_ms(): number {
    return this.#busy ? this.#busy_quiet_ms : this.#idle_quiet_ms;
  }

  #wait(wait_ms: number): void {
    this.#endWait = this.#options.after(wait_ms, () => {
      this.#endWait = undefined;
      this.#poll();
    });
  }

  #poll(): void {
    if (this.#leader === undefined) return;
    const due_ms = Math.max(this.#last_seen_ms + this.#quiet_ms, this.#requested_ms + PAUSE_MS);
    const wait_ms = due_ms - this.#options.now_ms();
    if (wait_ms > 0) this.#wait(wait_ms);
    else this.#query(this.#leader);
  }

  #query(leader: AgentIndex): void {
    this.#cancelProbe?.();
    this.#requested_ms = this.#options.now_ms();
    this.#cancelProbe = this.#options.query(leader, (answer) => {
      this.#cancelProbe = undefined;
      if (answer === 'refused' && this.#port === 'listens') this.#options.onGone(leader);
      else if (this.#port !== 'listens') {
        this.#port = answer;
        // The first probe of a term does not delay the next one.
        if (answer === 'listens') this.#requested_ms = -Infinity;
      }
    });
  }
}
