/**
 * Run-time assertions for `step` in `state-machine.ts`. Above all, they check that output is released only
 * after the log has accepted everything that its cycle captured. A step that violates one sends and releases
 * nothing.
 *
 * They compare the effects with the event and with the state before it, and use none of the state machine's
 * helper functions, so that one mistake does not both release output and approve of that.
 */
import { assertInvariant, InvariantError } from '../../core/state/invariants.js';
import { parseResponse } from '../common/log-entries.js';
import { step } from './state-machine.js';
import type { PrimaryState, ProgramState, ReplicationCycle } from './state.js';
import type { ProgramEffect, ProgramEvent } from './events.js';

/** The values from before a step, which modifies the state in place. */
export interface PriorState {
  readonly program: ProgramState['program'];
  readonly last_primary_epoch: number;
  readonly released: number;
  readonly no: number;
  readonly cycle: Readonly<ReplicationCycle> | undefined;
}

/** These effects make the result of a step visible to clients or to the replicas. */
const PUBLISHING_EFFECTS: ReadonlySet<ProgramEffect['type']> = new Set(['release', 'send', 'confirmed']);

/**
 * Like `step`, but a false assertion ends the epoch, which discards all buffered output. The next epoch
 * starts from the log with a new `PrimaryState`, so the node itself need not stop.
 */
export function checkedStep(
  state: ProgramState,
  event: ProgramEvent,
  onViolation: (error: InvariantError) => void,
): ProgramEffect[] {
  const prior = priorStateOf(state);
  const effects = step(state, event);
  try {
    assertStep(prior, event, state, effects);
    return effects;
  } catch (error) {
    if (!(error instanceof InvariantError)) throw error;
    onViolation(error);
    // The other effects must run, because the state already waits for their timers and results.
    const remaining = effects.filter(({ type }) => !PUBLISHING_EFFECTS.has(type));
    if (state.primary === undefined) return [...remaining, { type: 'disconnect' }];
    return [...remaining, ...step(state, { type: 'lost-track' })];
  }
}

export function priorStateOf({ program, last_primary_epoch, primary }: ProgramState): PriorState {
  const cycle = primary?.cycle && { ...primary.cycle };
  return { program, last_primary_epoch, released: primary?.released ?? 0, no: primary?.no ?? 0, cycle };
}

/** Throws an `InvariantError` unless `event` may lead from `prior` to `state` with these effects. */
export function assertStep(
  prior: PriorState,
  event: ProgramEvent,
  state: ProgramState,
  effects: readonly ProgramEffect[],
): void {
  const { primary, program } = state;
  if (primary === undefined) {
    assertInvariant(program === 'none' || program === 'dying', 'the program runs only on the primary');
    const is_active = effects.some(({ type }) => type === 'start' || PUBLISHING_EFFECTS.has(type));
    assertInvariant(!is_active, 'only the primary starts the program, sends chunks and releases output');
    return;
  }
  assertPrimary(prior, state, primary);
  for (const effect of effects) {
    if (effect.type === 'release') assertRelease(prior, event, primary, effect.upto);
    else if (effect.type === 'prepare') {
      assertInvariant(program === 'none', 'files are replaced only after the program has exited');
    } else if (effect.type === 'start') {
      assertInvariant(prior.program === 'none', 'the previous run has exited');
      assertInvariant(
        completesCycle(prior.cycle, event, primary.epoch),
        'the program starts in a confirmed epoch',
      );
    } else if (effect.type === 'send') {
      assertInvariant(
        effect.epoch === primary.epoch && effect.no === primary.no + 1,
        'chunks are sent in sequence',
      );
    }
  }
}

function assertPrimary(prior: PriorState, state: ProgramState, primary: PrimaryState): void {
  const { epoch, released, output, no, cycle } = primary;
  assertInvariant(epoch >= state.epochs.epoch, 'a later epoch demotes the primary');
  assertInvariant(epoch >= prior.last_primary_epoch, 'an earlier epoch is never resumed');
  assertInvariant(released <= output, 'only buffered output is released');
  if (epoch === prior.last_primary_epoch) {
    assertInvariant(released >= prior.released, 'output is released in order');
    assertInvariant(no === prior.no || no === prior.no + 1, 'chunks are accepted one at a time');
  }
  if (cycle === undefined) return;
  assertInvariant(cycle.output <= cycle.ends && cycle.ends <= output, 'a cycle covers only buffered output');
  assertInvariant(cycle.type !== 'send' || cycle.chunk < cycle.chunks, 'the chunk exists');
}

/**
 * Output leaves only when a capture has followed it, and the log has everything that the capture found (R4).
 */
function assertRelease(
  { cycle }: PriorState,
  event: ProgramEvent,
  primary: PrimaryState,
  upto: number,
): void {
  assertInvariant(
    cycle !== undefined && completesCycle(cycle, event, primary.epoch),
    'output waits for the log',
  );
  assertInvariant(!cycle.is_blocked && !cycle.is_partial, 'an incomplete cut releases no output');
  const is_latest = 'is_latest' in event && event.is_latest;
  assertInvariant(upto <= (is_latest ? cycle.ends : cycle.output), 'the capture covers the released output');
}

/** Whether, after `event`, the log has confirmed the epoch for this cycle and accepted all of its chunks. */
function completesCycle(cycle: PriorState['cycle'], event: ProgramEvent, epoch: number): boolean {
  if (cycle === undefined || !('request_id' in event) || event.request_id !== cycle.request_id) return false;
  if (event.type === 'captured') {
    return event.chunks === 0 && event.is_partial !== true && cycle.early_check === 'confirmed';
  }
  if (event.type !== 'answered') return false;
  const response = parseResponse(event.answer);
  if (response?.type !== 'accepted' || response.epoch !== epoch) return false;
  return cycle.type === 'check-epoch' || (cycle.type === 'send' && cycle.chunk === cycle.chunks - 1);
}
