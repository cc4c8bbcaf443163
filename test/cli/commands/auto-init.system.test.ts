import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { expect } from 'chai';
import { pollNode, servePolls } from '../../../src/cli/commands/auto-init-poll.js';
import { checkAutoInit, problemInStores } from '../../../src/cli/commands/auto-init.js';
import { runningNodes } from '../../../src/cli/commands/join.js';
import type { EmptyNode } from '../../../src/cluster/members/founding.js';
import { markerKey } from '../../../src/cluster/tiebreaker/claim.js';
import { initialise, parseAddress, readIdentity, type Address } from '../../../src/index.js';
import { ensureVolumeId } from '../../../src/journal/volume-id.js';
import { newKeyLine } from '../../../src/keys/cluster-key.js';
import { ownCredentials } from '../../../src/keys/credentials.js';
import { makeKeyFile } from '../../../src/keys/key-file.js';
import { parseKeyring } from '../../../src/keys/keyring.js';
import { freePorts } from '../../support/cluster-ports.js';
import { itSlow } from '../../support/depth.js';
import { PROJECT, runToEnd, type Program } from '../../support/process.js';
import { run, useSandbox } from '../support.js';

const at = (text: string): Address => parseAddress(text, 'test');

describe('the poll of --auto-init', () => {
  const keyring = parseKeyring(newKeyLine(), 'test');
  let node: EmptyNode;
  let address: Address;
  let stop: () => Promise<void>;

  beforeEach(async () => {
    const self = `127.0.0.1:${(await freePorts(1))[0]}`;
    address = at(self);
    node = { state: 'empty', self, members: [self], volume: 'a'.repeat(32), proposal: [] };
  });
  afterEach(() => stop());

  it('succeeds only with the same cluster key', async () => {
    stop = await servePolls(address, keyring, () => node);
    expect(await pollNode(address, ownCredentials(keyring))).to.eql(node);
    for (const other of [undefined, ownCredentials(parseKeyring(newKeyLine(), 'test'))]) {
      expect(await pollNode(address, other))
        .to.have.property('reason')
        .that.includes('same --key');
    }
  });

  it('does not make a waiting node look like a member', async () => {
    stop = await servePolls(address, undefined, () => node);
    expect(await pollNode(address, undefined)).to.eql(node);
    expect(await runningNodes([address])).to.eql([]);
  });

  it('does not take an invalid response for an empty node', async () => {
    stop = await servePolls(address, undefined, () => ({ ...node, volume: '' }));
    expect(await pollNode(address, undefined)).to.include({ state: 'unknown' });
  });
});

describe('paxosd start --auto-init', function () {
  this.timeout(180_000);
  const { path, launch } = useSandbox();
  let addresses: string[];

  function argumentsOf(i: number, listed = addresses.slice(0, 2)): string[] {
    const own = ['--listen', addresses[i]!, '--data-dir', path(`node-${i}`), '--key', path('cluster.key')];
    return ['start', '--auto-init', '--join', listed.join(), ...own, '--leader-timeout-ms', '1500'];
  }
  const start = (i: number, listed?: string[]): Program => launch(argumentsOf(i, listed));
  const isInitialised = (i: number): boolean => existsSync(path(`node-${i}`, 'identity.json'));
  const waitsWith = (node: Program, text: string): Promise<true> =>
    node.until(text, () => node.stderr.includes(text) || undefined);

  beforeEach(async () => {
    addresses = (await freePorts(3)).toSorted((a, b) => a - b).map((port) => `127.0.0.1:${port}`);
    await makeKeyFile(path('cluster.key'));
  });

  it('creates the cluster once all listed nodes respond, and not again after a lost volume', async () => {
    const first = start(0);
    await waitsWith(first, `${addresses[1]} is unreachable`);
    expect(isInitialised(0)).to.equal(false);
    const second = start(1, [addresses[1]!, addresses[0]!]);
    await Promise.all([first, second].map((node) => node.logged('started')));
    const { founders } = await readIdentity(path('node-0'));
    expect(founders).to.have.length(2);
    expect((await readIdentity(path('node-1'))).founders).to.eql(founders);

    await first.end('SIGKILL');
    // A remaining volume id would admit the node as a founder after the loss of its other files.
    expect(existsSync(path('node-0', 'volume-id'))).to.equal(false);
    await rm(path('node-0'), { recursive: true });
    const empty = start(0);
    await empty.until('a refusal', () => /join-waits|cannot join/.test(empty.stderr) || undefined);
    expect(isInitialised(0)).to.equal(false);
  });

  itSlow('admits a founder that crashed before it was initialized, and then an unlisted node', async () => {
    const unlisted = start(2);
    await waitsWith(unlisted, 'is not in the --join list');
    await mkdir(path('node-1'));
    const founders = ['a'.repeat(32), await ensureVolumeId(path('node-1'))];
    const agents = addresses.slice(0, 2).map(at);
    await initialise(path('node-0'), { self: agents[0]!, agents, founders });
    start(0);
    await start(1).logged('auto-init');
    await unlisted.logged('join');
  });

  itSlow('waits while the lists differ', async () => {
    start(1, addresses);
    await waitsWith(start(0), `${addresses[1]} has another --join list`);
    expect([0, 1].filter(isInitialised)).to.eql([]);
  });

  itSlow('waits on all nodes if one finds an earlier cluster in its store', async () => {
    const marker = path('store', markerKey('ab'));
    await mkdir(dirname(marker), { recursive: true });
    await writeFile(marker, 'ab');
    const nodes = [launch([...argumentsOf(0), '--backup-to', path('store')]), start(1)];
    await waitsWith(nodes[0]!, 'tiebreaker record of an earlier cluster');
    await waitsWith(nodes[1]!, `no confirmation from ${addresses[0]}`);
    expect([0, 1].filter(isInitialised)).to.eql([]);
  });

  itSlow('refuses a list of only itself, a listed learner and a directory with other files', async () => {
    expect((await run(...argumentsOf(0, [addresses[0]!]))).stderr).to.include('lists only this node');
    expect((await run(...argumentsOf(0), '--learner')).stderr).to.include('all listed nodes vote');
    await mkdir(path('node-0'));
    await writeFile(path('node-0', 'members.json'), '{}');
    expect((await run(...argumentsOf(0))).stderr).to.include('is not empty');
  });

  it('treats a backup and an unreadable store as problems', async () => {
    expect(await problemInStores([path('store')])).to.include('cannot check');
    await mkdir(path('store'));
    expect(await problemInStores([path('store')])).to.equal(undefined);
    const fixture = `${PROJECT}test/backup/fixtures/0.5.0-database.tar.gz`;
    await runToEnd(['tar', '--extract', '--file', fixture, '--directory', path()]);
    expect(await problemInStores([path('store')])).to.include('has the backup of an earlier cluster');
  });

  for (const [join, message] of [
    [[], 'requires --join'],
    [['db-1:1', 'db-1:1'], 'listed twice'],
    [['db-1:1', '127.0.0.1:1'], 'are mixed'],
    [['db-1:1', '0.0.0.0:1'], 'not an address that other nodes can connect to'],
  ] as const) {
    it(`rejects the list [${join.join(', ')}]`, () => {
      expect(() => checkAutoInit({ autoInit: true, dataDir: 'data', join: join.map(at) })).to.throw(message);
    });
  }
});
