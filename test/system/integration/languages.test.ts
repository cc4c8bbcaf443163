import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeKvRequest, type KvRequest } from '../../../clients/typescript/index.js';
import { LANGUAGES, useLanguages, type Language } from '../../project/clients/languages.js';
import { Driver } from '../../project/clients/programs.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually, PROJECT } from '../../support/process.js';
import { itSlow } from '../../support/depth.js';

const TIMEOUT_MS = 120_000;

const REQUEST_TIMEOUT_MS = 30_000;

/** Acknowledged requests per language between two faults. */
const PORTION = 5;

/** The pause between requests. Without it, fast clients would starve the slow ones of CPU. */
const PACE_MS = 200;

type Start = (node: TestNode) => Promise<void>;

/** The key-value application of a language, as an `--app` command. */
function kvappOf(language: Language): string {
  const words = language
    .command('kvapp')
    .map((word) => (/^(clients|dist)\//.test(word) ? PROJECT + word : word));
  return words.map((word) => `'${word}'`).join(' ');
}

const absent = LANGUAGES.filter(({ missing }) => missing !== undefined).map(({ missing }) => missing);
const note = absent.length === 0 ? '' : ` (without some: ${absent.join(', ')})`;

/** Sequential puts from the client of one language. */
class Load {
  readonly name: string;
  readonly acknowledged = new Map<string, number>();
  readonly #driver: Driver;
  #going = true;
  readonly #end: Promise<void>;

  constructor(language: Language, { servers }: Cluster, credentials?: string) {
    this.name = `${language.name}${credentials === undefined ? '' : ' with a key'}`;
    this.#driver = new Driver(language, { PAXOSD_CLIENT: credentials ?? '' });
    this.#driver.send({ do: 'open', client: 'c', servers });
    this.#end = this.#run();
    this.#end.catch(() => undefined);
  }

  async #run(): Promise<void> {
    for (let i = 0; this.#going; i++) {
      const value = JSON.stringify({ op: 'put', key: this.name, value: `${i}` });
      this.#driver.send({ do: 'request', client: 'c', call: `${i}`, value, timeout_ms: REQUEST_TIMEOUT_MS });
      const { answer, entry, ...rest } = await this.#driver.result(`${i}`, 2 * REQUEST_TIMEOUT_MS);
      expect(answer, `${value}: ${JSON.stringify(rest)}`).to.equal(`{"ok":true,"value":"${i}"}`);
      this.acknowledged.set(value, Number(entry));
      await pause(PACE_MS);
    }
  }

  /** Waits for `PORTION` further responses. */
  async more(): Promise<void> {
    const enough = this.acknowledged.size + PORTION;
    const reached = eventually(
      `${enough} responses to ${this.name}`,
      () => (this.acknowledged.size >= enough ? true : undefined),
      { timeout_ms: REQUEST_TIMEOUT_MS },
    );
    await Promise.race([reached, this.#end]);
  }

  async end(): Promise<void> {
    this.#going = false;
    await this.#end;
    expect(await this.#driver.end(), this.name).to.equal(0);
  }
}

describe(`integration: every language${note}`, function () {
  this.timeout(TIMEOUT_MS);
  const cluster = useClusters();
  const installed = useLanguages();
  const { PAXOSD_CLIENT } = process.env;
  afterEach(() => {
    if (PAXOSD_CLIENT === undefined) delete process.env['PAXOSD_CLIENT'];
    else process.env['PAXOSD_CLIENT'] = PAXOSD_CLIENT;
  });

  /** Starts a cluster with a key that also accepts plaintext, and creates client credentials. */
  async function openCluster(): Promise<{ all: Cluster; credentials: string; start: Start }> {
    const all = await cluster({ nodes: 3, starting: [] });
    const [key, credentials] = [join(all.directory, 'cluster.key'), join(all.directory, 'tests.client')];
    await all.command('key', 'new', key);
    const { stdout } = await all.command('key', 'client', 'tests', '--role', 'operate', '--key', key);
    await writeFile(credentials, stdout, { mode: 0o600 });
    process.env['PAXOSD_CLIENT'] = credentials;
    const flags = ['--key', key, '--plain', 'all', '--anonymous', 'write', '--app-on', 'all'];
    const start: Start = (node) => {
      // Each node runs the application in another language, and all must return identical responses.
      // Without a common version name, two of them would be standbys that cannot take over.
      const language = installed.at(-1 - (all.nodes.indexOf(node) % installed.length))!;
      return node.start(...flags, '--app', kvappOf(language), '--app-version', 'kvapp');
    };
    await Promise.all(all.nodes.map(start));
    return { all, credentials, start };
  }

  itSlow(
    'executes each request once across leader kills, with and without a key, and the applications agree',
    async () => {
      const { all, credentials, start } = await openCluster();
      const loads = installed.flatMap((language) => [
        new Load(language, all),
        new Load(language, all, credentials),
      ]);
      const more = (): Promise<unknown> => Promise.all(loads.map((load) => load.more()));
      await more();
      for (let killed = 0; killed < 2; killed++) {
        const leader = await all.leader();
        await leader.kill();
        await more();
        await start(leader);
      }
      await Promise.all(loads.map((load) => load.end()));
      const count = await all.settled(all.nodes);
      const log = await all.log(all.nodes[0]!, count);
      for (const { name, acknowledged } of loads) {
        for (const [value, entry] of acknowledged) {
          const places = log.filter((one) => one.value === value);
          expect(places[0]?.entry, `${name}: ${value}`).to.equal(entry);
          // The next leader may log it again, but with the same number, so it is executed once.
          expect(new Set(places.map(({ id, no }) => `${id}.${no}`)).size, `${name}: ${value}`).to.equal(1);
        }
      }
      expect(all.output).to.not.include('app-diverged');
    },
  );

  itSlow('can continue from the state of another language in a rolling application upgrade', async () => {
    const [first, ...others] = installed;
    const versionOf = (language: Language): string[] => [
      ...['--app', kvappOf(language)],
      ...['--app-version', language.name],
    ];
    const all = await cluster({ nodes: 3, flags: ['--app-on', 'all', ...versionOf(first!)] });
    const client = all.client({ timeout_ms: REQUEST_TIMEOUT_MS });
    const execute = async (request: KvRequest): Promise<string> =>
      (await client.request(encodeKvRequest(request))).value;
    const put = (value: string): Promise<string> => execute({ op: 'put', key: 'latest', value });
    const isActive = ({ name }: Language): Promise<unknown> =>
      Promise.all(all.nodes.map((node) => node.until(name, ({ deciding: active }) => active === name)));
    await put(first!.name);
    await isActive(first!);
    for (const [i, language] of others.entries()) {
      const { leader, followers } = await all.roles();
      for (const node of [...followers, leader]) {
        await node.process.end('SIGTERM');
        await node.start(...versionOf(language));
      }
      await isActive(language);
      const latest = await execute({ op: 'get', key: 'latest' });
      expect(latest, `the initial state of ${language.name}`).to.equal(
        `{"ok":true,"value":"${installed[i]!.name}"}`,
      );
      expect(await put(language.name)).to.equal(`{"ok":true,"value":"${language.name}"}`);
    }
  });
});
