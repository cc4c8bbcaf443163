import { expect } from 'chai';
import { RestartLimit } from '../../../src/keep/primary/restart-limit.js';

const DAY_MS = 24 * 3_600_000;

/** Returns the number of runs in a day, each of which loses its epoch after `run_ms`. */
function runsPerDay(run_ms: number, copies_per_run: number): number {
  let now_ms = 0;
  let runs = 0;
  const limit = new RestartLimit(() => now_ms);
  for (; now_ms < DAY_MS; now_ms += run_ms) {
    if (limit.problem === undefined) limit.onLostEpoch('the database was replaced', runs++ * copies_per_run);
  }
  return runs;
}

describe('keep, the limit on restarts that set files aside', () => {
  it('allows only a few runs in a day', () => {
    expect(runsPerDay(5_000, 1)).to.equal(8);
  });

  it('delays no run if nothing is set aside, or if the runs last for half an hour', () => {
    expect(runsPerDay(60_000, 0)).to.equal(1_440);
    expect(runsPerDay(DAY_MS / 48, 1)).to.equal(48);
  });

  it('names the cause and the remedy', () => {
    const limit = new RestartLimit(() => 0);
    for (let copies = 0; copies < 4; copies++) limit.onLostEpoch('the database was replaced', copies);
    expect(limit.problem).to.include('restart this node: the database was replaced');
  });
});
