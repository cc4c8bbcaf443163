import { expect } from 'chai';
import { position } from '../../../src/core/types/ids.js';
import { Flushes } from '../../../src/cluster/common/flushes.js';

describe('server, who is told of flushes', () => {
  it('is everybody who watches, in order; one alone can hold a group back', () => {
    const told: string[] = [];
    const flushes = new Flushes();
    expect(flushes.mayBegin()).to.equal(true);
    flushes.watch({ durable: (known) => told.push(`a ${known}`) });
    let may_begin = false;
    flushes.watch({
      mayBegin: () => may_begin,
      writing: () => told.push('b writes'),
      durable: (known) => told.push(`b ${known}`),
    });
    expect(flushes.mayBegin()).to.equal(false);
    may_begin = true;
    expect(flushes.mayBegin()).to.equal(true);
    flushes.onWriting();
    flushes.onDurable(position(7));
    expect(told).to.deep.equal(['b writes', 'a 7', 'b 7']);
  });
});
