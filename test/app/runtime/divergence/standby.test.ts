import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { withMutant } from '../../../../tools/mutants/switches.js';
import { ResponseCache } from '../../../../src/core/collections/response-cache.js';
import { digestAt, digestOf } from '../../../../src/app/runtime/divergence/digests.js';
import { Standby } from '../../../../src/app/runtime/divergence/standby.js';
import { MemoryRecord } from '../memory-record.js';
import { itWithMutants, loadMutantTests } from '../../../support/mutants.js';

/** Up to where an application has answered alike that waits from entry 0 on. Nobody knows what clients were told about entry 1. */
function agreed(silent_from: number | undefined, ...answers: readonly string[]): number {
  const told = new MemoryRecord();
  for (const [i, answer] of ['a', 'b', 'c'].entries()) if (i !== 1) told.set(entry(i), digestOf(answer));
  const standby = new Standby(told);
  standby.begin(entry(0), false);
  answers.forEach((answer, i) => standby.take(entry(i), answer));
  standby.compare(silent_from === undefined ? undefined : entry(silent_from));
  return standby.agreed(entry(answers.length));
}

describe('server, an application that waits to take over', () => {
  it('has answered alike up to the first answer that differs, or that nobody knows', () => {
    expect(agreed(undefined, 'a', 'b', 'c')).to.equal(1);
    expect(agreed(undefined, 'x', 'b', 'c')).to.equal(0);
    expect(agreed(1, 'a', 'b', 'c'), 'clients were told nothing there').to.equal(3);
    expect(agreed(1, 'a', 'b', 'x'), 'but in fact they were').to.equal(2);
  });

  it('is known by all that it has answered since another version decides, though it begins anew with each state', () => {
    const told = new MemoryRecord();
    for (const i of [0, 1, 2, 3]) told.set(entry(i), digestOf('a'));
    const standby = new Standby(told);
    const live = (state: number, ...answers: readonly string[]): void => {
      standby.begin(entry(state), false);
      answers.forEach((answer, i) => standby.take(entry(state + i), answer));
      standby.compare(undefined);
      standby.end();
    };
    live(0, 'a', 'x', 'a');
    live(2, 'a', 'a');
    expect(standby.seen).to.deep.include({ compared: 4, different: 1 });
    expect(standby.seen.first?.entry).to.equal(1);
    standby.forget();
    expect(standby.seen).to.deep.equal({ compared: 0, different: 0 });
  });

  it('compares a response that was too large to send', () => {
    const told = new MemoryRecord();
    const sent = new ResponseCache([[entry(0), undefined]]);
    told.set(entry(0), digestAt(sent, entry(0)));
    for (const [answer, expected] of [
      [undefined, 1],
      ['small', 0],
    ] as const) {
      const standby = new Standby(told);
      standby.begin(entry(0), false);
      standby.take(entry(0), answer);
      standby.compare(undefined);
      expect(standby.agreed(entry(1))).to.equal(expected);
    }
  });

  it('remembers a crash across runs, if the active version executed that entry', () => {
    const told = new MemoryRecord();
    const standby = new Standby(told);
    standby.crashed(entry(3));
    expect(standby.crashed_at, 'it may crash every version').to.equal(undefined);
    told.set(entry(3), digestOf('a'));
    standby.begin(entry(10), false);
    expect(standby.crashed_at).to.equal(3);
    standby.forget();
    expect(standby.crashed_at).to.equal(undefined);
  });

  itWithMutants('would be seen to take over with an answer that nobody knows', () => {
    expect(withMutant('unknown_is_alike', () => agreed(undefined, 'a', 'b', 'c'))).to.equal(3);
  });
});

await loadMutantTests(import.meta.url);
