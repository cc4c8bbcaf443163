import { expect } from 'chai';
import { codeBlocks, readText } from '../../project/docs/markdown.js';
import { bootWithProbe, conditionsAt, DATA, PROBE, removeProbe, SETUP, startProbe } from './systems/probe.js';
import { describeSystems, useSite, type System } from './systems/systems.js';

/** Makes `paxosd setup` fail, or interrupts it, while it replaces a service. */

const UNIT = `User=probe\nEnvironment=MODE=test\nExecStart=${PROBE}`;

/**
 * Takes the place of a program. After the call that /root/last names, it fails, or sends the signal in
 * /root/fault to `paxosd setup`.
 */
const SABOTEUR = `#!/bin/bash
PATH=/usr/sbin:/usr/bin "\${0##*/}" "$@" || exit
[[ -e /root/last && "\${0##*/} $*" = $(< /root/last)* ]] || exit 0
rm /root/last
[[ $(< /root/fault) = failure ]] && exit 1
kill -$(< /root/fault) $PPID`;

/** Takes the place of `systemctl`, and runs `script` around its next stop. */
const aroundStop = (script: string): string => `#!/bin/sh -e
[ "$1" = stop ] || exec /usr/bin/systemctl "$@"
rm "$0"
${script}`;

const ACKNOWLEDGED_WRITE = aroundStop(`ssh 10.0.0.1 -n curl --fail --silent 127.0.0.1:18000/add
/usr/bin/systemctl "$@"`);

/** The node does not flush a file that has an unreplicated write, and the kernel may write the marker first. */
const UNACKNOWLEDGED_WRITE = aroundStop(`printf y >> ${DATA}/rows
/usr/bin/systemctl "$@"
sync ${DATA}/.paxosd/role.held ${DATA}/.paxosd
echo the primary has stopped >&2; exit 1`);

const SABOTAGED_PROGRAMS = '/usr/local/bin/{paxosd,systemctl,sync}';

const STEPS = [
  'systemctl start paxosd-check',
  'systemctl stop',
  'systemctl mask',
  'sync',
  'paxosd init',
  'systemctl enable',
  'systemctl start --no-block',
];

