import { expect } from 'chai';
import { entry } from '../../../../src/core/types/ids.js';
import { withMutant } from '../../../../tools/mutants/switches.js';
import { ResponseCache } from '../../../../src/core/collections/response-cache.js';
import { digestAt, digestOf } from '../../../../src/app/runtime/divergence/digests.js';
import { Standby } from '../../../../src/app/runtime/divergence/standby.js';
import { MemoryRecord } from '../memory-record.js';
import { itWithMutants, loadMutantTests } from '../../../support/mutants.js';

/** Returns the entry up to which a standby's responses match. The digest of entry 1 is unknown. */
function agreed(unanswered_from: number | undefined, ...responses: readonly string[]): number {
  const record = new MemoryRecord();
  for (const [i, response] of ['a', 'b', 'c'].entries()) {
    if (i !== 1) record.set(entry(i), digestOf(response));
  }
  const standby = new Standby(record);
  standby.begin(entry(0), false);
  responses.forEach((response, i) => standby.take(entry(i), response));
  standby.compare(unanswered_from === undefined ? undefined : entry(unanswered_from));
  return standby.agreed(entry(responses.length));
}

describe('a standby application', () => {
  it('matches up to the first response that differs or has no known digest', () => {
    expect(agreed(undefined, 'a', 'b', 'c')).to.equal(1);
    expect(agreed(undefined, 'x', 'b', 'c')).to.equal(0);
    expect(agreed(1, 'a', 'b', 'c'), 'no response was sent from entry 1 on').to.equal(3);
    expect(agreed(1, 'a', 'b', 'x'), 'a known digest is compared regardless').to.equal(2);
  });

  it('accumulates its comparison counts across restarts from snapshots', () => {
    const record = new MemoryRecord();
    for (const i of [0, 1, 2, 3]) record.set(entry(i), digestOf('a'));
    const standby = new Standby(record);
    const run = (state: number, ...responses: readonly string[]): void => {
      standby.begin(entry(state), false);
      responses.forEach((response, i) => standby.take(entry(state + i), response));
      standby.compare(undefined);
      standby.end();
    };
    run(0, 'a', 'x', 'a');
    run(2, 'a', 'a');
    expect(standby.seen).to.deep.include({ compared: 4, different: 1 });
    expect(standby.seen.first?.entry).to.equal(1);
    standby.forget();
    expect(standby.seen).to.deep.equal({ compared: 0, different: 0 });
  });

  it('compares a response that was too large to send', () => {
    const record = new MemoryRecord();
    const sent = new ResponseCache([[entry(0), undefined]]);
    record.set(entry(0), digestAt(sent, entry(0)));
    for (const [response, expected] of [
      [undefined, 1],
      ['small', 0],
    ] as const) {
      const standby = new Standby(record);
      standby.begin(entry(0), false);
      standby.take(entry(0), response);
      standby.compare(undefined);
      expect(standby.agreed(entry(1))).to.equal(expected);
    }
  });

  it('remembers a crash across runs, if the active version executed that entry', () => {
    const record = new MemoryRecord();
    const standby = new Standby(record);
    standby.crashed(entry(3));
    expect(standby.crashed_at, 'it may crash every version').to.equal(undefined);
    record.set(entry(3), digestOf('a'));
    standby.begin(entry(10), false);
    expect(standby.crashed_at).to.equal(3);
    standby.forget();
    expect(standby.crashed_at).to.equal(undefined);
  });

  itWithMutants('detects the mutant that counts an unknown digest as a match', () => {
    expect(withMutant('unknown_is_alike', () => agreed(undefined, 'a', 'b', 'c'))).to.equal(3);
  });
});

await loadMutantTests(import.meta.url);
