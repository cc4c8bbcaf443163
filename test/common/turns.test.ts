import { expect } from 'chai';
import { Turns } from '../../src/common/turns.js';

describe('Turns', () => {
  it('lets the event loop run between the callers', async () => {
    const turns = new Turns();
    const events: string[] = [];
    const start = async (name: string): Promise<void> => {
      await turns.next();
      events.push(name);
      setImmediate(() => events.push('tick'));
    };
    await Promise.all(['a', 'b', 'c'].map(start));
    expect(events).to.eql(['a', 'tick', 'b', 'tick', 'c']);
  });

  it('lets the callers of one group proceed together', async () => {
    const turns = new Turns(2);
    const events: string[] = [];
    const start = async (name: string): Promise<void> => {
      await turns.next();
      events.push(name);
      setImmediate(() => events.push('tick'));
    };
    await Promise.all(['a', 'b', 'c'].map(start));
    expect(events.indexOf('tick')).to.equal(2);
    expect(events.filter((event) => event !== 'tick')).to.eql(['a', 'b', 'c']);
  });
});
