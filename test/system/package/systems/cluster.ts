/** Machines with sshd and the example notebook as a service, for the commands that change a whole cluster. */
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { BUCKET, MINIO, S3_ENV } from '../../../support/minio.js';
import { eventually, Program, PROJECT } from '../../../support/process.js';
import { formClient, Notes } from './notes.js';
import { buildPackages, prepare, succeed, WAIT, type Site, type System } from './systems.js';

export const CONFIG = '/etc/paxosd/notes.yaml';
export const PACKAGE = '/mnt/cache/packages/*.deb';

/** The reload records the user, a variable of the unit, and the command line of the process that it would signal. */
const UNIT = `[Service]
User=notes
StateDirectory=notes
Environment=GREETING=hello
ExecStart=/usr/bin/python3 /opt/notes.py 8000 /var/lib/notes/notes.db
ExecReload=/bin/sh -c 'echo $$(id -un) $$GREETING $$(ps -o args= $MAINPID) >> /tmp/reloads'
[Install]
WantedBy=multi-user.target`;

/** A user who reaches the machines with root's key, and needs sudo there. */
const ADMIN = `useradd --create-home admin; cp -r /root/.ssh /home/admin; chown -R admin: /home/admin
echo 'admin ALL=NOPASSWD: ALL' > /etc/sudoers.d/admin; echo 127.0.1.1 $(hostname) >> /etc/hosts`;

const STORE_ADDRESS = '10.0.0.9:9000';
export const STORE = `'s3://${BUCKET}/notes?endpoint=http://${STORE_ADDRESS}'`;
const TLS_STORE_ADDRESS = '10.0.0.9:9443';
export const TLS_STORE = `'s3://${BUCKET}/notes?endpoint=https://${TLS_STORE_ADDRESS}'`;
export const CREDENTIALS = Object.entries(S3_ENV)
  .map(([name, value]) => `${name}=${value}`)
  .join(' ');

/** Boots a machine on which paxosd and the service are installed. */
export async function bootMachine(site: Site, number: number, deb = PACKAGE): Promise<System> {
  await prepare('cluster.img');
  await buildPackages();
  copyFileSync(`${PROJECT}examples/notes/notes.py`, `${site.files}/notes.py`);
  const system = await site.boot(number, 'cluster.img');
  await system.write('/lib/systemd/system/notes.service', UNIT);
  await system.run(`${ADMIN}
    dpkg --install ${deb}
    cp /mnt/files/notes.py /opt; useradd --system --user-group notes; systemctl enable --now notes`);
  await system.until('curl --fail 127.0.0.1:8000');
  return system;
}

/** The certificate of `TLS_STORE`, as the systems see it. */
export const STORE_CERTIFICATE = '/mnt/files/store.crt';

/** Starts an S3 server on the site's network, for `STORE` or else for `TLS_STORE`. It ends with the site. */
export async function startStore(site: Site, client: System, has_tls = false): Promise<Program> {
  const home = join(site.directory, has_tls ? 'minio-tls' : 'minio');
  mkdirSync(join(home, 'data', BUCKET), { recursive: true });
  if (has_tls) await createCertificate(site, join(home, '.minio/certs'));
  const env = {
    HOME: home,
    MINIO_ROOT_USER: S3_ENV.PAXOSD_S3_ACCESS_KEY_ID,
    MINIO_ROOT_PASSWORD: S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY,
    MINIO_UPDATE: 'off',
    MINIO_BROWSER: 'off',
    MINIO_CALLHOME_ENABLE: 'off',
  };
  const address = has_tls ? TLS_STORE_ADDRESS : STORE_ADDRESS;
  const server = [MINIO!, 'server', '--quiet', '--address', address, join(home, 'data')];
  const program = new Program('minio', [...site.within, ...server], { env });
  const url = has_tls ? `--cacert ${STORE_CERTIFICATE} https://${address}` : address;
  await client.until(`curl --fail ${url}/minio/health/cluster`);
  return program;
}

async function createCertificate(site: Site, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  const request =
    'req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=store -addext subjectAltName=IP:10.0.0.9';
  const files = ['-keyout', `${directory}/private.key`, '-out', `${directory}/public.crt`];
  await succeed(['openssl', ...request.split(' '), ...files]);
  copyFileSync(`${directory}/public.crt`, `${site.files}/store.crt`);
}

/** Writes through all of `systems`, and reads through the first. */
export function clientOf(systems: readonly System[]): Notes['client'] {
  const urls = systems.map(({ address }) => `http://${address}:8090/`);
  return formClient(urls, urls[0]!);
}

export function createCommand(systems: readonly System[]): string {
  const nodes = systems.map(({ address }) => `${address}:7001`).join(',');
  return `paxosd setup notes.service --join ${nodes} --front 0.0.0.0:8090=8000 --front-mode http --yes`;
}

export function primaryOf(systems: readonly System[]): Promise<System> {
  const find = async (): Promise<System | undefined> => {
    for (const system of systems) {
      if ((await system.attempt('curl --fail 127.0.0.1:8001/primary')).code === 0) return system;
    }
    return undefined;
  };
  return eventually('a primary', find, WAIT);
}

/** Resolves to the error of a command that must fail, without its line breaks. */
export async function errorOf(system: System, script: string): Promise<string> {
  const { code, stdout, stderr } = await system.attempt(script);
  expect(code, stdout).to.not.equal(0);
  return stderr.replaceAll(/\s+/g, ' ');
}

export function everywhere(systems: readonly System[], script: string): Promise<string[]> {
  return Promise.all(systems.map((system) => system.run(script)));
}

/** Changes whenever a node restarts, or its configuration changes. */
export function fingerprints(systems: readonly System[]): Promise<string[]> {
  return everywhere(systems, `systemctl show --property InvocationID paxosd@notes; cat ${CONFIG}`);
}

/** Runs `command`, kills it once `condition` succeeds, and waits until the last step has released the locks. */
export async function interrupt(
  systems: readonly System[],
  command: string,
  condition: string,
): Promise<void> {
  await systems[0]!.run(`${command} > output 2>&1 & pid=$!
    until ${condition}; do kill -0 $pid || { cat output; exit 1; }; sleep 0.05; done
    kill -9 $pid`);
  await everywhere(systems, 'flock /run/paxosd-notes.lock true');
}
