import { isNoOp, type Decree } from '../../../../src/core/types/decree.js';
import { roundOfClientId } from '../../../../src/core/types/message.js';
import type { LearnerState } from '../../../../src/core/state/learner-state.js';
import { executedBefore } from './compaction.js';
import type { Bounds } from './bounds.js';
import type { CoreTable } from './cores.js';
import type { ItemSets } from './item-sets.js';
import { decreeKey, slotKey, type Item, type ItemTable, type Slot } from './items.js';
import { PairMap } from './pair-map.js';
import { votersAt, whyNotInOrder, type Term } from './terms.js';

type CommitNotification = Item & { readonly kind: 'notice' };

/** The result of checking a state, with flags that show that the checks are not vacuous. */
export interface Verdict {
  /** The violated property, if any. */
  readonly broken: string | undefined;
  readonly chosen_above_round_0: boolean;
  readonly no_op_chosen: boolean;
  readonly old_value_again: boolean;
  readonly learnt: boolean;
  readonly led_by_new_voters: boolean;
  readonly led_after_two_changes: boolean;
}

/**
 * Checks the facts and claims of all agents against each other (docs/design/safety-proof.md). Majorities
 * are counted independently of the core. Results are memoized.
 */
export class Checks {
  readonly #verdicts: Verdict[] = [];
  readonly #known = new PairMap();
  readonly #combined = new PairMap();

  constructor(
    private readonly bounds: Bounds,
    private readonly cores: CoreTable,
    private readonly items: ItemTable,
    private readonly sets: ItemSets,
  ) {}

  check(cores: ArrayLike<number>, sets: ArrayLike<number>): Verdict {
    let observations = 0;
    let claims = 0;
    for (let i = 0; i < this.bounds.agents; i++) {
      observations = this.#combine(observations, this.sets.observations(sets[i] as number));
      claims = this.#combine(claims, this.cores.claims(cores[i] as number));
    }
    const known = this.#known.get(observations, claims);
    if (known >= 0) return this.#verdicts[known] as Verdict;
    const verdict = this.#check(cores, sets);
    this.#known.set(observations, claims, this.#verdicts.length);
    this.#verdicts.push(verdict);
    return verdict;
  }

  #combine(a: number, b: number): number {
    const known = this.#combined.get(a, b);
    if (known >= 0) return known;
    // 0 is reserved for the initial value.
    const fresh = this.#combined.size + 1;
    this.#combined.set(a, b, fresh);
    return fresh;
  }

  #check(cores: ArrayLike<number>, sets: ArrayLike<number>): Verdict {
    const votes = new Map<string, { slot: Slot; voters: Set<number> }>();
    const proposals: { by: number; slot: Slot }[] = [];
    const notices: CommitNotification[] = [];
    const terms: Term[] = [];
    const { agents, voters: first } = this.bounds;
    for (let i = 0; i < agents; i++) {
      for (const id of this.sets.members(this.sets.observations(sets[i] as number))) {
        const item = this.items.get(id);
        if (item.kind === 'proposal') proposals.push(item);
        if (item.kind === 'notice') notices.push(item);
        if (item.kind === 'term-start') terms.push(item);
        if (item.kind !== 'vote') continue;
        const key = slotKey(item.slot);
        const known = votes.get(key) ?? { slot: item.slot, voters: new Set() };
        votes.set(key, known);
        known.voters.add(item.by);
      }
    }
    const chosen = [...votes.values()]
      .filter(({ slot, voters }) => {
        const electorate = first === undefined ? [...voters] : (votersAt(terms, slot.round) ?? []);
        const all = first === undefined ? agents : electorate.length;
        return 2 * electorate.filter((one) => voters.has(one)).length > all;
      })
      .map(({ slot }) => slot);
    const claims: [number, Decree][] = [];
    const learners = Array.from(
      { length: agents },
      (_unused, i) => this.cores.get(cores[i] as number).live.learner,
    );
    for (const { chosen: known } of learners) claims.push(...known);
    return {
      broken:
        whyTwoChosen(chosen) ??
        whyNotKept(chosen, proposals) ??
        (first && whyNotInOrder(terms, chosen, first[0] ?? [])) ??
        whyTwoProposed(proposals) ??
        whyNotChosen(claims, chosen) ??
        learners.map((learner) => whyCompactedOtherwise(learner, chosen)).find((why) => why !== undefined) ??
        whyUntrue(notices, proposals, chosen),
      chosen_above_round_0: chosen.some(({ round }) => round > 0),
      no_op_chosen: chosen.some(({ decree }) => isNoOp(decree)),
      old_value_again: proposals.some(
        ({ slot }) => !isNoOp(slot.decree) && roundOfClientId(slot.decree.id) < slot.round,
      ),
      learnt: claims.length > 0,
      led_by_new_voters: terms.some(({ generation }) => generation > 0),
      led_after_two_changes: terms.some(({ generation }) => generation > 1),
    };
  }
}

