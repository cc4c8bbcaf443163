import { ResponseCache } from '../../../core/collections/response-cache.js';
import { entry as entryOf, type Entry } from '../../../core/types/ids.js';
import type { Value } from '../../../core/types/value.js';
import { mutants } from '../../../core/types/mutants.js';
import { printable } from '../../../common/logging.js';
import { differenceAt, type Difference } from './response-check.js';
import { type SentResponses } from './sent-responses.js';

/** So many answers wait to be compared. If there are more, the oldest ones are never compared. */
const MAX_WAITING = 100_000;

/** The answer that an application of another version gives, where it isn't the one that clients were told. */
export interface Divergence extends Difference {
  /** What the request said, and what clients were told; undefined: that can't be told any more. */
  readonly asked?: string | undefined;
  readonly told?: string | undefined;
}

/** How the answers of a version that doesn't decide compare with what clients were told. */
export interface Comparisons {
  readonly compared: number;
  readonly different: number;
  readonly first?: Divergence;
}

/** For people: nothing is decided by it. */
interface Seen {
  compared: number;
  different: number;
  first: Divergence | undefined;
  /** No entry from here on was compared. */
  end: Entry;
}

const NOTHING_SEEN: Seen = { compared: 0, different: 0, first: undefined, end: entryOf(0) };

/** A life of an application that waits to take over. */
interface StandbyRun {
  /** It has begun with the state to which the entries below this one led. */
  readonly state: Entry;
  readonly reads: boolean;
  /** Its latest answers, for clients that ask again once it decides. */
  readonly answers: ResponseCache;
  /** Answers of which this node doesn't know yet what clients were told, in the order of their entries. */
  readonly waiting: Map<Entry, Difference>;
  /** Whether some answer can never be compared any more. */
  is_incomplete: boolean;
  compared: number;
  different: number;
  first: Divergence | undefined;
}

/**
 * Holds the answers of an application whose version doesn't decide against what clients were told (spec.md, "Application
 * versions"). Nobody is told any of them.
 */
export class Standby {
  #run: StandbyRun | undefined;
  /** What was compared in this life and in earlier ones: an application that waits begins anew with each state that is saved. */
  #seen: Seen = { ...NOTHING_SEEN };

  /** `told`: what clients were told, as far as this node knows. */
  constructor(private readonly told: Pick<SentResponses, 'get'>) {}

  /** An application is there that has begun with the state of this entry. `reads`: it answers reads. */
  begin(state: Entry, reads: boolean): void {
    const figures = { is_incomplete: false, compared: 0, different: 0, first: undefined };
    this.#run = { state, reads, answers: new ResponseCache(), waiting: new Map(), ...figures };
  }

  end(): void {
    this.#run = undefined;
  }

  /** Another version decides by now, or another one waits. */
  forget(): void {
    this.#seen = { ...NOTHING_SEEN };
  }

  /** All that was compared since then. */
  get seen(): Comparisons {
    const { compared, different, first } = this.#seen;
    return { compared, different, ...(first && { first }) };
  }

  /** The application that waits; undefined: none does. */
  get life(): (Comparisons & Pick<StandbyRun, 'state' | 'reads' | 'answers'>) | undefined {
    return this.#run;
  }

  /** `wishes`: a digest of what the answer wishes. */
  take(entry: Entry, answer: Value | undefined, wishes = 0): void {
    const life = this.#run;
    if (life === undefined) return;
    life.answers.keep(entry, answer, wishes);
    // An answer that is too large to be passed on has no digest.
    if (answer === undefined) life.is_incomplete = true;
    else life.waiting.set(entry, differenceAt(entry, answer, wishes));
    if (life.waiting.size <= MAX_WAITING) return;
    const [oldest] = life.waiting.keys();
    if (oldest !== undefined) life.waiting.delete(oldest);
    life.is_incomplete = true;
  }

  /**
   * Compares as far as this node knows by now what clients were told. `silent_from`: they were told nothing about this entry, or about any
   * later one; undefined: that isn't known.
   */
  compare(silent_from: Entry | undefined): void {
    const life = this.#run;
    if (life === undefined) return;
    const silent = silent_from ?? Infinity;
    for (const [entry, given] of life.waiting) {
      const digest = this.told.get(entry);
      if (digest === 0 && entry < silent && !mutants.unknown_is_alike) continue;
      life.waiting.delete(entry);
      if (digest === 0) continue;
      life.compared++;
      const difference = digest === given.digest ? undefined : given;
      this.#count(entry, difference);
      if (difference === undefined) continue;
      life.different++;
      life.first ??= difference;
    }
  }

  #count(entry: Entry, difference: Difference | undefined): void {
    const seen = this.#seen;
    if (entry < seen.end) return;
    seen.end = entryOf(entry + 1);
    seen.compared++;
    if (difference === undefined) return;
    seen.different++;
    seen.first ??= difference;
  }

  /** The first answer of which this node doesn't know what clients were told; undefined: there is none. */
  get unknown(): Entry | undefined {
    const [first] = this.#run?.waiting.keys() ?? [];
    return first;
  }

  /** Whether no answer is known to be another one than clients were told, and none was lost from sight. */
  get is_alike(): boolean {
    return this.#run !== undefined && this.#run.first === undefined && !this.#run.is_incomplete;
  }

  /** Both are found out later. */
  explain(entry: Entry, more: Pick<Divergence, 'asked' | 'told'>): void {
    for (const found of [this.#run, this.#seen])
      if (found?.first?.entry === entry) found.first = { ...found.first, ...more };
  }

  /** All entries below this one it has answered as clients were told, from its state on. `done`: those below this are answered. */
  agreed(done: Entry): Entry {
    const life = this.#run;
    if (life === undefined) return entryOf(0);
    if (life.is_incomplete) return life.state;
    const [unknown = done] = life.waiting.keys();
    return entryOf(Math.max(life.state, Math.min(unknown, life.first?.entry ?? done, done)));
  }
}

/** Of a text so much is shown. */
const MAX_TEXT_LENGTH = 60;

/** How the answers of the version `own` compare with those of the version that decides, for people. */
export function describe({ compared, different, first }: Comparisons, deciding = '', own = ''): string {
  const count = (n: number): string => n.toLocaleString('en');
  const alike = `has answered ${count(compared - different)} of ${count(compared)} requests alike`;
  if (first === undefined) return alike;
  const { entry, asked = '', told = '', answer } = first;
  const width = Math.max(deciding.length, own.length);
  const line = (version: string, text: string): string => `  ${version.padEnd(width)}  ${short(text)}`;
  const what = `${alike}; the first otherwise is entry ${count(entry)}${asked === '' ? '' : `: ${short(asked)}`}`;
  return [what, ...(told === '' ? [] : [line(deciding, told)]), line(own, answer)].join('\n');
}

/** A text of a client or an application, in a line for people. */
export function short(text: string): string {
  return printable(text, MAX_TEXT_LENGTH);
}
