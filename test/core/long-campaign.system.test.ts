import { expect } from 'chai';
import type { Event } from '../../src/core/types/event.js';
import { withMutant } from '../../tools/mutants/switches.js';
import { Random } from '../system/simulator/world/random.js';
import { Schedule } from '../system/simulator/world/schedule.js';
import { EVERY } from '../support/depth.js';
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
function electionTime(
  voters: number,
  tails: readonly number[],
  { seed = 1, holes = 0, loss = 0, bytes_per_ms = Infinity },
): number {
  const schedule = new Schedule();
  const random = new Random(seed);
  const timers = new Map<string, object>();
  /** When each survivor's incoming link has transmitted its queue. */
  const idle_at_ms = tails.map(() => 0);
  const survivors = tails.map((tail, self) => {
    const one = new OneAgent(self, voters);
    const old_leader = (self + 1) % voters;
    for (let e = holes; e < tail; e++) one.message(old_leader, acceptRequest(e, 0, decree(VALUE, 1, e)));
    return one;
  });

  function deliver(self: number, event: Event): void {
    for (const effect of survivors[self]?.step(event).effects ?? []) {
      if (effect.type === 'send') {
        if (loss > 0 && random.chance(loss)) continue;
        const { to, message } = effect;
        const bytes = 'roundvalue' in message ? message.roundvalue.value.length : 0;
        idle_at_ms[to] = Math.max(idle_at_ms[to] ?? 0, schedule.now_ms) + bytes / bytes_per_ms;
        const delay_ms = idle_at_ms[to] - schedule.now_ms + ROUND_TRIP_MS / 2;
        schedule.after(delay_ms, () => deliver(to, { type: 'message', from: agent(self), message }));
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
      for (let seed = 1; seed <= (EVERY ? 3 : 1); seed++) {
        expect(electionTime(voters, tails, { seed }), `seed ${seed}`).to.be.below(2 * transfer_ms);
      }
    });
  }

  for (const [voters, alive] of [
    [3, 3],
    [5, 4],
  ] as const) {
    it(`succeeds with ${alive} of ${voters} voters, where simultaneous campaigns split the promises`, () => {
      const tails = Array.from({ length: alive }, () => 400);
      for (let seed = 1; seed <= (EVERY ? 30 : 5); seed++) {
        expect(electionTime(voters, tails, { seed }), `seed ${seed}`).to.be.below(8_000);
      }
    });
  }

  for (const voters of [3, 5]) {
    it(`does not saturate a link of 8 Mbit/s with retransmissions among ${voters} voters`, () => {
      const [tail, bytes_per_ms] = [200, 1_000];
      const tails = Array.from({ length: voters - 1 }, () => tail);
      const transfer_ms = ((voters - 2) * tail * VALUE.length) / bytes_per_ms;
      for (let seed = 1; seed <= 5; seed++) {
        expect(electionTime(voters, tails, { seed, bytes_per_ms }), `seed ${seed}`).to.be.below(
          2 * transfer_ms,
        );
      }
    });
  }

  it('succeeds although a tenth of the messages is lost', () => {
    for (let seed = 1; seed <= 5; seed++) {
      expect(electionTime(5, [600, 600, 600], { seed, loss: 0.1 }), `seed ${seed}`).to.be.below(45_000);
    }
  });

  it('asks a voter for the lost end of a batch while the report of another has a lasting gap', () => {
    const agents = [0, 1, 2].map((self) => new OneAgent(self, 3));
    const [candidate, ...voters] = agents as [OneAgent, ...OneAgent[]];
    for (const voter of voters) {
      for (let e = 0; e < 8; e++) voter.message(0, acceptRequest(e, 0, decree('v'.repeat(10_000), 1, e)));
    }
    for (const one of agents) one.timer('leader');
    let lost_ends = 0;
    function deliverFrom(from: number): void {
      for (const effect of agents[from]!.effects) {
        if (effect.type !== 'send' || candidate.state.proposer.term !== undefined) continue;
        const { to, message } = effect;
        const entry = 'roundvalue' in message ? message.entry : undefined;
        if ((from === 1 && entry === 1) || (from === 2 && entry === 7 && lost_ends++ === 0)) continue;
        agents[to]!.message(from, message);
        deliverFrom(to);
      }
    }
    candidate.timer('election');
    deliverFrom(0);
    expect(candidate.state.proposer.term).to.equal(undefined);
    for (let interval = 0; interval < 2; interval++) {
      candidate.timer('prepare');
      deliverFrom(0);
    }
    expect(candidate.state.proposer.term).to.not.equal(undefined);
  });

  itWithMutants('needs no retransmission for each hole', () => {
    const run = (): number => electionTime(3, [100, 100], { holes: 99 });
    expect(run()).to.be.below(1_000);
    expect(withMutant('holes_unreported', run)).to.be.above(5_000);
  });
});

await loadMutantTests(import.meta.url);
