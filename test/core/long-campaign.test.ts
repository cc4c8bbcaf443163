import { expect } from 'chai';
import type { Event } from '../../src/core/types/event.js';
import { withMutant } from '../../tools/mutants/switches.js';
import { Random } from '../simulator/world/random.js';
import { Schedule } from '../simulator/world/schedule.js';
import { acceptRequest, agent, decree } from '../support/make.js';
import { itWithMutants, loadMutantTests } from '../support/mutants.js';
import { OneAgent } from '../support/one-agent.js';

const ROUND_TRIP_MS = 40;
const VALUE = 'v'.repeat(30_000);
/** One Prepare yields the requested entry and MAX_PROMISE_BYTES of further entries. */
const ENTRIES_PER_BATCH = 4;

/**
 * Runs the survivors of a leader failure in virtual time. `tails` has each survivor's number of uncommitted
 * entries, of which the first `holes` were not accepted. Returns the duration of the election, or Infinity if there
 * is no leader after a minute.
 */
function electionTime(voters: number, tails: readonly number[], seed: number, holes = 0): number {
  const schedule = new Schedule();
  const random = new Random(seed);
  const timers = new Map<string, object>();
  const old_leader = voters - 1;
  const survivors = tails.map((tail, self) => {
    const one = new OneAgent(self, voters);
    for (let e = holes; e < tail; e++)
      one.message(old_leader, acceptRequest(e, old_leader, decree(VALUE, 1, e)));
    return one;
  });

  function deliver(self: number, event: Event): void {
    for (const effect of survivors[self]?.step(event).effects ?? []) {
      if (effect.type === 'send') {
        const { to, message } = effect;
        schedule.after(ROUND_TRIP_MS / 2, () => deliver(to, { type: 'message', from: agent(self), message }));
      } else if (effect.type === 'clear-timer') {
        timers.delete(`${self} ${effect.timer}`);
      } else if (effect.type === 'set-timer') {
        const { timer, min_ms, max_ms } = effect;
        timers.set(`${self} ${timer}`, effect);
        schedule.after(random.between(min_ms, max_ms), () => {
          if (timers.get(`${self} ${timer}`) === effect) deliver(self, { type: 'timer', timer });
        });
      }
    }
  }

  for (const self of survivors.keys()) deliver(self, { type: 'timer', timer: 'leader' });
  while (schedule.step(60_000)) {
    if (survivors.some(({ state }) => state.proposer.term !== undefined)) return schedule.now_ms;
  }
  return Infinity;
}

describe('an election with long reports (spec.md, "Liveness")', () => {
  for (const [voters, tails] of [
    [3, [1000, 1000]],
    [5, [1000, 1000, 1000]],
    [5, [0, 500, 1000]],
    [7, [0, 0, 500, 1000]],
  ] as const) {
    it(`succeeds with ${voters} voters whose survivors have ${tails.join(', ')} uncommitted entries`, () => {
      const transfer_ms = (Math.max(...tails) / ENTRIES_PER_BATCH) * ROUND_TRIP_MS;
      for (let seed = 1; seed <= 3; seed++)
        expect(electionTime(voters, tails, seed), `seed ${seed}`).to.be.below(2 * transfer_ms);
    });
  }

  itWithMutants('needs no retransmission for each hole', () => {
    const run = (): number => electionTime(3, [100, 100], 1, 99);
    expect(run()).to.be.below(1_000);
    expect(withMutant('holes_unreported', run)).to.be.above(5_000);
  });
});

await loadMutantTests(import.meta.url);
