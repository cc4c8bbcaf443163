import { expect } from 'chai';
import { bootWithProbe, conditionsAt, PROBE, removeProbe, SETUP, startProbe } from './systems/probe.js';
import { describeSystems, prepare, useSite, type System } from './systems/systems.js';

const UNIT = `User=probe
Environment=MODE=test
EnvironmentFile=/etc/default/probe
RuntimeDirectory=probe
ExecStartPre=+touch /run/probe/as-root
ExecStartPre=test -e /run/probe/as-root
ExecStart=${PROBE}`;

const FILES = 'cat /etc/paxosd/probe.* /etc/systemd/system/paxosd@probe.service.d/*';

describeSystems('a service that release 0.8.0 has replaced', () => {
  const site = useSite();
  let first: System;
  let second: System;

  before(async () => {
    await prepare('release-0.8.0');
    [first, second] = await Promise.all([bootWithProbe(site(), 1), bootWithProbe(site(), 2)]);
    await first.run('dpkg --install /mnt/cache/release-0.8.0/*.deb');
    for (const system of [first, second]) {
      await removeProbe(system);
      await system.run('echo SECRET=hunter2 > /etc/default/probe');
      await startProbe(system, UNIT);
    }
    expect(await first.run(`paxosd --version; ${SETUP}`)).to.match(/^0\.8\.0$/m);
  });

  it('runs as before after an upgrade and a reboot, with unchanged files', async () => {
    const earlier = await conditionsAt(first, '127.0.0.1:18000/add');
    const files = await first.run(FILES);
    await first.run('systemctl stop paxosd@probe; dpkg --install /mnt/cache/packages/*.deb');
    await first.reboot();
    const now = await conditionsAt(first, '127.0.0.1:18000');
    for (const part of ['rows', 'arguments', 'directory', 'identity', 'umask', 'limits'] as const) {
      expect(now[part], part).to.eql(earlier[part]);
    }
    expect(now.variables)
      .to.have.all.keys(earlier.variables)
      .and.include({ MODE: 'test', SECRET: 'hunter2' });
    expect(await first.run(SETUP)).to.include('already installed');
    expect(await first.run(FILES)).to.equal(files);
  });

  it('is imported by a further machine', async () => {
    const { rows } = await conditionsAt(first, '127.0.0.1:18000');
    await second.run('ssh 10.0.0.1 paxosd setup probe --export | paxosd setup probe --import - --yes');
    await second.until('paxosd move-program 2 --config /etc/paxosd/probe.yaml');
    const moved = await conditionsAt(second, '127.0.0.1:18000');
    expect(moved.rows).to.equal(rows);
    expect(moved.variables).to.include({ MODE: 'test', SECRET: 'hunter2' });
  });
});
