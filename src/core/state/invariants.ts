import type { Effect } from '../types/effect.js';
import { mustBeDurable } from '../types/durability.js';
import type { Entry, Position, Round } from '../types/ids.js';
import type { Candidate, LeaderState } from './proposer-state.js';
import type { AgentState } from './state.js';

/** Starts the message of an `InvariantError`. Recordings store only the message, so this is its code. */
export const INVARIANT_PREFIX = 'invariant broken: ';

/**
 * An internal invariant was violated. Invariants are always checked. A violation is a bug, never bad input,
 * and the agent stops before any effect of that step is executed.
 */
export class InvariantError extends Error {
  constructor(
    readonly invariant: string,
    readonly details: Readonly<Record<string, string | number | boolean>> = {},
  ) {
    super(`${INVARIANT_PREFIX}${invariant} ${JSON.stringify(details)}`);
    this.name = 'InvariantError';
  }
}

export function assertInvariant(
  holds: boolean,
  invariant: string,
  details?: Readonly<Record<string, string | number | boolean>>,
): asserts holds {
  if (!holds) throw new InvariantError(invariant, details);
}

/** Values that must never decrease from one state to the next. */
export interface Watermarks {
  readonly promised: Round;
  readonly used: Round;
  readonly committed: Entry;
  readonly length: number;
  readonly appended: Position;
  readonly durable: Position;
}

export function watermarks(agent: AgentState): Watermarks {
  const { acceptor, proposer, learner, journal } = agent;
  return {
    promised: acceptor.promised.round,
    used: proposer.used,
    committed: learner.committed,
    length: acceptor.length,
    appended: journal.appended,
    durable: journal.durable,
  };
}

/**
 * Whether a leader may also be this candidate: only among newer voters, and only until it promises itself the
 * new round.
 */
function isSuccessor({ own_promise, electorate }: Candidate, term: LeaderState): boolean {
  return own_promise === undefined && electorate.generation > term.electorate.generation;
}

/** Checks the invariants of a single state (docs/design/safety-proof.md). */
export function checkState(agent: AgentState): void {
  const { acceptor, proposer, learner, journal, config } = agent;
  assertInvariant(journal.durable <= journal.appended, 'nothing is durable before it is appended');
  assertInvariant(journal.promised <= journal.appended, 'the promise has a journal record');
  assertInvariant(
    learner.recorded <= learner.committed,
    'the recorded commit index never exceeds the commit index',
  );
  assertInvariant(learner.retained <= learner.committed, 'only committed entries leave memory');
  assertInvariant(
    acceptor.fence <= learner.membership.generation,
    'the fence never exceeds the applied generation of voters',
  );
  assertInvariant(learner.first <= learner.retained, 'compacted entries are not in memory');
  const { candidate, term } = proposer;
  assertInvariant(
    candidate === undefined || term === undefined || isSuccessor(candidate, term),
    'a leader is a candidate only while it renews its term',
  );
  if (candidate !== undefined) {
    assertInvariant(
      candidate.round === proposer.used,
      'a candidate campaigns in the last round that it used',
    );
  }
  if (term !== undefined) {
    const is_last = candidate === undefined ? term.round === proposer.used : term.round < candidate.round;
    assertInvariant(is_last, 'a leader leads in the last round that it used, except during a renewal');
    assertInvariant(
      acceptor.promised.round === term.round && acceptor.promised.owner === config.self,
      'a leader leads only while its own acceptor is promised to it',
    );
  }
}

/** Checks the invariants between two consecutive states. */
export function checkProgress(before: Watermarks, after: Watermarks): void {
  // Compared field by field, since this runs after every event.
  const holds =
    after.promised >= before.promised &&
    after.used >= before.used &&
    after.committed >= before.committed &&
    after.length >= before.length &&
    after.appended >= before.appended &&
    after.durable >= before.durable;
  if (holds) return;
  const back = (Object.keys(before) as (keyof Watermarks)[]).filter((name) => after[name] < before[name]);
  assertInvariant(false, `${back.join(', ')} never goes back`, { ...after });
}

/**
 * Checks an effect list: a message that requires durability must wait for every record before it in the list.
 */
export function checkEffects(effects: readonly Effect[]): void {
  let persisted = 0;
  for (const effect of effects) {
    if (effect.type === 'persist') {
      assertInvariant(effect.position > persisted, 'positions rise');
      persisted = effect.position;
    } else if (effect.type === 'send' && mustBeDurable(effect.message) === 'everything') {
      assertInvariant(effect.after >= persisted, 'no message outruns the record it depends on');
    }
  }
}
