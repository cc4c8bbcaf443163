import { expect } from 'chai';
import { latencyText } from '../../../src/core/types/duration.js';
import { grouped } from '../../../src/core/types/grouped.js';

describe('numbers in messages', () => {
  it('have commas between their thousands', () => {
    for (const value of [0, 7, 999, 1000, -123_456, 1234.5, 0.125, Number.MAX_SAFE_INTEGER]) {
      expect(grouped(value)).to.equal(value.toLocaleString('en'));
    }
  });

  it('give a latency with two digits', () => {
    const texts = [0, 0.0423, 1, 12.6, 456, 1540, 2000, 12_600, 3_600_000].map(latencyText);
    expect(texts.join('; ')).to.equal('0 ms; 0.042 ms; 1 ms; 13 ms; 460 ms; 1.5 s; 2 s; 13 s; 3,600 s');
  });
});
