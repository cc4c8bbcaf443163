/** Substitutes for the published images of programs. None contains paxosd; each serves notes on port 8000 from /data. */
import { dirname } from 'node:path';
import { readText } from '../../../project/docs/markdown.js';
import { substitute } from '../../../support/patterns.js';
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

/** Responds to /about with the client, and with the settings that the program had at its start. */
const ABOUT = `    settings = Path("/config/notes.conf").read_text().strip()

    def do_GET(self) -> None:
        if self.path == "/about":
            client = [self.headers[name] for name in ("x-forwarded-for", "x-forwarded-proto")]
            return self.answer(200, f"{client} {self.settings} {os.getenv('NOTES_TITLE')}".encode())`;

/**
 * The entrypoint switches users. Its NODE_OPTIONS would stop paxosd's runtime, it has a file in /data, and it stores
 * uploads outside that volume.
 */
export const DEBIAN: Image = {
  parts: ['python'],
  base: 'python',
  files: {
    'notes.py': substitute(
      readText('examples/notes/notes.py'),
      ['import sys', 'import os, sys'],
      ['"127.0.0.1"', 'os.getenv("NOTES_ADDRESS", "")'],
      [/^UPLOADS = .*/m, 'UPLOADS = Path("/app/uploads")'],
      ['    def do_GET(self) -> None:', ABOUT],
    ),
    'config/notes.conf': 'theme=default',
    'data/welcome.txt': 'Welcome',
    'usr/bin/notes-admin': '#!/bin/sh\ntouch "/data/user-$2"',
    'entrypoint.sh': `#!/bin/sh -e
      [ "$NODE_OPTIONS" = --require=/missing.js ]
      [ -z "$PAXOSD_KEY" ]
      chown -R 1000:1000 /data
      exec setpriv --reuid 1000 --regid 1000 --clear-groups python3 /notes.py 8000 /data/notes.db`,
  },
  setup: 'chmod +x entrypoint.sh usr/bin/notes-admin && install -d -o 1000 app',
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
/** PocketBase listens on all addresses, because the original container publishes its port. */
const PORT_BLOCKED = 'ENV PAXOSD_PROGRAM_PORT_BLOCKED=true';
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
  instructions: [`ENV LD_PRELOAD=${MUSL_LIBRARY} LD_LIBRARY_PATH=/lib`, PORT_BLOCKED],
  command: ['/entrypoint.sh', 'serve'],
  ...RECORDS,
};

/** One static program, without root, a shell, a C library, /etc/passwd or /tmp. */
export const SCRATCH: Image = {
  parts: ['pocketbase'],
  files: { 'migrations/1_notes.js': MIGRATION },
  setup: 'cp /mnt/cache/pocketbase/pocketbase . && install -d -o 1000 data',
  instructions: ['USER 1000', PORT_BLOCKED],
  command: POCKETBASE,
  ...RECORDS,
};

/** Boots systems with Docker, and follows the guide until they have the image "paxosd". */
export async function bootWithPaxosd(site: Site, numbers: readonly number[]): Promise<System[]> {
  await prepare('docker.img', 'compose');
  await buildPackages();
  const boot = async (number: number): Promise<System> => {
    const system = await site.boot(number, 'docker.img');
    await system.until('docker info');
    await system.run(`ln -s /mnt/cache/packages/*.tar.gz .
      install -D /mnt/cache/compose/bin/docker-compose /usr/local/lib/docker/cli-plugins/docker-compose
      ${containerGuide('docker import')}`);
    return system;
  };
  return Promise.all(numbers.map(boot));
}

/** Replaces the directory "image" with one that has these files. */
export async function writeFiles(system: System, files: Readonly<Record<string, string>>): Promise<void> {
  await system.run(
    `rm -rf image && mkdir -p ${Object.keys(files)
      .map((name) => dirname(`image/${name}`))
      .join(' ')}`,
  );
  for (const [name, text] of Object.entries(files)) await system.write(`image/${name}`, text);
}

/** A command that archives a part of prepare.sh together with a directory. Docker rejects a path that occurs twice. */
export function archiveOver(base: string | undefined, directory: string): string {
  const tar = 'tar --create --numeric-owner';
  if (base === undefined) return `${tar} --directory ${directory} .`;
  const added = `comm -13 <(cd /mnt/cache/${base} && find . | sort) <(cd ${directory} && find . | sort)`;
  const files = `--no-recursion --verbatim-files-from --no-unquote --files-from <(${added})`;
  return `${tar} --directory /mnt/cache/${base} . --directory ${directory} ${files}`;
}

/** Creates `image` under the name "notes". */
export async function importImage(system: System, image: Image): Promise<void> {
  await prepare(...image.parts);
  await writeFiles(system, image.files);
  const changes = [...image.instructions, `ENTRYPOINT ${JSON.stringify(image.command)}`];
  await system.run(`cd image
    ${image.setup}
    ${archiveOver(image.base, '~/image')} | docker import ${changes.map((line) => `--change '${line}'`).join(' ')} - notes`);
}

/** The Containerfile of the guide, with the command of an image. */
export function wrappingContainerfile(command: readonly string[]): string {
  const words = JSON.stringify(command).slice(1, -1);
  return substitute(containerGuide('COPY --from', 'dockerfile'), ['"/entrypoint.sh", "serve"', words]);
}
