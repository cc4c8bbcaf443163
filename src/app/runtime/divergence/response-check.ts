/**
 * Checks each run of the application against the responses that clients received.
 *
 * A replay must reproduce these responses, or the application's state contradicts what clients were told. A
 * difference has one of two causes, which a second run distinguishes:
 *
 *     first difference                  suspected           the application is restarted
 *     the same difference again         changed             its result follows from the log, and the other may not
 *     another difference                nondeterministic    no run can reproduce what clients received
 *
 * A difference at an entry that the earlier run has not executed is a first one again. `Repair` then decides how the
 * node returns to service.
 *
 * Invariants:
 *
 * - Once a run has diverged, none of its later responses is forwarded, because they depend on the incorrect
 *   state.
 * - An entry without a recorded digest is never a difference.
 * - The number of restarts is bounded: after `MAX_SUSPICIONS`, the application counts as nondeterministic.
 */
import type { Entry } from '../../../core/types/ids.js';
import { textOf, type Value } from '../../../core/types/value.js';
import { digestOf } from './digests.js';
import type { SentResponses } from './sent-responses.js';

/** A response that differs from the one that clients received. */
export interface Difference {
  readonly entry: Entry;
  readonly digest: number;
  /** A prefix of the response, for display. */
  readonly answer: string;
}

const MAX_SHOWN_LENGTH = 200;

/** Copies the prefix, because a slice would retain the entire string. */
function beginningOf(text: string): string {
  return text.length <= MAX_SHOWN_LENGTH ? text : Buffer.from(text.slice(0, MAX_SHOWN_LENGTH)).toString();
}

/** Describes a response of the local application. */
export function differenceAt(entry: Entry, answer: Value, actions_digest = 0): Difference {
  const text = textOf(answer);
  const shown = `${beginningOf(text)}${actions_digest === 0 ? '' : ' (with alarms or calls)'}`;
  return { entry, digest: digestOf(text, actions_digest), answer: shown };
}

/**
 * The diagnosis after a divergence.
 * - `suspected`: the application is restarted to see whether the response repeats.
 * - `changed`: it repeated, so the program, the machine or the state that served the clients was different.
 * - `nondeterministic`: the response differed again, so the application is nondeterministic.
 */
export type Verdict = 'suspected' | 'changed' | 'nondeterministic';

/** An application that is suspected more often counts as nondeterministic. */
const MAX_SUSPICIONS = 2;

export class ResponseCheck {
  #difference: Difference | undefined;
  #verdict: Verdict | undefined;
  #suspicions = 0;
  /** The first entries of this run, and of the one that has had the recorded difference. */
  #first = 0;
  #compared_from = 0;
  /** Whether this run has diverged. Its later responses depend on the incorrect one. */
  #is_suppressed = false;

  constructor(private readonly sent_responses: SentResponses) {}

  /** The first known divergent response. */
  get difference(): Difference | undefined {
    return this.#difference;
  }

  get verdict(): Verdict | undefined {
    return this.#verdict;
  }

  /** Whether a restart has not resolved the difference. */
  get is_final(): boolean {
    return this.#verdict === 'changed' || this.#verdict === 'nondeterministic';
  }

  /** Whether the responses of this run may be forwarded. */
  get may_answer(): boolean {
    return !this.#is_suppressed;
  }

  /** Call when a new run starts at entry `first`. */
  begin(first: Entry): void {
    // The run starts from a snapshot taken after the divergence.
    if (this.#difference !== undefined && this.#difference.entry < first) this.clear();
    this.#is_suppressed = this.is_final;
    this.#first = first;
  }

  /**
   * Checks the next response. `actions_digest` is the digest of its scheduled actions. Returns the verdict if
   * there is a new one.
   */
  verify(entry: Entry, answer: Value | undefined, actions_digest = 0): Verdict | undefined {
    if (entry >= this.sent_responses.end || this.#is_suppressed) return undefined;
    // A digest of 0 means that there is nothing to compare.
    const sent_digest = this.sent_responses.get(entry);
    const digest = sent_digest === 0 || answer === undefined ? 0 : digestOf(answer, actions_digest);
    if (digest !== 0 && digest !== sent_digest) {
      return this.differ(differenceAt(entry, answer ?? '', actions_digest));
    }
    // The program has been fixed, or it diverges only intermittently.
    if (this.#difference !== undefined && entry >= this.#difference.entry) this.clear();
    return undefined;
  }

  /** Records a divergent response. Returns the verdict if there is a new one. */
  differ(difference: Difference): Verdict | undefined {
    const before = difference.entry < this.#compared_from ? undefined : this.#difference;
    if (this.#is_suppressed) return undefined;
    this.#difference = difference;
    this.#compared_from = this.#first;
    if (before?.entry === difference.entry && before.digest === difference.digest) this.#verdict = 'changed';
    else if (before !== undefined || this.#suspicions === MAX_SUSPICIONS) this.#verdict = 'nondeterministic';
    else {
      this.#suspicions++;
      this.#verdict = 'suspected';
    }
    this.#is_suppressed = true;
    return this.#verdict;
  }

  /** Call when past suspicions no longer count, as under another version. */
  reset(): void {
    this.clear();
    this.#suspicions = 0;
  }

  /** Discards the recorded divergence and its verdict. */
  clear(): void {
    this.#difference = undefined;
    this.#verdict = undefined;
  }
}
