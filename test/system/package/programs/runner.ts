/**
 * Takes a real program through the container recipe with the default timeouts: twice around the cluster, through a kill
 * under load, and through a restore onto empty volumes. Clients write to all three proxies, without the gateway.
 * The containers have a writable root.
 */
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect } from 'chai';
import { lacks, type SkipReason } from '../../../support/skipping.js';
import { Hosts, LACKS_MINIO } from '../systems/hosts.js';
import { archiveOver, writeFiles } from '../systems/images.js';
import { Notes, type Client } from '../systems/notes.js';
import {
  CACHE,
  describeSystems,
  prepare,
  prepareWith,
  succeed,
  useSite,
  type Site,
  type System,
} from '../systems/systems.js';
import type { RealProgram } from './program.js';

const CLIENT = fileURLToPath(import.meta.resolve('./client.js'));
const PROXY_PORT = 8090;

function clientOf(name: string, session: string, urls: readonly string[]): Client {
  return {
    write: (prefix) => [process.execPath, CLIENT, name, 'write', session, prefix, ...urls],
    list: [process.execPath, CLIENT, name, 'list', session, '', ...urls],
  };
}

/** Builds the program's image under the name "notes". */
async function buildImage(system: System, part: string, { base, files }: RealProgram): Promise<void> {
  await writeFiles(system, files);
  await system.run(`${archiveOver(base, `/mnt/cache/${part}`)} | docker import - installed
    grep --recursive --files-with-matches '^#!' image | xargs --no-run-if-empty chmod +x
    docker build --tag notes --file image/Containerfile image`);
}

async function startOriginal(system: System, program: RealProgram): Promise<void> {
  const { data, port, health_url, environment = {}, before_start = '', after_start = '' } = program;
  const variables = Object.entries(environment).map(([name, value]) => `--env '${name}=${value}'`);
  await system.run(`${before_start}
    docker run --detach --name notes --network host --volume notes:${data} ${variables.join(' ')} notes`);
  const serves = `curl --fail --output /dev/null 127.0.0.1:${port}${health_url}`;
  await system.until(serves);
  await system.run(after_start);
  await system.until(serves);
}

function serviceOf({ port, health_url, environment, service }: RealProgram): object {
  // The programs listen on all addresses, as in their published images.
  const settings = {
    PAXOSD_FRONT: `0.0.0.0:${PROXY_PORT}=${port}`,
    PAXOSD_HEALTH_URL: health_url,
    PAXOSD_PROGRAM_PORT_BLOCKED: 'true',
  };
  return { ...service, environment: { ...settings, ...environment, ...service?.environment } };
}

function declareSteps(
  name: string,
  program: RealProgram,
  site: () => Site,
  boot: () => Promise<Hosts>,
): void {
  let hosts: Hosts;
  let notes: Notes;
  let session: string;
  let lost = 0;

  before(async () => {
    await prepare('minimal', program.base ?? 'minimal');
    await prepareWith(`program-${name}`, program.install);
    hosts = await boot();
    await Promise.all(hosts.systems.map((system) => buildImage(system, `program-${name}`, program)));
  });

  afterEach(async function () {
    if (this.currentTest?.state === 'failed') await hosts.printLogs();
  });

  after(async () => {
    await (await boot()).clear();
    await (await boot()).onAll('docker image rm --force notes-replicated notes installed');
  });

  it('runs without paxosd', async () => {
    await startOriginal(hosts.first, program);
    const url = `http://${hosts.first.address}:${program.port}`;
    session = await succeed([...site().within, process.execPath, CLIENT, name, 'begin', 'null', '', url]);
    notes = new Notes(site(), clientOf(name, session, [url]));
    await notes.writeDuring();
  });

  it('retains its data in a cluster', async () => {
    await hosts.deploy({ data: program.data, service: serviceOf(program), omitted: ['read_only', 'tmpfs'] });
    notes.client = clientOf(
      name,
      session,
      hosts.systems.map(({ address }) => `http://${address}:${PROXY_PORT}`),
    );
    await notes.verify();
  });

  it('loses no write in two rounds of switchovers', () =>
    notes.writeDuring(async (more) => {
      const start = hosts.systems.indexOf(await hosts.primary());
      for (let step = 1; step <= 2 * hosts.systems.length; step++) {
        await hosts.switchTo(hosts.systems[(start + step) % hosts.systems.length]!);
        await more();
      }
    }));

  it(`loses ${program.saves_late === true ? 'only unsaved writes' : 'no write'} when the primary is killed`, async () => {
    // A program that saves late does so when it stops.
    const saved = notes.acknowledged.slice();
    if (program.saves_late === true) await hosts.switchOver();
    await notes.writeUnverified((more) => hosts.interruptPrimary('kill', more));
    if (program.saves_late === true) {
      lost = await notes.forgetLost();
      expect(notes.acknowledged).to.include.members(saved);
      await hosts.switchOver();
    }
    await notes.verify();
  });

  it('loses no write in a restore onto empty volumes', async () => {
    const empty = 'find /var/lib/docker/volumes/notes/_data -mindepth 1 -delete';
    await hosts.restore(notes, empty);
    process.stdout.write(`${name}: ${notes.acknowledged.length + lost} acknowledged writes, ${lost} lost\n`);
  });
}

function lacksSource(name: string, { repository }: RealProgram): SkipReason {
  const has_source =
    repository === undefined ||
    existsSync(`${CACHE}/program-${name}`) ||
    existsSync(`${process.env['PROGRAM_SOURCES']}/${repository}`);
  return lacks(`$PROGRAM_SOURCES/${repository}`, has_source);
}

/** The keys are the names of the programs' modules. The programs run on the same hosts, one after another. */
export function describePrograms(programs: ReadonlyMap<string, RealProgram>): void {
  const declare = (): void => {
    const site = useSite();
    let hosts: Promise<Hosts> | undefined;
    const boot = (): Promise<Hosts> => (hosts ??= Hosts.boot(site()));
    for (const [name, program] of programs) {
      describeSystems(
        `the image of ${name}`,
        () => declareSteps(name, program, site, boot),
        lacksSource(name, program),
      );
    }
  };
  describeSystems('a real program on three Docker hosts', declare, LACKS_MINIO);
}
