import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { LOOPBACK } from '../support/cluster-ports.js';
import { run, type Outcome } from './support.js';

describe('paxosd members --wait', function () {
  this.timeout(60_000);

  /** A mock node responds to each poll with the next list, or closes the connection for `undefined`. */
  async function waitWith(lists: (object | undefined)[]): Promise<Outcome> {
    const server = createServer((socket) => {
      socket.on('error', () => socket.destroy());
      socket.once('data', () => {
        const list = lists.shift();
        const response = { type: 8, request: { noset: true }, members: 'list', value: JSON.stringify(list) };
        socket.end(list === undefined ? '' : `${JSON.stringify(response)}\n`);
      });
    });
    await once(server.listen(0, LOOPBACK), 'listening');
    const { port } = server.address() as AddressInfo;
    return run('members', `${port}`, '--wait', '--json', '--timeout-ms', '30000').finally(() =>
      server.close(),
    );
  }

  const changing = { members: [], change: 'adding member 4', waits_for: null };

  it('continues after a lost response', async () => {
    const { code, stderr } = await waitWith([changing, undefined, { ...changing, change: null }]);
    expect(code, stderr).to.equal(0);
  });

  it('fails if the node stops responding', async () => {
    const { code, stderr } = await waitWith([changing]);
    expect(code).to.equal(1);
    expect(stderr).to.include('connection closed without a response');
  });
});
