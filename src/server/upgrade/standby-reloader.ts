import { respectsSkips, mayBegin, type ActiveVersion, type Skip } from '../../core/types/app-version.js';
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';

/** The same state is tried again after so long. */
const RETRY_MS = 1_000;

/** A state that another member has saved. */
export interface SavedState {
  readonly member: AgentIndex;
  readonly entry: Entry;
}

/** Says of an entry whether the application here had better begin anew with its state; undefined: it is well with its own. */
export type SnapshotFilter = ((state: Entry) => boolean) | undefined;

export interface ReloadInputs {
  /** A fresh process of the version that is to take over waits for a state. */
  readonly is_fresh: boolean;
  /** The state with which the next version takes over, if the leader has named it. */
  readonly next: Entry | undefined;
  /** The state with which the application has begun that waits here; undefined: none waits. */
  readonly life: Entry | undefined;
  /** The application can't begin with any state that is here. */
  readonly lacks_state: boolean;
  readonly kept: readonly Entry[];
  readonly deciding: ActiveVersion | undefined;
  /** Whether the version here is the one that decides. */
  readonly decides: boolean;
  readonly skips: readonly Skip[];
}

/** An application that waits begins anew with each state that was saved since; and one that could not begin needs a state that isn't here. */
export function wantedStates(situation: ReloadInputs): SnapshotFilter {
  const { is_fresh, next, life, lacks_state, kept, deciding, decides, skips } = situation;
  if (is_fresh) return next === undefined ? undefined : (saved) => saved >= next;
  const isRight = (saved: Entry): boolean =>
    respectsSkips(skips, saved) && (!decides || deciding === undefined || mayBegin(deciding, saved));
  if (life === undefined) return lacks_state ? (saved) => isRight(saved) && !kept.includes(saved) : undefined;
  // If it is of the version that decides by now, it has begun with a state of the one before, or with what is passed over.
  return decides ? isRight : (saved) => saved > life && isRight(saved);
}

export interface StandbyReloaderOptions {
  /** The entries of the states that are here. */
  readonly kept: () => readonly Entry[];
  /** The newest states of the other members that are here. */
  readonly saved: () => readonly SavedState[];
  /** All entries below this one are known here: no later state can be taken yet. */
  readonly known: () => Entry;
  readonly wanted: () => SnapshotFilter;
  /** Copies a state of that entry or a later one. */
  readonly copy: (least: Entry, from: AgentIndex) => Promise<void>;
  /** Has the application begin anew with the newest state that it may begin with. */
  readonly reload: () => void;
  readonly now_ms: () => number;
  readonly log: Log;
}

/**
 * Has an application that waits to take over begin with each state that the deciding version saves, so that it could go on there; and
 * gets the state that an application of the deciding version lacks (spec.md, "Application versions").
 */
export class StandbyReloader {
  #is_copying = false;
  /** The state that was tried last, and when. */
  #tried: { readonly entry: Entry; readonly at_ms: number } | undefined;

  constructor(private readonly options: StandbyReloaderOptions) {}

  /** The best state for the application here, and who has it if it isn't here; undefined: the application is well with its own. */
  get #best(): { readonly entry: Entry; readonly other?: SavedState } | undefined {
    const { kept, saved, known, wanted } = this.options;
    const isWanted = wanted();
    if (isWanted === undefined) return undefined;
    const own = kept().findLast(isWanted);
    const [other] = saved()
      .filter(({ entry }) => isWanted(entry) && entry > (own ?? -1) && entry <= known())
      .sort((a, b) => b.entry - a.entry);
    if (other !== undefined) return { entry: other.entry, other };
    return own === undefined ? undefined : { entry: own };
  }

  /** Whether the application here is to begin anew with another state. */
  get is_due(): boolean {
    return this.#best !== undefined;
  }

  /** To be called when another member has said how it is. */
  poll(): void {
    const { reload, now_ms } = this.options;
    const found = this.#is_copying ? undefined : this.#best;
    if (found === undefined) return;
    const { entry: best, other } = found;
    const { entry = -1, at_ms = 0 } = this.#tried ?? {};
    if (best <= entry && now_ms() - at_ms < RETRY_MS) return;
    this.#tried = { entry: best, at_ms: now_ms() };
    if (other === undefined) reload();
    else void this.#copy(other);
  }

  async #copy({ member, entry }: SavedState): Promise<void> {
    const { copy, reload, log } = this.options;
    this.#is_copying = true;
    try {
      await copy(entry, member);
      reload();
    } catch (error) {
      log('debug', 'state-not-copied', `could not copy a state of the application: ${describeError(error)}`);
    } finally {
      this.#is_copying = false;
    }
  }
}
