import { expect } from 'chai';
import { withMutant } from '../../../tools/mutants/switches.js';
import {
  claimRequests,
  markerKey,
  type ClaimOutcome,
  type ClaimRequest,
  type ClaimResponse,
} from '../../../src/cluster/tiebreaker/claim.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

interface Store {
  readonly condition: 'atomic' | 'ignored' | 'unsupported';
  readonly has_stale_reads: boolean;
}

const CORRECT: Store = { condition: 'atomic', has_stale_reads: false };
const IGNORING: Store = { condition: 'ignored', has_stale_reads: false };
const REJECTING: Store = { condition: 'unsupported', has_stale_reads: false };
const STALE: Store = { condition: 'atomic', has_stale_reads: true };

type Put = ClaimRequest & { method: 'put' };

interface State {
  readonly objects: Readonly<Record<string, string>>;
  /** The responses in each node's current attempt, which determine its next request. */
  readonly responses: readonly (readonly ClaimResponse[])[];
  /** PUTs that timed out. Each may still take effect at any time, and any number of times. */
  readonly delayed: readonly string[];
  readonly has_won: readonly boolean[];
}

function next(store: Store, node: number, responses: readonly ClaimResponse[]): ClaimRequest | ClaimOutcome {
  const is_conditional = store.condition !== 'unsupported';
  const requests = claimRequests({
    marker: 'm',
    generation: 0,
    self: node + 1,
    peer: 2 - node,
    is_conditional,
  });
  return responses.reduce((_, response) => requests.next(response), requests.next()).value;
}

function put(store: Store, state: State, { key, body, if_absent }: Put): [State, ClaimResponse] {
  if (if_absent && store.condition === 'atomic' && key in state.objects) return [state, { kind: 'exists' }];
  const objects = Object.fromEntries(
    Object.entries({ ...state.objects, [key]: body }).sort(([a], [b]) => a.localeCompare(b)),
  );
  return [{ ...state, objects }, { kind: 'stored' }];
}

/** Returns every possible result of a request. */
function execute(store: Store, state: State, request: ClaimRequest): [State, ClaimResponse][] {
  if (request.method === 'put') {
    const delayed = [...new Set([...state.delayed, JSON.stringify(request)])].sort();
    return [put(store, state, request), [{ ...state, delayed }, { kind: 'failed' }]];
  }
  const body = state.objects[request.key];
  const responses: ClaimResponse[] = [{ kind: 'failed' }];
  if (body !== undefined) responses.push({ kind: 'found', body });
  if (body === undefined || store.has_stale_reads) responses.push({ kind: 'missing' });
  return responses.map((response) => [state, response]);
}

function* successors(store: Store, state: State): Generator<State> {
  for (const request of state.delayed) yield put(store, state, JSON.parse(request) as Put)[0];
  for (const [node, responses] of state.responses.entries()) {
    // A crash or a retry starts a new attempt.
    yield { ...state, responses: state.responses.with(node, []) };
    const step = next(store, node, responses);
    if (step === 'won') yield { ...state, has_won: state.has_won.with(node, true) };
    if (typeof step === 'string') continue;
    for (const [after, response] of execute(store, state, step)) {
      yield { ...after, responses: state.responses.with(node, [...responses, response]) };
    }
  }
}

/** Explores every interleaving of any number of attempts, and returns the sets of winners that occur. */
function winners(store: Store, objects: State['objects'] = { [markerKey('m')]: 'm' }): string[] {
  const queue: State[] = [{ objects, responses: [[], []], delayed: [], has_won: [false, false] }];
  const seen = new Set<string>();
  const found = new Set<string>();
  for (const state of queue) {
    found.add(['A', 'B'].filter((_, node) => state.has_won[node]).join(''));
    if (found.has('AB')) break;
    for (const successor of successors(store, state)) {
      const key = JSON.stringify(successor);
      if (!seen.has(key)) queue.push(successor);
      seen.add(key);
    }
  }
  return [...found].sort();
}

describe('the claim of a generation, in every interleaving', function () {
  this.timeout(60_000);

  for (const [name, store] of Object.entries({ SOUND: CORRECT, IGNORING, REJECTING, STALE })) {
    it(`is won by either node, but never by both, on a ${name.toLowerCase()} store`, () => {
      expect(winners(store)).to.deep.equal(['', 'A', 'B']);
    });
  }

  it('has two winners on a store that lacks both guarantees', () => {
    expect(winners({ condition: 'ignored', has_stale_reads: true })).to.include('AB');
  });

  it('has no winner in a bucket without the marker', () => {
    expect(winners(CORRECT, {})).to.deep.equal(['']);
  });

  for (const [mutant, store] of [
    ['claim_timeout_is_success', STALE],
    ['claim_unconditional', STALE],
    ['claim_without_flags', IGNORING],
    ['flag_read_first', IGNORING],
  ] as const) {
    itWithMutants(`has two winners with ${mutant}`, () => {
      expect(withMutant(mutant, () => winners(store))).to.include('AB');
    });
  }
});

await loadMutantTests(import.meta.url);
