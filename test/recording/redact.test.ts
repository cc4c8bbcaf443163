import { expect } from 'chai';
import * as fc from 'fast-check';
import { valueCost } from '../../src/core/types/limits.js';
import { decreeOfSystemEntry, systemEntryOf } from '../../src/core/types/system-entry.js';
import { pack } from '../../src/recording/pack.js';
import { newRedaction } from '../../src/recording/redact.js';
import { EVERY } from '../support/depth.js';
import { anyString, valueLike } from '../wire/arbitraries.js';

describe('recordings, redaction of values', () => {
  it('preserves the length, encoded size and cost of any value', async () => {
    await fc.assert(
      fc.property(fc.oneof(anyString, valueLike), (value) => {
        const redacted = newRedaction()(value);
        const weigh = (text: string): number[] => [
          text.length,
          Buffer.byteLength(JSON.stringify(text)),
          valueCost(text),
        ];
        expect(weigh(redacted)).to.deep.equal(weigh(value));
      }),
      { numRuns: EVERY ? 1000 : 200 },
    );
  });

  it('maps equal values to equal results, and different values to different results', () => {
    const redact = newRedaction();
    const values = Array.from({ length: 5000 }, (_, i) => `{"op":"put","key":"k${i % 2500}","value":"é"}`);
    const redacted = values.map(redact);
    expect(new Set(redacted).size).to.equal(2500);
    expect(redacted.slice(0, 2500)).to.deep.equal(redacted.slice(2500));
  });

  it("reveals none of a value's content", () => {
    const redact = newRedaction();
    expect(redact('correct horse')).to.equal('aaaaaaaaaaaaa');
    expect(redact('battery stapl')).to.equal('baaaaaaaaaaaa');
    expect(redact('{"pin":1234}')).to.equal('aaaaaaaaaa""');
  });

  it('keeps the time in a system entry, and redacts the response of a call', () => {
    const decree = decreeOfSystemEntry({
      time_ms: 1797935468031,
      of: '2.3af4868b88fae430',
      outcome: 'done',
      answer: 'ch_1',
    });
    const { value } = (
      pack({ type: 'system-entry', decree }, newRedaction()) as { decree: { value: string } }
    ).decree;
    const own = systemEntryOf({ ...decree, value });
    expect(own).to.deep.include({ time_ms: 1797935468031, of: '2.3af4868b88fae430', outcome: 'done' });
    expect(own?.answer).to.have.length(4).and.not.equal('ch_1');
  });
});
