import { expect } from 'chai';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { eventually } from '../../support/process.js';
import { readAll, Rig, ROUTES } from './rig.js';

describe('proxy: interruptions', function () {
  this.timeout(30_000);
  const rig = Rig.forEach();

  for (const route of ROUTES) {
    it(`frees the connection of a client that has left input which the program never reads, ${route}`, async () => {
      const port = await rig.tcpProgram((socket) => {
        const timer = setInterval(() => socket.write('tick\n'), 20);
        socket.pause().on('close', () => clearInterval(timer));
      });
      const { primary, entry } = await rig.cluster(route, port);
      const client = rig.client(entry).resume();
      client.write(Buffer.alloc(32 * 1024 * 1024));
      // Output flows only once the connection is complete, and by then the input has filled every buffer.
      for (let i = 0; i < 25; i++) await once(client, 'data');
      client.resetAndDestroy();
      await eventually('the end of the connection', () => !primary.proxy.is_busy || undefined);
    });

    it(`completes a response without a length whose end is read during a pause, ${route}`, async () => {
      let is_paused = false;
      let program: Socket | undefined;
      const port = await rig.tcpProgram((socket) => {
        program = socket;
        socket.once('data', () => socket.write('HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nall of it'));
      });
      const { primary, entry } = await rig.cluster(route, port, {
        modes: ['http'],
        isPaused: () => is_paused,
      });
      const client = rig.client(entry);
      const response = readAll(client);
      client.write('GET / HTTP/1.1\r\nHost: notes\r\nConnection: close\r\n\r\n');
      await once(client, 'data');
      is_paused = true;
      primary.upstream = undefined;
      program!.end();
      const { text, ending } = await response;
      expect([text.includes('all of it'), ending]).to.eql([true, 'end']);
    });
  }
});
