import { expect } from 'chai';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { EarlierInstance } from '../../../../src/keep/program/locks/earlier-instance.js';
import { LOOPBACK_HOSTS } from '../../../../src/keep/program/health/port-owner.js';
import { freePorts } from '../../../support/cluster-ports.js';
import { eventually, Program } from '../../../support/process.js';
import { lacks, skipIf } from '../../../support/skipping.js';

/** On SIGTERM it closes its listener and keeps running, as during a graceful shutdown. */
const SERVER = `
const server = require('node:net').createServer((socket) => socket.destroy());
server.listen(process.argv[2], process.argv[1], () => console.log('port', server.address().port));
server.on('error', () => console.log('port 0'));
process.on('SIGTERM', () => server.close(() => console.log('closed')));
setInterval(() => undefined, 1000);
`;

describe("keep, the search for the user's own process before the first copy", () => {
  let program: Program | undefined;
  afterEach(() => program?.end('SIGKILL'));

  for (const host of LOOPBACK_HOSTS) {
    it(`follows one that has listened on ${host} until it exits`, async function () {
      const [free] = await freePorts(1);
      const server = new Program('server', [process.execPath, '-e', SERVER, host, `${free}`]);
      program = server;
      const port = Number(await eventually('the port', () => /port (\d+)\n/.exec(server.stdout)?.[1]));
      skipIf(this, lacks(`the address ${host}`, port !== 0));
      const instance = new EarlierInstance([port]);
      expect(await instance.whyRunning()).to.include(`process ${server.pid} listens on port ${port}`);
      server.signal('SIGTERM');
      await eventually('the closed listener', () => server.stdout.includes('closed') || undefined);
      expect(await instance.whyRunning()).to.include('is still running');
      await server.end('SIGKILL');
      expect(await instance.whyRunning()).to.equal(undefined);
    });
  }

  it('does not take a free port for the exit of a process that it cannot see', async () => {
    // The search skips this process.
    const [port = 0] = await freePorts(1);
    const server = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
    await once(server, 'listening');
    const instance = new EarlierInstance([port]);
    await instance.whyRunning();
    await once(server.close(), 'close');
    expect(await instance.whyRunning()).to.include('restart this node');
  });
});
