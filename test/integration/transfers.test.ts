import { expect } from 'chai';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TEST_TIMEOUT_MS, useClusters } from '../support/cluster-hooks.js';
import { itSlow } from '../faults/support/mode.js';
import type { Cluster, TestNode } from '../support/cluster.js';
import { paxosd, PROJECT, type Program } from '../support/process.js';

const SAVING_APP = `'${process.execPath}' '${PROJECT}dist/test/support/saving-app.js'`;

/** Runs the command behind it on a terminal of its own, and passes on what is written there. */
const ON_TERMINAL = [
  'python3',
  '-c',
  'import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))',
];

const MIB = 2 ** 20;

/** Large enough that much can happen before it is across, at the pace of a node that has clients. */
const STATE_BYTES = 48 * MIB;

const REQUESTS_AT_ONCE = 20;

/** Has requests logged until `isEnough`. */
async function logUntil(all: Cluster, isEnough: () => boolean | Promise<boolean>): Promise<void> {
  const client = all.client();
  while (!(await isEnough()))
    await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, () => client.request('x')));
}

const countOf = (node: TestNode, code: string): number => node.process.log(code).length;

/** Resolves when so much of a snapshot has come. */
async function untilCome(node: TestNode, bytes: number): Promise<number> {
  const { snapshots } = await node.until(
    `${bytes} bytes of a snapshot`,
    (status) => (status.snapshots?.coming?.bytes ?? 0) >= bytes,
  );
  return snapshots?.coming?.bytes ?? 0;
}

/** An application that takes its time to load is shown on a terminal, below all else that is written there, and by status. */
async function expectShown(all: Cluster, node: TestNode, text: string, launch: () => Program): Promise<void> {
  const slow = join(all.directory, 'wait-to-load');
  await writeFile(slow, '');
  const terminal = launch();
  await terminal.until(
    'a line at the bottom',
    () => terminal.stdout.includes(`\r\u001b[K${text}: `) || undefined,
  );
  const { stdout: status } = await all.command('status', node.http_port);
  expect(status).to.contain(`${node.name} is loading the application snapshot: `);
  await rm(slow);
  await terminal.until('its end', () => terminal.stdout.endsWith('\r\u001b[K') || undefined);
  await all.command('done', node.name);
  expect((await terminal.over('the end of the node')).code).to.equal(0);
  // Whatever was drawn on a line is gone when another text begins there.
  const lines = terminal.stdout.split('\r\n').map((line) => line.slice(line.lastIndexOf('\u001b[K') + 1));
  expect(lines.filter((line) => line.includes(text))).to.be.empty;
}

describe('integration: snapshots on their way to a node that was away', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    'row 82: go on where they were, after death of the receiver and of the sender, and votes go on all the time',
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
      await logUntil(all, () => countOf(other, 'snapshot') === 1);
      await all.client().request(`grow ${STATE_BYTES}`);
      // The leader copies the large one, unless the log grows too much meanwhile.
      await logUntil(all, async () => {
        const { app } = (await other.status()) ?? {};
        return (
          (app !== undefined && 'busy' in app && app.busy === 'saving') || countOf(other, 'snapshot') > 1
        );
      });
      await other.process.logged('journal-compacted');
      await logUntil(all, () => countOf(leader, 'snapshot-coming') > 1);
      await leader.process.logged('journal-compacted');
      expect(countOf(leader, 'snapshot'), 'snapshots of the leader’s own').to.equal(0);

      await other.kill();
      await away.start();
      const came = await untilCome(away, STATE_BYTES / 16);
      await away.kill();
      await away.start();
      const resumed = await away.process.logged('snapshot-resumed');
      expect(resumed['bytes']).to.be.within(came, STATE_BYTES);
      // Nothing can be logged without its vote.
      let isOver = false;
      const load = logUntil(all, () => isOver);
      await untilCome(away, Number(resumed['bytes']) + MIB);
      await other.start();
      expect(countOf(away, 'snapshot-received')).to.equal(0);
      await leader.kill();
      isOver = true;
      await load;
      await away.process.logged('snapshot-received');
      expect(countOf(away, 'snapshot-coming'), 'snapshots begun anew').to.equal(0);
      // The application looks whether what it is given is what was saved.
      await away.until('an application that goes on with it', ({ app, entries }) => {
        return 'done' in app && app.done === entries.chosen;
      });
      expect(countOf(away, 'app-exited')).to.equal(0);
    },
  );

  itSlow('are left alone where any node still has the log', async () => {
    const flags = ['--app-on', 'all'];
    const all = await cluster({ nodes: 3, app: SAVING_APP, segment_bytes: 32 * 1024, flags, starting: [] });
    const [keeps, cuts, away] = all.nodes as [TestNode, TestNode, TestNode];
    const often = ['--snapshot-log-bytes', String(32 * 1024)];
    await Promise.all([keeps.start(), cuts.start(...often), away.start()]);
    // The cluster has to agree first that logs may end.
    await logUntil(all, () => countOf(cuts, 'snapshot') > 0);
    await away.kill();
    await logUntil(all, () => countOf(cuts, 'journal-compacted') > 1);
    await away.start();
    const { entries } = (await cuts.status())!;
    const { snapshots } = await away.until(
      'all that it has missed',
      ({ entries: own }) => own.chosen >= entries.chosen,
    );
    expect(snapshots?.log_from).to.equal(0);
    expect(countOf(away, 'snapshot-coming')).to.equal(0);
  });

  itSlow(
    'row 83: are not for earlier releases, and an application that can load no state heals when it is put back',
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

      // Release 0.1.0 asks its peers for the log like this, and can't take a snapshot.
      const peer = await all.connect(node);
      peer.send({ type: 13, request: { noset: true } });
      const refusal = await peer.next();
      expect(refusal.error).to.match(/^compacted: entry 0 is compacted/);
      expect(refusal.entry).to.equal((await node.status())!.snapshots!.log_from);

      await node.kill();
      const broken = join(all.directory, 'cant-load');
      await writeFile(broken, '');
      await node.start();
      // Three times the newest state, then the one before.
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
      // The same node, as `paxosd cluster` finds it.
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
