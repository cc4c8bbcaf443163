import { expect } from 'chai';
import { PACED_BYTES } from '../../../src/keep/proxy/socket-channel.js';
import { eventually } from '../../support/process.js';
import { Rig, ROUTES } from './rig.js';

describe('the proxy with paced uploads', () => {
  const rig = Rig.forEach();

  for (const route of ROUTES) {
    it(`passes an upload ${route} one piece for each round of replication`, async () => {
      const total = 8 * PACED_BYTES;
      let received = 0;
      const port = await rig.tcpProgram((socket) => socket.on('data', ({ length }) => (received += length)));
      const { primary, entry } = await rig.cluster(route, port, { pacedBytes: () => PACED_BYTES });
      primary.is_withholding = true;
      rig.client(entry).write(Buffer.alloc(total));
      for (let round = 1; round <= 3; round++) {
        // A piece ends with a whole read, so the program can have this many bytes before the piece has ended.
        await eventually('a piece', () => received >= round * PACED_BYTES || undefined);
        await eventually('the wait for replication', () => primary.withheld[0]);
        expect(received).to.be.below((round + 1) * PACED_BYTES);
        expect(primary.withheld).to.have.length(1);
        primary.is_withholding = round < 3;
        primary.gate.release(primary.withheld.pop()!);
      }
      await eventually('the rest', () => received === total || undefined);
    });
  }
});
