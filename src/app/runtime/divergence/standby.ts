/**
 * Compares the responses of a standby version with those that clients received (spec.md, "Application
 * versions"). The standby's responses are never sent to clients.
 *
 * A response often precedes the leader's digest, so it waits in `waiting` until `compare` finds that digest.
 * `agreed` is the result on which a cutover relies.
 *
 * Invariants:
 *
 * - An unknown digest is not a match. A response keeps waiting even if its entry is unanswered, because the
 *   active version may return and respond to it.
 * - `agreed` never passes a difference or an entry in doubt. If one was dropped to bound the memory, the run
 *   proves nothing beyond its snapshot.
 */
import { ResponseCache } from '../../../core/collections/response-cache.js';
import { grouped } from '../../../core/types/grouped.js';
import { entry as entryOf, type Entry } from '../../../core/types/ids.js';
import type { Value } from '../../../core/types/value.js';
import { printable } from '../../../common/logging.js';
import { digestOf, TOO_LARGE } from './digests.js';
import { classify } from '../../common/evidence.js';
import { differenceAt, type Difference } from './response-check.js';
import { type SentResponses } from './sent-responses.js';

/** Maximum number of responses awaiting comparison. Beyond it, the oldest are dropped. */
const MAX_WAITING = 100_000;

/** A response of a standby version that differs from the one that clients received. */
export interface Divergence extends Difference {
  /** The request, and the response that clients received; undefined if no longer available. */
  readonly asked?: string | undefined;
  readonly told?: string | undefined;
}

/** How a standby version's responses compare with those that clients received. */
export interface Comparisons {
  readonly compared: number;
  readonly different: number;
  readonly first?: Divergence;
}

/** The totals of all runs. */
interface Seen {
  compared: number;
  different: number;
  first: Divergence | undefined;
  /** The entry of the latest difference. */
  last?: Entry;
  /** No entry at or after this one has been counted. */
  end: Entry;
}

const NOTHING_SEEN: Seen = { compared: 0, different: 0, first: undefined, end: entryOf(0) };

/** One run of a standby application. */
interface StandbyRun {
  /** The entry from which it started. */
  readonly state: Entry;
  readonly reads: boolean;
  /** Its recent responses, for clients that retry after it becomes active. */
  readonly answers: ResponseCache;
  /** Responses, in entry order, for which the digest that clients received is not known yet. */
  readonly waiting: Map<Entry, Difference>;
  /** The first entry that was dropped from `waiting` and so can no longer be compared. */
  dropped: Entry | undefined;
  /** The first entry whose response was compared. */
  first_answered: Entry | undefined;
  compared: number;
  different: number;
  first: Divergence | undefined;
}

export class Standby {
  #run: StandbyRun | undefined;
  /** Totals across runs, because a standby restarts from each new snapshot. */
  #seen: Seen = { ...NOTHING_SEEN };
  /** The entry of the last crash. It counts once the active version is known to have responded to it. */
  #crash: Entry | undefined;
  #confirmed_crash: Entry | undefined;
  /** The frontier at the last comparison. */
  #frontier: Entry | undefined;

  /** `sent_responses` supplies the digests of the responses that clients received. */
  constructor(private readonly sent_responses: Pick<SentResponses, 'get'>) {}

  /** Call when a standby connects with the state at entry `state`. `reads`: it supports reads. */
  begin(state: Entry, reads: boolean): void {
    const figures = {
      dropped: undefined,
      first_answered: undefined,
      compared: 0,
      different: 0,
      first: undefined,
    };
    this.#frontier = undefined;
    this.#run = { state, reads, answers: new ResponseCache(), waiting: new Map(), ...figures };
  }

  end(): void {
    this.#run = undefined;
  }

  /** Resets the totals after the active or the standby version has changed. */
  forget(): void {
    this.#seen = { ...NOTHING_SEEN };
    this.#crash = undefined;
    this.#confirmed_crash = undefined;
  }

  /** The totals since the last `forget`. */
  get seen(): Comparisons {
    const { compared, different, first } = this.#seen;
    return { compared, different, ...(first && { first }) };
  }

