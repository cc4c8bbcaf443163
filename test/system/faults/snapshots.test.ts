import { expect } from 'chai';
import type { TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { expectLinearizable } from './support/history.js';
import { checkedTitle } from './support/porcupine.js';
import { expectAlive, expectInLog, load, sameLog } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** The number of consecutive kills. */
const KILLS = deep(2, 200);

/** Acknowledged requests between two faults, enough for several snapshots. */
const BETWEEN = 150;

/** Every third killed node stays down until it needs a snapshot to catch up. */
const AWAY_EVERY = 3;

/** A few dozen requests trigger a snapshot and fill a segment. */
const FLAGS = ['--app-on', 'all', '--snapshot-log-bytes', String(20 * 1024)];
const SEGMENT_BYTES = 8 * 1024;

const count = (nodes: readonly TestNode[], code: string): number =>
  nodes.reduce(
    (sum, node) =>
      sum + node.incarnations.reduce((all, incarnation) => all + incarnation.log(code).length, 0),
    0,
  );

describe(checkedTitle('faults: crashes with log compaction'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `history stays linearizable across snapshots and snapshot transfers while nodes are killed ${KILLS} times`,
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
      const log = await sameLog(all);
      expect(log.first, 'the first entry that no node has compacted').to.be.above(0);
      expectInLog(log, work.acknowledged, work.refused);
      // Change the leader, so that the keys are read from the state of different nodes.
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
