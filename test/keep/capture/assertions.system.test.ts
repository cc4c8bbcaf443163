import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { Patches } from '../../../src/keep/capture/patches.js';
import type { DataRecord } from '../../../src/keep/store/records.js';
import { describeTree, usePair } from '../directory/support.js';

/** Bugs between a comparison and its records. */
const BUGS: Record<string, (records: DataRecord[]) => DataRecord[]> = {
  'loses its data': () => [],
  'loses one byte': (records) => records.map((one) => ({ ...one, bytes: one.bytes.subarray(0, -1) })),
  'shifts a write': (records) => records.map((one) => ({ ...one, offset: one.offset + 4 })),
};

describe('the assertions of the capture', () => {
  const newPair = usePair();
  const originals = Object.getOwnPropertyDescriptors(Patches.prototype);
  afterEach(() => Object.defineProperties(Patches.prototype, originals));

  for (const [phase, size] of Object.entries({ commit: 10_000, staging: 5_000_000 })) {
    for (const [bug, distort] of Object.entries(BUGS)) {
      it(`end the epoch if the ${phase} of a cut ${bug}`, async () => {
        const pair = newPair();
        writeFileSync(pair.primary.at('file'), Buffer.alloc(size));
        await pair.promote();
        const expected = await pair.replicated();
        const entries = pair.log.length;
        Patches.prototype.take = function (committedSize) {
          return distort(originals.take.value!.call(this, committedSize));
        };
        writeFileSync(pair.primary.at('file'), randomBytes(size / 2).toString('hex'));
        expect(await pair.cut().catch(String)).to.include('a cut contains every difference that was found');
        expect(await pair.primary.service.isLatest()).to.equal(false);
        expect(pair.log).to.have.length(entries);
        await pair.promote();
        expect(describeTree(pair.primary.path)).to.deep.equal(expected);
      });
    }
  }
});
