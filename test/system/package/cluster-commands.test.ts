import { expect } from 'chai';
import { MINIO, S3_ENV } from '../../support/minio.js';
import { lacks } from '../../support/skipping.js';
import {
  bootMachine,
  clientOf,
  CONFIG,
  createCommand,
  CREDENTIALS,
  errorOf,
  everywhere,
  fingerprints,
  interrupt,
  PACKAGE,
  primaryOf,
  startStore,
  STORE,
} from './systems/cluster.js';
import { Notes } from './systems/notes.js';
import { describeSystems, prepare, useSite, type System } from './systems/systems.js';

/** Runs the commands that change a whole cluster, through sshd and under write load. */

const NEEDS_STORE = lacks('minio', MINIO !== undefined);
const SETUP = 'paxosd setup notes --yes';
const BACKUP = `${CREDENTIALS} ${SETUP} --backup-to ${STORE}`;
const REPLACE = `${SETUP} --replace 10.0.0.2=10.0.0.4`;
const WAY_BACK = 'systemctl disable --now paxosd@notes';

/** `rename` does not cross a mount point, even that of a bind mount. */
const DATA_VOLUME = `systemctl stop notes; mv /var/lib/notes /srv/volume; mkdir /var/lib/notes
  mount --bind /srv/volume /var/lib/notes; systemctl start notes; until curl --fail --silent 127.0.0.1:8000; do sleep 0.2; done`;

const START_DEPENDENT = `printf '[Unit]\\nRequires=paxosd@notes.service\\n[Service]\\nExecStart=sleep infinity\\n' > /run/systemd/system/dependent.service
  systemctl start dependent`;

/** Checks that the service runs on exactly one machine, and has every acknowledged write. */
async function expectOriginalService(
  systems: readonly System[],
  primary: System,
  notes: Notes,
): Promise<void> {
  const stored = (await primary.run('curl --fail 127.0.0.1:8000')).match(/note-\d+-\d+/g);
  expect(stored).to.include.members(notes.acknowledged);
  for (const system of systems) {
    const { stdout } = await system.attempt('systemctl is-enabled notes paxosd@notes');
    expect(stdout).to.equal(`${system === primary ? 'enabled' : 'masked'}\ndisabled\n`);
    await system.run(
      'test -z "$(ls /etc/paxosd)"; ls /var/lib/paxosd-notes.undone-*/{notes.key,paxosd-notes/identity.json} /var/lib/notes/notes.db',
    );
  }
}

