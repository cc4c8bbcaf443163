import { expect } from 'chai';
import { commandLine } from '../../../src/cli/terminal/shell.js';
import { readText } from '../../project/docs/markdown.js';
import { substitute } from '../../support/patterns.js';
import { containerGuide } from './systems/guide.js';
import {
  createCertificate,
  GATEWAY_ADDRESS,
  guideSettings,
  Hosts,
  LACKS_MINIO,
  PAXOSD,
  UP,
  type Deployment,
} from './systems/hosts.js';
import { DEBIAN, importImage, MUSL, SCRATCH, type Image } from './systems/images.js';
import { formClient, Notes } from './systems/notes.js';
import { describeSystems, succeed, useSite, type System } from './systems/systems.js';

/** Runs the commands of docs/guides/containers.md with Debian's Docker, on three systems that reach no registry. */

const EXEC = 'docker compose exec notes';
const UPLOAD = ['--request', 'PUT', '--data', 'Soup'];
const RECREATE = containerGuide('up --detach --wait');

/** Builds a version of the Debian image that renames its table. The earlier version would then find no notes. */
const UPGRADE = `docker build --tag notes - <<'END'
FROM notes
RUN sed -i -E -e 's/(from|into) notes/\\1 entries/' \\
  -e 's/^    db.execute."create table.*/    db.execute("pragma table_info(entries)").fetchall() or db.execute("alter table notes rename to entries")/' /notes.py
END`;

describe('the container recipe', () => {
  it('shows the files in docs/deploy', () => {
    expect(containerGuide('PAXOSD_KEEP', 'yaml').trim()).to.equal(
      readText('docs/deploy/compose.yaml').trim(),
    );
    expect(containerGuide('FROM', 'dockerfile').trim()).to.equal(
      readText('docs/deploy/notes.Containerfile').trim(),
    );
  });
});

