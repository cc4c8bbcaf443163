import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';

import {
  ACCURACY_MS,
  backupOf,
  caughtUp,
  installNotes,
  notesIn,
  post,
  separator,
  succeed,
} from '../../backup/continuous/support.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { LOOPBACK } from '../../support/cluster-ports.js';
import { STABLE_PRIMARY_FLAGS, type TestNode } from '../../support/cluster.js';
import type { ProxiedRequest } from '../../support/fault-proxy.js';
import { describeWithMinio, Minio, S3_ENV } from '../../support/minio.js';
import { eventually } from '../../support/process.js';
import { SeededRandom } from '../../support/random.js';

const KILLS = Number(process.env['BACKUP_KILLS'] ?? 3);

describeWithMinio('continuous backup of running nodes', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const clusters = useClusters();
  let minio: Minio;
  before(async () => (minio = await Minio.start()));
  after(() => minio.stop());

  it('restores a destroyed machine, and a database as of an earlier time', async () => {
    const proxy = await minio.proxy();
    const url = minio.url('notes', proxy);
    const cluster = await clusters({ nodes: 1, starting: [], env: S3_ENV });
    const node = cluster.nodes[0]!;
    const key = ['--backup-key', join(cluster.directory, 'backup.key')];
    await writeFile(key[1]!, 'a-made-up-key-of-sufficient-length', { mode: 0o600 });
    const notes = await installNotes(cluster, 'one');
    const flags = [...notes.flags, '--backup-to', url, ...key, '--backup-async', '--backup-every', '1h'];

    proxy.fault = ({ method }) => (method === 'PUT' ? { status: 403, code: 'AccessDenied' } : undefined);
    expect((await node.refusal(...flags)).text).to.match(/--backup-to: cannot put .* AccessDenied/);
    proxy.fault = () => undefined;
    await node.start(...flags);
    await eventually('a write', () => post(notes.url, 'before'));
    await backupOf(node, 'a timeline', ({ timeline }) => timeline !== null);
    const at = await separator();
    expect(await post(notes.url, 'after')).to.equal(true);
    // The interval is an hour, so only the upload at shutdown can include these writes.
    node.process.signal('SIGTERM');
    await node.process.over('the last upload');
    const { PAXOSD_S3_SECRET_ACCESS_KEY: secret } = S3_ENV;
    expect((await readFile(join(cluster.directory, 'environment'), 'utf8')) + node.output).to.not.include(
      secret,
    );

    let count = 0;
    const faults = [
      'truncate',
      undefined,
      'drop-request',
      undefined,
      { status: 503, code: 'SlowDown' },
      undefined,
    ] as const;
    proxy.fault = () => faults[count++];
    const target = join(cluster.directory, 'past');
    expect(await succeed('restore', url, ...key, '--at', at, '--directory', target)).to.include(
      at.slice(11, -1),
    );
    expect(await notesIn(join(target, 'data.db'))).to.deep.equal(['before']);

    for (const name of await readdir(cluster.directory)) {
      if (name === '0' || name === 'one' || name === 'one.paxosd') {
        await rm(join(cluster.directory, name), { recursive: true });
      }
    }
    await node.start(...flags, '--restore-if-empty', '--listen', node.name);
    await eventually('a write', () => post(notes.url, 'restored'));
    expect(await (await fetch(notes.url)).text()).to.match(/restored.*after.*before/s);
  });

  itSlow('backs up and verifies a directory, and restores it as files and as a cluster', async () => {
    const url = minio.url('directory');
    const cluster = await clusters({ nodes: 1, starting: [], env: S3_ENV });
    const node = cluster.nodes[0]!;
    const notes = await installNotes(cluster, 'tree');
    const upload = randomBytes(3 << 20);
    await writeFile(join(cluster.directory, 'tree/upload'), upload);
    const flags = [...notes.flags, '--snapshot-log-bytes', '20000'];
    await node.start(...flags);
    await eventually('a write', () => post(notes.url, 'one'));
    await node.until('a snapshot', ({ snapshots }) => snapshots?.kept[0] !== undefined);
    await node.process.end('SIGTERM');
    await node.start(...flags, '--backup-unencrypted', '--backup-to', url);
    await eventually('a write', () => post(notes.url, 'two'));
    const { problems } = await backupOf(
      node,
      'a verification',
      (one) => one.verified_at_ms !== null || one.problems.length > 0,
    );
    expect(problems).to.deep.equal([]);
    await caughtUp(node);
    await node.kill();
    expect(await succeed('backup', '--check', url)).to.include('1 of 1 databases passed');
    const target = join(cluster.directory, 'restored');
    await succeed('restore', url, '--directory', target);
    expect(await notesIn(join(target, 'data.db'))).to.deep.equal(['one', 'two']);

    for (const name of await readdir(cluster.directory)) {
      if (/^(0|tree|tree\.paxosd)$/.test(name)) await rm(join(cluster.directory, name), { recursive: true });
    }
    await mkdir(join(cluster.directory, 'tree'));
    await node.start(
      ...flags,
      '--backup-unencrypted',
      '--backup-to',
      url,
      '--restore-if-empty',
      '--listen',
      node.name,
    );
    await eventually('a write', () => post(notes.url, 'three'));
    expect(await (await fetch(notes.url)).text()).to.match(/three.*two.*one/s);
    for (const directory of [target, join(cluster.directory, 'tree')]) {
      expect((await readFile(join(directory, 'upload'))).equals(upload)).to.equal(true);
    }
  });

  itSlow('verifies a program by replaying it, reports its health, and checks it on request', async () => {
    const monitor = createServer((_request, response) => response.end());
    const pinged = once(monitor.listen(0, LOOPBACK).unref(), 'request');
    await once(monitor, 'listening');
    const url = minio.url('verified');
    const cluster = await clusters({ nodes: 1, starting: [], env: S3_ENV });
    const node = cluster.nodes[0]!;
    const notes = await installNotes(cluster, 'one');
    const ping = `http://${LOOPBACK}:${(monitor.address() as AddressInfo).port}/`;
    await node.start(
      ...notes.flags,
      '--backup-unencrypted',
      '--backup-to',
      url,
      '--backup-ping',
      ping,
      '--snapshot-log-bytes',
      '20000',
    );
    for (let i = 0; i < 40; i++) await eventually('a write', () => post(notes.url, `n${i}`));
    const { problems } = await backupOf(
      node,
      'a verification',
      (one) => one.verified_at_ms !== null || one.problems.length > 0,
    );
    expect(problems).to.deep.equal([]);
    const [request] = (await pinged) as [IncomingMessage];
    expect(request.headers['user-agent']).to.match(/^paxosd\//);
    monitor.close();
    expect(await succeed('status', node.http_port, '--verbose')).to.match(
      /^Backup: .*verified\s+\d+\s+s\s+ago.*Backup to s3:.*Restorable\sfrom\s2/ms,
    );
    expect(await succeed('backup', '--list', url)).to.match(/restorable from .*\n {2}verified 2/);
    expect(await succeed('backup', '--check', url)).to.include('1 of 1 databases passed');
    const copy = join(cluster.directory, 'copy');
    await succeed('backup', copy, '--ask', node.name);
    await succeed('restore', copy, '--directory', `${copy}-files`);
    expect(await notesIn(`${copy}-files/data.db`)).to.have.length(40);

    // An empty cluster must not take the place of the backup.
    const other = await cluster.another();
    await succeed('init', '--listen', other.name, '--data-dir', other.directory);
    await other.start('--backup-unencrypted', '--backup-to', url);
    const refused = await backupOf(other, 'a problem', (one) => one.problems.length > 0);
    expect(refused.problems[0]?.text).to.include('contains the backup of another cluster');
  });

  itSlow('serves and retains its log on every node while the store fails, then catches up', async () => {
    const proxy = await minio.proxy();
    const url = minio.url('outage', proxy);
    const flags = [
      '--backup-unencrypted',
      '--backup-to',
      url,
      '--backup-every',
      '100ms',
      '--snapshot-log-bytes',
      '4096',
      '--app-on',
      'all',
    ];
    const cluster = await clusters({ nodes: 3, app: 'kvapp', flags, env: S3_ENV });
    const { leader, follower } = await cluster.roles();
    const client = cluster.client();
    const set = (i: number): Promise<unknown> =>
      client.request(JSON.stringify({ op: 'put', key: `k${i}`, value: 'v'.repeat(300) }));
    await set(0);
    const { timeline, uploaded } = await caughtUp(leader);
    proxy.fault = () => ({ status: 400, code: 'ExpiredToken' });
    for (let i = 1; i < 150; i++) await set(i);
    const failing = await backupOf(follower, 'an alert', ({ problems }) => problems.length > 0);
    expect(failing.problems[0]?.text).to.include('ExpiredToken. Renew the credentials');
    expect(failing.lag_ms).to.be.above(0);
    expect(JSON.stringify((await follower.get('/cluster')).body)).to.include('The backup is failing');
    const { snapshots } = (await follower.status())!;
    expect(snapshots?.kept.length).to.be.at.least(2);
    expect(snapshots?.log_from).to.be.at.most(uploaded);

    await leader.kill();
    const successor = await cluster.leader();
    // A hung request must not count as progress.
    proxy.fault = () => 'hang';
    await set(150);
    expect((await successor.status())?.backup?.lag_ms).to.be.above(0);
    proxy.fault = () => undefined;
    await successor.process.end('SIGKILL');
    await cluster.start([leader, successor]);
    await set(151);
    expect(await caughtUp(await cluster.leader())).to.deep.include({ timeline, problems: [] });
    expect(await succeed('backup', '--check', url, '--app', 'kvapp')).to.match(/replayed \d+ requests/);
    for (let i = 152; i < 250; i++) await set(i);
    await follower.until('compaction', (status) => (status.snapshots?.log_from ?? 0) > uploaded);
  });

  itSlow('starts another timeline if the leader fails during the first upload, and restores it', async () => {
    const proxy = await minio.proxy();
    const isSegment = ({ method, url }: ProxiedRequest): boolean => method === 'PUT' && url.includes('/log/');
    proxy.fault = (request) => (isSegment(request) ? 'hang' : undefined);
    const flags = [
      '--backup-unencrypted',
      '--backup-to',
      minio.url('unfinished', proxy),
      ...STABLE_PRIMARY_FLAGS,
    ];
    const cluster = await clusters({ nodes: 3, flags, env: S3_ENV });
    await eventually('the first segment', () => proxy.requests.find(isSegment));
    await (await cluster.leader()).kill();
    proxy.fault = () => undefined;
    const { timeline, problems } = await caughtUp(await cluster.leader());
    expect(problems).to.deep.equal([]);
    const listing = await succeed('backup', '--list', minio.url('unfinished'));
    expect(listing).to.include('its first upload has not finished').and.not.include('CONFLICT');
    expect(await succeed('backup', '--check', minio.url('unfinished'))).to.include(timeline);
  });

  itSlow(
    `restores exactly the acknowledged writes at random times, after ${KILLS} leader kills`,
    async function (this: Mocha.Context) {
      this.timeout(TEST_TIMEOUT_MS + KILLS * 30_000);
      const proxy = await minio.proxy();
      const random = new SeededRandom(KILLS);
      const flags = [
        '--backup-unencrypted',
        '--backup-to',
        minio.url('kills', proxy),
        '--backup-every',
        '300ms',
        '--snapshot-log-bytes',
        '200000',
      ];
      const cluster = await clusters({ nodes: 3, starting: [], flags, env: S3_ENV, default_times: true });
      const programs = new Map<TestNode, { flags: string[]; url: string }>();
      for (const [i, node] of cluster.nodes.entries()) {
        programs.set(node, await installNotes(cluster, `n${i}`));
      }
      const start = (node: TestNode, ...more: string[]): Promise<void> =>
        node.start(...programs.get(node)!.flags, '--keep-renamed', ...more);
      // An election during the first upload would leave an unfinished timeline, as the previous test shows.
      await Promise.all(cluster.nodes.map((node) => start(node, ...STABLE_PRIMARY_FLAGS)));
      const writes: { text: string; sent_ms: number; acknowledged_ms: number }[] = [];
      const write = async (): Promise<true | undefined> => {
        const one = { text: `w${writes.length}`, sent_ms: Date.now(), acknowledged_ms: Infinity };
        writes.push(one);
        const is_acknowledged = await post(programs.get(random.pick(cluster.running))!.url, one.text);
        if (is_acknowledged) one.acknowledged_ms = Date.now();
        return is_acknowledged;
      };
      await eventually('a write', write);
      await caughtUp(await cluster.leader());
      const first_ms = Date.now();
      proxy.fault = () =>
        random.chance(0.15) ? random.pick(['drop-request', 'drop-response', 'truncate'] as const) : undefined;
      for (let kill = 0; kill < KILLS; kill++) {
        for (let i = 10 + random.below(40); i > 0; i--) await eventually('a write', write);
        const leader = await cluster.leader();
        await Promise.all([write(), leader.kill()]);
        await eventually('a write', write);
        await start(leader);
      }
      const last_ms = Date.now();
      await caughtUp(await cluster.leader());
      const listing = await succeed('backup', '--list', minio.url('kills'));
      expect(listing.match(/^Timeline/gm), listing).to.have.length(1);
      for (let i = 0; i <= Math.max(4, KILLS / 2); i++) {
        const at_ms = i === 0 ? last_ms + 1 : first_ms + random.below(last_ms - first_ms);
        const target = join(cluster.directory, `restored-${i}`);
        await succeed(
          'restore',
          minio.url('kills'),
          '--at',
          new Date(at_ms).toISOString(),
          '--directory',
          target,
        );
        const notes = await notesIn(join(target, 'data.db'));
        const textsOf = (test: (one: (typeof writes)[number]) => boolean): string[] =>
          writes.filter(test).map(({ text }) => text);
        expect(notes).to.include.members(textsOf(({ acknowledged_ms }) => acknowledged_ms < at_ms));
        expect(textsOf(({ sent_ms }) => sent_ms <= at_ms + ACCURACY_MS + 2)).to.include.members(notes);
      }
    },
  );
});
