import { readText } from '../docs/markdown.js';
import { guide } from './systems/guide.js';
import { Notes } from './systems/notes.js';
import { CACHE, describeSystems, prepare, succeed, useSite, type System } from './systems/systems.js';

/** Runs the container commands of docs/deploy.md with Debian's Docker, on a system that reaches no registry. */

const SERVICES = ['notes-1', 'notes-2', 'notes-3'];

/** Copies the checkout, and fills an npm cache from which the image build installs. */
const COPY_SOURCES = `mkdir "$0/checkout" "$0/npm"
git ls-files -z --cached --others --exclude-standard | tar --null --files-from - --create --ignore-failed-read | tar --extract --directory "$0/checkout"
cp package.json package-lock.json "$0/npm" && cd "$0/npm"
npm ci --ignore-scripts --no-audit --cache "$1/npm-cache"`;

describeSystems('the container files under Docker', () => {
  const site = useSite();
  let system: System;
  let notes: Notes;
  const compose = (script: string): Promise<string> => system.run(`cd paxosd/docs/deploy\n${script}`);

  async function healthy(): Promise<void> {
    const members = 'docker compose exec notes-1 paxosd members --wait --config /etc/paxosd/notes.yaml';
    await system.until(`cd paxosd/docs/deploy; ${members}`, 'the cluster tolerates 1 failure');
    await system.until('docker ps --quiet --filter health=healthy | wc -l', '3');
  }

  async function primary(): Promise<string> {
    const find = `for name in ${SERVICES.join(' ')}; do
      address=$(docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' deploy-$name-1)
      if curl --fail --silent --output /dev/null $address:8001/primary; then echo $name; fi
    done`;
    await system.until(find, 'notes');
    return (await system.run(find)).trim();
  }

  before(async () => {
    await prepare('docker.img', 'base-image', 'compose');
    await succeed(['bash', '-ec', COPY_SOURCES, site().files, CACHE]);
    const registry = (await succeed(['npm', 'config', 'get', 'registry'])).trim();
    const base_image = /^FROM (\S+)/m.exec(readText('Containerfile'))![1]!;
    system = await site().boot(1, 'docker.img');
    await system.until('docker info');
    await system.run(`cp -a /mnt/files/checkout paxosd
      install -D /mnt/cache/compose/bin/docker-compose /usr/local/lib/docker/cli-plugins/docker-compose
      tar --create --directory /mnt/cache/base-image . --directory /mnt/cache npm-cache | docker import \\
        --change 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' \\
        --change 'ENV npm_config_cache=/npm-cache npm_config_offline=true npm_config_prefix=/usr/local' \\
        --change 'ENV npm_config_registry=${registry}' - ${base_image}`);
    const urls = [8091, 8092, 8093].map((port) => `http://${system.address}:${port}/`);
    notes = new Notes(site(), urls, urls[0]!);
  });

  it('builds the images', async () => {
    await system.run(`cd paxosd\n${guide('--tag paxosd')}\n${guide('--tag notes')}`);
  });

  it('forms a cluster with the Compose file', async () => {
    await compose(guide('chown 1000'));
    await compose(guide('docker compose up'));
    await healthy();
    await notes.writeDuring(() => Promise.resolve());
  });

  for (const command of ['stop', 'kill']) {
    it(`loses no write in "docker compose ${command}" of the primary`, async () => {
      await notes.writeDuring(async (more) => {
        const name = await primary();
        await compose(`docker compose ${command} ${name}`);
        await more();
        await compose(`docker compose start ${name}`);
        await healthy();
      });
    });
  }

  it('loses no write when the containers are recreated', async () => {
    await notes.writeDuring(async () => {
      await compose('docker compose down\ndocker compose up --detach');
      await healthy();
    });
  });

  it('loses no write in a power failure of the host', async () => {
    await notes.writeDuring(async () => {
      await system.cutPower();
      await system.boot();
      await healthy();
    });
  });
});
