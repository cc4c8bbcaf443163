/** Three Docker hosts on which the commands of docs/guides/containers.md run, and the S3 server for their backup. */
import { mkdirSync } from 'node:fs';
import { expect } from 'chai';
import { parse, stringify } from 'yaml';
import { codeBlocks, readText } from '../../../project/docs/markdown.js';
import { MINIO, S3_ENV } from '../../../support/minio.js';
import { substitute } from '../../../support/patterns.js';
import { eventually, Program } from '../../../support/process.js';
import { lacks } from '../../../support/skipping.js';
import { containerGuide } from './guide.js';
import { bootWithPaxosd, wrappingContainerfile } from './images.js';
import type { Notes } from './notes.js';
import { prepare, succeed, WAIT, type Site, type System } from './systems.js';

export const LACKS_MINIO = lacks('minio', MINIO !== undefined);

export const PAXOSD = 'docker compose exec notes /paxosd/paxosd';
export const UP = containerGuide('docker compose up --detach\n');
export const GATEWAY_ADDRESS = /GATEWAY_ADDRESS=(.*)/.exec(containerGuide('PAXOSD_JOIN', 'ini'))![1]!;

/** On the site's own address. */
const S3_ADDRESS = '10.0.0.9:9000';

const IS_READY = 'curl --fail 127.0.0.1:8001/readyz';

const COPIED_FILES = 'notes.Containerfile compose.yaml .env cluster.key backup.key tls.pem';

export interface Deployment {
  /** The data directory, instead of /data. */
  readonly data?: string;
  /** Further lines of notes.Containerfile. */
  readonly instructions?: string;
  /** Settings that Compose merges into the service. */
  readonly service?: object;
  /** The names of the recipe's settings that are removed from the service. */
  readonly omitted?: readonly string[];
  /** Runs on the first host once the original container is removed. */
  readonly before_start?: string;
}

export class Hosts {
  #has_gateway = false;
  #deployments = 0;

  private constructor(
    private readonly site: Site,
    readonly systems: readonly System[],
  ) {}

  /** The S3 server ends with the site. */
  static async boot(site: Site): Promise<Hosts> {
    const hosts = new Hosts(site, await bootWithPaxosd(site, [1, 2, 3]));
    const home = `${site.directory}/minio`;
    mkdirSync(`${home}/data/acme`, { recursive: true });
    const env = {
      HOME: home,
      MINIO_ROOT_USER: S3_ENV.PAXOSD_S3_ACCESS_KEY_ID,
      MINIO_ROOT_PASSWORD: S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
      MINIO_CALLHOME_ENABLE: 'off',
    };
    const command = [...site.within, MINIO!, 'server', '--address', S3_ADDRESS, `${home}/data`];
    const minio = new Program('minio', command, { env, cwd: home });
    await hosts.first.until(`curl --fail ${S3_ADDRESS}/minio/health/cluster`);
    expect(minio.running, minio.stderr).to.equal(true);
    await createCertificate(site.files);
    return hosts;
  }

  /** The host of the original container. */
  get first(): System {
    return this.systems[0]!;
  }

  get certificate(): string {
    return `${this.site.files}/fullchain.pem`;
  }

  /** Each deployment has its own backup. */
  get backup_url(): string {
    return `s3://acme/notes-${this.#deployments}?endpoint=http://${S3_ADDRESS}`;
  }

  inspectBackup(flag: '--list' | '--check'): string {
    return substitute(containerGuide('backup --check'), [
      '--check s3://acme/notes',
      `${flag} '${this.backup_url}'`,
    ]);
  }

  async onAll(script: string): Promise<string[]> {
    return Promise.all(this.systems.map((system) => system.run(script)));
  }

  /** Without this, deployments omit the gateway. */
  async buildGateway(): Promise<void> {
    await prepare('gateway');
    const base = /^FROM (\S+)/.exec(readText('docs/deploy/gateway.Containerfile'))![1]!;
    await this.onAll(`tar --create --directory /mnt/cache/gateway . | docker import - ${base}
      ${containerGuide('paxosd-gateway')}`);
    this.#has_gateway = true;
  }

  /** Replaces the container "notes" on the first host with a cluster. All hosts must have its image. */
  async deploy({
    data = '/data',
    instructions = '',
    service = {},
    omitted = [],
    before_start = '',
  }: Deployment): Promise<void> {
    this.#deployments++;
    const inspect = codeBlocks(readText('docs/guides/containers.md'), 'console').find((text) =>
      text.includes('inspect'),
    );
    const output = await this.first.run(/^\$ (.*)/.exec(inspect!)![1]!);
    const [, path = '', args = '', user = ''] = /^(".*?") (\[.*\]) (.*)/.exec(output)!;
    const command = [JSON.parse(path) as string, ...(JSON.parse(args) as string[])];
    await this.first.write('notes.Containerfile', wrappingContainerfile(command) + instructions);
    await this.#writeFiles(data, service, this.#has_gateway ? omitted : [...omitted, 'include']);

    await this.onAll(containerGuide('docker volume create'));
    if (user !== '') {
      await this.onAll(
        substitute(containerGuide('chown 1000'), ['/data', data], [/1000/g, await this.#uid()]),
      );
    }
    await this.first.run(`${containerGuide('docker stop notes')}\n${before_start}`);
    await this.onAll(UP);
    await this.healthy();
  }

  async #uid(): Promise<string> {
    return (
      await this.first.run('docker run --rm --entrypoint /paxosd/busybox notes-replicated id -u')
    ).trim();
  }

  async #writeFiles(data: string, service: object, omitted: readonly string[]): Promise<void> {
    const compose = substitute(containerGuide('PAXOSD_KEEP', 'yaml'), [/\/data/g, data]);
    const removals = omitted.map((name) => [new RegExp(`^ *${name}:.*`, 'm'), ''] as const);
    await this.first.write('compose.yaml', substitute(compose, ...removals));
    const env = substitute(
      containerGuide('PAXOSD_JOIN', 'ini'),
      ['eth0', 'host0'],
      ['s3://acme/notes', this.backup_url],
      ['your-key-id', S3_ENV.PAXOSD_S3_ACCESS_KEY_ID],
      ['your-secret', S3_ENV.PAXOSD_S3_SECRET_ACCESS_KEY],
    );
    await this.first.write('.env', env);
    await this.first.run(`rm -f *.key && cp /mnt/files/*.pem .\n${containerGuide('key new')}`);
    const archive = await this.first.run(`tar --create ${COPIED_FILES} | base64`);
    for (const system of this.systems) {
      await system.run(`base64 --decode <<< '${archive}' | tar --extract
        sed -i '1s/${this.first.address}/${system.address}/' .env`);
      await system.write('compose.override.yaml', stringify({ services: { notes: service } }));
    }
  }

