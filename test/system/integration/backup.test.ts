import { expect } from 'chai';
import { cp, readdir, readFile, rename, rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import type { RequestError } from '../../../clients/typescript/index.js';
import { segmentPath } from '../../../src/journal/segment.js';
import { itSlow } from '../../support/depth.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import { testToken } from '../../support/keyed.js';
import { eventually } from '../../support/process.js';

/** Runs `paxosd`, expects success, and returns its output. */
async function runCommand(all: Cluster, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await all.command(...words);
  expect({ code, stderr }, words.join(' ')).to.eql({ code: 0, stderr: '' });
  return stdout;
}

/** Waits until `node` leads, and returns the request values in its log. */
async function values(all: Cluster, node: TestNode): Promise<string[]> {
  await node.until('a leader', ({ role }) => role === 'leader');
  return requests(all, node);
}

/** Returns the request values in the log of a node in any role. */
async function requests(all: Cluster, node: TestNode): Promise<string[]> {
  const { entries } = await node.until('its status', () => true);
  const log = await all.log(node, entries.chosen);
  return log.filter(({ id }) => id > 0).map(({ value }) => value);
}

/** Creates and starts a new node with `paxosd restore` or `recover`. */
async function rebuilt(all: Cluster, ...words: readonly string[]): Promise<TestNode> {
  return rebuiltAt(all, await all.another(), ...words);
}

/** Like `rebuilt`, at the address of a stopped node whose directory has been moved. */
async function rebuiltAt(all: Cluster, node: TestNode, ...words: readonly string[]): Promise<TestNode> {
  await runCommand(all, ...words, '--listen', node.name, '--data-dir', node.directory);
  await node.start();
  return node;
}

/**
 * Waits until `node` reports that the peer `other` belongs to `cluster`. With a cluster key, authentication may fail
 * first, with a less specific reason.
 */
async function refuses(node: TestNode, other: TestNode, cluster: string): Promise<void> {
  const text = `${other.name} belongs to ${cluster}.`;
  const isIt = (refused: string | null): boolean =>
    refused?.startsWith(text) === true ||
    (testToken() !== undefined && refused?.endsWith('or belongs to another cluster') === true);
  await node.until(`"${text}"`, ({ peers }) =>
    peers.some(({ address, refused }) => address === other.name && isIt(refused)),
  );
}

describe('integration: backups', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('taken under load contain all earlier writes and sessions, and restore to a cluster that can grow', async () => {
    const all = await cluster({ nodes: 3, flags: ['--echo'] });
    const { follower } = await all.roles();
    const client = all.client();
    const first = await client.request('before 0');
    const answered = [first.value];
    for (let i = 1; i < 50; i++) answered.push((await client.request(`before ${i}`)).value);
    const over = new AbortController();
    // A session remembers only its last 256 requests, so the load must not share that of `first`.
    const writer = all.client();
    const load = (async () => {
      for (let i = 0; !over.signal.aborted; i++) await writer.request(`during ${i}`);
    })();
    const copy = join(all.directory, 'copy');
    expect(await runCommand(all, 'backup', copy, '--ask', follower.name)).to.match(
      / contains all entries below [\d,]+, from /,
    );
    over.abort();
    await load;
    expect(await runCommand(all, 'backup', '--check', copy)).to.match(
      /^The backup is restorable, with all entries below [\d,]+, of a cluster of 3\n$/,
    );
    expect(await readdir(all.directory)).to.not.include('copy.part');

    const node = await rebuilt(all, 'restore', copy);
    expect((await values(all, node)).slice(0, answered.length)).to.eql(answered);
    // A retry of a request from the old cluster gets the original response and is not executed again.
    const raw = await all.connect(node);
    expect((await raw.hello(first.id)).request?.id).to.equal(first.id);
    raw.send({ type: 7, request: { no: first.no }, value: first.value });
    const { entry = 0, value } = await raw.next('the original response');
    expect({ entry, value }).to.eql({ entry: first.entry, value: first.value });

    const next = await all.another();
    await runCommand(all, 'add', next.name, '--ask', node.name);
    await runCommand(all, 'init', '--listen', next.name, '--join', node.name, '--data-dir', next.directory);
    await next.start();
    expect(await runCommand(all, 'members', '--wait', node.name)).to.include('2 of 2 voters are reachable');

    // With only one old member left, the completeness of a backup cannot be confirmed.
    for (const other of all.nodes) if (other !== follower) await other.kill();
    const late = join(all.directory, 'late');
    const words = ['backup', late, '--ask', follower.name, '--timeout-ms', '2000'];
    const refused = await all.command(...words);
    expect(refused).to.deep.include({ code: 1, stdout: '' });
    expect(refused.stderr).to.match(/^paxosd: cannot confirm that the backup would be complete: /);
    const [accepted = ''] = /--accept-loss \d+$/.exec(refused.stderr.trim()) ?? [];
    expect(await runCommand(all, ...words, ...accepted.split(' '))).to.include(
      ' contains all entries below ',
    );
    expect(await runCommand(all, 'backup', '--check', late)).to.match(
      /^The backup is restorable, .*: later entries may be missing\n$/,
    );
  });

  describe('of a single node', () => {
    const single = useSharedCluster(() => ({ nodes: 1, flags: ['--echo'] }));
    before(async () => {
      await single().client().request('before');
      await runCommand(single(), 'backup', join(single().directory, 'copy'), '--ask', single().servers);
    });

    itSlow('restore to a distinct cluster each time, and two such clusters reject each other', async () => {
      const all = single();
      const copy = join(all.directory, 'copy');
      const pair = [await rebuilt(all, 'restore', copy), await rebuilt(all, 'restore', copy)] as const;
      const [one, two] = pair;
      await runCommand(all, 'add', two.name, '--learner', '--ask', one.name);
      await runCommand(all, 'add', one.name, '--learner', '--ask', two.name);
      const theOther = 'another cluster that was rebuilt from the same one';
      await Promise.all([refuses(one, two, theOther), refuses(two, one, theOther)]);
      const sessions = new Set<number | undefined>();
      for (const node of pair) {
        const client = all.client({ servers: node.name });
        await client.request(`at ${node.name}`);
        sessions.add(client.session?.id);
        expect(await values(all, node)).to.eql(['before', `at ${node.name}`]);
      }
      expect(sessions.size, 'distinct session ids').to.equal(2);
      // A request for the log that names the old cluster's members is rejected too.
      const raw = await all.connect(one);
      raw.send({ type: 13, request: { noset: true }, members: all.nodes[0]?.name });
      expect((await raw.next('a refusal')).error).to.match(
        /^not-allowed: this node belongs to another cluster/,
      );

      // A client configured with nodes of both clusters stays with the first one that it has used.
      const client = all.client({ servers: `${one.name},${two.name}`, beside_ms: TEST_TIMEOUT_MS });
      await client.request('written at the first');
      await one.kill();
      const why = `${two.name}: this node belongs to another cluster`;
      let message = '';
      // Increase the timeout until the client has tried the other node, which takes longer on a busy machine.
      for (
        let timeout_ms = 1000;
        timeout_ms < TEST_TIMEOUT_MS / 2 && !message.includes(why);
        timeout_ms *= 4
      ) {
        const error = await client.request('next', { timeout_ms }).then(
          () => expect.fail('the client switched clusters'),
          (reason: unknown) => reason as RequestError,
        );
        expect(error).to.include({ certainty: 'definite' });
        message = error.message;
      }
      expect(message).to.include(why);
    });

    it('cannot be started as a data directory or overwritten, and --check detects truncation', async () => {
      const all = single();
      const copy = join(all.directory, 'copy');
      const refused = await all.command('start', '--data-dir', copy);
      expect(refused.code).to.equal(2);
      expect(refused.stderr).to.include('is a backup, not a data directory');
      const again = await all.command('backup', copy, '--ask', all.nodes[0]!.name);
      expect(again).to.deep.include({ code: 1, stdout: '' });
      expect(again.stderr).to.include('is not empty');
      const [segment = ''] = await readdir(join(copy, 'journal'));
      await truncate(join(copy, 'journal', segment), 64);
      expect((await all.command('backup', '--check', copy)).code).to.equal(1);
    });
  });

  itSlow(
    'restore to clusters that reject each other’s members even with identical ids and addresses',
    async () => {
      const all = await cluster({ nodes: 1, flags: ['--echo'] });
      await all.client().request('before');
      const copy = join(all.directory, 'copy');
      await runCommand(all, 'backup', copy, '--ask', all.servers);
      const [node, next] = [await all.another(), await all.another()];
      const joined = async (): Promise<void> => {
        await rebuiltAt(all, node, 'restore', copy);
        await runCommand(all, 'add', next.name, '--learner', '--ask', node.name);
        await runCommand(
          all,
          'init',
          '--listen',
          next.name,
          '--join',
          node.name,
          '--data-dir',
          next.directory,
        );
      };
      await joined();
      await next.start();
      await all.settled([node, next]);
      // A clean stop flushes all learned entries.
      await next.process.end('SIGTERM');
      await node.kill();
      await rename(node.directory, `${node.directory}-first`);
      await rename(next.directory, `${next.directory}-first`);

      await joined();
      await all.client({ servers: node.name }).request('after');
      // Start the second cluster's learner with the disk of the first cluster's learner.
      await rm(next.directory, { recursive: true });
      await rename(`${next.directory}-first`, next.directory);
      await next.start();
      const theOther = 'another cluster that was rebuilt from the same one';
      await Promise.all([refuses(node, next, theOther), refuses(next, node, theOther)]);
      expect(await values(all, node)).to.eql(['before', 'after']);
      expect(await requests(all, next)).to.eql(['before']);
    },
  );

  itSlow('of a compacted log include the snapshot', async () => {
    const flags = ['--snapshot-log-bytes', '100000', '--app-on', 'all'];
    const all = await cluster({ nodes: 3, app: 'kvapp', flags, segment_bytes: 128 * 1024 });
    const { follower } = await all.roles();
    const client = all.client();
    const put = (key: string, value: string) => client.request(JSON.stringify({ op: 'put', key, value }));
    await put('first', 'kept');
    await eventually('log compaction', async () => {
      await Promise.all(Array.from({ length: 50 }, (_, i) => put(`k${i}`, 'x'.repeat(1000))));
      const { log_from = 0 } = (await follower.status())?.snapshots ?? {};
      return log_from > 0 || undefined;
    });
    const copy = join(all.directory, 'copy');
    await runCommand(all, 'backup', copy, '--ask', follower.name);
    const node = await rebuilt(all, 'restore', copy);
    const read = all.client({ servers: node.name });
    expect((await read.request('{"op":"get","key":"first"}')).value).to.include('kept');
  });
});

