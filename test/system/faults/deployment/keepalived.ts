import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { eventually, Program } from '../../../support/process.js';
import type { Rows } from '../support/rows.js';
import { deploy, deployFile, primaryOf, send, VIRTUAL, withSite, type Machine } from './site.js';

function startKeepalived({ root, host }: Machine): Program {
  const file = join(root, 'keepalived.conf');
  writeFileSync(file, deployFile('keepalived.conf'), { mode: 0o644 });
  const files = ['--use-file', file, '--pid', join(root, 'main.pid'), '--vrrp_pid', join(root, 'vrrp.pid')];
  const command = ['keepalived', '--dont-fork', '--log-console', '--no-syslog', '--vrrp', ...files];
  return new Program(`keepalived at ${host.address}`, [...host.within, ...command]);
}

/** Waits until the primary, and no other of the machines, has the virtual address and accepts a write at it. */
async function expectAddressAtPrimary(machines: readonly Machine[], note: string): Promise<Machine> {
  const poll = async (): Promise<Machine | undefined> => {
    const primary = await primaryOf(machines);
    const shown = await Promise.all(machines.map((machine) => machine.run('ip', 'address', 'show', 'eth0')));
    const is_right = machines.every((machine, i) => shown[i]!.includes(VIRTUAL) === (machine === primary));
    return is_right && (await send(VIRTUAL, 8090, { timeout_ms: 2_000 })).status === 200
      ? primary
      : undefined;
  };
  const primary = await eventually('the virtual address at the primary', poll, { poll_ms: 200 });
  expect(await send(VIRTUAL, 8090, { note })).to.include({ status: 303 });
  return primary;
}

export const rows: Rows = {
  'the virtual address follows the primary through a switchover, a partition and a crash': () =>
    withSite(async (site) => {
      const { machines, network, daemons } = site;
      const without = (one: Machine): Machine[] => machines.filter((machine) => machine !== one);
      daemons.push(...machines.map(startKeepalived));
      await deploy(site);
      const first = await expectAddressAtPrimary(machines, 'started');
      await first.admin('move-program');
      const second = await expectAddressAtPrimary(machines, 'switched');
      expect(second).not.to.equal(first);

      await network.plug(machines.indexOf(second), 'down');
      await expectAddressAtPrimary(without(second), 'partitioned');
      await network.plug(machines.indexOf(second), 'up');
      await second.ready();
      const third = await expectAddressAtPrimary(machines, 'healed');

      await third.process.end('SIGKILL');
      expect(await expectAddressAtPrimary(machines, 'crashed')).not.to.equal(third);
      const { body } = await send(VIRTUAL, 8090);
      for (const note of ['started', 'switched', 'partitioned', 'healed', 'crashed']) {
        expect(body).to.include(note);
      }
      for (const { stderr } of daemons) {
        expect(stderr).not.to.match(/unknown keyword|security violation|unsafe/i);
      }
    }),
};
