import { expect } from 'chai';
import { VERSION } from '../../../src/index.js';
import { MINIO, S3_ENV } from '../../support/minio.js';
import { firstGroup, substitute } from '../../support/patterns.js';
import { lacks } from '../../support/skipping.js';
import {
  clientOf,
  CONFIG,
  CREDENTIALS,
  everywhere,
  PACKAGE,
  primaryOf,
  startStore,
  STORE,
  STORE_CERTIFICATE,
  TLS_STORE,
} from './systems/cluster.js';
import { guide } from './systems/guide.js';
import { Notes } from './systems/notes.js';
import { describeSystems, prepare, useSite, type System } from './systems/systems.js';
import {
  bootServer,
  inTerminal,
  PASSWORD,
  Workstation,
  type Fault,
  type Session,
} from './systems/workstation.js';

/**
 * Runs every command for a whole cluster from a workstation, with aliases, a jump host and a password for sudo. It
 * interrupts them at their steps, compares each report with the machines, and follows its advice.
 */

const SETUP = 'paxosd setup notes --ssh db1';
const INTERRUPTED = -2;

/** Each stops with the node. `edge` does so only through `web`. */
const DEPENDENTS = String.raw`unit() { printf '[Unit]\n%s\n[Service]\nExecStart=sleep infinity\n' "$2" > "/etc/systemd/system/$1.service"; }
  unit web $'Requires=paxosd@notes.service\nAfter=paxosd@notes.service'; unit edge Requires=web.service
  unit 'worker@mail\x2dout' BindsTo=paxosd@notes.service; unit follower StopPropagatedFrom=paxosd@notes.service
  systemctl daemon-reload; systemctl start web edge 'worker@mail\x2dout' follower`;
const DEPENDENT_UNITS = String.raw`web edge 'worker@mail\x2dout' follower`;

