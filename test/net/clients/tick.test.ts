import { expect } from 'chai';
import { Tick } from '../../../src/net/clients/tick.js';

const turnEnd = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('net, event loop turn shared by connections', () => {
  it('reads the clock once per turn', async () => {
    let ms = 1;
    const turn = new Tick(() => ms++);
    expect([turn.now_ms(), turn.now_ms()]).to.eql([1, 1]);
    await turnEnd();
    expect([turn.now_ms(), turn.now_ms()]).to.eql([2, 2]);
    await turnEnd();
  });

  it('calls each listener once, in order, at the end of the turn', async () => {
    const calls: string[] = [];
    const turn = new Tick(() => 0);
    const listener = (name: string): { onTickEnd(): void } => ({ onTickEnd: () => calls.push(name) });
    turn.atEnd(listener('a'));
    turn.atEnd(listener('b'));
    expect(calls).to.eql([]);
    await turnEnd();
    await turnEnd();
    expect(calls).to.eql(['a', 'b']);
  });

  it('defers a listener registered at the end of a turn to the next turn', async () => {
    let calls = 0;
    const turn = new Tick(() => 0);
    const again = {
      onTickEnd(): void {
        if (++calls < 3) turn.atEnd(this);
      },
    };
    turn.atEnd(again);
    for (const times of [1, 2, 3, 3]) {
      await turnEnd();
      expect(calls).to.equal(times);
    }
  });
});
