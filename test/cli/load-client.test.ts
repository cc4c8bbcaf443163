import { expect } from 'chai';
import { LoadClient } from '../../tools/load/client.js';
import { putTemplate } from '../../tools/load/lines.js';
import { FakeNode } from '../project/clients/fake-node.js';

describe('a load generator client', () => {
  it('opens a new session when its session has expired', async () => {
    const node = await FakeNode.start();
    const refused: string[] = [];
    const client = new LoadClient({
      servers: [{ address: '127.0.0.1', port: `${node.port}` }],
      credentials: undefined,
      template: putTemplate('k', 1),
      retry_ms: 1,
      found: { leader: undefined, at_ms: -Infinity },
      now_ms: () => performance.now(),
      onReady: (one) => void one.queue(0),
      onAnswered: () => undefined,
      onRefused: (_, code) => refused.push(code),
      onNote: () => undefined,
      onTurn: (one) => one.flush(),
    });
    try {
      client.start();
      const first = await node.accept();
      expect(await first.receive()).to.deep.equal({ type: 11 });
      first.send({ type: 10, request: { id: 65_537, no: 1 } });
      expect(await first.receive()).to.deep.include({ type: 7 });
      first.send({ type: 16, request: { id: 65_537, no: 1 }, error: 'session-expired: forgotten' });
      expect(await (await node.accept()).receive()).to.deep.equal({ type: 11 });
      expect(refused).to.deep.equal(['session-expired']);
    } finally {
      client.close();
      await node.stop();
    }
  });
});
