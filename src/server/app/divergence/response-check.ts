import type { Entry } from '../../../core/types/ids.js';
import { textOf, type Value } from '../../../core/types/value.js';
import { digestOf } from './digests.js';
import type { SentResponses } from './sent-responses.js';

/** An answer that isn't what clients were told. */
export interface Difference {
  readonly entry: Entry;
  readonly digest: number;
  /** The beginning of it, for people. */
  readonly answer: string;
}

const MAX_SHOWN_LENGTH = 200;

/** A copy: a slice of a text would keep all of it in memory. */
function beginningOf(text: string): string {
  return text.length <= MAX_SHOWN_LENGTH ? text : Buffer.from(text.slice(0, MAX_SHOWN_LENGTH)).toString();
}

/** An answer of the application that is here. */
export function differenceAt(entry: Entry, answer: Value, wishes = 0): Difference {
  const text = textOf(answer);
  const shown = `${beginningOf(text)}${wishes === 0 ? '' : ' (and something to hear later)'}`;
  return { entry, digest: digestOf(text, wishes), answer: shown };
}

/**
 * The verdict on an application after a difference. `suspected`: it is to answer once more, from the beginning. `changed`: it
 * has answered the same again, and so is another program than the one that clients were answered by. `unsteady`: it has
 * answered a third thing, and depends on more than the log.
 */
export type Verdict = 'suspected' | 'changed' | 'unsteady';

/** An application that is suspected more often gives the same answers only now and then. */
const MAX_SUSPICIONS = 2;

/**
 * Holds each life of an application against what clients were answered. A program with other rules must not answer in the place
 * of the one before it: confirmed answers wouldn't hold any more. One that answers by a clock or by chance never could be held to
 * anything, and goes on. A second life tells the two apart.
 */
export class ResponseCheck {
  #difference: Difference | undefined;
  #verdict: Verdict | undefined;
  #suspicions = 0;
  /** Whether this life has answered otherwise: its later answers rest on the wrong one. */
  #isSuppressed = false;

  constructor(private readonly told: SentResponses) {}

  /** The first answer that isn't what clients were told; undefined: none is known. */
  get difference(): Difference | undefined {
    return this.#difference;
  }

  get verdict(): Verdict | undefined {
    return this.#verdict;
  }

  /** Whether the answers of this life may be passed on. */
  get mayAnswer(): boolean {
    return !this.#isSuppressed;
  }

  /** Another life begins, and is given the log from this entry on. */
  begin(first: Entry): void {
    // It has begun with a state from behind the difference.
    if (this.#difference !== undefined && this.#difference.entry < first) this.clear();
    this.#isSuppressed = this.#verdict === 'changed';
  }

  /** Looks at the next answer. `wishes`: a digest of what it wishes. Returns the verdict if it is a new one. */
  verify(entry: Entry, answer: Value | undefined, wishes = 0): Verdict | undefined {
    if (entry >= this.told.end || this.#isSuppressed || this.#verdict === 'unsteady') return undefined;
    const told = this.told.get(entry);
    const digest = told === 0 || answer === undefined ? 0 : digestOf(answer, wishes);
    if (digest !== 0 && digest !== told) return this.differ(differenceAt(entry, answer ?? '', wishes));
    // It was mended meanwhile, or answers alike only now and then.
    if (this.#difference !== undefined && entry >= this.#difference.entry) this.clear();
    return undefined;
  }

  /** The application has answered an entry otherwise than clients were told. */
  differ(difference: Difference): Verdict | undefined {
    const before = this.#difference;
    if (this.#verdict === 'unsteady' || this.#isSuppressed) return undefined;
    this.#difference = difference;
    if (before?.entry === difference.entry && before.digest === difference.digest) this.#verdict = 'changed';
    else if (before !== undefined || this.#suspicions === MAX_SUSPICIONS) this.#verdict = 'unsteady';
    else {
      this.#suspicions++;
      this.#verdict = 'suspected';
    }
    this.#isSuppressed = this.#verdict !== 'unsteady';
    return this.#verdict;
  }

  /** Nothing is held against it any more. */
  clear(): void {
    this.#difference = undefined;
    this.#verdict = undefined;
  }
}
