import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { openStore } from '../../../src/object-store/open-store.js';
import type { MemberList, PairStatus } from '../../../src/cluster/members/member-list.js';
import { succeed } from '../../backup/continuous/support.js';
import { itSlow } from '../../support/depth.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { describeWithMinio, Minio, S3_ENV } from '../../support/minio.js';
import { testToken } from '../../support/keyed.js';
import { eventually } from '../../support/process.js';

async function untilPair(node: TestNode, state: PairStatus['state'], text = /./): Promise<PairStatus> {
  const status = await node.until(
    `${state}: ${text.source}`,
    ({ pair }) => pair?.state === state && text.test(pair.text),
  );
  return status.pair!;
}

async function members(all: Cluster, node: TestNode): Promise<MemberList> {
  return JSON.parse((await all.command('members', node.name, '--json')).stdout) as MemberList;
}

describe('two machines and a witness', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('fail over without the witness ever leading, and keep a voter that can lead', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const [witness, ...full] = all.nodes as [TestNode, TestNode, TestNode];
    expect((await witness.refusal('--witness', '--app', 'kvapp')).code).to.equal(2);
    await Promise.all([witness.start('--witness'), all.start(full)]);
    const { leader } = await all.roles();
    const survivor = full.find((node) => node !== leader)!;
    // Only the witness and the leader have this entry.
    await survivor.kill();
    const { entry } = await all.client().request('without the survivor');
    await leader.kill();
    await survivor.start();
    expect(await all.leader()).to.equal(survivor);
    await all.client().request('without the leader');
    expect((await all.log(survivor, entry + 1, entry))[0]?.value).to.equal('without the survivor');
    expect(witness.process.log('standing')).to.deep.equal([]);

    expect((await all.command('remove', leader.name, '--ask', survivor.name)).code).to.equal(0);
    expect((await all.command('remove', survivor.name, '--ask', survivor.name)).stderr).to.include(
      'a witness never leads',
    );
  });
});