describeSystems('paxosd setup of a service', () => {
  const site = useSite();
  let system: System;

  before(async () => {
    system = await bootWithProbe(site(), 1);
    await system.write('saboteur', SABOTEUR);
  });
  beforeEach(async () => {
    await system.run(`rm -f ${SABOTAGED_PROGRAMS}`);
    await removeProbe(system);
  });

  async function errorOf(script: string): Promise<string> {
    const { code, stdout, stderr } = await system.attempt(script);
    expect(code, stdout).to.not.equal(0);
    return stderr.replaceAll(/\s+/g, ' ');
  }

  async function sabotage(step: string, fault: string, flags = ''): Promise<string> {
    await system.run(`for path in ${SABOTAGED_PROGRAMS}; do install saboteur $path; done
      echo '${step}' > last; echo ${fault} > fault`);
    const error = await errorOf(`/usr/bin/${SETUP} ${flags}`);
    expect((await system.attempt('test -e last')).code, `the step has not run: ${error}`).to.equal(1);
    await system.run(`rm ${SABOTAGED_PROGRAMS}`);
    return error;
  }

  async function expectOriginal(rows = 1): Promise<void> {
    const found = await conditionsAt(system, '127.0.0.1:8000');
    expect(found.rows).to.equal(rows);
    expect(found.variables).not.to.have.property('PAXOSD_KEPT');
    expect(await system.run('systemctl is-enabled probe')).to.equal('enabled\n');
    expect((await system.attempt('systemctl is-enabled paxosd@probe')).stdout).to.equal('disabled\n');
    await system.run(`test ! -e /var/lib/paxosd-probe; test ! -e ${DATA}.paxosd; test ! -e ${DATA}/.paxosd`);
  }

  const mainPid = (): Promise<string> => system.run('systemctl show --value --property MainPID probe');

  it('does not stop it if the node could not write to the directory', async () => {
    await startProbe(system, UNIT);
    const pid = await mainPid();
    await system.run('mkdir -p /var/lib/other');
    const error = await errorOf(SETUP.replace(DATA, '/var/lib/other'));
    expect(error).to.include('the node cannot write to /var/lib/other').and.include('was not stopped');
    expect(await mainPid()).to.equal(pid);
    await system.run(SETUP);
  });

  for (const fault of ['failure', 'INT']) {
    it(`restores it after ${fault === 'INT' ? 'Ctrl-C' : 'a failure'} at each step, and then succeeds`, async () => {
      await startProbe(system, UNIT, '/lib/systemd/system');
      // Otherwise the program could accept clients before the command reacts to the last fault.
      await system.run('touch /etc/probe-fails');
      for (const step of STEPS) {
        expect(await sabotage(step, fault), step).to.include('The cluster had acknowledged nothing');
        await expectOriginal();
        expect(await system.run('find /etc -type f -path "*paxosd*probe*"')).to.equal('');
      }
      await system.run(`rm /etc/probe-fails; ${SETUP}`);
      expect((await conditionsAt(system, '127.0.0.1:18000')).rows).to.equal(1);
    });
  }

  it('continues after it was killed at each step, and restores it if the program fails', async () => {
    await startProbe(system, UNIT, '/lib/systemd/system');
    await system.run('touch /etc/probe-fails');
    for (const step of STEPS) await sabotage(step, 'KILL');
    expect(await errorOf(SETUP))
      .to.include('no licence for a cluster')
      .and.include('was restored');
    await expectOriginal();
    // The next cluster must start with the service's later writes.
    await system.run(`curl --fail 127.0.0.1:8000/add; rm /etc/probe-fails; ${SETUP}`);
    expect((await conditionsAt(system, '127.0.0.1:18000')).rows).to.equal(2);
  });

  it('reports a service that does not start again', async () => {
    await startProbe(system, UNIT);
    await system.run('echo 127.0.0.1 no-port > /etc/probe-address');
    expect(await sabotage('paxosd init', 'failure'))
      .to.include('probe.service is DOWN')
      .and.not.include('was restored');
  });

  it('does not restore it on older files if the node has set some aside', async () => {
    await startProbe(system, UNIT);
    await system.run('touch /etc/probe-fails');
    await sabotage('systemctl start --no-block', 'KILL');
    await system.until(`test -d ${DATA}/.paxosd`);
    await system.run(`mkdir ${DATA}/.paxosd/before-1; echo newer > ${DATA}/.paxosd/before-1/file`);
    expect(await sabotage('sync', 'failure')).to.include(`set aside in ${DATA}/.paxosd/before-1`);
    expect((await system.attempt('systemctl is-active probe')).stdout).to.equal('inactive\n');
    await system.run(`test -e ${DATA}/.paxosd/before-1/file`);
  });

  it('leaves a cluster alone that has served', async () => {
    await startProbe(system, UNIT);
    await system.run(`${SETUP}; curl --fail 127.0.0.1:18000/add`);
    expect(await sabotage('sync', 'failure')).to.include(
      'was not restored, because the program has accepted',
    );
    expect((await conditionsAt(system, '127.0.0.1:18000')).rows).to.equal(2);
  });

  it('restores a linked unit, and leaves the way back open after a success', async () => {
    await startProbe(system, UNIT, '/opt');
    await sabotage('paxosd init', 'failure');
    await expectOriginal();
    await system.run(`${SETUP}; test "$(systemctl is-enabled probe)" = linked
      systemctl disable --now paxosd@probe; systemctl unmask probe; systemctl enable --now probe`);
    expect((await conditionsAt(system, '127.0.0.1:8000')).rows).to.equal(1);
  });

  describe('that listens on all addresses', () => {
    let second: System;

    before(async () => {
      second = await bootWithProbe(site(), 2);
    });
    beforeEach(async () => {
      await removeProbe(second);
      for (const one of [system, second]) {
        await one.run('echo 0.0.0.0 8000 > /etc/probe-address');
        await startProbe(one, UNIT);
      }
    });

    // The command fails while a machine of the list has no node.
    const status = 'paxosd status || true';
    const join = 'ssh root@10.0.0.1 paxosd setup probe --export | paxosd setup probe --import - --yes';

    it('asks for a decision, and reports a client that bypasses the proxy', async () => {
      expect(await errorOf(SETUP)).to.include('The program listens on 0.0.0.0:8000');
      const blocked = `${SETUP} --program-port-blocked`;
      const interactive = `echo n | script --quiet --command "${blocked.replace(' --yes', '')}" /dev/null`;
      expect(await system.run(interactive)).to.include('was not confirmed');
      await system.run(blocked);
      await second.run('curl --fail 10.0.0.1:8000/add');
      await system.until(status, 'Clients bypass the proxy');
    });

    it('returns with every acknowledged write, although the power fails during --undo', async () => {
      const undo = 'paxosd setup probe --undo --yes';
      await system.run(`${SETUP} --program-port-blocked`);
      await second.run(join);
      await second.write('/usr/local/bin/systemctl', ACKNOWLEDGED_WRITE);
      await system.write('/usr/local/bin/systemctl', UNACKNOWLEDGED_WRITE);
      for (const one of [system, second]) await one.run('chmod +x /usr/local/bin/systemctl');
      expect(await errorOf(undo)).to.include('the primary has stopped');
      await system.cutPower();
      await system.boot();
      // The program has not flushed the file, but ext4 may have written it with the marker.
      await system.run(`truncate --size 1 ${DATA}/rows`);
      await system.until(undo);
      const is_first = (await system.attempt('systemctl is-active probe')).code === 0;
      expect(await (is_first ? system : second).run(`cat ${DATA}/rows`)).to.match(/^xx/);
    });

    const fronts = (): string[] =>
      codeBlocks(readText('docs/guides/existing-service.md'), 'sh').flatMap(
        (block) => /--front (\S+)/.exec(block)?.[1]?.replaceAll('5232', '8000') ?? [],
      );

    for (const [i, title] of ['on another port', 'on the same port'].entries()) {
      it(`keeps the clients' port on every machine, with the program ${title}`, async () => {
        const front = fronts()[i]!;
        const address = `echo 127.0.0.1 ${front.split('=')[1]} > /etc/probe-address`;
        await system.run(`${address}; ${SETUP} --front ${front} --front-mode http`);
        await second.run(`${address}; ${join}`);
        await second.until('paxosd move-program 2 --config /etc/paxosd/probe.yaml');
        for (const host of ['10.0.0.1', '10.0.0.2']) {
          const { rows, variables } = await conditionsAt(second, `${host}:8000`);
          expect([rows, variables['MODE']]).to.eql([1, 'test']);
        }
        expect(await system.run(status)).not.to.include('bypass');
      });
    }

    it('is not restored on the outdated files of a replica that has lost its data directory', async () => {
      await system.run(`${SETUP} --program-port-blocked`);
      await second.run(join);
      await second.until('paxosd move-program 2 --config probe');
      await system.until(`grep -q '"replica"' ${DATA}/.paxosd/role.held`);
      for (const one of [system, second]) await one.run('systemctl stop paxosd@probe');
      await system.run('mv /var/lib/paxosd-probe /var/lib/paxosd-probe.old');
      expect(await errorOf(`${SETUP} --all`)).to.include('would create a second cluster');
      for (const step of ['paxosd init', 'sync']) {
        expect(await sabotage(step, 'failure')).to.include('its files come from an earlier cluster');
        expect((await system.attempt('systemctl is-active probe')).stdout).to.equal('inactive\n');
      }
    });

    it('is not restored once another machine has joined, even if that is down', async () => {
      await system.run('touch /etc/probe-fails');
      await sabotage('systemctl start --no-block', 'KILL', '--program-port-blocked');
      await system.until('systemctl is-active paxosd@probe');
      await second.run(join);
      await second.run('systemctl stop paxosd@probe');
      expect(await sabotage('sync', 'failure')).to.include('another machine has joined');
      expect(await system.run('systemctl is-enabled paxosd@probe')).to.equal('enabled\n');
      expect((await system.attempt('systemctl is-active probe')).stdout).to.equal('inactive\n');
    });
  });
});
