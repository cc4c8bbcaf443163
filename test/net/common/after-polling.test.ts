import { expect } from 'chai';
import { afterPolling, polled } from '../../../src/net/common/after-polling.js';

describe('polled', () => {
  it('is shared by the callers of one tick', async () => {
    const first = polled();
    expect(polled()).to.equal(first);
    await first;
  });

  it('gives a later caller a complete poll phase of its own', async () => {
    const first = polled();
    await new Promise((resolve) => setImmediate(resolve));
    let has_polled = false;
    afterPolling(() => (has_polled = true));
    expect(polled()).to.not.equal(first);
    await polled();
    expect(has_polled).to.equal(true);
  });
});
