/**
 * Keeps a version whose responses differ from becoming active without the operator's consent (spec.md, "Rollout
 * states"). Such a difference may be the purpose of the version, or its `load` may have lost the state.
 *
 * Every node repeats in its greetings which versions have differed, and which the operator has accepted. So a
 * standby that has compared nothing yet is blocked too, and a rolling restart forgets neither fact. Every node
 * also stores the blocked versions, because no difference can be observed again once the active version is gone.
 *
 * Invariant: both facts refer to one activation, and end with the next. An earlier acceptance therefore never
 * covers the differences from another active version.
 */
import type { LearnerState } from '../../core/state/learner-state.js';
import type { Entry } from '../../core/types/ids.js';
import type { Greeting } from '../../core/types/message.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';

/** Bounds the greeting and the stored list. Only versions that were tried since the last activation are listed. */
const MAX_REPORTED = 4;

interface Known {
  /** The entry that activated the active version. */
  readonly at: Entry;
  readonly differing: Set<string>;
  readonly accepted: Set<string>;
}

export class Differences {
  #last: Known | undefined;
  /** Whether the last write has failed, so that the next `#store` repeats it. */
  #has_failed = false;

  constructor(
    private readonly learner: Pick<LearnerState, 'active_version'>,
    private readonly note: Pick<ApplicationMetadata, 'blocked' | 'keep'>,
    private readonly log: Log,
  ) {}

  get #known(): Known | undefined {
    const at = this.learner.active_version?.at;
    if (at === undefined) return undefined;
    if (this.#last?.at !== at) {
      const { blocked } = this.note;
      this.#last = {
        at,
        differing: new Set(blocked?.at === at ? blocked.versions : []),
        accepted: new Set(),
      };
    }
    return this.#last;
  }

  #store(): void {
    const known = this.#known;
    const { blocked } = this.note;
    // A node that has lost its commit index passes through earlier activations again.
    if (known === undefined || known.at < (blocked?.at ?? 0)) return;
    const versions = [...known.differing.difference(known.accepted)].slice(-MAX_REPORTED);
    const stored = blocked?.at === known.at ? blocked.versions : [];
    if (versions.join(' ') === stored.join(' ') && !this.#has_failed) return;
    const is_retry = this.#has_failed;
    this.#has_failed = false;
    this.note.keep({ blocked: { at: known.at, versions } }).catch((error: unknown) => {
      this.#has_failed = true;
      const text = `cannot record which versions respond differently: ${describeError(error)}`;
      if (!is_retry) this.log('warn', 'app-state-file', text);
    });
  }

  /** Call when a response of `version` has differed from that of the running active version. */
  add(version: string): void {
    this.#known?.differing.add(version);
    this.#store();
  }

  accept(version: string): void {
    this.#known?.accepted.add(version);
    this.#store();
  }

  awaitsAcceptance(version: string | undefined): boolean {
    const known = this.#known;
    return version !== undefined && known?.differing.has(version) === true && !known.accepted.has(version);
  }

  get report(): Greeting['differences'] {
    const known = this.#known;
    if (known === undefined || known.differing.size + known.accepted.size === 0) return undefined;
    const textOf = (versions: Set<string>): string => [...versions].slice(-MAX_REPORTED).join(' ');
    return { at: known.at, differing: textOf(known.differing), accepted: textOf(known.accepted) };
  }

  /** Call with the report of a peer. */
  merge(report: Greeting['differences']): void {
    if (report === undefined || report.at !== this.learner.active_version?.at) return;
    for (const version of report.accepted.match(/\S+/g) ?? []) this.accept(version);
    for (const version of report.differing.match(/\S+/g) ?? []) this.add(version);
  }
}
