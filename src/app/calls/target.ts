import type { Service } from './service.js';

/** Time after which an attempt is cancelled. */
export const CALL_TIMEOUT_MS = 60_000;

/** The concurrency limits of one kind of target. */
export interface CallLimits {
  /** Attempts of all names together. */
  readonly total: number;
  /** Below `total`, so that one hung service does not block the others. */
  readonly per_name: number;
}

/** Each attempt of a command is at least one process. */
export const COMMAND_LIMITS: CallLimits = { total: 16, per_name: 12 };

/** Each attempt of a URL is one connection, for which `shareDescriptors` reserves a descriptor. */
export const URL_LIMITS: CallLimits = { total: 64, per_name: 32 };

interface NamedTarget {
  readonly name: string;
  /** Whether each call must be made at most once. */
  readonly is_once: boolean;
}

/** A program that is started for each attempt. */
export interface CommandTarget extends NamedTarget {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** A URL to which the node posts each attempt. */
export interface UrlTarget extends NamedTarget {
  readonly service: Service;
}

/** The destination of the calls with one name, from `--call` or `--call-once`. */
export type CallTarget = CommandTarget | UrlTarget;

export function limitsOf(target: CallTarget | undefined): CallLimits {
  return target !== undefined && 'service' in target ? URL_LIMITS : COMMAND_LIMITS;
}

/** Restricted because names appear in metrics, log lines and suggested commands. */
export function isTargetName(name: string): boolean {
  return /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/.test(name);
}

/** The result of one attempt. */
export interface CallEnd {
  /** `again`: a temporary failure. */
  readonly outcome: 'done' | 'refused' | 'unknown' | 'again';
  /** The output without its final newline; undefined if it is too long or not UTF-8. */
  readonly answer: string | undefined;
  /** For example `exited with code 3` or `503 Service Unavailable`. */
  readonly reason: string;
  /** Whether a process was started or a connection established, so that the call may have had an effect. */
  readonly has_started: boolean;
  /** The delay that the service requested before the next attempt. */
  readonly retry_after_ms?: number | undefined;
}

export interface AttemptOptions {
  /** The idempotency key. */
  readonly key: string;
  readonly value: string;
  readonly timeout_ms?: number;
  /** Called once, and never synchronously. */
  readonly onOver: (end: CallEnd) => void;
}

export interface RunningAttempt {
  /** Cancels the attempt. `onOver` is still called. */
  end(): void;
}
