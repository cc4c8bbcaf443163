import { expect } from 'chai';
import { withMutant, type Mutant } from '../../../../tools/mutants/switches.js';
import { MessageType } from '../../../../src/core/types/message.js';
import type { Bounds } from './bounds.js';
import { ModelChecker } from './model-checker.js';
import { checkLiveness } from './liveness.js';
import { SHIPPED, type Protocol } from './protocol.js';
import { some } from '../../../support/depth.js';
import { exploreAfter, knows, leads, preset, type Waypoint } from '../../../support/explored.js';
import { itWithMutants, loadMutantTests } from '../../../support/mutants.js';

const hasReadOnce: Waypoint = (agents) => {
  const reads = agents[0]?.clients.reads;
  return leads(agents, 0) && reads?.tickets === 1 && reads.check === undefined;
};

/** Agent 0 leads and has committed an entry. */
const CHOSEN: readonly Waypoint[] = [(agents) => leads(agents, 0), (agents) => knows(agents, 0) === 1];
/** Agent 1 is elected and commits an entry, while agent 0 still acts as the leader. */
const TAKING_OVER: readonly Waypoint[] = [
  (agents) => leads(agents, 0) && agents[1]?.proposer.candidate !== undefined,
  (agents) => leads(agents, 0) && leads(agents, 1),
  (agents) => leads(agents, 0) && knows(agents, 1) === 1,
];
/** Before that, agent 0 has proposed a value that no other agent received. */
const DEPOSED: readonly Waypoint[] = [
  (agents) => leads(agents, 0) && agents[0]?.acceptor.length === 1,
  ...TAKING_OVER,
];
/** Agent 4 is unaware of the new leader, and requests a read index from agent 0. */
const READING_FROM_DEPOSED: readonly Waypoint[] = [
  ...TAKING_OVER,
  (agents) => leads(agents, 0) && agents[4]?.clients.reads.waiting.length === 1,
  (agents) => leads(agents, 0) && agents[4]?.clients.reads.read_index_request !== undefined,
];
const isCompacted =
  (i: number): Waypoint =>
  (agents) =>
    agents[i]?.learner.first === 1;

/** Agent 0 has compacted an entry that agent 1, the next candidate, never received. */
const hasCompactedAlone: Waypoint = (agents) => isCompacted(0)(agents) && agents[1]?.acceptor.length === 0;

