import { expect } from 'chai';
import { Clock } from '../../src/driver/clock.js';

describe('driver, clock', () => {
  it('returns a constant time while a batch is handled, and advances otherwise', () => {
    let ms = 0;
    const clock = new Clock(() => ++ms);
    expect([clock.now_ms(), clock.now_ms()]).to.eql([1, 2]);
    clock.during(() => {
      expect([clock.now_ms(), clock.now_ms()]).to.eql([3, 3]);
      clock.during(() => expect(clock.now_ms(), 'within').to.equal(3));
      expect(clock.now_ms(), 'after the nested batch').to.equal(3);
    });
    expect([clock.now_ms(), clock.now_ms()]).to.eql([4, 5]);
    clock.during(() => expect(clock.now_ms(), 'a later batch').to.equal(6));
  });
});
