import { expect } from 'chai';
import { withMutant, type Mutant } from '../../../../tools/mutants/switches.js';
import { MessageType } from '../../../../src/core/types/message.js';
import type { Bounds, Reduction } from './bounds.js';
import { decreeKey } from './items.js';
import { ModelChecker, type Result } from './model-checker.js';
import { checkLiveness } from './liveness.js';
import { SHIPPED, type Protocol } from './protocol.js';
import { EVERY, itSlow, some } from '../../../support/depth.js';
import { preset } from '../../../support/explored.js';
import { itWithMutants, loadMutantTests } from '../../../support/mutants.js';

function explored(bounds: Bounds, reduction: Reduction = 'full'): [ModelChecker, Result] {
  const checker = new ModelChecker(bounds, reduction);
  const result = checker.run();
  expect(result.violation).to.equal(undefined);
  expect(result.complete).to.equal(true);
  return [checker, result];
}

/** Serializes an agent's protocol state, excluding the progress of its disk. */
function show(checker: ModelChecker, id: number): string {
  const { acceptor, learner, proposer, seen } = checker.cores.get(id).live;
  const { candidate, term } = proposer;
  const sorted = <K extends number, V, R>(map: Iterable<readonly [K, V]>, value: (v: V) => R): [K, R][] =>
    [...map].sort(([a], [b]) => a - b).map(([key, v]) => [key, value(v)]);
  return JSON.stringify([
    [acceptor.promised, acceptor.fence, learner.membership.voters],
    sorted(acceptor.accepted, ({ round, owner, decree }) => [round, owner, decreeKey(decree)]),
    sorted(learner.chosen, decreeKey),
    learner.commit_notification,
    [proposer.used, seen],
    candidate && [
      candidate.round,
      candidate.electorate.generation,
      candidate.first,
      candidate.complete,
      sorted(candidate.reports, ({ values, length, committed }) => [
        sorted(values, (v) => v),
        length,
        committed,
      ]),
    ],
    term && [
      term.round,
      term.electorate.generation,
      term.next,
      term.gap,
      term.issued,
      sorted(term.in_flight, (flight) => flight),
    ],
  ]);
}

/** Returns all reachable combinations of agent states. */
function reached(bounds: Bounds, reduction: Reduction): Set<string> {
  const [checker, { states }] = explored(bounds, reduction);
  const shown = new Map<number, string>();
  const all = new Set<string>();
  for (let index = 0; index < states; index++) {
    const agents = checker.coresOf(index).map((id) => {
      const text = shown.get(id) ?? show(checker, id);
      shown.set(id, text);
      return text;
    });
    all.add(agents.join('\n'));
  }
  return all;
}

describe('model checker: complete state spaces', function () {
  this.timeout(60_000);

  // The counts are deterministic. They change only with the protocol or with the normalization of states.
  const COUNTS: Record<string, number> = {
    'alone-3-1-2': 1841,
    'alone-3-1-2-1': 7029,
    ...(EVERY && { 'alone-3-2-2': 10507, 'alone-3-1-3': 46229, 'learners-3-1-2': 20761 }),
  };
  for (const [name, states] of Object.entries(COUNTS)) {
    it(`${name} has ${states} states, all of them safe`, () => {
      const [, result] = explored(preset(name));
      expect(result.states).to.equal(states);
      expect(result.sometimes.chosen_above_round_0).to.be.above(0);
      expect(result.sometimes.old_value_again).to.be.above(0);
      expect(result.sometimes.two_leaders).to.be.above(0);
    });
  }

  itSlow('reaches chosen no-ops, learned values and a restart after a promise', () => {
    const [, holes] = explored(preset('alone-3-2-2'));
    expect(holes.sometimes.no_op_chosen).to.be.above(0);
    const [, learners] = explored({ ...preset('learners-3-1-2'), agents: 2, restarts: 1 });
    expect(learners.sometimes.learnt).to.be.above(0);
    expect(learners.sometimes.restart_after_promise).to.be.above(0);
  });

  itSlow('gets a new value chosen and learned from every distinct state of learners-3-1-2', () => {
    const [checker] = explored(preset('learners-3-1-2'));
    const { tried, distinct, stuck } = checkLiveness(checker, SHIPPED);
    expect(stuck).to.deep.equal([]);
    expect(tried).to.equal(distinct);
    expect(tried).to.be.above(1000);
  });
});

