import { expect } from 'chai';
import { position } from '../../src/core/types/ids.js';
import { Flushes } from '../../src/journal/flushes.js';

describe('flush listeners', () => {
  it('notifies all listeners in order, and lets one of them hold a group', () => {
    const events: string[] = [];
    const flushes = new Flushes();
    expect(flushes.mayBegin()).to.equal(true);
    flushes.watch({ durable: (known) => events.push(`a ${known}`) });
    let may_begin = false;
    flushes.watch({
      mayBegin: () => may_begin,
      writing: () => events.push('b writes'),
      durable: (known) => events.push(`b ${known}`),
    });
    expect(flushes.mayBegin()).to.equal(false);
    may_begin = true;
    expect(flushes.mayBegin()).to.equal(true);
    flushes.onWriting();
    flushes.onDurable(position(7));
    expect(events).to.deep.equal(['b writes', 'a 7', 'b 7']);
  });
});
