import { crc32 } from 'node:zlib';

/** What sets one version of the program apart from others. */
export interface Rules {
  /** Enters into the state with each value that this version takes otherwise than the first one; 0: none. */
  readonly salt: number;
  /** One value of so many is taken otherwise. */
  readonly one_of: number;
}

/** The program wants to hear a value at a time; without one, not any more. */
export interface AlarmRequest {
  readonly value: string;
  readonly at_ms?: number;
}

/** So few that alarms are often moved, or given up. */
const ALARMS = 5;

/** One answer of so many wishes something. */
const ONE_OF = 3;

/** Some alarms are due at once. */
const SOONEST_MS = -300;
const LATEST_MS = 3_000;

/** What a program wishes whose state is this, if it is told that time. */
export function alarmsOf(state: number, time_ms: number): AlarmRequest[] {
  if (state % ONE_OF !== 0) return [];
  const value = `alarm ${Math.floor(state / ONE_OF) % ALARMS}`;
  const draw = Math.floor(state / (ONE_OF * ALARMS));
  if (draw % 4 === 0) return [{ value }];
  return [{ value, at_ms: time_ms + SOONEST_MS + (draw % (LATEST_MS - SOONEST_MS)) }];
}

/** Whether a value ends every program that gets it. `one_of`: so often that happens; undefined: never. */
export function isPoison(value: string, one_of: number | undefined): boolean {
  return one_of !== undefined && value !== '' && crc32(`deadly ${value}`) % one_of === 0;
}

const FIRST_RULES: Rules = { salt: 0, one_of: 1 };

/**
 * The replicated program: a counter, a running hash of all it was given, and an echo. Its answer to a value depends on
 * everything before it, so that an entry lost, doubled or moved shows in all later answers.
 */
export class Program {
  #count = 0;
  #hash = 0;

  constructor(public rules: Rules = FIRST_RULES) {}

  apply(value: string): string {
    const { salt, one_of } = this.rules;
    this.#count++;
    this.#hash = crc32(value, this.#hash);
    if (salt !== 0 && crc32(value) % one_of === 0) this.#hash = crc32(String(salt), this.#hash);
    return `${this.#count}:${this.#hash.toString(36)}:${value}`;
  }

  /** Answers without changing anything. How much it has applied shows in it. */
  look(value: string): string {
    return `${this.#count}:${this.#hash.toString(36)}?${value}`;
  }

  /** What its wishes follow from. */
  get draw(): number {
    return this.#hash;
  }

  /** All that it knows. */
  get state(): string {
    return `${this.#count} ${this.#hash}`;
  }

  /** Goes on from a state. */
  set state(state: string) {
    const [count = '', hash = ''] = state.split(' ');
    this.#count = Number(count);
    this.#hash = Number(hash);
  }
}
