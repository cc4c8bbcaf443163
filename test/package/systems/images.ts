/** Substitutes for the published images of programs. None contains paxosd; each serves notes on port 8000 from /data. */
import { readText } from '../../docs/markdown.js';
import { containerGuide } from './guide.js';
import { MIGRATION } from './notes.js';
import { buildPackages, prepare, type Site, type System } from './systems.js';

export interface Image {
  /** The parts of prepare.sh that it needs. */
  readonly parts: readonly string[];
  /** The part that is its base, if it has one. */
  readonly base?: string;
  readonly files: Readonly<Record<string, string>>;
  /** A script that adds further files to the current directory. */
  readonly setup: string;
  readonly instructions: readonly string[];
  readonly command: readonly string[];
  /** The URL path for new notes, and the query that lists all. */
  readonly path: string;
  readonly query: string;
}

/** The entrypoint switches users. Its NODE_OPTIONS would stop paxosd's runtime. */
export const DEBIAN: Image = {
  parts: ['python'],
  base: 'python',
  files: {
    'notes.py': readText('examples/notes/notes.py').replace('"127.0.0.1"', '""'),
    'entrypoint.sh': `#!/bin/sh -e
      [ "$NODE_OPTIONS" = --require=/missing.js ]
      [ -z "$PAXOSD_KEY" ]
      chown -R 1000:1000 /data
      [ "$1" = serve ] || exec touch /data/migrated
      exec setpriv --reuid 1000 --regid 1000 --clear-groups python3 /notes.py 8000 /data/notes.db`,
  },
  setup: 'chmod +x entrypoint.sh',
  instructions: ['ENV NODE_OPTIONS=--require=/missing.js dotted.name=a=b'],
  command: ['/entrypoint.sh', 'serve'],
  path: '/',
  query: '',
};

const POCKETBASE = [
  '/pocketbase',
  'serve',
  '--http=0.0.0.0:8000',
  '--dir=/data',
  '--migrationsDir=/migrations',
];
const RECORDS = { path: '/api/collections/notes/records', query: '?perPage=1000&page=[1-9]' };
const MUSL_LIBRARY = '/lib/ld-musl-x86_64.so.1';

/** The entrypoint switches users. Its LD_PRELOAD would crash a program that uses glibc. */
export const MUSL: Image = {
  parts: ['musl', 'pocketbase'],
  base: 'musl',
  files: {
    'migrations/1_notes.js': MIGRATION,
    'etc/passwd': 'root:x:0:0::/:/bin/sh\nnotes:x:1000:1000::/data:/bin/sh',
    'etc/group': 'root:x:0:\nnotes:x:1000:',
    'entrypoint.sh': `#!/bin/sh -e
      [ "$LD_PRELOAD" = ${MUSL_LIBRARY} ]
      chown -R notes:notes /data
      exec su notes -c 'exec ${POCKETBASE.join(' ')}'`,
  },
  setup: `cp /mnt/cache/pocketbase/pocketbase .
    chmod +x entrypoint.sh
    mkdir bin tmp && chmod 1777 tmp && ln -s busybox bin/sh`,
  instructions: [`ENV LD_PRELOAD=${MUSL_LIBRARY} LD_LIBRARY_PATH=/lib`],
  command: ['/entrypoint.sh', 'serve'],
  ...RECORDS,
};

/** One static program, without root, a shell, a C library, /etc/passwd or /tmp. */
export const SCRATCH: Image = {
  parts: ['pocketbase'],
  files: { 'migrations/1_notes.js': MIGRATION },
  setup: 'cp /mnt/cache/pocketbase/pocketbase . && install -d -o 1000 data',
  instructions: ['USER 1000'],
  command: POCKETBASE,
  ...RECORDS,
};

/** Boots a system with Docker, and follows the guide until it has the image "paxosd" and a cluster key. */
export async function bootWithPaxosd(site: Site): Promise<System> {
  await prepare('docker.img', 'compose');
  await buildPackages();
  const system = await site.boot(1, 'docker.img');
  await system.until('docker info');
  await system.run(`ln -s /mnt/cache/packages/*.tar.gz .
    install -D /mnt/cache/compose/bin/docker-compose /usr/local/lib/docker/cli-plugins/docker-compose
    ${containerGuide('docker import')}`);
  return system;
}

/** Creates `image` under the name "notes". */
export async function importImage(system: System, image: Image): Promise<void> {
  await prepare(...image.parts);
  await system.run('rm -rf image && mkdir -p image/{etc,migrations}');
  for (const [name, text] of Object.entries(image.files)) await system.write(`image/${name}`, text);
  const changes = [...image.instructions, `ENTRYPOINT ${JSON.stringify(image.command)}`];
  const base = image.base === undefined ? '' : `cp -a /mnt/cache/${image.base}/. .`;
  await system.run(`cd image
    ${image.setup}
    ${base}
    tar --create . | docker import ${changes.map((line) => `--change '${line}'`).join(' ')} - notes`);
}

/** Writes the Containerfile of the guide, with the command of `image`. */
export async function writeContainerfile(system: System, image: Image): Promise<void> {
  const command = JSON.stringify(image.command).slice(1, -1);
  const text = containerGuide('COPY --from', 'dockerfile').replace('"/entrypoint.sh", "serve"', command);
  await system.write('notes.Containerfile', text);
}