describe('model checker: the reductions lose no behaviour', function () {
  this.timeout(60_000);

  const two = { agents: 2, entries: 1, rounds: 2, restarts: 1, learners: false };
  for (const bounds of some(1, [
    two,
    { ...two, rounds: 3, restarts: 2 },
    { ...two, agents: 3, restarts: 0 },
  ])) {
    it(`reach every combination of agent states with ${JSON.stringify(bounds)}`, () => {
      const [reduced, all] = [reached(bounds, 'full'), reached(bounds, 'none')];
      for (const agents of all) expect(reduced.has(agents), agents).to.equal(true);
      expect(all.size).to.be.above(80);
    });
  }

  const learners = { ...two, learners: true };
  const MORE: readonly [string, Bounds][] = [
    ['learners, crashes and stalled disks', learners],
    ['a removed voter', { ...learners, voters: [[0, 1], [0]] }],
    ['an added voter', { ...learners, rounds: 3, voters: [[0], [0, 1]] }],
    ['reads at any agent', { ...learners, rounds: 1, reads: 1, reads_anywhere: true }],
  ];
  for (const [expected, bounds] of MORE) {
    it(`reach every combination of agent states with ${expected}`, () => {
      const [reduced, all] = [reached(bounds, 'full'), reached(bounds, 'none')];
      for (const agents of all) expect(reduced.has(agents), agents).to.equal(true);
    });
  }
});

describe('model checker: detection of bugs', function () {
  this.timeout(60_000);

  /** A faulty core in which the leader counts a vote that it has not received. */
  const twice: Protocol = {
    ...SHIPPED,
    step(agent, event) {
      const effects = SHIPPED.step(agent, event);
      const { term } = agent.proposer;
      const proposes = effects.some((e) => e.type === 'send' && e.message.type === MessageType.AcceptRequest);
      if (term === undefined || !proposes) return effects;
      const peer = (agent.config.self + 1) % agent.config.agents.length;
      for (const flight of term.in_flight.values()) flight.votes = (1 << peer) as typeof flight.votes;
      return effects;
    },
  };

  it('detects a value that is treated as chosen with one vote too few', () => {
    const result = new ModelChecker(preset('learners-3-1-2'), 'full', twice).run();
    expect(result.violation?.reason).to.match(/treats .* as chosen/);
    expect(result.violation?.moves).to.have.length.below(10);
  });

  it('detects an agent that has no timer running', () => {
    const without_timer: Protocol = {
      ...SHIPPED,
      step: (agent, event) =>
        SHIPPED.step(agent, event).filter((e) => e.type !== 'set-timer' || e.timer !== 'try'),
    };
    const result = new ModelChecker(preset('alone-3-1-2'), 'full', without_timer).run();
    expect(result.violation?.reason).to.equal('agent 0 would never be woken: its try timer is not running');
  });

  it('detects states from which no leader is elected', () => {
    const ignoring_prepares: Protocol = {
      ...SHIPPED,
      step(agent, event) {
        const is_refused = agent.proposer.used >= 0 && event.type === 'message';
        if (is_refused && event.message.type === MessageType.Prepare) return [];
        return SHIPPED.step(agent, event);
      },
    };
    const bounds = { ...preset('learners-3-1-2'), agents: 2 };
    const checker = new ModelChecker(bounds, 'full', ignoring_prepares);
    expect(checker.run().violation).to.equal(undefined);
    const { stuck, tried } = checkLiveness(checker, ignoring_prepares);
    expect(stuck).to.have.length.above(0);
    expect(stuck).to.have.length.below(tried);
  });

  const MUTANTS: readonly [Mutant, string, RegExp][] = [
    ['promise_not_durable', 'alone-3-1-2-1', /the promise of round 0 is not on disk/],
    ['accept_without_raising', 'alone-3-1-3-1', /is proposed where .* is chosen/],
    ['round_reused_after_restart', 'alone-3-1-2-1', /not on disk as spent/],
    ['duplicates_counted', 'learners-3-1-2', /treats .* as chosen/],
    ['commit_at_acceptor', 'alone-3-1-2-1', /treats .* as chosen/],
    ['quorum_one_short', 'alone-3-1-2', /is proposed where .* is chosen|has two owners/],
  ];
  for (const [mutant, name, expected] of MUTANTS) {
    // This search is long, and the simulator detects the mutant too.
    if (mutant === 'accept_without_raising' && !EVERY) continue;
    itWithMutants(`detects ${mutant.replaceAll('_', ' ')}`, () => {
      const result = withMutant(mutant, () => new ModelChecker(preset(name)).run());
      expect(result.violation?.reason).to.match(expected);
    });
  }
});

await loadMutantTests(import.meta.url);