function whyTwoChosen(chosen: readonly Slot[]): string | undefined {
  for (const a of chosen) {
    const b = chosen.find(
      ({ entry, decree }) => entry === a.entry && decreeKey(decree) !== decreeKey(a.decree),
    );
    if (b !== undefined) return `two values are chosen: ${slotKey(a)} and ${slotKey(b)}`;
  }
  return undefined;
}

/** Once a value is chosen, no other is proposed for that entry in a higher round. */
function whyNotKept(chosen: readonly Slot[], proposals: readonly { slot: Slot }[]): string | undefined {
  for (const one of chosen) {
    const other = proposals.find(
      ({ slot: { entry, round, decree } }) =>
        entry === one.entry && round > one.round && decreeKey(decree) !== decreeKey(one.decree),
    );
    if (other !== undefined) return `${slotKey(other.slot)} is proposed where ${slotKey(one)} is chosen`;
  }
  return undefined;
}

function whyTwoProposed(proposals: readonly { by: number; slot: Slot }[]): string | undefined {
  for (const a of proposals) {
    for (const b of proposals) {
      if (a.slot.round !== b.slot.round) continue;
      if (a.by !== b.by) return `round ${a.slot.round} has two owners: ${a.by} and ${b.by}`;
      if (a.slot.entry === b.slot.entry && slotKey(a.slot) !== slotKey(b.slot)) {
        return `two values are proposed at one entry and round: ${slotKey(a.slot)} and ${slotKey(b.slot)}`;
      }
    }
  }
  return undefined;
}

function whyNotChosen(claims: readonly [number, Decree][], chosen: readonly Slot[]): string | undefined {
  for (const [entry, decree] of claims) {
    const is = chosen.some((slot) => slot.entry === entry && decreeKey(slot.decree) === decreeKey(decree));
    if (!is) return `an agent treats ${decreeKey(decree)} as chosen at entry ${entry}, but it is not`;
  }
  return undefined;
}

/** Every compacted entry is chosen, and the session table names the request chosen there. */
function whyCompactedOtherwise(learner: LearnerState, chosen: readonly Slot[]): string | undefined {
  const executed = executedBefore(learner);
  for (let e = 0; e < learner.first; e++) {
    const slot = chosen.find(({ entry }) => entry === e);
    if (slot === undefined) return `an agent has compacted entry ${e}, where nothing is chosen`;
    const { decree } = slot;
    const request = isNoOp(decree) ? undefined : `${decree.id}.${decree.no}`;
    const recorded = executed.get(slot.entry);
    if (recorded !== request) {
      return `a snapshot records ${recorded ?? 'no request'} at entry ${slotKey(slot)}`;
    }
  }
  return undefined;
}

/**
 * Every proposal that its leader's commit notification covers must be chosen, because its acceptors will
 * treat it as chosen.
 */
function whyUntrue(
  notices: readonly CommitNotification[],
  proposals: readonly { by: number; slot: Slot }[],
  chosen: readonly Slot[],
): string | undefined {
  for (const { by, round, committed } of notices) {
    const covered = proposals.filter(
      (one) => one.by === by && one.slot.round === round && one.slot.entry < committed,
    );
    const untrue = covered.find(
      ({ slot }) => whyNotChosen([[slot.entry, slot.decree]], chosen) !== undefined,
    );
    if (untrue !== undefined) {
      return `a commit notification covers ${slotKey(untrue.slot)}, which is not chosen`;
    }
  }
  return undefined;
}
