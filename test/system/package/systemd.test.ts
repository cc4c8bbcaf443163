import { expect } from 'chai';
import { eventually } from '../../support/process.js';
import { guide } from './systems/guide.js';
import { formClient, MIGRATION, Notes } from './systems/notes.js';
import {
  buildPackages,
  describeSystems,
  prepare,
  useSite,
  WAIT,
  type Site,
  type System,
} from './systems/systems.js';

/** Runs the commands of docs/guides/deploy.md on three Debian systems, with PocketBase as the program. */

const CONFIG = '/etc/paxosd/notes.yaml';
const RECORDS = ':8090/api/collections/notes/records';

const RUN = './pocketbase serve --http=127.0.0.1:8000 --dir=data --migrationsDir=migrations';

/** The installation that the guide of 0.4.0 describes. */
const INSTALL_0_4_0 = `cp -a /mnt/cache/node /opt/node
ln -s /opt/node/bin/{node,npm} /usr/local/bin/
npm config set prefix /usr/local
npm install --global --offline /mnt/cache/release-0.4.0/paxosd-0.4.0.tgz
cp "$(npm root --global)/paxosd/docs/deploy/paxosd@.service" /etc/systemd/system`;

const INSTALL = (): string => guide('apt-get install');

const moveProgram = (member: number): string =>
  `paxosd move-program ${member} --config /etc/paxosd/notes.yaml\n`;

class Deployment {
  private constructor(
    readonly systems: readonly [System, System, System],
    readonly notes: Notes,
  ) {}

  /** Boots three systems that have the packages in /root. */
  static async boot(site: Site): Promise<Deployment> {
    await prepare('server.img', 'pocketbase');
    await buildPackages();
    const systems = await Promise.all([1, 2, 3].map((number) => site.boot(number, 'server.img')));
    const urls = systems.map(({ address }) => `http://${address}${RECORDS}`);
    const notes = new Notes(site, formClient(urls, `${urls[0]}?perPage=1000&page=[1-9]`));
    const deployment = new Deployment(systems as [System, System, System], notes);
    await deployment.everywhere('ln -s /mnt/cache/packages/* .');
    return deployment;
  }

  async everywhere(script: string): Promise<void> {
    await Promise.all(this.systems.map((system) => system.run(script)));
  }

