import { expect } from 'chai';
import { measureUsage, SAMPLE_MS } from '../../../bench/kept/usage.js';
import { pause } from '../../../bench/wait.js';

describe('the resource usage of a benchmark', () => {
  it('rejects with the error of a failed sample, instead of throwing it from a timer', async () => {
    // Timers expire in order, so a sample is taken before the operation ends.
    const measured = measureUsage('/dev/null/absent', () => pause(SAMPLE_MS + 1));
    expect(await measured.catch((error: unknown) => error)).to.have.property('code', 'ENOTDIR');
  });
});
