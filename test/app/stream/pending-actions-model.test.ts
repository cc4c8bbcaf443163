import { expect } from 'chai';

import { entry } from '../../../src/core/types/ids.js';
import type { SystemEntry } from '../../../src/core/types/system-entry.js';
import {
  PendingActions,
  type ActionEvent,
  type RequestedActions,
} from '../../../src/app/stream/pending-actions.js';

/** A log entry: a request whose response requests actions, or a system entry. */
type Step = { readonly actions: RequestedActions } | { readonly system: SystemEntry };

const STEPS = 6;

/** All deadlines have passed at this time. */
const END_MS = 3;

const REQUESTS: readonly Step[] = [
  { actions: { later: [{ value: 'a', at_ms: 1 }] } },
  { actions: { later: [{ value: 'a', at_ms: 2 }] } },
  { actions: { later: [{ value: 'a' }, { value: 'b', at_ms: 2 }] } },
  { actions: { call: [{ name: 'c', value: 'a', until_ms: 2 }] } },
];

/** The system entries that a leader may log about an action, with a correct, slow or reset clock. */
const SYSTEM_ENTRIES: readonly SystemEntry[] = [
  { time_ms: 1 },
  { time_ms: 2 },
  { time_ms: 0, outcome: 'done' },
];

/** An action in the reference model. */
interface ModelAction {
  readonly key: string;
  readonly description: string;
  readonly at_ms: number;
  /** The action was delivered, rescheduled or cancelled. */
  readonly is_over: boolean;
}

/** A log, and the state that the reference model derives from it. */
interface ModelState {
  readonly log: readonly Step[];
  readonly time_ms: number;
  readonly seen: readonly ModelAction[];
  readonly delivered: readonly (string | undefined)[];
}

function textOf(delivered: ActionEvent | undefined): string | undefined {
  return delivered && `${delivered.called ?? ''} ${delivered.value} ${delivered.outcome ?? ''}`;
}

/** Replays the log. At each entry for which `ends` is true, the application restarts from its saved actions. */
function replay(
  log: readonly Step[],
  ends: (at: number) => boolean,
): Pick<ModelState, 'delivered'> & { pending: PendingActions } {
  let pending = new PendingActions();
  let time_ms = 0;
  const delivered = log.map((step, at) => {
    if (ends(at)) pending = new PendingActions([...pending.open.values()]);
    if ('actions' in step) {
      pending.answered(entry(at), step.actions);
      return undefined;
    }
    time_ms = Math.max(time_ms, step.system.time_ms);
    return textOf(pending.applySystemEntry(step.system, time_ms));
  });
  return { delivered, pending };
}

function appendRequest(state: ModelState, { later = [], call = [] }: RequestedActions): ModelState {
  const log = [...state.log, { actions: { later, call } }];
  const open = [...replay(log, () => false).pending.open.values()];
  const fresh = open.filter(({ key }) => key.startsWith(`${state.log.length}.`));
  const keyOf = (value: string, name?: string): string =>
    fresh.find((one) => one.value === value && ('name' in one ? one.name : undefined) === name)?.key ?? '';
  let { seen } = state;
  for (const { value, at_ms } of later) {
    seen = seen.map((one) => (one.description === ` ${value} ` ? { ...one, is_over: true } : one));
    if (at_ms !== undefined) {
      seen = [...seen, { key: keyOf(value), description: ` ${value} `, at_ms, is_over: false }];
    }
  }
  for (const { value, name, until_ms = Infinity } of call) {
    seen = [
      ...seen,
      { key: keyOf(value, name), description: `${name} ${value} `, at_ms: until_ms, is_over: false },
    ];
  }
  return { ...state, log, seen, delivered: [...state.delivered, undefined] };
}

function appendSystemEntry(state: ModelState, system: SystemEntry): ModelState {
  const time_ms = Math.max(state.time_ms, system.time_ms);
  const is_call = state.seen.find(({ key }) => key === system.of)?.description.startsWith('c') === true;
  const counts = ({ key, at_ms, is_over }: ModelAction): boolean =>
    key === system.of && !is_over && (system.outcome === undefined ? at_ms <= time_ms : is_call);
  const found = state.seen.find(counts);
  const text = found && `${found.description}${is_call ? (system.outcome ?? 'unknown') : ''}`;
  const seen = state.seen.map((one) => (one === found ? { ...one, is_over: true } : one));
  return { log: [...state.log, { system }], time_ms, seen, delivered: [...state.delivered, text] };
}

function next(state: ModelState): ModelState[] {
  const about = state.seen.flatMap(({ key }) => SYSTEM_ENTRIES.map((system) => ({ ...system, of: key })));
  const entries: SystemEntry[] = [{ time_ms: 1 }, { time_ms: 2 }, ...about];
  return [
    ...REQUESTS.flatMap((step) => ('actions' in step ? [appendRequest(state, step.actions)] : [])),
    ...entries.map((system) => appendSystemEntry(state, system)),
  ];
}

/** Returns a key that is equal for states with the same future behaviour. */
function stateKey({ time_ms, seen }: ModelState): string {
  const open = seen
    .filter(({ is_over }) => !is_over)
    .map(({ description, at_ms }) => `${description}${at_ms}`);
  return JSON.stringify([time_ms, open, seen.length > open.length]);
}

/** A leader with a correct clock logs all due actions. */
function finish(state: ModelState): ModelState {
  const { pending } = replay(state.log, () => false);
  return pending
    .due(END_MS, 99)
    .due.reduce((at, { key: of }) => appendSystemEntry(at, { time_ms: END_MS, of }), state);
}

function check(state: ModelState): void {
  const open = state.seen.filter(({ is_over }) => !is_over).map(({ key }) => key);
  const wanted = JSON.stringify([state.delivered, open.sort()]);
  const last = state.log.length - 1;
  for (const ends of [() => false, () => true, (at: number) => at === last]) {
    const { delivered, pending } = replay(state.log, ends);
    const found = JSON.stringify([delivered, [...pending.open.keys()].sort()]);
    if (found !== wanted) expect(found, JSON.stringify(state.log)).to.equal(wanted);
  }
}

describe('pending actions under every order of requests, system entries and restarts', () => {
  it(`delivers each alarm once and never early, to a depth of ${STEPS} steps`, () => {
    let states: ModelState[] = [{ log: [], time_ms: 0, seen: [], delivered: [] }];
    const known = new Set<string>();
    for (let depth = 1; depth <= STEPS; depth++) {
      const reached = states.flatMap(next);
      reached.forEach(check);
      states = reached.filter((state) => known.size < known.add(stateKey(state)).size);
      for (const state of states) {
        const end = finish(state);
        check(end);
        expect(end.seen.filter(({ is_over }) => !is_over)).to.deep.equal([]);
      }
    }
    expect(known.size).to.be.above(400);
  });
});