describeSystems(
  'three machines of a service',
  () => {
    const site = useSite();
    let systems: System[];
    let first: System;
    let lost: System;
    let notes: Notes;
    const replicas = async (): Promise<System[]> => {
      const primary = await primaryOf(systems);
      return systems.filter((system) => system !== primary);
    };
    const healthy = (): Promise<void> => first.until('paxosd members', 'the cluster tolerates 1 failure');

    before(async () => {
      systems = await Promise.all([1, 2, 3].map((number) => bootMachine(site(), number)));
      first = systems[0]!;
      notes = new Notes(site(), clientOf(systems));
    });

    it('are all checked before the first is changed', async () => {
      const create = `${createCommand(systems)} --all`;
      await systems[2]!.run('mv /opt/notes.py /opt/away');
      expect(await errorOf(first, create)).to.match(/10\.0\.0\.3: .*\/opt\/notes.py is missing/);
      await systems[2]!.run('mv /opt/away /opt/notes.py; systemctl stop ssh');
      expect(await errorOf(first, create)).to.include('cannot run commands on 10.0.0.3');
      await systems[2]!.run('systemctl start ssh');
      expect(await errorOf(first, `setsid --wait ${create.replace(' --yes', '')}`)).to.include('Add --yes');
      await everywhere(systems, 'test ! -e /etc/paxosd; systemctl is-active notes');
    });

    it('are set up by one command, which continues after an interruption', async () => {
      await first.run('curl --fail --data text=note-0-0 127.0.0.1:8000');
      notes.acknowledged.push('note-0-0');
      const create = `${createCommand(systems)} --all`;
      await first.run(`mkdir -p /etc/logrotate.d; echo 'service notes reload' > /etc/logrotate.d/notes`);
      await interrupt(systems, create, 'grep -q "10.0.0.2: joining" output');
      expect(await first.run(create))
        .to.include('The cluster notes is set up')
        .and.include('paxosd exec')
        .and.include('systemctl reload paxosd@notes')
        .and.include('10.0.0.1:/etc/logrotate.d/notes:1');
      await healthy();
      await notes.writeDuring();
    });

    it('reload the program only on the primary, and name it for exec', async () => {
      await everywhere(systems, 'systemctl reload paxosd@notes');
      const primary = await primaryOf(systems);
      expect(await primary.run('cat /tmp/reloads')).to.match(
        /^notes hello \/usr\/bin\/python3 \/opt\/notes.py [^\n]*\n$/,
      );
      const [replica] = await replicas();
      await replica!.run('test ! -e /tmp/reloads');
      const { stderr } = await replica!.attempt(`paxosd exec -- sh -c 'echo "$GREETING  there"'`);
      expect(await replica!.run(/^ {2}ssh .*/m.exec(stderr)![0])).to.equal('hello  there\n');
    });

    it('find their configuration, and wait for a starting node', async () => {
      await first.run(
        'paxosd backup copy; paxosd status --config notes --timeout-ms 20000; paxosd move-program 2 --config notes',
      );
      const wait = 'paxosd members --wait & sleep 2; systemctl start paxosd@notes; wait $!';
      expect(await systems[2]!.run(`systemctl stop paxosd@notes; ${wait}`)).to.include('10.0.0.3:7001');
      await healthy();
    });

    it("change a setting with the primary last, and retain one machine's own lines", async () => {
      await systems[2]!.run(`printf '# A weak machine.\\nlast-resort: true\\n' >> ${CONFIG}`);
      const primary = await primaryOf(systems);
      const command = `${SETUP} --set failover-grace-ms=6000`;
      await first.run(START_DEPENDENT);
      await notes.writeDuring(async () => {
        const restarts = (await first.run(command)).match(/^\S+(?=: restarting)/gm);
        expect(restarts).to.have.length(3);
        expect(restarts!.at(-1)).to.equal(primary.address);
      });
      await everywhere(
        systems,
        `grep -x 'failover-grace-ms: 6000' ${CONFIG}; test $(stat -c %a:%G ${CONFIG}) = 640:notes`,
      );
      expect(await systems[2]!.run(`cat ${CONFIG}`)).to.include('# A weak machine.\nlast-resort: true\n');
      await first.run('systemctl is-active dependent; systemctl stop dependent');
      const before = await fingerprints(systems);
      expect(await first.run(command)).to.include('already has this change');
      expect(await fingerprints(systems)).to.eql(before);
    });

    it('change nothing for an invalid setting, or while a machine is unreachable or cannot be spared', async () => {
      const before = await fingerprints(systems);
      expect(await errorOf(first, `${SETUP} --set backup-every=1s`)).to.include('requires --backup-to');
      await systems[1]!.run('systemctl stop ssh');
      expect(await errorOf(first, `${SETUP} --set idle-ms=900000`)).to.include(
        'cannot run commands on 10.0.0.2',
      );
      await systems[1]!.run('systemctl start ssh');
      expect(await fingerprints(systems)).to.eql(before);
      const [replica] = await replicas();
      await replica!.run(`systemctl stop paxosd@notes; echo 'idle-ms: 900000' >> ${CONFIG}`);
      const others = systems.filter((system) => system !== replica);
      const running = await fingerprints(others);
      expect(await errorOf(first, `${SETUP} --set idle-ms=900000 --timeout-ms 3000`)).to.include(
        'cannot spare',
      );
      expect(await fingerprints(others)).to.eql(running);
      await replica!.run(`sed -i /^idle-ms/d ${CONFIG}; systemctl start paxosd@notes`);
      await healthy();
    });

    it('restore the configuration of a node that does not start', async () => {
      const before = await everywhere(systems, `cat ${CONFIG}`);
      await notes.writeDuring(async () => {
        expect(await errorOf(first, `${SETUP} --set front=0.0.0.0:22=8000`)).to.include(
          'has its earlier configuration again, and its node is ready',
        );
      });
      expect(await everywhere(systems, `cat ${CONFIG}*`)).to.eql(before);
    });

    it('restore all configurations if the program does not start with the new one', async () => {
      const before = await everywhere(systems, `cat ${CONFIG}`);
      await notes.writeDuring(async () => {
        const error = await errorOf(first, `${SETUP} --set 'run=/usr/bin/python3 /opt/notes.py no-port'`);
        expect(error).to.include('The earlier configuration was restored');
      });
      expect(await everywhere(systems, `cat ${CONFIG}*`)).to.eql(before);
      await healthy();
    });

    it('complete a change that was killed at each machine, and admit one of two commands', async () => {
      const command = `${SETUP} --unset failover-grace-ms`;
      await notes.writeDuring(async () => {
        await interrupt(systems, command, 'grep -q restarting output && sleep 0.5');
        await interrupt(systems, command, '[ $(grep -c restarting output) -ge 2 ]');
        await interrupt(systems, command, 'grep -q moving output');
        const results = await Promise.all(systems.slice(0, 2).map((system) => system.attempt(command)));
        expect(
          results.map(({ code }) => code),
          JSON.stringify(results),
        ).to.have.members([0, 1]);
        expect(results.map(({ stderr }) => stderr).join('')).to.include('another command is changing notes');
      });
      await everywhere(systems, `! grep ^failover-grace-ms ${CONFIG} && test ! -e /etc/paxosd/notes.update`);
    });

    it('name the shells that hold their locks for a command that has vanished', async () => {
      await systems[1]!.run(`setsid ${SETUP} --set idle-ms=800000 > output 2>&1 & pid=$!
        until grep -q restarting output; do kill -0 $pid; sleep 0.05; done
        kill -STOP $pid; echo $pid > stopped`);
      const command = `${SETUP} --set idle-ms=800000`;
      const remedies = [...(await errorOf(first, command)).matchAll(/"(kill -KILL \d+)" on (\S+)/g)];
      for (const [i, system] of systems.entries()) {
        const [, remedy, host] = remedies[i]!;
        expect(host).to.equal(system.address);
        await system.run(`${remedy}; flock /run/paxosd-notes.lock true`);
      }
      await first.run(command);
      await systems[1]!.run('kill -KILL $(cat stopped)');
      await everywhere(systems, `grep -x 'idle-ms: 800000' ${CONFIG}`);
    });

    it('restart with sudo, and survive a killed primary meanwhile', async () => {
      await healthy();
      const primary = await primaryOf(systems);
      await notes.writeDuring(async () => {
        const restart = first.run(
          `runuser -l admin -c 'paxosd restart notes --ssh admin@10.0.0.2 --yes' > /root/restart`,
        );
        await first.until('grep -q ": ready" restart');
        await primary.run('systemctl kill --signal KILL paxosd@notes');
        await restart;
      });
      expect((await first.run('cat restart')).match(/: ready$/gm)).to.have.length(3);
    });

    it('get a verified backup, after wrong credentials have changed nothing', async () => {
      await startStore(site(), first);
      expect(await errorOf(first, `${SETUP} --backup-to ${STORE}`)).to.include('has no credentials');
      const wrong = BACKUP.replace(S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY, 'wrong');
      await notes.writeDuring(async () => {
        expect(await errorOf(first, wrong)).to.include('The store rejects the access key');
        await everywhere(systems, 'test ! -e /etc/paxosd/notes.env; test ! -e /etc/paxosd/notes.update');
        const output = await first.run(BACKUP);
        expect(output).to.include('The backup is restorable').and.include('/etc/paxosd/notes.backup.key');
        expect(output).not.to.include(S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY);
      });
      expect(new Set(await everywhere(systems, 'cat /etc/paxosd/notes.backup.key')).size).to.equal(1);
      const secrets = `-e ${S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY} -e $(cat /etc/paxosd/notes.backup.key)`;
      await everywhere(
        systems,
        `test -z "$(runuser -u admin -- grep -rsl ${secrets} /etc /var/tmp /var/log /run/paxosd*)"`,
      );
      const before = await fingerprints(systems);
      expect(await errorOf(first, wrong)).to.include('The new credentials cannot read the backup');
      expect(await first.run(BACKUP)).to.include('The backup is restorable');
      expect(await fingerprints(systems)).to.eql(before);
    });

    it('install a rebuilt package from one of them', async () => {
      await first.run(`dpkg-deb --raw-extract ${PACKAGE} tree; cd tree; echo fixed > usr/share/doc/paxosd/rebuilt
        md5sum usr/share/doc/paxosd/rebuilt >> DEBIAN/md5sums; dpkg-deb -Znone --build . ../new.deb`);
      await systems[1]!.run('chmod o+r /etc/paxosd/notes.backup.key');
      const refusal = await first.run(`! ${SETUP} --upgrade new.deb 2>&1`);
      expect(refusal).to.include('Nothing was changed').and.include('chmod o=');
      await systems[1]!.run('chmod o= /etc/paxosd/notes.backup.key');
      await notes.writeDuring(async () => {
        await interrupt(systems, `${SETUP} --upgrade new.deb`, 'grep -q restarting output && sleep 1');
        for (const system of systems) await system.until('systemctl is-active paxosd@notes');
        expect((await first.run(`${SETUP} --upgrade new.deb`)).match(/: restarting/g)).to.have.length(2);
      });
      await everywhere(systems, 'test -e /usr/share/doc/paxosd/rebuilt; test -z "$(dpkg --audit)"');
    });

    it('replace no machine while another is unreachable', async () => {
      lost = systems[1]!;
      const replacement = await bootMachine(site(), 4);
      expect(await errorOf(first, REPLACE)).to.include('The node at 10.0.0.2 is running');
      await lost.cutPower();
      systems[1] = replacement;
      notes.client = clientOf([first, systems[2]!]);
      await first.until('paxosd members', '2 of 3 voters');
      for (const system of systems.slice(1)) {
        await system.run('systemctl stop ssh');
        expect(await errorOf(first, REPLACE)).to.include(`cannot run commands on ${system.address}`);
        await system.run('systemctl start ssh');
      }
      expect(await first.run(`paxosd members; cat ${CONFIG}`)).not.to.include('10.0.0.4');
    });

    it('replace a lost machine with one that has the backup key', async () => {
      const replacement = systems[1]!;
      await notes.writeDuring(async () => {
        await interrupt(systems, REPLACE, 'grep -q "joining the cluster" output');
        await (await primaryOf(systems)).run('systemctl kill --signal KILL paxosd@notes');
        await first.until(REPLACE);
        await healthy();
        await first.until('paxosd move-program 4 --config notes');
      });
      await everywhere(systems, `grep '^join:.*10.0.0.4' ${CONFIG}; paxosd status --timeout-ms 20000`);
      await replacement.run(`set -a; . /etc/paxosd/notes.env; paxosd backup --check ${STORE} --config notes`);
      expect(await first.run(REPLACE)).to.include('3 of 3 voters');
    });

    it('ignore the replaced machine if it returns with its outdated disk', async () => {
      await notes.writeDuring(async () => {
        await lost.boot();
        await lost.until('systemctl is-failed paxosd@notes');
        expect(await errorOf(lost, `${SETUP} --undo`)).to.include('10.0.0.2:7001 is no longer a member');
        await healthy();
        await errorOf(lost, 'curl --fail --max-time 10 127.0.0.1:8001/primary');
      });
      await lost.cutPower();
    });

    it('do not leave while a machine is unreachable', async () => {
      const before = await fingerprints(systems);
      await systems[2]!.run('systemctl stop ssh');
      expect(await errorOf(first, `${SETUP} --undo`)).to.include('cannot run commands on 10.0.0.3');
      await systems[2]!.run('systemctl start ssh');
      expect(await fingerprints(systems)).to.eql(before);
      await everywhere(systems, 'systemctl is-enabled paxosd@notes');
    });

    it('refuse to leave with the files of a primary that has lost its role meanwhile', async () => {
      // The wrapper moves the program just before the first node stops.
      const [replica] = await replicas();
      await replica!.write(
        '/usr/local/bin/systemctl',
        `#!/bin/sh
        if [ "$1" = stop ]; then rm "$0"; paxosd move-program --config notes >&2; fi; exec /usr/bin/systemctl "$@"`,
      );
      await replica!.run(`chmod +x /usr/local/bin/systemctl; ${START_DEPENDENT}`);
      await notes.writeDuring(async () => {
        expect(await errorOf(first, `${SETUP} --undo`)).to.include('the program has moved meanwhile');
        await healthy();
      });
      await replica!.until('systemctl is-active dependent');
    });

    it('return to the service on the primary, after an interruption and a reboot', async () => {
      const primary = await primaryOf(systems);
      const [replica] = await replicas();
      await notes.writeDuring();
      const has_stopped = `! ssh ${replica!.address} systemctl is-active paxosd@notes`;
      await interrupt(systems, `${SETUP} --undo`, has_stopped);
      await replica!.reboot();
      await first.until(`ssh -o ConnectTimeout=3 ${replica!.address} echo reachable`, 'reachable');
      expect(await errorOf(first, 'paxosd restart --yes')).to.match(
        /is not enabled|none of its nodes responds/,
      );
      expect(await first.run(`${SETUP} --undo`)).to.include(`notes.service runs on ${primary.address}`);
      await expectOriginalService(systems, primary, notes);
    });

    it('are set up again from that service, while clients write and the first node is killed', async () => {
      const states = await everywhere(systems, 'systemctl is-active notes || true');
      const source = systems[states.indexOf('active\n')]!;
      const others = systems.filter((system) => system !== source);
      const create = `${createCommand([source, ...others])} --all`;
      // The service listens on loopback. The other machines lack all of these writes.
      await source.run(`for i in $(seq 1000); do
          systemctl is-active --quiet notes || break
          if curl --fail --silent --output /dev/null --data text=note-0-$i 127.0.0.1:8000; then echo note-0-$i; fi
          sleep 0.2
        done > acknowledged 2>&1 &`);
      await interrupt(systems, create, `grep -q "${others[1]!.address}: joining" output`);
      await source.run('systemctl kill --signal KILL paxosd@notes');
      await first.until(create);
      notes.acknowledged.push(...(await source.run('cat acknowledged')).match(/note-0-\d+/g)!);
      await healthy();
      await notes.writeDuring();
    });

    it('leave a second time, from a machine whose node lags', async () => {
      const primary = await primaryOf(systems);
      const [lagging] = await replicas();
      await lagging!.run('systemctl stop paxosd@notes');
      notes.client = clientOf([primary]);
      await notes.writeUntil(() => lagging!.run(`${SETUP} --undo`));
      await expectOriginalService(systems, primary, notes);
    });
  },
  NEEDS_STORE,
);