describeWithMinio('two machines and a bucket', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  let minio: Minio | undefined;
  const store = async (): Promise<Minio> => (minio ??= await Minio.start());
  after(() => minio?.stop());

  const flagsFor = (url: string): string[] => ['--tiebreaker', url, '--readmit-ms', '1'];

  async function protectedPair(
    ...flags: readonly string[]
  ): Promise<{ all: Cluster; a: TestNode; b: TestNode }> {
    const all = await cluster({ nodes: 2, starting: [], env: S3_ENV, default_times: true });
    await Promise.all(all.nodes.map((node) => node.start(...flags)));
    for (const node of all.nodes) await untilPair(node, 'protected');
    const { leader, follower } = await all.roles();
    return { all, a: leader, b: follower };
  }

  it('report each state with its remedy, and recover only with consent from a stale node', async () => {
    const flags = flagsFor((await store()).url('states'));
    const { all, a, b } = await protectedPair(...flags);
    // A delayed heartbeat on a busy machine suspends the protection briefly.
    await eventually('a report of the protection', async () => {
      const { stdout } = await all.command('members', a.name);
      return (
        (stdout.includes('tolerates 1 failure') && stdout.includes('Either member may fail now.')) ||
        undefined
      );
    });
    await b.kill();
    await untilPair(a, 'alone', /has run alone since \d{4}-.* UTC/);
    await all.client().request('alone');
    expect((await all.command('members', a.name)).stdout).to.match(
      / demoted +unreachable[^]*"[^"]*paxosd[^"]* replace \d HOST:PORT/,
    );
    // With a cluster key, /readyz omits the details.
    const readiness = await a.get(testToken() === undefined ? '/readyz' : '/status');
    expect(readiness.body).to.nested.include({ ready: true, 'pair.state': 'alone' });
    expect(JSON.stringify((await a.get('/cluster')).body['troubles'])).to.include('has run alone');

    await a.kill();
    await b.start(...flags);
    await untilPair(b, 'waiting', /it has claimed the tiebreaker/);
    await b.until('the remedy', ({ reason }) => reason?.includes('paxosd restore URL') === true);
    expect((await members(all, b)).may_fail).to.equal(-1);
    await b.kill();
    const recover = (node: TestNode) =>
      all.command(
        'recover',
        node.directory,
        '--listen',
        node.name,
        '--data-dir',
        join(all.directory, `new-${node.port}`),
      );
    expect((await recover(b)).stderr).to.include('acknowledged requests may be lost');
    expect((await recover(a)).code).to.equal(0);
  });

  it('leave the service to a restored cluster that has taken over their backup', async () => {
    const url = (await store()).url('restored');
    const flags = ['--backup-to', url, '--backup-unencrypted', '--tiebreaker'];
    const { all, a, b } = await protectedPair(...flags);
    for (const node of all.nodes) {
      await node.until('a timeline', ({ backup }) => typeof backup?.timeline === 'string');
    }
    await Promise.all(all.nodes.map((node) => node.kill()));
    await rename(b.directory, `${b.directory}.old`);
    await succeed('restore', url, '--listen', b.name, '--data-dir', b.directory);
    await b.start(...flags, '--echo');
    const { entry } = await all.client({ servers: [b.name] }).request('after the restore');
    await b.until('the upload', ({ backup }) => (backup?.uploaded ?? 0) > entry);

    await a.start(...flags);
    const { advice, successor } = await untilPair(
      a,
      'waiting',
      /restored cluster .* has taken over the backup/,
    );
    expect(successor?.addresses).to.deep.equal([b.name]);
    expect(advice).to.include('Keep that directory');
    expect(a.process.log('tiebreaker-superseded')).to.have.length(1);
    expect((await a.get('/readyz')).body).to.include({ ready: false });
    expect(JSON.stringify(a.process.log('member-refused'))).to.not.include('Start it from');
    await eventually('a report without a replacement', async () => {
      const troubles = JSON.stringify((await a.get('/cluster')).body['troubles']);
      return (troubles.includes('taken over') && !troubles.includes('paxosd replace')) || undefined;
    });
  });

  itSlow('replace an emptied bucket and move to another one', async () => {
    const [old_url, new_url] = [(await store()).url('old'), (await store()).url('new')];
    const { all, a, b } = await protectedPair(...flagsFor(old_url));
    const old_store = openStore(old_url, S3_ENV);
    for (const { key } of (await old_store.list('')).objects) await old_store.delete(key);
    await b.kill();
    await untilPair(a, 'waiting', /marker is missing/);
    await b.start(...flagsFor(old_url));
    for (const node of all.nodes) await untilPair(node, 'protected');

    await b.process.end('SIGTERM');
    await b.start(...flagsFor(new_url));
    await untilPair(a, 'unprotected', /different buckets/);
    await b.until('readiness', ({ ready }) => ready);
    await a.process.end('SIGTERM');
    await all.client().request('between the restarts');
    await a.start(...flagsFor(new_url));
    for (const node of all.nodes) await untilPair(node, 'protected');
    await b.kill();
    await untilPair(a, 'alone');
  });

  itSlow('refuse an unusable bucket at the first start, and only report it later', async () => {
    const proxy = await (await store()).proxy();
    const flags = flagsFor((await store()).url('denied', proxy));
    const fresh = await cluster({ nodes: 1, starting: [], env: S3_ENV });
    proxy.fault = () => ({ status: 403, code: 'AccessDenied' });
    expect((await fresh.nodes[0]!.refusal(...flags)).text).to.match(
      /--tiebreaker: cannot use .*AccessDenied/,
    );
    proxy.fault = () => undefined;
    const { all, a, b } = await protectedPair(...flags);
    proxy.fault = () => ({ status: 403, code: 'AccessDenied' });
    await b.process.end('SIGTERM');
    await all.client().request('a clean stop needs no bucket');
    await b.start(...flags);
    await untilPair(a, 'unprotected', /cannot use the bucket.*AccessDenied/);
    expect((await members(all, a)).may_fail).to.equal(0);
    proxy.fault = () => undefined;
    await untilPair(a, 'protected');
  });

  it('acknowledge a write of a lone node only once the backup has it', async () => {
    const proxy = await (await store()).proxy();
    const backup = [
      '--backup-to',
      (await store()).url('sync', proxy),
      '--backup-every',
      '1h',
      '--backup-unencrypted',
    ];
    const { all, a, b } = await protectedPair(...backup, '--tiebreaker', '--request-timeout-ms', '2000');
    const client = all.client();
    const uploaded = async (): Promise<number> => (await a.status())?.backup?.uploaded ?? 0;
    await a.until('a timeline', (status) => typeof status.backup?.timeline === 'string');
    const shared = await client.request('on two disks');
    expect(await uploaded()).to.be.at.most(shared.entry);
    await b.kill();
    await untilPair(a, 'alone', /on its disk and in the backup/);
    const lone = await client.request('on one disk');
    expect(await uploaded()).to.be.above(lone.entry);

    proxy.fault = () => ({ status: 503, code: 'SlowDown' });
    let is_acknowledged = false;
    const held = client.request('while the store is down').finally(() => (is_acknowledged = true));
    await a.until(
      'a blocked write',
      ({ reason }) => reason?.includes('the backup has not received') === true,
    );
    expect(is_acknowledged).to.equal(false);
    proxy.fault = () => undefined;
    const { entry } = await held;
    expect(await uploaded()).to.be.above(entry);
  });
});
