import { expect } from 'chai';
import type { TestNode } from '../support/cluster.js';
import { useClusters } from '../support/cluster-hooks.js';
import { expectLinearizable } from './support/history.js';
import { checkedTitle } from './support/porcupine.js';
import { expectAlive, load } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from './support/mode.js';

/** Nodes killed, one after the other. */
const KILLS = deep(2, 200);

/** Acknowledged requests between two faults: several snapshots' worth. */
const BETWEEN = 150;

/** Every third node that dies is away until what it lacks is in snapshots only. */
const AWAY_EVERY = 3;

/** Small enough that a snapshot is due, and a journal's file full, after some dozens of requests. */
const FLAGS = ['--app-on', 'all', '--snapshot-log-bytes', String(20 * 1024)];
const SEGMENT_BYTES = 8 * 1024;

const count = (nodes: readonly TestNode[], code: string): number =>
  nodes.reduce(
    (sum, node) => sum + node.incarnations.reduce((all, life) => all + life.log(code).length, 0),
    0,
  );

describe(checkedTitle('faults: logs that end, and nodes that die'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `answers stay linearizable over snapshots, loads and transfers while nodes are killed, ${KILLS} times`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp', flags: FLAGS, segment_bytes: SEGMENT_BYTES });
      const work = load(all, { padding_bytes: 100 });
      for (let kill = 0; kill < KILLS; kill++) {
        await work.more(BETWEEN);
        const { leader, followers } = await all.roles();
        const victim = kill % 2 === 0 ? leader : followers[0]!;
        await victim.kill();
        await work.more(kill % AWAY_EVERY === 0 ? 3 * BETWEEN : 10);
        await victim.start();
      }
      await work.more(BETWEEN);
      await expectAlive(all);
      await work.stop();
      // One after the other, so that each node's own state is what answers once.
      for (const node of all.nodes) {
        if ((await all.leader()) === node) continue;
        await work.readAll();
        await (await all.leader()).kill();
        await expectAlive(all);
        for (const other of all.nodes) if (!other.running) await other.start();
      }
      await work.readAll();
      await expectLinearizable(work.history);
      expect(count(all.nodes, 'snapshot'), 'snapshots made').to.be.above(KILLS);
      expect(count(all.nodes, 'journal-compacted'), 'journals compacted').to.be.above(KILLS);
      expect(count(all.nodes, 'snapshot-received'), 'snapshots received').to.be.above(0);
    },
  );
});