describeSystems(
  'a pair of machines',
  () => {
    const site = useSite();
    let systems: System[];
    let first: System;
    let notes: Notes;
    const isProtected = (): Promise<void> => first.until('paxosd members', 'Either member may fail');

    before(async () => {
      systems = await Promise.all([1, 2].map((number) => bootMachine(site(), number)));
      first = systems[0]!;
      notes = new Notes(site(), clientOf(systems));
      await startStore(site(), first);
      await everywhere(systems, DATA_VOLUME);
    });

    it('is set up, and gets a backup and a tiebreaker with an announced outage', async () => {
      await first.run(`${createCommand(systems)} --all`);
      await notes.writeDuring(async () => {
        for (const command of [BACKUP, `${SETUP} --set tiebreaker=true`]) {
          expect(await first.run(command)).to.match(/SERVICE\s+IS\s+UNAVAILABLE/);
        }
      });
      await isProtected();
    });

    it('changes a setting without one', async () => {
      await notes.writeDuring(async () => {
        expect(await first.run(`${SETUP} --set idle-ms=900000`)).not.to.include('UNAVAILABLE');
      });
      await isProtected();
    });

    it('replaces a lost disk at the same address', async () => {
      await systems[1]!.cutPower();
      notes.client = clientOf([first]);
      systems[1] = await bootMachine(site(), 2);
      await systems[1].run(DATA_VOLUME);
      await notes.writeDuring(async () => {
        await first.run(`${SETUP} --replace 10.0.0.2`);
        await isProtected();
      });
    });

    it('returns to the service while clients write', async () => {
      const primary = await primaryOf(systems);
      const inode = await primary.run('stat --format %d:%i /var/lib/notes/.paxosd/node.lock');
      await notes.writeUntil(async () => {
        expect(await first.run(`${SETUP} --undo`)).to.include('/var/lib/notes/.paxosd/paxosd-notes.undone-');
      });
      await expectOriginalService(systems, primary, notes);
      expect(await primary.run('stat --format %d:%i /var/lib/notes/.paxosd/*.undone-*/node.lock')).to.equal(
        inode,
      );
    });

    it('is set up again beside the records that have stayed on its volume', async () => {
      const states = await everywhere(systems, 'systemctl is-active notes || true');
      await first.run(`${createCommand(states[0] === 'active\n' ? systems : systems.toReversed())} --all`);
      await notes.writeDuring();
      await systems[states.indexOf('active\n')]!.run('ls /var/lib/notes/.paxosd/*.undone-*/node.lock');
    });
  },
  NEEDS_STORE,
);