  /** Whether a response to this entry or a later one has differed since the last `forget`. */
  differsFrom(entry: number): boolean {
    return (this.#seen.last ?? -1) >= entry;
  }

  /** The current run; undefined if no standby is connected. */
  get run(): (Comparisons & Pick<StandbyRun, 'state' | 'reads' | 'answers' | 'first_answered'>) | undefined {
    return this.#run;
  }

  /** `actions_digest` is the digest of the response's scheduled actions. */
  take(entry: Entry, answer: Value | undefined, actions_digest = 0): void {
    const run = this.#run;
    if (run === undefined) return;
    run.answers.keep(entry, answer, actions_digest);
    const shown = answer === undefined ? { entry, answer: '(too large)' } : differenceAt(entry, answer);
    run.waiting.set(entry, {
      ...shown,
      digest: answer === undefined ? TOO_LARGE : digestOf(answer, actions_digest),
    });
    if (run.waiting.size <= MAX_WAITING) return;
    const [oldest] = run.waiting.keys();
    if (oldest !== undefined) run.waiting.delete(oldest);
    run.dropped ??= oldest;
  }

  /** Call when the standby crashes repeatedly at an entry. */
  crashed(entry: Entry): void {
    this.#crash = entry;
  }

  /**
   * The first entry that crashed this version although the active version executed it. A later run that
   * starts from a snapshot after that entry proves nothing, so this persists until `forget`.
   */
  get crashed_at(): Entry | undefined {
    if (this.#crash !== undefined && this.sent_responses.get(this.#crash) !== 0) {
      this.#confirmed_crash ??= this.#crash;
    }
    return this.#confirmed_crash;
  }

  /** Compares all responses whose digest is now known. `frontier` is the result of `frontierOf`. */
  compare(frontier: Entry | undefined): void {
    const run = this.#run;
    this.#frontier = frontier;
    if (run === undefined) return;
    for (const [entry, given] of run.waiting) {
      const digest = this.sent_responses.get(entry);
      if (classify(entry, digest, frontier) !== 'answered') continue;
      run.waiting.delete(entry);
      run.first_answered = entryOf(Math.min(entry, run.first_answered ?? entry));
      run.compared++;
      const difference = digest === given.digest ? undefined : given;
      this.#count(entry, difference);
      if (difference === undefined) continue;
      run.different++;
      run.first ??= difference;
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
    seen.last = entry;
  }

  /** The first entry of this run whose response has no digest to be compared with. */
  get uncompared(): Entry | undefined {
    const [first] = this.#run?.waiting.keys() ?? [];
    return first;
  }

  /** The first entry for which the response that clients received is unknown, if any. */
  get unknown(): Entry | undefined {
    const first = this.uncompared;
    return first !== undefined && classify(first, 0, this.#frontier) === 'in-doubt' ? first : undefined;
  }

  /** The first entry of this run that has not been compared, and may never be. */
  get unverified(): Entry | undefined {
    return this.#run?.dropped ?? this.unknown;
  }

  /** Whether this run has no known divergence and no response was dropped from comparison. */
  get is_matching(): boolean {
    return this.#run !== undefined && this.#run.first === undefined && this.#run.dropped === undefined;
  }

  /** Adds the request and the original response to a divergence. Both are fetched after it is detected. */
  explain(entry: Entry, more: Pick<Divergence, 'asked' | 'told'>): void {
    for (const found of [this.#run, this.#seen]) {
      if (found?.first?.entry === entry) found.first = { ...found.first, ...more };
    }
  }

  /**
   * Returns the entry below which all responses of this run are known to match. `done` is the application's
   * progress.
   */
  agreed(done: Entry): Entry {
    const run = this.#run;
    if (run === undefined) return entryOf(0);
    if (run.dropped !== undefined) return run.state;
    const { unknown = done } = this;
    return entryOf(Math.max(run.state, Math.min(unknown, run.first?.entry ?? done, done)));
  }
}

/** Maximum displayed length of a request or response. */
const MAX_TEXT_LENGTH = 60;

/**
 * Describes how the responses of version `own` compare with those of the active version. `withoutQuotedValues`
 * depends on the wording.
 */
export function describe({ compared, different, first }: Comparisons, active_version = '', own = ''): string {
  const matching = `matches ${grouped(compared - different)} of ${grouped(compared)} responses`;
  if (first === undefined) return matching;
  const { entry, asked: request = '', told: sent = '', answer } = first;
  const width = Math.max(active_version.length, own.length);
  const line = (version: string, text: string): string => `  ${version.padEnd(width)}  ${short(text)}`;
  const what = `${matching}; the first difference is at entry ${grouped(entry)}${request === '' ? '' : `: ${short(request)}`}`;
  if (sent === answer && sent !== '') {
    return `${what}\n  The responses are equal, but their alarms or calls differ.`;
  }
  return [what, ...(sent === '' ? [] : [line(active_version, sent)]), line(own, answer)].join('\n');
}

/** Escapes and truncates a request or response for display. */
export function short(text: string): string {
  return printable(text, MAX_TEXT_LENGTH);
}
