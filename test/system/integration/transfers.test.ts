import { expect } from 'chai';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { itSlow } from '../../support/depth.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { paxosd, PROJECT, type Program } from '../../support/process.js';

const SAVING_APP = `'${process.execPath}' '${PROJECT}dist/test/support/saving-app.js'`;

/** A command prefix that runs a program on a pseudoterminal and forwards its output. */
const ON_TERMINAL = [
  'python3',
  '-c',
  'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))',
];

const MIB = 2 ** 20;

/** Large enough for the transfer to be interrupted twice, at several hundred MB/s. */
const STATE_BYTES = 512 * MIB;

const CONCURRENT_REQUESTS = 20;

/** Sends requests until `isEnough` is true. */
async function logUntil(all: Cluster, isEnough: () => boolean | Promise<boolean>): Promise<void> {
  const client = all.client();
  while (!(await isEnough())) {
    await Promise.all(Array.from({ length: CONCURRENT_REQUESTS }, () => client.request('x')));
  }
}

const countOf = (node: TestNode, code: string): number => node.process.log(code).length;

/** Waits until the node has received `bytes` of a snapshot. */
async function untilReceived(node: TestNode, bytes: number): Promise<number> {
  const { snapshots } = await node.until(
    `${bytes} bytes of a snapshot`,
    (status) => (status.snapshots?.coming?.bytes ?? 0) >= bytes,
  );
  return snapshots?.coming?.bytes ?? 0;
}

/** Expects that a slow snapshot load appears in `paxosd status` and in a temporary progress line on the terminal. */
async function expectShown(all: Cluster, node: TestNode, text: string, launch: () => Program): Promise<void> {
  const slow = join(all.directory, 'wait-to-load');
  await writeFile(slow, '');
  const terminal = launch();
  await terminal.until(
    'the progress line',
    () => terminal.stdout.includes(`\r\u001b[K${text}: `) || undefined,
  );
  const { stdout: status } = await all.command('status', node.http_port);
  expect(status).to.contain(`${node.name} is loading the application snapshot: `);
  await rm(slow);
  await terminal.until(
    'the removal of the progress line',
    () => terminal.stdout.endsWith('\r\u001b[K') || undefined,
  );
  await all.command('done', node.name);
  expect((await terminal.over('the exit of the node')).code).to.equal(0);
  // Erasing a line removes the text before it.
  const lines = terminal.stdout.split('\r\n').map((line) => line.slice(line.lastIndexOf('\u001b[K') + 1));
  expect(lines.filter((line) => line.includes(text))).to.be.empty;
}