describeSystems(
  'a cluster that is operated from a workstation',
  () => {
    const site = useSite();
    let systems: System[];
    let workstation: Workstation;
    let notes: Notes;
    const isHealthy = (): Promise<void> => systems[0]!.until('paxosd status', 'Healthy');
    const configs = (): Promise<string[]> => everywhere(systems, `cat ${CONFIG} || true`);
    const wayBack = ({ screen }: Session): string => firstGroup(/^To go back: .*?"(.*)"/m, screen);

    async function succeed(command: string): Promise<Session> {
      const session = await workstation.run(command);
      expect(session.code, session.screen).to.equal(0);
      expect(session.text.match(/Password for sudo/g), session.screen).to.have.length(1);
      expect(session.text).not.to.include(PASSWORD);
      return session;
    }

    /** Runs a command with a fault. If that ends it, checks its report against the machines. */
    async function interrupt(
      command: string,
      step: number,
      kind: Fault['kind'] = 'ctrl-c',
    ): Promise<Session> {
      const before = await configs();
      const session = await workstation.run(command, { kind, step });
      const { code, screen, text } = session;
      if (code === 0) return session;
      expect(code, screen).to.equal(kind === 'ctrl-c' ? INTERRUPTED : 1);
      expect(text).to.include('To finish: ');
      const after = await configs();
      for (const [i, system] of systems.entries()) {
        const line = firstGroup(new RegExp(`- ${system.address}: (.*?)(?: - 10| To finish)`), text);
        if (line.startsWith('Not observed') && kind === 'disconnect') continue;
        const state = await system.attempt('systemctl is-enabled paxosd@notes');
        expect(line.includes(CONFIG), screen).to.equal(before[i] !== after[i]);
        expect(line.includes('is disabled'), screen).to.equal(state.code !== 0 && after[i] !== '');
      }
      const responses = await Promise.all(
        systems.map((system) => system.attempt('curl --fail --max-time 10 127.0.0.1:8090')),
      );
      expect(text.includes('The service is up.'), screen).to.equal(responses.some((one) => one.code === 0));
      return session;
    }

    /** Repeats a command, as its report advises, with Ctrl-C at ever later steps. Resolves to its last run. */
    async function finish(command: string): Promise<Session> {
      for (let step = 1; ; step++) {
        const session = await interrupt(command, step);
        if (session.code === 0) expect(step, 'the first step has not been interrupted').to.be.above(1);
        if (session.code === 0 || !session.text.includes('and repeat this command.')) return session;
      }
    }

    before(async () => {
      await prepare('release-1.1.0');
      const old = '/mnt/cache/release-1.1.0/*.deb';
      systems = await Promise.all([1, 2, 3].map((number) => bootServer(site(), number, old)));
      workstation = await Workstation.boot(site(), 5);
      notes = new Notes(site(), clientOf(systems));
      await systems[0]!.run(`mkdir /srv/notes/data; ${guide('paxosd setup notes --all').trim()} --yes`);
    });

    it('is upgraded from release 1.1.0', async () => {
      await notes.writeDuring(async () => {
        const command = `${SETUP} --upgrade ${PACKAGE}`;
        expect((await interrupt(command, 1)).text).to.include(`It has paxosd ${VERSION}.`);
        expect((await succeed(command)).text).to.include(`All nodes of notes run paxosd ${VERSION}`);
      });
      await everywhere(
        systems,
        `! journalctl | grep -F '${PASSWORD}' && ! grep -rsF '${PASSWORD}' /run/paxosd* /var/log`,
      );
      expect(await systems[0]!.run('paxosd status')).to.include('paxosd setup notes --backup-to');
    });

    it('names the cause of a failed login', async () => {
      const { code, text } = await workstation.run('paxosd restart notes --ssh 10.0.0.1');
      expect(code).to.equal(1);
      expect(text).to.include('Permission denied').and.include('The login was refused');
      expect((await workstation.run(`${SETUP} --replace db3=db4`)).text).to.include('No member is at db3');
      const script = `runuser -l admin -c 'setsid --wait paxosd restart notes --ssh db1 --yes'`;
      expect((await workstation.system.attempt(script)).stderr).to.include('sudo needs a password');
    });

    it('goes back from each step of a change of a setting, and from a lost connection', async () => {
      const values = (): Promise<string[]> => everywhere(systems, `grep '^[a-z]' ${CONFIG}; ls /etc/paxosd`);
      const before = await values();
      const command = `${SETUP} --set idle-ms=900000`;
      await notes.writeDuring(async () => {
        const lost = await interrupt(command, 3, 'disconnect');
        expect(lost.text).to.include('Not observed');
        await succeed(wayBack(lost));
        for (let step = 1; step <= 7; step++) {
          await succeed(wayBack(await interrupt(command, step)));
          expect(await values(), `after step ${step}`).to.eql(before);
        }
      });
    });

    it('restarts with every dependent unit, also as an ordinary user of a member', async () => {
      await everywhere(systems, DEPENDENTS);
      await notes.writeDuring(async () => {
        expect((await interrupt('paxosd restart notes --ssh db1', 1)).text).to.include('Restarted.');
        await succeed('paxosd restart notes --ssh db1');
        const { code, screen } = await inTerminal(systems[1]!, 'paxosd restart');
        expect(code, screen).to.equal(0);
      });
      await everywhere(systems, `for unit in ${DEPENDENT_UNITS}; do systemctl is-active "$unit"; done`);
    });

    it('starts those units again after a setting with which a node does not start', async () => {
      const { text } = await workstation.run(`${SETUP} --set front=0.0.0.0:22=8000`);
      expect(text).to.include('has its earlier configuration again').and.include('The service is up.');
      for (const system of systems) await system.until(`systemctl is-active web && systemctl is-active edge`);
      await everywhere(systems, `systemctl stop ${DEPENDENT_UNITS}`);
    });

    it('reports the outage after a mistake in the program, and recovers as advised', async () => {
      await everywhere(systems, "echo 'a typo' > /srv/notes/notes.py");
      const { code, text } = await workstation.run('paxosd restart notes --ssh db1');
      expect(code).to.equal(1);
      expect(text).to.include('paxosd: THE SERVICE IS DOWN').and.not.include('earlier values');
      await everywhere(systems, 'cp /opt/notes.py /srv/notes');
      await notes.writeDuring();
      await succeed('paxosd restart notes --ssh db1');
    });

    it('goes back from each step of a removal that has not been committed', async () => {
      for (let step = 1; step <= 9; step++) {
        const session = await interrupt(`${SETUP} --undo`, step);
        if (step === 6) await systems[0]!.until('paxosd status || true', 'would not start after a reboot');
        await everywhere(systems, wayBack(session));
        await isHealthy();
        await everywhere(systems, 'systemctl is-enabled paxosd@notes; test ! -e /etc/paxosd/notes.removal');
        await notes.writeDuring();
      }
    });

    it('gets a backup, and is told when its access key stays', async () => {
      await startStore(site(), systems[0]!);
      const command = `${SETUP} --backup-to ${STORE}`;
      await succeed(wayBack(await interrupt(`${CREDENTIALS} ${command}`, 1)));
      await notes.writeDuring(async () => {
        const { text, screen } = await finish(`${CREDENTIALS} ${command}`);
        expect(text)
          .to.include('The backup is restorable')
          .and.not.include(S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY);
        await systems[0]!.run(firstGroup(/^ {2}(\(umask .*)/m, screen));
      });
      expect((await succeed(`SUDO_USER=admin ${command}`)).text)
        .to.include('THE ACCESS KEY IS NOT CHANGED')
        .and.include('--preserve-env');
    });

    it('replaces a lost machine with one that ssh knows by another address', async () => {
      await systems[1]!.cutPower();
      notes.client = clientOf([systems[0]!, systems[2]!]);
      await systems[0]!.until('paxosd status || true', 'paxosd setup notes --replace 10.0.0.2');
      expect((await workstation.run('paxosd restart notes --ssh db1')).text).to.include('--replace OLD=NEW');
      systems[1] = await bootServer(site(), 4);
      await systems[1].run(`echo '# Edited.' >> /srv/notes/notes.py
        printf 'Address=10.0.0.104/24\\n' >> /etc/systemd/network/10-site.network; networkctl reload`);
      await workstation.system.until('ssh 10.0.0.104 true');
      await notes.writeDuring(async () => {
        const replace = `${SETUP},db4 --replace 10.0.0.2=10.0.0.4`;
        const refused = await workstation.run(`${replace} --yes`);
        expect(refused.text.replaceAll(/\s+/g, ' ')).to.include('/srv/notes/notes.py has other contents');
        const { code, text } = await finish(`${replace} --accept-different-files`);
        expect(code, text).to.equal(0);
      });
      await isHealthy();
    });

    it('is restored on new machines, from the archive and the program alone', async () => {
      await systems[0]!.until('paxosd status', 'is up to date');
      const archive = await systems[0]!.run('base64 notes-setup.tar');
      for (const system of systems) await system.cutPower();
      systems = await Promise.all([1, 2, 3].map((number) => bootServer(site(), number)));
      const [first, ...others] = systems as [System, ...System[]];
      const step = (text: string): string => guide(text, 'sh', ['guides/backup']);
      await first.run(`echo '${archive}' | base64 --decode > notes-setup.tar`);
      await first.run(step('useradd') + step('tar --extract'));
      const output = await first.run(
        substitute(step('notes.env; paxosd restore'), ['s3://acme/notes', STORE]),
      );
      expect(output).to.include('systemctl enable --now paxosd@notes');
      for (const system of others) await system.run(`${step('--import').trim()} --yes`);
      await isHealthy();
      notes.client = clientOf(systems);
      await notes.writeDuring(() => first.until('paxosd move-program 10.0.0.3:7001 --config notes'));
    });

    it('finishes a removal that is interrupted again and again', async () => {
      const primary = await primaryOf(systems);
      const committed = await interrupt(`${SETUP} --undo`, 10);
      expect(committed.text).to.include('Start no node').and.include('THE SERVICE IS DOWN');
      const { screen } = await finish(`${SETUP} --undo`);
      await everywhere(systems, firstGroup(/^To finish: Run "(.*?)"/m, screen));
      await everywhere(systems, 'test -z "$(ls /etc/paxosd)"');
      const stored = await primary.run('cat /srv/notes/data/notes.db* | grep -ao "note-[0-9]*-[0-9]*"');
      expect(notes.acknowledged.filter((note) => !stored.includes(note))).to.eql([]);
      systems = [primary, ...systems.filter((system) => system !== primary)];
    });

    it('is set up again, after going back from an interrupted set-up', async () => {
      const join = systems.map(({ address }) => `${address}:7001`).join(',');
      const create = substitute(guide('paxosd setup notes --all'), [/--join \S+/, `--join ${join}`]).trim();
      const command = `${create} --ssh db${systems[0]!.address.at(-1)}`;
      await succeed(wayBack(await interrupt(command, 2)));
      expect((await finish(command)).text).to.include('The cluster notes is set up');
      await notes.writeDuring();
      const other_backup = await workstation.run(`${CREDENTIALS} ${SETUP} --backup-to ${STORE}`);
      expect(other_backup.text).to.include('Choose another prefix').and.include('Nothing was changed');
    });

    it('changes the access key of a store with a private certificate', async () => {
      await startStore(site(), systems[0]!, true);
      const command = `${CREDENTIALS} ${SETUP} --backup-to ${TLS_STORE}`;
      await everywhere(systems, `echo NODE_EXTRA_CA_CERTS=${STORE_CERTIFICATE} > /etc/paxosd/notes.env`);
      await succeed(command);
      await everywhere(systems, `sed -i '/SECRET/s/=.*/=revoked/' /etc/paxosd/notes.env`);
      expect((await succeed(command)).text).to.include('Every machine now has the access key');
    });
  },
  lacks('minio', MINIO !== undefined),
);