function onThreeHosts(): void {
  const site = useSite();
  let hosts: Hosts;
  let notes: Notes;

  /** Requests a URL as a client. */
  function curl(...args: string[]): Promise<string> {
    const options = ['--silent', '--show-error', '--fail', '--noproxy', '*', '--cacert', hosts.certificate];
    return succeed([...site().within, 'curl', ...options, ...args]);
  }

  const about = (...args: string[]): Promise<string> => curl(...args, `https://${GATEWAY_ADDRESS}/about`);
  const except = (system: System): System[] => hosts.systems.filter((other) => other !== system);

  /** Runs `event` while clients write, and waits until the cluster is healthy again. */
  function underLoad(event: (more: () => Promise<void>) => Promise<unknown>): Promise<void> {
    return notes.writeDuring(async (more) => {
      await event(more);
      await hosts.healthy();
    });
  }

  /** Declares the steps that all images share. */
  function followRecipe(image: Image, deployment: Deployment): void {
    before(async () => {
      await Promise.all(hosts.systems.map((system) => importImage(system, image)));
      await hosts.first
        .run(`docker run --volume notes-config:/config paxosd /paxosd/busybox sh -c 'echo theme=light > /config/notes.conf'
        docker run --detach --name notes --volume notes:/data --volume notes-config:/config --publish 8000:8000 notes`);
      const url = `http://${hosts.first.address}:8000${image.path}`;
      notes = new Notes(site(), formClient([url], url + image.query));
      await notes.writeDuring();
    });

    afterEach(async function () {
      if (this.currentTest?.state === 'failed') await hosts.printLogs();
    });

    after(() => hosts.clear());

    it('replicates the data of the running container', async () => {
      await hosts.deploy(deployment);
      const url = `https://${GATEWAY_ADDRESS}${image.path}`;
      notes.client = formClient([url], url + image.query, hosts.certificate);
      await notes.verify();
    });

    it('loses no write when the primary is killed', () =>
      notes.writeDuring((more) => hosts.interruptPrimary('kill', more)));

    it('loses no write when all containers are recreated', () =>
      underLoad(async () => {
        await hosts.onAll('docker compose down');
        await hosts.onAll(UP);
      }));

    it('restores an earlier time as a new cluster', () => hosts.restore(notes));
  }

  before(async () => {
    hosts = await Hosts.boot(site());
    await hosts.buildGateway();
  });

  describeSystems('with Debian and two volumes', () => {
    it('lists an upload outside the volume of the original container', async () => {
      await curl(...UPLOAD, `http://${hosts.first.address}:8000/files/menu.txt`);
      expect(await hosts.first.run(containerGuide('docker diff'))).to.include('A /app/uploads/menu.txt');
    });

    followRecipe(DEBIAN, {
      instructions: containerGuide('ln -s', 'dockerfile'),
      before_start: containerGuide('notes-config:/old'),
    });

    it('fails an upload outside the volume', async () => {
      const url = `https://${GATEWAY_ADDRESS}/files/menu.txt`;
      expect(await curl(...UPLOAD, url).catch(String)).to.include('returned error: 502');
      await (await hosts.primary()).until('docker compose logs notes', 'Read-only file system');
    });

    it('checks its continuous backup on a read-only root', () =>
      hosts.first.until(hosts.inspectBackup('--check'), '1 of 1 databases passed'));

    it('serves a renewed certificate', async () => {
      const { first } = hosts;
      await first.write('renew.sh', containerGuide('RENEWED_LINEAGE'));
      const renewed = `${site().files}/renewed`;
      await createCertificate(renewed);
      // The second renewal restores the certificate that the other steps trust.
      for (const lineage of ['/mnt/files/renewed', '/mnt/files']) {
        await first.run(`chmod +x renew.sh && cd / && RENEWED_LINEAGE=${lineage} ~/renew.sh`);
        await first.until(
          `curl --fail --cacert ${lineage}/fullchain.pem --connect-to ::${first.address}: https://${GATEWAY_ADDRESS}/`,
        );
      }
      await hosts.healthy();
    });

    it('passes the drill', async () => {
      const python = (code: string): string =>
        `python3 -c "from urllib.request import urlopen; url = 'http://$PAXOSD_DRILL_ADDRESS/'; ${code}"`;
      const write = python("urlopen(url, b'text=$PAXOSD_DRILL_ID')");
      const check = python("assert b'$PAXOSD_DRILL_ID' in urlopen(url).read()");
      const flags = commandLine(['--yes', '--write', write, '--check', check]);
      await underLoad(() => hosts.first.run(`${containerGuide('paxosd drill').trim()} ${flags}`));
    });

    it("passes on the client's address and scheme, and no forged ones", async () => {
      const forged = ['--header', 'X-Forwarded-For: 203.0.113.7', '--header', 'X-Forwarded-Proto: http'];
      expect(await about(...forged)).to.include("['10.0.0.9', 'https']");
    });

    it('exposes neither the program nor the proxy', async () => {
      const sockets = (await hosts.onAll('cat /proc/net/tcp')).join('');
      const [any_address, listening] = ['00000000', '0A'];
      expect(sockets).to.not.match(new RegExp(`: ${any_address}:(1F40|1F9A) \\S+ ${listening}`));
    });

    it('reports a healthy cluster and backup, also to the holder of the token', async () => {
      await hosts.first.until(containerGuide('members --wait'), 'the cluster tolerates 1 failure');
      const [status = '', token = ''] = containerGuide('key client').split('\n');
      await hosts.first.until(`${status} | grep -cE '^(Replicated|Failover|Backup): +Yes'`, '3');
      await hosts.first.run(`${token} > watcher.client`);
      const page = `curl --fail --cacert watcher.client --connect-to paxosd:8001:${hosts.systems[1]!.address}:8001`;
      const header = `--header "Authorization: Bearer $(sed -n 's/^token //p' watcher.client)"`;
      await hosts.first.run(`${page} https://paxosd:8001/ && ${page} ${header} https://paxosd:8001/cluster`);
    });

    it('replicates the writes of a command, with their owner', async () => {
      await hosts.systems[1]!.run(containerGuide('notes-admin'));
      await hosts.first.until(`${EXEC} stat --format %u /data/user-ann`, '1000');
    });

    for (const flag of ['--tty=false', '--tty']) {
      it(`gives a command the image's environment, with ${flag}`, async () => {
        const output = await hosts.first.run(
          `docker exec ${flag} notes-notes-1 /paxosd/paxosd exec --move -- env`,
        );
        expect(output).to.include('dotted.name=a=b').and.include('NODE_OPTIONS=--require=/missing.js');
        expect(output).to.not.match(/PAXOSD_(HIDDEN|JOIN|S3)|\/paxosd\/lib/);
      });
    }

    it('lets a process open /dev/stdout after it has switched users', async () => {
      const command = `setpriv --reuid 1000 sh -c 'echo hello >/dev/stdout'`;
      expect(await hosts.first.run(`${PAXOSD} exec --move -- ${command}`)).to.equal('hello\n');
    });

    it('changes a file of the second volume', async () => {
      expect(await about()).to.include('theme=light');
      const edit = substitute(containerGuide('busybox vi'), [' vi ', " vi -c '%s/light/dark/' -c wq "]);
      await underLoad(() => hosts.systems[2]!.run(edit));
      expect(await about()).to.include('theme=dark');
    });

    it('changes a variable', async () => {
      await underLoad(async () => {
        for (const system of hosts.systems) {
          await system.run(`sed -i '/NOTES_ADDRESS/a\\      NOTES_TITLE: Ours' compose.yaml\n${RECREATE}`);
        }
      });
      expect(await about()).to.include('Ours');
    });

    it('loses no write in an upgrade with a schema migration', async () => {
      await hosts.onAll(`${UPGRADE}\n${containerGuide('docker volume create')}`);
      await underLoad(async () => {
        const primary = await hosts.primary();
        for (const system of [...except(primary), primary]) await system.run(RECREATE);
      });
      const query = `import sqlite3; sqlite3.connect('/data/notes.db').execute('select * from entries')`;
      await hosts.first.run(`${PAXOSD} exec --move -- python3 -c "${query}"`);
    });

    it('loses no write when the primary is stopped', () =>
      notes.writeDuring((more) => hosts.interruptPrimary('stop', more)));

    /** The host that has the address for clients. */
    async function gateway(): Promise<System> {
      const routes = await hosts.onAll('cat /proc/net/fib_trie');
      return hosts.systems[routes.findIndex((text) => text.includes(GATEWAY_ADDRESS))]!;
    }

    it('moves the address when HAProxy stops', () =>
      underLoad(async (more) => {
        const system = await gateway();
        await system.run('docker compose stop haproxy');
        await more();
        await system.run(UP);
      }));

    it('loses no write in a power failure of the host with the address and the program', () =>
      underLoad(async (more) => {
        const system = await gateway();
        await system.run(containerGuide('busybox true'));
        await system.cutPower();
        await more();
        await system.boot();
        await system.until('docker compose logs --tail 3 keepalived', 'succeeded');
      }));

    it('loses no write in a power failure of all hosts', () =>
      underLoad(async () => {
        await Promise.all(hosts.systems.map((system) => system.cutPower()));
        await Promise.all(hosts.systems.map((system) => system.boot()));
      }));

    it('loses no write when paxosd is removed', async () => {
      const last = hosts.systems[1]!;
      const url = `http://${last.address}:8000/`;
      notes.client = formClient([`https://${GATEWAY_ADDRESS}/`, url], url, hosts.certificate);
      await notes.writeDuring(async () => {
        await last.run(containerGuide('busybox true'));
        for (const system of except(last)) await system.run('docker compose down');
        await last.run(containerGuide('stopped as the primary'));
        await last.run(containerGuide('--publish 8000:8000'));
        await last.until(`curl --fail ${url}`);
      });
    });
  });

  describeSystems('without a shell or /tmp, and with its own user', () => {
    followRecipe(SCRATCH, {
      service: { environment: { PAXOSD_HEALTH_URL: '/api/health' } },
      omitted: ['tmpfs'],
    });

    it('checks the databases in its continuous backup', () =>
      hosts.first.until(hosts.inspectBackup('--check'), '2 of 2 databases passed integrity_check'));

    it('gives a command a terminal, and returns its exit code', async () => {
      const exec = `docker exec --tty notes-notes-1 /paxosd/paxosd exec --move -- /paxosd/busybox sh -c 'tty; exit 7'`;
      const { code, stdout } = await hosts.first.attempt(exec);
      expect(stdout).to.include('/dev/pts/');
      expect(code).to.equal(7);
    });

    it('reaps orphans', async () => {
      const pid = await hosts.first.run(`${EXEC} /paxosd/busybox sh -c 'sleep 1 >/dev/null 2>&1 & echo $!'`);
      await hosts.first.until(`${EXEC} /paxosd/busybox test ! -e /proc/${pid.trim()}`);
    });

    it('logs no missing utility or unknown variable', async () => {
      const logs = await hosts.onAll('docker compose logs');
      expect(logs.join('')).to.not.match(/app-sockets|app-unguarded|unknown-variable/);
    });
  });

  describeSystems('with musl and BusyBox, and paxosd in a volume', () => {
    const environment = { PAXOSD_HEALTH_URL: '/api/health' };
    followRecipe(MUSL, { service: { ...guideSettings('./paxosd:/paxosd'), environment } });
  });
}

describeSystems('an existing image on three Docker hosts', onThreeHosts, LACKS_MINIO);
