import { expect } from 'chai';
import { parse, stringify } from 'yaml';
import { readText } from '../docs/markdown.js';
import { containerGuide } from './systems/guide.js';
import {
  bootWithPaxosd,
  DEBIAN,
  importImage,
  MUSL,
  SCRATCH,
  writeContainerfile,
  type Image,
} from './systems/images.js';
import { Notes } from './systems/notes.js';
import { describeSystems, useSite, type System } from './systems/systems.js';

/** Runs the commands of docs/containers.md with Debian's Docker, on a system that reaches no registry. */

const SERVICES = ['notes-1', 'notes-2', 'notes-3'];
const IN_FIRST = 'docker compose exec notes-1';

describe('the container recipe', () => {
  it('shows the files in docs/deploy', () => {
    expect(containerGuide('x-node', 'yaml').trim()).to.equal(readText('docs/deploy/compose.yaml').trim());
    expect(containerGuide('FROM', 'dockerfile').trim()).to.equal(
      readText('docs/deploy/notes.Containerfile').trim(),
    );
  });
});

describeSystems('an existing image under Docker', () => {
  const site = useSite();
  let system: System;
  let notes: Notes;

  async function healthy(): Promise<void> {
    await system.until('docker ps --quiet --filter health=healthy | wc -l', '3');
    await system.until(containerGuide('members --wait'), 'the cluster tolerates 1 failure');
  }

  async function primary(): Promise<string> {
    const find = `for name in ${SERVICES.join(' ')}; do
      if ${IN_FIRST} /paxosd/busybox wget -qO /dev/null http://$name:8001/primary; then echo $name; fi
    done`;
    await system.until(find, 'notes');
    return (await system.run(find)).trim();
  }

  /** Adds settings to every service. The long leader timeout tolerates a busy machine. */
  async function override(settings: object, variables: object = {}): Promise<void> {
    const service = { ...settings, environment: { PAXOSD_LEADER_TIMEOUT_MS: '5000', ...variables } };
    const services = Object.fromEntries(SERVICES.map((name) => [name, service]));
    await system.write('compose.override.yaml', stringify({ services }));
  }

  async function interruptPrimary(command: 'stop' | 'kill'): Promise<void> {
    await notes.writeDuring(async (more) => {
      const name = await primary();
      await system.run(`docker compose ${command} ${name}`);
      const code = await system.run(`docker wait root-${name}-1`);
      expect(Number(code)).to.equal(command === 'stop' ? 0 : 137);
      await more();
      await system.run(`docker compose start ${name}`);
      await healthy();
    });
  }

  /** Declares the steps that all images share. `adapt` makes the changes to the recipe for this image. */
  function followRecipe(image: Image, adapt: () => Promise<void>): void {
    before(async () => {
      await importImage(system, image);
      await system.run(`install -d -o 1000 backups
        docker run --detach --name notes --volume notes:/data --publish 8091:8000 --publish 8092:8000 --publish 8093:8000 notes`);
      const urls = [8091, 8092, 8093].map((port) => `http://${system.address}:${port}${image.path}`);
      notes = new Notes(site(), urls, urls[0]! + image.query);
      await notes.writeDuring(() => Promise.resolve());
    });

    afterEach(async function () {
      if (this.currentTest?.state !== 'failed') return;
      process.stderr.write((await system.attempt('docker compose logs --tail 20')).stdout);
    });

    after(() =>
      system.run('docker compose down --volumes --timeout 0 && docker volume rm notes && rm -r backups'),
    );

    it('replicates the data of the running container', async () => {
      await writeContainerfile(system, image);
      await system.write('compose.yaml', containerGuide('x-node', 'yaml'));
      await adapt();
      await system.run(containerGuide('docker stop notes'));
      await healthy();
      await notes.verify();
    });

    it('loses no write when the primary is killed', () => interruptPrimary('kill'));

    it('loses no write when all containers are recreated', async () => {
      await notes.writeDuring(async () => {
        await system.run('docker compose down && docker compose up --detach');
        await healthy();
      });
    });

    it('restores a backup as a new cluster', async () => {
      await system.run(containerGuide('backup /backups'));
      const in_backup = notes.acknowledged.length;
      await notes.writeDuring(() => Promise.resolve());
      const later = notes.acknowledged.splice(in_backup);
      await system.run(containerGuide('restore /backups'));
      await healthy();
      await notes.writeDuring(() => Promise.resolve());
      expect(await notes.verify()).to.not.include(later[0]);
    });
  }

  before(async () => {
    system = await bootWithPaxosd(site());
  });

  describeSystems('without a shell, read-only and with its own user', () => {
    followRecipe(SCRATCH, async () => {
      await override(
        { read_only: true, volumes: ['./backups:/archive'] },
        { PAXOSD_BACKUP_TO: '/archive/continuous' },
      );
      await system.run(
        `docker build --tag notes-replicated - < notes.Containerfile\n${containerGuide('chown 1000')}`,
      );
    });

    it('checks the databases in its continuous backup', async () => {
      await system.until(
        `${IN_FIRST} /paxosd/paxosd backup --check /archive/continuous`,
        '2 of 2 databases passed integrity_check',
      );
    });

    it('gives a command a terminal, and returns its exit code', async () => {
      const exec = `docker exec --tty root-notes-1-1 /paxosd/paxosd exec --move -- /paxosd/busybox sh -c 'tty; exit 7'`;
      const { code, stdout } = await system.attempt(exec);
      expect(stdout).to.include('/dev/pts/');
      expect(code).to.equal(7);
    });

    it('reaps orphans', async () => {
      const pid = await system.run(`${IN_FIRST} /paxosd/busybox sh -c 'sleep 1 >/dev/null 2>&1 & echo $!'`);
      await system.until(`${IN_FIRST} /paxosd/busybox test ! -e /proc/${pid.trim()}`);
    });

    it('logs no missing utility or unknown variable', async () => {
      expect(await system.run('docker compose logs')).to.not.match(
        /app-sockets|app-unguarded|unknown-variable/,
      );
    });
  });

  describeSystems('with musl and BusyBox, and paxosd in a volume', () => {
    followRecipe(MUSL, () => override(parse(containerGuide('./paxosd:/paxosd', 'yaml')) as object));
  });

  describeSystems('with Debian', () => {
    followRecipe(DEBIAN, () => override({}));

    it('replicates the writes of a command', async () => {
      await system.run(containerGuide('migrate'));
      await system.until('docker compose exec notes-2 ls /data', 'migrated');
    });

    for (const flag of ['--tty=false', '--tty']) {
      it(`gives a command the image's environment, with ${flag}`, async () => {
        const output = await system.run(
          `docker exec ${flag} root-notes-1-1 /paxosd/paxosd exec --move -- env`,
        );
        expect(output).to.include('dotted.name=a=b').and.include('NODE_OPTIONS=--require=/missing.js');
        expect(output).to.not.match(/PAXOSD_(HIDDEN|JOIN)|\/paxosd\/lib/);
      });
    }

    it('lets a process open /dev/stdout after it has switched users', async () => {
      const command = `setpriv --reuid 1000 sh -c 'echo hello >/dev/stdout'`;
      expect(await system.run(`${IN_FIRST} /paxosd/paxosd exec --move -- ${command}`)).to.equal('hello\n');
    });

    it('loses no write when the primary is stopped', () => interruptPrimary('stop'));

    it('loses no write in a power failure of the host', async () => {
      await notes.writeDuring(async () => {
        await system.cutPower();
        await system.boot();
        await healthy();
      });
    });
  });
});
