import { crc32 } from 'node:zlib';

/** Distinguishes the versions of the program. */
export interface Rules {
  /** Mixed into the state for each value that this version treats differently from the first; 0 for none. */
  readonly salt: number;
  /** One value in this many is treated differently. */
  readonly one_of: number;
  /** Whether its responses to writes hide its state, so that only reads reveal a difference. */
  readonly is_opaque?: boolean;
  /** Whether it requests the time, and a call for some values. */
  readonly makes_calls?: boolean;
  /** Whether it keeps its state only in memory, and can neither save nor load it. */
  readonly lacks_save?: boolean;
  /** Whether it converts its database when it starts, so that the other versions misread it. */
  readonly migrates?: boolean;
  /** Whether it exits after that, before it connects. */
  readonly fails_at_start?: boolean;
  /** Whether it stores no random number, despite `AuditsPlan.random_one_of`. */
  readonly is_deterministic?: boolean;
}

/** Whether a version that makes calls requests one for this value. */
export function requestsCall(value: string): boolean {
  return crc32(`call ${value}`) % 3 === 0;
}

/** Sets an alarm or, without `at_ms`, cancels it. */
export interface AlarmRequest {
  readonly value: string;
  readonly at_ms?: number;
}

/** Few enough that alarms are often moved or cancelled. */
const ALARMS = 5;

/** One response in this many requests an alarm. */
const ONE_OF = 3;

/** Some alarms are due immediately. */
const SOONEST_MS = -300;
const LATEST_MS = 3_000;

/** The alarms that the program requests in this state at this time. */
export function alarmsOf(state: number, time_ms: number): AlarmRequest[] {
  if (state % ONE_OF !== 0) return [];
  const value = `alarm ${Math.floor(state / ONE_OF) % ALARMS}`;
  const draw = Math.floor(state / (ONE_OF * ALARMS));
  if (draw % 4 === 0) return [{ value }];
  return [{ value, at_ms: time_ms + SOONEST_MS + (draw % (LATEST_MS - SOONEST_MS)) }];
}

/**
 * Whether a value crashes every version of the program. One value in `one_of` does; none if that is
 * undefined.
 */
export function isPoison(value: string, one_of: number | undefined): boolean {
  return one_of !== undefined && value !== '' && crc32(`deadly ${value}`) % one_of === 0;
}

const FIRST_RULES: Rules = { salt: 0, one_of: 1 };

/**
 * The replicated program: a counter, a running hash and an echo. Each response depends on all earlier values,
 * so a lost, duplicated or reordered entry changes every later response.
 */
export class Program {
  #count = 0;
  #hash = 0;

  constructor(public rules: Rules = FIRST_RULES) {}

  apply(value: string): string {
    const { salt, one_of, is_opaque = false } = this.rules;
    this.#count++;
    this.#hash = crc32(value, this.#hash);
    if (salt !== 0 && crc32(value) % one_of === 0) this.#hash = crc32(String(salt), this.#hash);
    return is_opaque ? `ok:${value}` : `${this.#count}:${this.#hash.toString(36)}:${value}`;
  }

  /** Serves a read. The response shows how many values were applied. */
  read(value: string): string {
    return `${this.#count}:${this.#hash.toString(36)}?${value}`;
  }

  /** The input of `alarmsOf`. */
  get draw(): number {
    return this.#hash;
  }

  get state(): string {
    return `${this.#count} ${this.#hash}`;
  }

  set state(state: string) {
    const [count = '', hash = ''] = state.split(' ');
    this.#count = Number(count);
    this.#hash = Number(hash);
  }
}
