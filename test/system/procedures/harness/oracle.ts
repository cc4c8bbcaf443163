/**
 * The oracle of all procedures: a result has every acknowledged write up to the requested or reported point.
 * `Trial.command` checks the other permitted outcome, a refusal that leaves its sources intact.
 */
import { expect } from 'chai';
import type { Listing } from '../../../support/files-service.js';

/** The digest of each upload, by name. */
export type Uploads = Listing['uploads'];

export class Oracle {
  /** The clients add each upload when it is acknowledged. */
  readonly acknowledged: Uploads = {};
  /** The number of results that have passed. A procedure that only refuses has none. */
  results = 0;
  /** Each set of uploads is in the entries below its `entry`. Oldest first. */
  #marks: { readonly entry: number; readonly uploads: Uploads }[] = [];

  /** The writes that are acknowledged at this moment. */
  now(): Uploads {
    return { ...this.acknowledged };
  }

  /** Records a commit index that was read after `uploads` were acknowledged. */
  mark(entry: number, uploads: Uploads): void {
    this.#marks.push({ entry, uploads });
  }

  /** The writes that are known to be in the entries below `end`. */
  below(end: number): Uploads {
    return this.#marks.findLast(({ entry }) => entry <= end)?.uploads ?? {};
  }

  /** The writes that a command promises with "all entries below N" in its output. */
  reportedIn(output: string): Uploads {
    const reported = /all entries below ([\d,]+)/.exec(output)?.[1];
    if (reported === undefined) throw new Error(`the command reports no restore point: ${output}`);
    return this.below(Number(reported.replaceAll(',', '')));
  }

  expectResult(found: Uploads, required: Uploads): void {
    expect(Object.keys(required), 'the writes that the result must have').to.not.deep.equal([]);
    const lost = Object.keys(required).filter((name) => found[name] !== required[name]);
    expect(lost, 'acknowledged writes that the result lacks').to.deep.equal([]);
    this.results++;
  }

  /** Forgets the writes after the point to which the data was restored. No client may be writing. */
  rewind(kept: Uploads): void {
    for (const name of Object.keys(this.acknowledged)) {
      if (!(name in kept)) Reflect.deleteProperty(this.acknowledged, name);
    }
    this.#marks = [];
  }
}
