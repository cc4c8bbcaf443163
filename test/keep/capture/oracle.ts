import { Violation } from '../../support/violation.js';
import type { Range } from './content.js';
import { EMPTY_DIGEST, type DatabaseChecker } from './database-checker.js';
import { below, REPLICATED, type Listing } from './listing.js';
import {
  applyEffect,
  findDifference,
  partialWrite,
  type FileEffect,
  type FileState,
  type PartialWrite,
} from './model.js';
import type { ActorPlan } from './plan.js';

export type Effect =
  | FileEffect
  | { readonly op: 'commit'; readonly digest: string; readonly is_atomic: boolean };

/** An actor's state after one step, with the positions of the step's two records in the journal. */
interface Version {
  readonly effect?: Effect;
  readonly begin: number;
  end: number;
  files: FileState;
  digest: string;
  partial?: PartialWrite | undefined;
}

/**
 * Decides from the journal alone whether a listing is one instant of the directory, so it never opens the program's
 * files. Instant N is the time at which the journal had N records. A step takes effect between its two records, so
 * each state of an actor is possible in a range of instants. The ranges of all actors must intersect.
 */
export class Oracle {
  readonly #plans: readonly ActorPlan[];
  readonly #checker: DatabaseChecker;
  /** For each actor, the versions that are possible from `#earliest` on. */
  readonly #histories: Version[][];
  /** The store must not return to an instant before this one. */
  #earliest = 0;

  constructor(plans: readonly ActorPlan[], checker: DatabaseChecker) {
    this.#plans = plans;
    this.#checker = checker;
    this.#histories = plans.map(() => [{ begin: -1, end: -1, files: new Map(), digest: EMPTY_DIGEST }]);
  }

  begin(actor: number, position: number, effect: Effect): void {
    const history = this.#histories[actor]!;
    const { files, digest } = history.at(-1)!;
    const version: Version = { effect, begin: position, end: Infinity, files, digest };
    if (effect.op === 'commit') version.digest = effect.digest;
    else {
      version.files = applyEffect(files, effect);
      version.partial = partialWrite(files, version.files, effect);
    }
    history.push(version);
  }

  end(actor: number, position: number, has_failed: boolean): void {
    const [before, version] = this.#histories[actor]!.slice(-2) as [Version, Version];
    version.end = position;
    if (has_failed) Object.assign(version, { files: before.files, partial: undefined });
  }

  /** Throws a Violation unless `listing` is the directory at an instant from `earliest` on. */
  async check(listing: Listing, earliest: number): Promise<void> {
    this.#earliest = Math.max(this.#earliest, earliest);
    const possible: Range[][] = [];
    for (const actor of this.#plans.keys()) possible.push(await this.#instantsOf(actor, listing));
    const starts = [this.#earliest, ...possible.flat().map(([start]) => start)].filter(
      (at) => at >= this.#earliest,
    );
    const instant = starts
      .sort((a, b) => a - b)
      .find((at) => possible.every((ranges) => ranges.some(([start, end]) => start <= at && at <= end)));
    if (instant === undefined) {
      const ranges = possible.map(
        (all, actor) => `actor ${actor} at ${all.map((one) => one.join('-')).join(', ')}`,
      );
      throw new Violation(`the store mixes instants: ${ranges.join('; ')}`);
    }
    this.#earliest = instant;
  }

  async #instantsOf(actor: number, all: Listing): Promise<Range[]> {
    const home = `${REPLICATED}/${actor}`;
    const listing = below(all, home);
    const is_sqlite = this.#plans[actor]!.type === 'sqlite';
    const digest = is_sqlite ? await this.#checker.digest(listing, `${home}/app.db`) : EMPTY_DIGEST;
    const differenceTo = (version: Version, partial?: PartialWrite): string | undefined => {
      if (!is_sqlite) return findDifference(home, listing, version.files, partial);
      return digest === version.digest
        ? undefined
        : `${home}/app.db has ${digest} instead of ${version.digest}`;
    };
    const history = this.#histories[actor]!;
    while ((history[1]?.end ?? Infinity) < this.#earliest) history.shift();
    const ranges = history.flatMap((version, i): Range[] => {
      const { begin, end, effect, partial } = version;
      if (differenceTo(version) === undefined) return [[begin + 1, history[i + 1]?.end ?? Infinity]];
      if (end < this.#earliest) return [];
      const is_torn =
        effect?.op === 'commit' ? !effect.is_atomic : partial && differenceTo(version, partial) === undefined;
      return is_torn === true ? [[begin + 1, end]] : [];
    });
    if (ranges.length > 0) return ranges;
    const first = history[0]!;
    throw new Violation(
      `${differenceTo(first)} after ${JSON.stringify(first.effect)} at instant ${first.end}, and no later state matches (${history.length - 1} tried)`,
    );
  }
}