  async #installProgram(): Promise<void> {
    await this.everywhere(`mkdir -p /srv/notes/migrations
      cp /mnt/cache/pocketbase/pocketbase /srv/notes`);
    for (const system of this.systems) await system.write('/srv/notes/migrations/1_notes.js', MIGRATION);
  }

  /** Follows the guide from the installation of the program to its check. */
  async setUp(): Promise<void> {
    const [first] = this.systems;
    await this.#installProgram();
    const create = guide('--front-mode http').replace(/python3[^']*/, RUN);
    await first.run(`${create.trim()} --yes`);
    expect(await first.run(guide('members --wait'))).to.include('the cluster tolerates 1 failure');
  }

  /** Follows "Installing by hand", with the settings that 0.4.0 has. */
  async setUpByHand(): Promise<void> {
    const [first, ...others] = this.systems;
    await this.#installProgram();
    await this.everywhere(guide('useradd'));
    const config = guide('join:', 'yaml');
    await first.write(CONFIG, config.replace(/^run: .*$/m, `run: ${RUN}`));
    await first.run(guide('--bootstrap'));
    for (const system of others) await system.run(guide('scp'));
    await this.healthy();
  }

  async healthy(): Promise<void> {
    await this.systems[0].until(guide('members --wait --config'), 'the cluster tolerates 1 failure');
    for (const system of this.systems) await system.until('curl --fail --silent 127.0.0.1:8001/readyz');
  }

  primary(): Promise<System> {
    const find = async (): Promise<System | undefined> => {
      for (const system of this.systems) {
        if ((await system.attempt('curl --fail 127.0.0.1:8001/primary')).code === 0) return system;
      }
      return undefined;
    };
    return eventually('a primary', find, WAIT);
  }
}

describeSystems('the deployment guide under systemd', () => {
  const site = useSite();
  let deployment: Deployment;

  before(async () => {
    deployment = await Deployment.boot(site());
  });

  it('installs the package on systems without Node.js, and starts no service', async () => {
    await deployment.everywhere(INSTALL());
    const [first] = deployment.systems;
    expect(await first.run('command -v node nodejs npm paxosd')).to.equal('/usr/bin/paxosd\n');
    expect(await first.run('systemctl list-units --no-legend "paxosd*"')).to.equal('');
    const licenses = await first.run('cat /usr/share/doc/paxosd/copyright');
    for (const name of ['paxosd', 'koffi', 'fs-native-extensions', 'Node.js,']) {
      expect(licenses).to.include(`======== ${name} `);
    }
    expect(licenses).to.include('OpenSSL, located at deps/openssl');
  });

  it('sets up all machines with one command, and loses no write in a reboot of each', async () => {
    await deployment.setUp();
    await deployment.notes.writeDuring(async () => {
      for (const system of deployment.systems) {
        await system.reboot();
        await deployment.healthy();
      }
    });
  });

  it('passes the drill', async () => {
    const records = '$PAXOSD_DRILL_ADDRESS/api/collections/notes/records';
    const drill = guide('paxosd drill')
      .replace("$PAXOSD_DRILL_ADDRESS/'", `${records}'`)
      .replace('$PAXOSD_DRILL_ADDRESS/ |', `${records}?filter=text~%22$PAXOSD_DRILL_ID%22 |`);
    // Only a user at a terminal can confirm the default cluster.
    const unattended = `${drill.trim()} --config ${CONFIG} --yes`;
    expect(await deployment.systems[0].run(unattended)).to.include('4 of 4 writes found');
    await deployment.notes.verify();
  });

  it('switches over to each machine', async () => {
    await deployment.notes.writeDuring(async (more) => {
      for (const member of [2, 3, 1]) {
        await deployment.systems[0].until(moveProgram(member));
        await more();
      }
    });
  });

  it('loses no write in a power failure of the primary', async () => {
    await deployment.notes.writeDuring(async (more) => {
      const primary = await deployment.primary();
      await primary.cutPower();
      await more();
      await primary.boot();
      await deployment.healthy();
    });
  });

  it('loses no write in a power failure of all machines', async () => {
    await deployment.notes.writeDuring(async () => {
      await Promise.all(deployment.systems.map((system) => system.cutPower()));
      await Promise.all(deployment.systems.map((system) => system.boot()));
      await deployment.healthy();
    });
  });

  it('refuses to upgrade or remove the package while a node runs', async () => {
    const [first] = deployment.systems;
    const mainPid = (): Promise<string> => first.run('systemctl show --property MainPID paxosd@notes');
    const pid = await mainPid();
    for (const command of [`${INSTALL().trim()} --reinstall`, 'apt-get remove --yes paxosd']) {
      const { code, stdout, stderr } = await first.attempt(command);
      expect(code).to.not.equal(0);
      expect(stdout + stderr).to.include('cannot upgrade or remove paxosd while it is running');
    }
    expect(await first.run('dpkg --audit; dpkg --verify paxosd')).to.equal('');
    expect(await mainPid()).to.equal(pid);
  });

  it('upgrades the package on a stopped node', async () => {
    await deployment.notes.writeDuring(async () => {
      const upgrade = guide('paxosd@notes\napt-get install').replace('install', 'install --reinstall');
      expect(await (await deployment.primary()).run(upgrade)).to.match(/Unpacking paxosd .* over/);
      await deployment.healthy();
    });
  });

  it('retains the configuration and the data when the package is purged', async () => {
    await deployment.notes.writeDuring(async () => {
      const primary = await deployment.primary();
      await primary.run(`systemctl stop paxosd@notes
        apt-get purge --yes paxosd
        test ! -e /usr/lib/paxosd`);
      await primary.run(`${INSTALL()}systemctl start paxosd@notes`);
      await deployment.healthy();
    });
  });

  it('restores a backup as a new cluster', async () => {
    const [first, ...others] = deployment.systems;
    await first.run(guide('paxosd backup'));
    const { acknowledged } = deployment.notes;
    const in_backup = acknowledged.length;
    await deployment.notes.writeDuring(() => Promise.resolve());
    const later = acknowledged.splice(in_backup);
    await deployment.everywhere(guide('paxosd-notes.old'));
    await first.run(guide('paxosd restore'));
    for (const system of others) await system.run('systemctl start paxosd@notes');
    await deployment.healthy();
    // The new cluster has the members 4 to 6.
    await deployment.notes.writeDuring(() => first.until(moveProgram(5)));
    expect(await deployment.notes.verify()).to.not.include(later[0]);
  });

  it('serves a port below 1024 with the documented settings', async () => {
    const [first] = deployment.systems;
    const directory = '/etc/systemd/system/paxosd@notes.service.d';
    const capabilities = ['CapabilityBoundingSet', 'AmbientCapabilities'].map(
      (name) => `${name}=CAP_NET_BIND_SERVICE`,
    );
    await first.run(`mkdir ${directory}; sed -i s/:8090=/:80=/ ${CONFIG}`);
    await first.write(
      `${directory}/override.conf`,
      ['[Service]', 'PrivateUsers=no', ...capabilities].join('\n'),
    );
    await first.run('systemctl daemon-reload; systemctl restart paxosd@notes');
    await first.until('curl --fail 127.0.0.1/api/collections/notes/records', 'note-1-');
  });
});

describeSystems('an installation of 0.4.0 from npm', () => {
  const site = useSite();

  it('is upgraded to the package without losing a write', async () => {
    await prepare('node', 'release-0.4.0');
    const deployment = await Deployment.boot(site());
    await deployment.everywhere(INSTALL_0_4_0);
    await deployment.setUpByHand();
    await deployment.notes.writeDuring(async () => {
      const primary = await deployment.primary();
      const replicas = deployment.systems.filter((system) => system !== primary);
      for (const system of [...replicas, primary]) await system.run(guide('npm uninstall'));
      await deployment.everywhere(`rm -r /opt/node /usr/local/bin/{node,npm}\n${INSTALL()}`);
      for (const system of [primary, ...replicas]) await system.run('systemctl enable --now paxosd@notes');
      await deployment.healthy();
      await primary.reboot();
      await deployment.healthy();
    });
  });
});

describeSystems('the archive', () => {
  const site = useSite();

  it('runs an application with paxosd.service', async () => {
    await prepare('server.img');
    await buildPackages();
    const system = await site().boot(1, 'server.img');
    await system.run(`ln -s /mnt/cache/packages/* .
      ${guide('tar --extract')}
      useradd --system paxosd
      mkdir /etc/paxosd
      paxosd init --bootstrap --listen 10.0.0.1:7001 --data-dir /var/lib/paxosd --key /etc/paxosd/cluster.key
      chown paxosd /etc/paxosd/cluster.key
      systemctl enable --now paxosd
      (umask 077; paxosd key client web --role write --key /etc/paxosd/cluster.key > web.client)
      kvclient --as web.client 10.0.0.1:7001 put greeting hello`);
    await system.reboot();
    await system.until('kvclient --as web.client 10.0.0.1:7001 get greeting', 'hello');
  });
});
