import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { expectConsistent, load } from '../support/load.js';
import { runCommand, memberList, initFromOutput } from '../support/member-commands.js';
import { slowRows, deep } from '../../../support/depth.js';
import type { Rows } from '../support/rows.js';
import { indicesOf, others } from './support.js';

/** The duration of a partition, longer than an election. */
const CUT_MS = deep(1_000, 10_000);

/** The number of machines that are lost, one at a time. */
const LOST_MACHINES = deep(1, 10);

export const rows: Rows = slowRows<Rows>({
  'row 81: a replacement completes despite partitions of the new node, the leader and all nodes': async ({
    start,
  }) => {
    const flags = ['--allow-remote-members'];
    const { all, network } = await start({ nodes: 3, app: 'kvapp', flags });
    const work = load(all);
    for (let loss = 0; loss < LOST_MACHINES; loss++) {
      await work.more(30);
      const { leader, followers } = await all.roles();
      const [lost, other] = followers as [(typeof followers)[0], (typeof followers)[0]];
      await lost.kill();
      await rm(lost.directory, { recursive: true });
      // The new node is on the machine of the lost one.
      const next = await all.another({ address: lost.address, within: lost.within });
      const [there] = indicesOf(all, [lost]) as [number];
      const here = indicesOf(all, [leader, other]);
      await initFromOutput(
        all,
        next,
        await runCommand(all, 'replace', lost.name, next.name, '--ask', other.name),
      );

      await network.partition([there], here);
      await next.start();
      await work.more(30);
      await pause(CUT_MS);
      await network.heal();
      // The next leader continues the change from whichever step has been logged.
      await network.partition([here[0]!], [here[1]!, there]);
      await pause(CUT_MS);
      await network.partition([here[0]!], [here[1]!], [there]);
      await pause(CUT_MS);
      await network.heal();
      await runCommand(all, 'members', '--wait', other.name, '--timeout-ms', '20000');
      const voters = (await memberList(all, other)).map(({ address, role }) => `${address} ${role}`);
      expect(voters).to.have.members([leader, other, next].map(({ name }) => `${name} voter`));

      // The quorum now needs the new node.
      await network.partition([here[0]!], [here[1]!, there]);
      await all.leader([other, next]);
      await work.more(30);
      await network.heal();
      await all.leader(others(all, lost));
    }
    await expectConsistent(all, work);
  },
});
