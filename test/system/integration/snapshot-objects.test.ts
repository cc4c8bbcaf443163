import { expect } from 'chai';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { objectsPath } from '../../../src/snapshots/files.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../../support/cluster.js';
import { eventually, PROJECT } from '../../support/process.js';
import { backUp, rebuildAt, succeed } from '../../support/restoring.js';

const objectsApp = (directory: string): string =>
  `'${process.execPath}' '${PROJECT}dist/test/support/objects-app.js' '${directory}'`;

const OPTIONS = {
  nodes: 3,
  app: objectsApp('.'),
  segment_bytes: 32 * 1024,
  flags: ['--app-on', 'all', '--snapshot-log-bytes', String(32 * 1024), ...STABLE_PRIMARY_FLAGS],
};

const countOf = (node: TestNode, code: string): number => node.process.log(code).length;

async function request(all: Cluster, value: string, nodes = all.running): Promise<string> {
  const client = all.client({ servers: nodes.map(({ name }) => name).join(',') });
  const { value: response } = await client.request(value);
  client.close();
  return response;
}

/** Extends the log until `nodes` have compacted it beyond its current end. */
async function compact(all: Cluster, nodes = all.running): Promise<void> {
  const end = await all.settled();
  const client = all.client();
  const isDone = async (): Promise<boolean> => {
    const statuses = await Promise.all(nodes.map((node) => node.status()));
    return statuses.every((status) => (status?.snapshots?.log_from ?? 0) >= end);
  };
  while (!(await isDone())) await client.request('x'.repeat(16_000));
  client.close();
}

const objectsOf = (directory: string, id: number): string[] =>
  readdirSync(objectsPath(directory))
    .filter((name) => name.startsWith(`${id}-`) && !name.endsWith('.part'))
    .map((name) => join(objectsPath(directory), name));

/** Flips a bit in place, and so in all hard links. Returns the path. */
function damage(directory: string, id: number): string {
  const [path = ''] = objectsOf(directory, id);
  const bytes = readFileSync(path);
  bytes[bytes.length >> 1]! ^= 1;
  writeFileSync(path, bytes);
  return path;
}

async function caughtUp(all: Cluster, node: TestNode): Promise<void> {
  const end = await all.settled();
  await node.until(
    'an application at the end of the log',
    ({ app }) => 'done' in app && (app.done ?? 0) >= end,
  );
}

describe('integration: snapshots with objects', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('are transferred incrementally, repaired from peers, backed up and restored', async () => {
    const all = await cluster(OPTIONS);
    const { leader, followers } = await all.roles();
    const [away, other] = followers as [TestNode, TestNode];
    await request(all, 'put 1 50 5000');
    await compact(all);
    const { ino } = statSync(objectsOf(away.directory, 1)[0]!);
    await away.kill();
    for (const value of ['put 2 1 7000', 'put 100 2 0', 'put 200 3 1000']) await request(all, value);
    await compact(all);
    // Unused objects are deleted after the journal has been compacted.
    await eventually(
      'one version of a replaced file',
      () => objectsOf(leader.directory, 2).length === 1 || undefined,
    );

    // Each sender has another damaged object.
    damage(leader.directory, 200);
    damage(other.directory, 202);
    await away.start();
    await caughtUp(all, away);
    expect(countOf(away, 'snapshot-received')).to.be.at.least(1);
    expect(statSync(objectsOf(away.directory, 1)[0]!).ino, 'an unchanged object').to.equal(ino);
    const digest = await request(all, 'digest');
    expect(digest).to.match(/^55 /);
    for (const node of [leader, other]) await node.process.logged('snapshot-repaired');
    for (const node of all.nodes) await caughtUp(all, node);
    expect(countOf(away, 'app-damaged')).to.equal(0);

    // The application may have exited when the received snapshot replaced the log that it was reading.
    const exits = countOf(away, 'app-exited');
    const path = damage(away.directory, 7);
    expect(await request(all, 'digest')).to.equal(digest);
    expect(await away.process.logged('snapshot-object-damaged')).to.include({ file: path });
    await caughtUp(all, away);
    expect(countOf(away, 'app-damaged')).to.equal(1);
    expect(
      away.process
        .log('app-exited')
        .slice(exits)
        .map(({ entry }) => entry),
    ).to.deep.equal([undefined]);
    expect(objectsOf(away.directory, 7)).to.deep.equal([path]);

    const backup = await backUp(all, away);
    const restored = await rebuildAt(await all.another(), 'restore', backup);
    expect(await request(all, 'digest', [restored])).to.equal(digest);
    const damaged = damage(backup, 9);
    const { code, stderr } = await all.command('backup', '--check', backup);
    expect(code).to.equal(1);
    expect(stderr).to.contain(`${damaged} has the wrong checksum`);
  });

  itSlow("are replaced by a peer's snapshot if no peer has the damaged object", async () => {
    const all = await cluster(OPTIONS);
    const { follower } = await all.roles();
    await request(all, 'put 1 5 5000');
    await compact(all);
    await follower.kill();
    await follower.start('--snapshot-log-bytes', String(2 ** 30));
    await caughtUp(all, follower);
    await request(all, 'put 1 1 6000');
    await compact(
      all,
      all.nodes.filter((node) => node !== follower),
    );
    // Only the follower's snapshots still name the first version of the file.
    damage(follower.directory, 1);
    process.kill(Number(follower.process.log('app-started').at(-1)?.['pid']), 'SIGKILL');
    await follower.process.logged('snapshot-incomplete');
    await follower.process.logged('snapshot-received');
    await request(all, 'digest');
    await caughtUp(all, follower);
    expect(countOf(follower, 'app-damaged')).to.equal(1);
  });

  itSlow('are resumed after the receiver is killed, and support recover and rehearse', async () => {
    const all = await cluster(OPTIONS);
    const { leader, follower } = await all.roles();
    await request(all, 'put 0 1 10');
    await compact(all);
    await follower.kill();
    await request(all, 'put 1 2500 300');
    await compact(all);
    await follower.start();
    await follower.until(
      'a third of the objects',
      () =>
        readdirSync(objectsPath(follower.directory)).length > 800 &&
        objectsOf(follower.directory, 1).length > 0,
    );
    await follower.kill();
    const [first = ''] = objectsOf(follower.directory, 1);
    const { ino } = statSync(first);
    await follower.start();
    await caughtUp(all, follower);
    expect(statSync(first).ino).to.equal(ino);
    const digest = await request(all, 'digest');

    const app = objectsApp(all.directory);
    await succeed(leader, 'rehearse', await backUp(all, follower), '--app', app, '--against', app);
    await Promise.all(all.nodes.map((node) => node.kill()));
    const recovered = await rebuildAt(await all.another(), 'recover', leader.directory, follower.directory);
    expect(await request(all, 'digest', [recovered])).to.equal(digest);
  });
});