describe('model checker: snapshots and reads', function () {
  this.timeout(60_000);

  it('finds all states safe for two agents that compact, crash and install snapshots', () => {
    const checker = new ModelChecker(preset('snapshots-2-1-2-1'));
    const { violation, complete, states, sometimes } = checker.run();
    expect(violation).to.equal(undefined);
    expect([complete, states]).to.deep.equal([true, 4250]);
    expect(sometimes.compacted).to.be.above(0);
    expect(sometimes.installed).to.be.above(0);
    const { stuck, tried } = checkLiveness(checker, SHIPPED, { sample: 100 });
    expect(stuck).to.deep.equal([]);
    expect(tried).to.be.above(50);
  });

  it('finds all states safe for two agents that serve reads', () => {
    const { violation, complete, states, sometimes } = new ModelChecker(preset('reads-2-1-2')).run();
    expect(violation).to.equal(undefined);
    expect([complete, states]).to.deep.equal([true, 4837]);
    expect(sometimes.read_served).to.be.above(0);
  });

  it('finds all states safe in which a deposed leader has two checks in flight', () => {
    const isSlow: Waypoint = (agents) => leads(agents, 0) && agents[0]?.clients.reads.check?.is_slow === true;
    const overlaps: Waypoint = (agents) => agents[0]?.clients.reads.earlier_checks?.length === 1;
    const { violation, states } = exploreAfter(preset('reads-3-1-2'), [isSlow, ...TAKING_OVER, overlaps]);
    expect(violation).to.equal(undefined);
    expect(states).to.be.above(100);
  });

  for (const [name, count] of some(1, [
    ['anywhere-2-1-2', 7_851],
    ['anywhere-2-1-1', 74_298],
  ] as const)) {
    it(`finds all states of ${name} safe, in which followers serve reads`, () => {
      const { violation, complete, states, sometimes } = new ModelChecker(preset(name)).run();
      expect(violation).to.equal(undefined);
      expect([complete, states]).to.deep.equal([true, count]);
      expect(sometimes.read_served).to.be.above(0);
    });
  }

  const UNTRUE = /a commit notification covers .*, which is not chosen/;
  const STALE_READ = /serves a read from a state with 0 entries, although 1 were chosen/;
  const five = { ...preset('reads-3-1-2'), agents: 5 };
  const MUTANTS: readonly [Mutant, Bounds, readonly Waypoint[], RegExp][] = [
    ['notice_after_foreign_learn', preset('learners-3-1-2'), DEPOSED, UNTRUE],
    ['leader_installs', preset('snapshots-3-1-2'), [...DEPOSED, isCompacted(1)], UNTRUE],
    [
      'installed_before_base',
      preset('snapshots-3-1-2-1'),
      [...CHOSEN, isCompacted(0)],
      /a committed entry is in the journal/,
    ],
    ['nack_confirms_probe', preset('reads-3-1-2'), TAKING_OVER, STALE_READ],
    [
      'inherited_not_awaited',
      preset('reads-3-1-2'),
      [...CHOSEN, (agents) => leads(agents, 1) && knows(agents, 1) === 0],
      STALE_READ,
    ],
    ['read_before_applied', preset('reads-3-1-2'), CHOSEN, STALE_READ],
    ['unconfirmed_read_answered', preset('reads-3-1-2'), TAKING_OVER, STALE_READ],
    ['probe_number_reused', preset('reads-3-1-2'), [hasReadOnce, ...TAKING_OVER], STALE_READ],
    ['probe_confirms_later', preset('reads-3-1-2'), [hasReadOnce, ...TAKING_OVER], STALE_READ],
    // With three agents, one vote of a peer suffices, so counting it twice has no effect.
    ['probe_votes_per_message', five, [(agents) => leads(agents, 0), ...TAKING_OVER], STALE_READ],
    ['question_number_reused', preset('anywhere-2-1-1'), [], STALE_READ],
    ['question_unprobed', { ...five, reads: 1, reads_anywhere: true }, READING_FROM_DEPOSED, STALE_READ],
  ];
  for (const [mutant, bounds, landmarks, expected] of MUTANTS) {
    itWithMutants(`detects ${mutant.replaceAll('_', ' ')}`, () => {
      const found = withMutant(mutant, () => exploreAfter(bounds, landmarks));
      expect(found.violation?.reason).to.match(expected);
    });
  }

  it('detects an agent whose Promise reports a compacted entry as empty', () => {
    const blank: Protocol = {
      ...SHIPPED,
      step(agent, event) {
        const effects = SHIPPED.step(agent, event);
        if (event.type !== 'message' || event.message.type !== MessageType.Prepare) return effects;
        const { entry } = event.message;
        if (entry >= agent.learner.first) return effects;
        return effects.map((effect) => {
          if (effect.type !== 'send' || effect.message.type !== MessageType.Promise) return effect;
          return { ...effect, message: { ...effect.message, entry, committed: entry } };
        });
      },
    };
    const result = exploreAfter(
      preset('snapshots-3-1-2'),
      [(agents) => leads(agents, 0), hasCompactedAlone],
      blank,
    );
    expect(result.violation?.reason).to.match(/is proposed where .* is chosen/);
  });

  it('detects an agent that discards later acceptances when it installs a snapshot', () => {
    const discarding: Protocol = {
      ...SHIPPED,
      step(agent, event) {
        const effects = SHIPPED.step(agent, event);
        const { accepted } = agent.acceptor;
        if (event.type === 'installed') for (const entry of accepted.keys()) accepted.delete(entry);
        return effects;
      },
    };
    const result = new ModelChecker(preset('snapshots-2-2-2'), 'full', discarding).run();
    expect(result.violation?.reason).to.match(/loses its acceptance at entry 1/);
  });
});

await loadMutantTests(import.meta.url);
