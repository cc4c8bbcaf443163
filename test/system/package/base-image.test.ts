import { readText } from '../../project/docs/markdown.js';
import { containerGuide } from './systems/guide.js';
import { CACHE, describeSystems, prepare, succeed, useSite } from './systems/systems.js';

/** Copies the checkout, and fills an npm cache from which the image build installs. */
const COPY_SOURCES = `mkdir "$0/checkout" "$0/npm"
git ls-files -z --cached --others --exclude-standard | tar --null --files-from - --create --ignore-failed-read | tar --extract --directory "$0/checkout"
cp package.json package-lock.json "$0/npm" && cd "$0/npm"
npm ci --ignore-scripts --no-audit --cache "$1/npm-cache"
npm_config_cache="$1/npm-cache" node ../checkout/scripts/copy-native.js`;

describeSystems('the Containerfile of the checkout', () => {
  const site = useSite();

  it('builds an image that runs a healthy node', async () => {
    await prepare('docker.img', 'base-image');
    await succeed(['bash', '-ec', COPY_SOURCES, site().files, CACHE]);
    const registry = (await succeed(['npm', 'config', 'get', 'registry'])).trim();
    const base_image = /^FROM (\S+)/m.exec(readText('Containerfile'))![1]!;
    const system = await site().boot(1, 'docker.img');
    await system.until('docker info');
    await system.run(`cp -a /mnt/files/checkout paxosd
      tar --create --directory /mnt/cache/base-image . --directory /mnt/cache npm-cache | docker import \\
        --change 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' \\
        --change 'ENV npm_config_cache=/npm-cache npm_config_offline=true npm_config_prefix=/usr/local' \\
        --change 'ENV npm_config_registry=${registry}' - ${base_image}`);
    await system.run(`cd paxosd
      ${containerGuide('--tag paxosd-node')}
      docker run --volume data:/data paxosd-node init --listen 127.0.0.1:7001 --data-dir /data
      docker run --volume data:/data paxosd-node key new /data/cluster.key
      docker run --volume data:/data --env PAXOSD_KEY_FILE=/data/cluster.key --init --detach paxosd-node`);
    await system.until('docker ps', '(healthy)');
  });
});
