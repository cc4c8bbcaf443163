import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { substitute } from '../../../support/patterns.js';
import { eventually, Program } from '../../../support/process.js';
import type { Rows } from '../support/rows.js';
import {
  BALANCER,
  Clients,
  deploy,
  deployFile,
  primaryOf,
  send,
  withSite,
  type Machine,
  type Site,
} from './site.js';

/** Runs the shipped configuration in the namespace of the row, which has no syslog and may have no users. */
async function startHaproxy({ machines, daemons }: Site): Promise<Program> {
  const file = join(machines[0].root, 'haproxy.cfg');
  const text = deployFile('haproxy.cfg');
  writeFileSync(file, substitute(text, ['log /dev/log', 'log stderr'], [/^ +(user|group) .*$/gm, '']));
  const haproxy = new Program('haproxy', ['haproxy', '-W', '-db', '-f', file]);
  daemons.push(haproxy);
  await haproxy.until('its start', () => haproxy.stderr.includes('Loading success') || undefined);
  expect(haproxy.stderr).not.to.include('[WARNING]');
  return haproxy;
}

/** Waits until the last state that HAProxy has logged for the machine is `state`. */
async function seenAs(haproxy: Program, { machines }: Site, machine: Machine, state: string): Promise<void> {
  const server = `notes-ready/node-${machines.indexOf(machine) + 1}`;
  const last = (): string | undefined => haproxy.stderr.match(new RegExp(`${server} is \\w+`, 'g'))?.at(-1);
  await haproxy.until(`${server} is ${state}`, () => last()?.endsWith(state) === true || undefined);
}

/** Replaces a node: returns the names of the request's headers, and never responds to `/hold`. */
const STUB = `
const { createServer } = require('node:http');
const serve = ({ url, headers }, response) =>
  url === '/hold' ? console.error('holding') : response.end(Object.keys(headers).join());
createServer(serve).listen(8090, () => createServer(serve).listen(8001));`;

async function startStubs({ machines, daemons }: Site): Promise<Program[]> {
  const stubs = machines.map(
    ({ host }) => new Program('stub', [...host.within, process.execPath, '-e', STUB]),
  );
  daemons.push(...stubs);
  await Promise.all(machines.map((machine) => machine.ready()));
  return stubs;
}

export const rows: Rows = {
  "a client's X-Forwarded-* headers do not reach a node": () =>
    withSite(async (site) => {
      await startStubs(site);
      await startHaproxy(site);
      const names = ['Host', 'Port', 'Prefix', 'Ssl', 'User'].map((name) => `X-Forwarded-${name}`);
      const headers = Object.fromEntries([...names, 'Forwarded'].map((name) => [name, 'forged']));
      const { body } = await send(BALANCER, 80, { headers });
      expect(body.match(/[\w-]*forwarded[\w-]*/g)).to.have.members(['x-forwarded-for', 'x-forwarded-proto']);
    }),

  'a request at a machine that loses power fails without waiting for the server timeout': () =>
    withSite(async (site) => {
      const stubs = await startStubs(site);
      await startHaproxy(site);
      const response = send(BALANCER, 80, { path: '/hold', note: 'held', timeout_ms: 30_000 });
      const target = await eventually('the request', () =>
        stubs.find(({ stderr }) => stderr.includes('holding')),
      );
      await site.network.plug(stubs.indexOf(target), 'down');
      expect((await response).status).to.equal(502);
    }),

  'a switchover and a rolling reboot fail no request': () =>
    withSite(async (site) => {
      const { machines, network } = site;
      await deploy(site);
      const haproxy = await startHaproxy(site);
      const clients = new Clients(BALANCER, 80);
      await clients.more();
      const before = await primaryOf(machines);
      await machines[2].admin('move-program');
      const primary = await primaryOf(machines);
      expect(primary).not.to.equal(before);
      // The primary goes first, so that the program moves at least twice.
      for (const machine of new Set([primary, ...machines])) {
        await clients.more();
        machine.process.signal('SIGTERM');
        expect((await machine.process.over('the stop')).code).to.equal(0);
        await network.plug(machines.indexOf(machine), 'down');
        await seenAs(haproxy, site, machine, 'DOWN');
        await clients.more();
        await network.plug(machines.indexOf(machine), 'up');
        machine.start();
        await seenAs(haproxy, site, machine, 'UP');
      }
      await clients.more();
      await clients.finish();
      expect(clients.failures).to.eql([]);
    }),

  'a crash of the primary fails only the writes in progress': () =>
    withSite(async (site) => {
      await deploy(site);
      const haproxy = await startHaproxy(site);
      const clients = new Clients(BALANCER, 80);
      await clients.more();
      const primary = await primaryOf(site.machines);
      await primary.process.end('SIGKILL');
      await seenAs(haproxy, site, primary, 'DOWN');
      await clients.more();
      primary.start();
      await seenAs(haproxy, site, primary, 'UP');
      await clients.more();
      await clients.finish();
      expect(clients.failures.length, clients.failures.join('\n')).to.be.at.most(2);
      for (const failure of clients.failures) expect(failure).to.match(/^note-\w-\d+: 502 /);
    }),
};