describe('integration: recovery without a majority', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('requires --accept-loss with a minority of the directories, and loses nothing with a majority', async () => {
    const all = await cluster({ nodes: 3, app: TEST_APP });
    const { leader, followers } = await all.roles();
    const client = all.client();
    const answered: string[] = [];
    for (let i = 0; i < 20; i++) {
      await client.request(`v${i}`);
      answered.push(`v${i}`);
    }
    await Promise.all(all.nodes.map((node) => node.kill()));
    const [one, two] = followers as [TestNode, TestNode];

    const target = join(all.directory, 'new');
    const words = ['recover', one.directory, '--listen', '127.0.0.1:7001', '--data-dir', target];
    const refused = await all.command(...words);
    expect(refused).to.deep.include({ code: 1, stdout: '' });
    expect(refused.stderr).to.match(
      /^paxosd: the voters are 1, 2 and 3, and only \d was given: acknowledged requests may be lost\./,
    );
    const [, known = ''] = /--accept-loss (\d+)$/m.exec(refused.stderr) ?? [];
    expect((await all.command(...words, '--accept-loss', String(Number(known) + 1))).code).to.equal(1);
    expect(await readdir(all.directory)).to.not.include('new');
    await runCommand(all, ...words, '--accept-loss', known);
    await rm(target, { recursive: true });

    const node = await rebuilt(all, 'recover', one.directory, two.directory);
    expect(await values(all, node)).to.eql(answered);
    // The remaining old members form their own cluster, without affecting the new one.
    await leader.start();
    await one.start();
    await all.leader([leader, one]);
    expect((await node.status())?.role).to.equal('leader');
  });

  it('refuses a copy that lacks its last segments', async () => {
    const all = await cluster({ nodes: 1, segment_bytes: 16 * 1024 });
    const { directory } = all.nodes[0]!;
    const client = all.client();
    for (let i = 0; i < 20; i++) await client.request('x'.repeat(1_000));
    await all.nodes[0]!.kill();
    for (const name of await readdir(join(directory, 'journal'))) {
      if (Number.parseInt(name) > 1) await rm(join(directory, 'journal', name));
    }
    const target = ['--listen', '127.0.0.1:7001', '--data-dir', join(all.directory, 'new')];
    expect((await all.command('recover', directory, ...target)).stderr).to.include('incomplete copy');
  });

  it('refuses a copy that ends exactly between two writes', async () => {
    const all = await cluster({ nodes: 1 });
    const { directory } = all.nodes[0]!;
    const segment = segmentPath(directory, 1);
    const client = all.client();
    await client.request('earlier');
    const length = (await readFile(segment)).findLastIndex((byte) => byte !== 0) + 1;
    await client.request('acknowledged');
    await all.nodes[0]!.kill();
    await truncate(segment, length);
    const target = ['--listen', all.nodes[0]!.name, '--data-dir', join(all.directory, 'new')];
    expect((await all.command('recover', directory, ...target)).stderr).to.include('incomplete copy');
  });

  it('refuses an incomplete copy, and a directory into which a later one was moved', async () => {
    const all = await cluster({ nodes: 1 });
    const { directory } = all.nodes[0]!;
    await all.client().request('acknowledged');
    await all.nodes[0]!.kill();
    const copy = join(all.directory, 'copy');
    await cp(directory, copy, { recursive: true });
    const words = ['recover', copy, '--listen', '127.0.0.1:7001', '--data-dir', join(all.directory, 'new')];

    const segment = segmentPath(copy, 1);
    await truncate(segment, (await readFile(segment)).indexOf('acknowledged'));
    expect((await all.command(...words)).stderr)
      .to.include('incomplete copy')
      .and.include('--accept-loss');

    await rename(directory, join(copy, 'current'));
    expect((await all.command(...words)).stderr).to.include('contains another data directory');
    expect(await readdir(all.directory)).to.not.include('new');
  });

  itSlow('creates a cluster that rejects returning old members and is rejected by them', async () => {
    const all = await cluster({ nodes: 3 });
    const { leader, followers } = await all.roles();
    await all.client().request('before');
    await Promise.all(all.nodes.map((node) => node.kill()));
    const [one, two] = followers as [TestNode, TestNode];
    await rename(leader.directory, `${leader.directory}-old`);
    const node = await rebuiltAt(all, leader, 'recover', one.directory, two.directory);
    await runCommand(all, 'add', one.name, '--learner', '--ask', node.name);
    await Promise.all([one.start(), two.start()]);
    await refuses(node, one, 'the cluster from which this one was rebuilt');
    for (const old of [one, two]) await refuses(old, node, 'a cluster that was rebuilt from this one');
    // With a key, the clusters cannot read each other's greetings.
    if (testToken() === undefined) {
      await eventually(
        'the problem foreign-cluster',
        async () =>
          JSON.stringify((await node.get('/cluster')).body).includes('"foreign-cluster"') || undefined,
      );
    }
    await all.client({ servers: node.name }).request('new');
    const old = await all.leader([one, two]);
    await all.client({ servers: old.name }).request('old');
    expect(await values(all, node)).to.eql(['before', 'new']);
    expect(await values(all, old)).to.eql(['before', 'old']);
  });
});
