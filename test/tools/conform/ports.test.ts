import { expect } from 'chai';
import { Listener } from '../../../tools/conform/harness/server.js';

const FIRST_EPHEMERAL_PORT = 32_768;

/** The kernel would assign some port twice among this many. */
const LISTENERS = 500;

describe('the mock nodes of paxosd conform', () => {
  it('never get the port of a stopped one, whose client may still be reconnecting', async () => {
    const ports = new Set<number>();
    for (let i = 0; i < LISTENERS; i++) {
      const listener = await Listener.open((socket) => socket.destroy());
      ports.add(listener.port);
      await listener.stop();
    }
    expect(ports.size).to.equal(LISTENERS);
    expect(Math.max(...ports)).to.be.below(FIRST_EPHEMERAL_PORT);
  }).timeout(20_000);
});