  async healthy(): Promise<void> {
    for (const system of this.systems) {
      await system.until(`${IS_READY} && docker ps --filter name=notes-notes`, '(healthy)');
    }
    // The number of tolerated failures also depends on the speed of the disks, which these systems share.
    await this.first.until(containerGuide('members --wait'), '3 of 3 voters are reachable:');
    if (this.#has_gateway) {
      await this.first.until(
        `curl --fail --max-time 5 --cacert fullchain.pem https://${GATEWAY_ADDRESS}/ || [ $? = 22 ]`,
      );
    }
  }

  async primary(): Promise<System> {
    const find = async (): Promise<System | undefined> => {
      for (const system of this.systems.filter(({ is_running }) => is_running)) {
        if ((await system.attempt('curl --fail 127.0.0.1:8001/primary')).code === 0) return system;
      }
      return undefined;
    };
    return eventually('a primary', find, WAIT);
  }

  async switchTo(system: System): Promise<void> {
    await system.until(IS_READY);
    // On a busy host, a member can be ineligible for a moment.
    await system.until(`${PAXOSD} move-program ${system.address}:7001`);
    await system.until('curl --fail 127.0.0.1:8001/primary');
  }

  async switchOver(): Promise<void> {
    const primary = await this.primary();
    await this.switchTo(this.systems.find((system) => system !== primary)!);
  }

  /** Stops or kills the primary's container, and starts it again once `more` has seen further writes. */
  async interruptPrimary(command: 'stop' | 'kill', more: () => Promise<void>): Promise<void> {
    const primary = await this.primary();
    await primary.run(`docker compose ${command} notes`);
    expect(Number(await primary.run('docker wait notes-notes-1'))).to.equal(command === 'stop' ? 0 : 137);
    await more();
    await primary.run('docker compose start notes');
    await this.healthy();
  }

  /** Writes further notes, and restores the time before them. `before_restore` runs on each stopped host. */
  async restore(notes: Notes, before_restore = ''): Promise<void> {
    const time = new Date();
    const in_backup = notes.acknowledged.length;
    const isUploaded = async (): Promise<true | undefined> => {
      const stdout = await this.first.run(this.inspectBackup('--list'));
      return new Date(/last write (.*? UTC)/.exec(stdout)?.[1] ?? 0) > time || undefined;
    };
    await notes.writeDuring(async () => {
      await eventually('the upload', isUploaded, WAIT);
    });
    const later = notes.acknowledged.splice(in_backup);

    await this.onAll(`${containerGuide('mv /var/lib/paxosd/node')}\n${before_restore}`);
    const restore = substitute(
      containerGuide('--at 10m-ago'),
      ['s3://acme/notes', `'${this.backup_url}'`],
      ['10m-ago', time.toISOString()],
    );
    await this.first.run(`${restore}\n${UP}`);
    await this.onAll(UP);
    await this.healthy();
    await notes.writeDuring();
    expect((await notes.list()).filter((note) => later.includes(note))).to.deep.equal([]);
  }

  async printLogs(): Promise<void> {
    for (const system of this.systems.filter(({ is_running }) => is_running)) {
      const { stdout, stderr } = await system.attempt(
        'docker compose logs --tail 30; docker logs --tail 30 notes',
      );
      process.stderr.write(`\nThe containers on ${system.address}:\n${stdout}${stderr}`);
    }
  }

  /** Removes the containers and their data. */
  async clear(): Promise<void> {
    await this.onAll(`docker ps --all --quiet | xargs --no-run-if-empty docker rm --force
      docker volume prune --force`);
  }
}

/** The settings of a service in a block of the guide. */
export function guideSettings(text: string): object {
  return parse(containerGuide(text, 'yaml')) as object;
}

/** Creates a self-signed certificate for the gateway, with the file names of Certbot. */
export async function createCertificate(directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  await succeed(
    ['openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-noenc', '-subj', '/CN=notes']
      .concat('-addext', `subjectAltName=IP:${GATEWAY_ADDRESS}`)
      .concat('-out', `${directory}/fullchain.pem`, '-keyout', `${directory}/privkey.pem`),
  );
}
