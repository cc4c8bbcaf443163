import { expect } from 'chai';
import { useListeners } from './listener-harness.js';

const RESPONSES = 16;

describe('net: the input budget of a tick', () => {
  const open = useListeners();

  it('counts the alarms and calls of responses, and not only their bytes', async () => {
    let in_tick = 0;
    let most_in_tick = 0;
    const { connect, messages } = await open({
      onMessage: () => {
        in_tick++;
        most_in_tick = Math.max(most_in_tick, in_tick);
        setImmediate(() => (in_tick = 0));
      },
    });
    const later = Array.from({ length: 256 }, () => ({ value: 'a' }));
    const application = await connect();
    application.write(`${JSON.stringify({ type: 14, request: {}, value: 'ok', later })}\n`.repeat(RESPONSES));
    for (let i = 0; i < RESPONSES; i++) await messages.next();
    // Two fit into a budget, and one tick can use the rest of the previous budget and its own.
    expect(most_in_tick).to.be.at.most(4);
  });
});