describeSystems('three machines with release 1.1.0', () => {
  const site = useSite();
  let systems: System[];
  let workstation: System;
  const asAdmin = (command: string): Promise<string> =>
    workstation.run(`runuser -l admin -c '${command} --ssh admin@10.0.0.1 --yes'`);

  before(async () => {
    await prepare('release-1.1.0');
    const old = '/mnt/cache/release-1.1.0/*.deb';
    systems = await Promise.all([1, 2, 3].map((number) => bootMachine(site(), number, old)));
    workstation = await bootMachine(site(), 5);
  });

  it('are upgraded from a workstation, and not downgraded', async () => {
    await systems[0]!.run(createCommand(systems));
    for (const system of systems.slice(1)) {
      await system.run('ssh 10.0.0.1 paxosd setup notes --export | paxosd setup notes --import - --yes');
    }
    await new Notes(site(), clientOf(systems)).writeDuring(async () => {
      await asAdmin(`paxosd setup notes --upgrade ${PACKAGE}`);
    });
    expect(await systems[0]!.run('paxosd members')).not.to.include('1.1.0');
    const downgrade = `${SETUP} --upgrade /mnt/cache/release-1.1.0/*.deb`;
    expect(await errorOf(systems[0]!, downgrade)).to.include('1.1.0 is older than');
    await everywhere(systems, WAY_BACK);
  });

  it('then get an application with a working client command, and roll out its versions', async () => {
    const install = (text: string): Promise<unknown> =>
      everywhere(systems, `mkdir -p /srv/jobs; echo '${text}' > /srv/jobs/jobs.sh`);
    await install('exec kvapp');
    const output = await asAdmin(
      'paxosd setup jobs --all --join 10.0.0.1:7002,10.0.0.2:7002,10.0.0.3:7002 --app "sh jobs.sh"',
    );
    const [credentials, client] = output.trimEnd().split('\n').slice(-2);
    const request = (value: object): Promise<string> =>
      systems[0]!.run(client!.replace(/REQUEST$/, `'${JSON.stringify(value)}'`));
    await systems[0]!.run(credentials!);
    await request({ op: 'put', key: 'greeting', value: 'hello' });
    const version = (): Promise<string> =>
      systems[0]!.run('paxosd members --json --config jobs | grep deciding');
    const earlier = await version();

    await install('exit 1');
    expect(await errorOf(systems[0]!, 'paxosd restart jobs --yes')).to.include('is blocked');
    expect(await request({ op: 'get', key: 'greeting' })).to.include('hello');
    await install('exec kvapp # the second version');
    await asAdmin('paxosd restart jobs');
    expect(await version()).not.to.equal(earlier);
    expect(await request({ op: 'get', key: 'greeting' })).to.include('hello');
  });

  it('print the import for a member that is replaced by hand', async () => {
    await systems[2]!.run('systemctl disable --now paxosd@jobs');
    await workstation.run('mkdir /srv/jobs; scp 10.0.0.1:/srv/jobs/jobs.sh /srv/jobs');
    const output = await systems[0]!.run('paxosd replace 10.0.0.3:7002 10.0.0.5:7002 --config jobs');
    expect(await workstation.run(`${/^ {2}ssh .*/m.exec(output)![0]} --yes`)).to.include(
      'This machine is member 4',
    );
  });
});
