import type { Address } from '../../../src/core/types/address.js';
import type { Effect } from '../../../src/core/types/effect.js';
import { MessageType } from '../../../src/core/types/message.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { mustHold } from '../report/failure.js';

/**
 * What must come of a hostile datagram (faults.md, rows 43 to 50, 76 and 77, and invariant 11).
 * `refused`: the core never sees it. `ignored`: the core changes nothing and sends nothing. `answered`: it changes
 * nothing, and may say so in a Nack. `safe`: whatever the core does about it, all invariants hold.
 *
 * None of them says what only a liar could: that it accepted, reports or knows chosen what isn't so, or proposes in a
 * round that isn't its own and is free. The protocol doesn't claim to survive that (docs/explanation/safety-proof.md).
 */
export type Outcome = 'refused' | 'ignored' | 'answered' | 'safe';

export interface FuzzedPackets {
  readonly kind: string;
  readonly outcome: Outcome;
  readonly source: Address;
  readonly datagrams: readonly Buffer[];
}

/** A node's whole state as text; with `recorded`, also how much of its commit index is written down. */
export function stateText(state: AgentState, recorded: boolean): string {
  const hidden = recorded
    ? undefined
    : { journal: undefined, learner: { ...state.learner, recorded: undefined } };
  return JSON.stringify({ ...state, ...hidden }, (_key, value: unknown) =>
    value instanceof Map || value instanceof Set ? [...(value as Iterable<unknown>)] : value,
  );
}

/** Holds what a node did about a hostile datagram against what it must. */
export function checkFuzzedPackets(
  { kind, outcome }: FuzzedPackets,
  before: string,
  after: string,
  effects: readonly Effect[],
): void {
  const breaks = (holds: boolean, what: string): void =>
    mustHold(holds, '11 bad input', () => `${kind}: ${what}`);
  for (const effect of effects) {
    if (effect.type !== 'persist') continue;
    const { verdict } = effect.record;
    breaks(verdict !== 'accepted' && verdict !== 'learnt', `a ${verdict} record`);
    breaks(outcome === 'safe' || verdict === 'committed', `a ${verdict} record`);
  }
  if (outcome === 'safe') return;
  breaks(before === after, 'the state changes');
  const loud = effects.filter(({ type }) => type !== 'note' && type !== 'persist');
  if (outcome !== 'answered') return breaks(loud.length === 0, `${loud.length} effects`);
  const isNack = (effect: Effect): boolean =>
    effect.type === 'send' && effect.message.type === MessageType.Nack;
  breaks(loud.length === 1 && loud.every(isNack), `${loud.length} effects, which aren't one Nack`);
}
