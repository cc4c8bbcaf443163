import type { Address } from '../../../../src/core/types/address.js';
import type { Effect } from '../../../../src/core/types/effect.js';
import { MessageType } from '../../../../src/core/types/message.js';
import { systemEntryOf } from '../../../../src/core/types/system-entry.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { mustHold } from '../report/failure.js';

/**
 * The required outcome of a fuzzed datagram (test/system/faults/README.md, rows 43 to 50, 76 and 77, and invariant 11).
 * - `refused`: it never reaches the core.
 * - `ignored`: the core changes nothing and sends nothing.
 * - `answered`: the core changes nothing and replies with a Nack.
 * - `safe`: all invariants hold, whatever the core does.
 *
 * No datagram is Byzantine: none claims a false acceptance, report or commit index, or proposes in a free
 * round of another agent. The protocol does not tolerate that (docs/design/safety-proof.md).
 */
export type Outcome = 'refused' | 'ignored' | 'answered' | 'safe';

export interface FuzzedPackets {
  readonly kind: string;
  readonly outcome: Outcome;
  readonly source: Address;
  readonly datagrams: readonly Buffer[];
}

/**
 * Serializes a node's state. Without `recorded`, the journal positions and the journaled commit index are
 * left out.
 */
export function stateText(state: AgentState, recorded: boolean): string {
  const hidden = recorded
    ? undefined
    : { journal: undefined, learner: { ...state.learner, recorded: undefined } };
  return JSON.stringify({ ...state, ...hidden }, (_key, value: unknown) =>
    value instanceof Map || value instanceof Set ? [...(value as Iterable<unknown>)] : value,
  );
}

/** Checks a node's reaction to fuzzed datagrams against their required outcome. */
export function checkFuzzedPackets(
  { kind, outcome }: FuzzedPackets,
  before: string,
  after: string,
  effects: readonly Effect[],
): void {
  const breaks = (holds: boolean, text: string): void =>
    mustHold(holds, '11 bad input', () => `${kind}: ${text}`);
  // After a jump of the clock, any event makes a leader log the alarms that have become due.
  const isAlarm = (effect: Effect): boolean =>
    effect.type === 'persist' &&
    effect.record.verdict === 'accepted' &&
    systemEntryOf(effect.record.decree) !== undefined;
  for (const effect of effects) {
    if (effect.type !== 'persist' || isAlarm(effect)) continue;
    const { verdict } = effect.record;
    breaks(verdict !== 'accepted' && verdict !== 'learnt', `a ${verdict} record`);
    breaks(outcome === 'safe' || verdict === 'committed', `a ${verdict} record`);
  }
  if (outcome === 'safe' || effects.some(isAlarm)) return;
  breaks(before === after, 'the state changes');
  const visible = effects.filter(({ type }) => type !== 'note' && type !== 'persist');
  if (outcome !== 'answered') return breaks(visible.length === 0, `${visible.length} effects`);
  const isNack = (effect: Effect): boolean =>
    effect.type === 'send' && effect.message.type === MessageType.Nack;
  breaks(visible.length === 1 && visible.every(isNack), `${visible.length} effects instead of one Nack`);
}