describe('integration: snapshot transfers to a lagging node', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    'row 82: resume after the receiver and the sender are killed, while the receiver keeps voting',
    async () => {
      const all = await cluster({
        nodes: 3,
        app: SAVING_APP,
        segment_bytes: 32 * 1024,
        flags: ['--app-on', 'all', '--snapshot-log-bytes', String(128 * 1024)],
      });
      const { leader, followers } = await all.roles();
      const [away, other] = followers as [TestNode, TestNode];
      await away.kill();
      // The log is not compacted up to the first snapshot, which every node saves.
      await logUntil(
        all,
        () => countOf(other, 'snapshot') === 2 && countOf(leader, 'snapshot-received') === 1,
      );
      await all.client().request(`grow ${STATE_BYTES}`);
      // The leader copies the large snapshot from the follower, unless the log grows too much in the meantime.
      await logUntil(all, async () => {
        const { app } = (await other.status()) ?? {};
        return (
          (app !== undefined && 'busy' in app && app.busy === 'saving') || countOf(other, 'snapshot') > 2
        );
      });
      await other.process.logged('journal-compacted');
      await logUntil(all, () => countOf(leader, 'snapshot-coming') > 1);
      await leader.process.logged('journal-compacted');
      expect(countOf(leader, 'snapshot'), 'snapshots saved by the leader').to.equal(1);

      await other.kill();
      await away.start();
      const received = await untilReceived(away, STATE_BYTES / 16);
      await away.kill();
      await away.start();
      const resumed = await away.process.logged('snapshot-resumed');
      expect(resumed['bytes']).to.be.within(received, STATE_BYTES);
      // Every commit now needs the receiver's vote.
      let is_over = false;
      const load = logUntil(all, () => is_over);
      await untilReceived(away, Number(resumed['bytes']) + MIB);
      await other.start();
      expect(countOf(away, 'snapshot-received')).to.equal(0);
      await leader.kill();
      is_over = true;
      await load;
      await away.process.logged('snapshot-received');
      expect(countOf(away, 'snapshot-coming'), 'restarted transfers').to.equal(0);
      // The application verifies the checksum of the snapshot.
      await away.until('an application that has caught up', ({ app, entries }) => {
        return 'done' in app && app.done === entries.chosen;
      });
      expect(countOf(away, 'app-exited')).to.equal(0);
    },
  );

  itSlow('are not used if any node still has the missing entries', async () => {
    const flags = ['--app-on', 'all'];
    const all = await cluster({ nodes: 3, app: SAVING_APP, segment_bytes: 32 * 1024, flags, starting: [] });
    const [keeps, cuts, away] = all.nodes as [TestNode, TestNode, TestNode];
    const often = ['--snapshot-log-bytes', String(32 * 1024)];
    await Promise.all([keeps.start(), cuts.start(...often), away.start()]);
    // The cluster must first agree to enable log compaction.
    await logUntil(all, () => countOf(cuts, 'snapshot') > 0);
    await away.kill();
    await logUntil(all, () => countOf(cuts, 'journal-compacted') > 1);
    await away.start();
    const { entries } = (await cuts.status())!;
    const { snapshots } = await away.until(
      'its catch-up',
      ({ entries: own }) => own.chosen >= entries.chosen,
    );
    expect(snapshots?.log_from).to.equal(0);
    expect(countOf(away, 'snapshot-coming')).to.equal(0);
  });

  itSlow(
    'row 83: are not offered to old releases, and a failing or slow snapshot load is reported and retried',
    async () => {
      const all = await cluster({
        nodes: 1,
        app: SAVING_APP,
        segment_bytes: 32 * 1024,
        flags: ['--snapshot-log-bytes', String(32 * 1024)],
      });
      const node = all.nodes[0]!;
      await logUntil(all, () => countOf(node, 'journal-compacted') > 0);
      const { value: count } = await all.client().request('x');

      // Release 0.1.0 requests the log this way, and does not support snapshots.
      const peer = await all.connect(node);
      peer.send({ type: 13, request: { noset: true } });
      const refusal = await peer.next();
      expect(refusal.error).to.match(/^compacted: entry 0 is compacted/);
      expect(refusal.entry).to.equal((await node.status())!.snapshots!.log_from);

      await node.kill();
      const broken = join(all.directory, 'cant-load');
      await writeFile(broken, '');
      await node.start();
      // The node tries the newest snapshot three times, and then the previous one.
      await node.process.until('four failures', () =>
        countOf(node, 'app-load-failed') < 4 ? undefined : true,
      );
      const files = node.process.log('app-load-failed').map(({ file }) => file);
      expect(files.map((file) => file === files[0])).to.deep.equal([true, true, true, false]);
      const { ready, reason } = (await node.status())!;
      expect(ready).to.equal(false);
      expect(reason).to.contain('the application');
      await rm(broken);
      expect(Number((await all.client().request('x')).value)).to.equal(Number(count) + 1);

      await node.kill();
      await expectShown(all, node, 'loading the application snapshot', () => node.launchUnder(ON_TERMINAL));
      // Rename the directory so that `paxosd cluster` starts the same node.
      await rename(node.directory, join(all.directory, `node-${node.port}`));
      const places = [
        '--base-port',
        node.port,
        '--http-base-port',
        node.http_port,
        '--data-dir',
        all.directory,
      ];
      const command = paxosd('cluster', '--nodes', '1', ...places, '--app', SAVING_APP);
      await expectShown(all, node, `${node.port} | loading the application snapshot`, () =>
        all.run('cluster', [...ON_TERMINAL, ...command], {}, all.directory),
      );
    },
  );
});
