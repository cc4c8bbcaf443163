import { expect } from 'chai';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { LOOPBACK_HOSTS } from '../../src/keep/program/port-owner.js';
import { StartLock, type StartLockOptions } from '../../src/keep/program/start-lock.js';
import { lacks, skipIf } from '../support/skipping.js';

describe("keep, the search for the user's own process before the first copy", () => {
  for (const host of LOOPBACK_HOSTS) {
    it(`finds one that listens on ${host}`, async function () {
      const server = createServer().listen(0, host);
      const is_listening = await once(server, 'listening').then(
        () => true,
        () => false,
      );
      skipIf(this, lacks(`the address ${host}`, is_listening));
      const { port } = server.address() as AddressInfo;
      const user = await new StartLock({ ports: [port] } as unknown as StartLockOptions).portUser();
      server.close();
      expect(user).to.include(`listens on port ${port}`);
    });
  }
});
