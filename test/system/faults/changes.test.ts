import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import type { TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { checkedTitle } from './support/porcupine.js';
import { expectConsistent, load } from './support/load.js';
import { runCommand, memberList, initFromOutput } from './support/member-commands.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 30;

/** The number of machines that are lost, one at a time. */
const LOST_MACHINES = deep(2, 30);

describe(checkedTitle('faults: membership changes'), function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `row 80: ${LOST_MACHINES} lost machines are replaced although the leader and the new node are killed during the change`,
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      for (let loss = 0; loss < LOST_MACHINES; loss++) {
        await work.more(BETWEEN);
        const { leader, followers } = await all.roles();
        const [lost, other] = followers as [TestNode, TestNode];
        await lost.kill();
        await rm(lost.directory, { recursive: true });
        const id = (await memberList(all, leader)).find(({ address }) => address === lost.name)!.id;
        const next = await all.another();
        const output = await runCommand(all, 'replace', String(id), next.name, '--ask', other.name);
        // The pending change is in the log, so the next leader continues it.
        await leader.kill();
        await leader.start();
        await initFromOutput(all, next, output);
        await next.start();
        await next.kill();
        await next.start();
        await runCommand(all, 'members', '--wait', other.name, '--timeout-ms', '20000');
        const voters = (await memberList(all, other)).map(({ address, role }) => `${address} ${role}`);
        expect(voters).to.have.members([leader, other, next].map(({ name }) => `${name} voter`));
      }
      await expectConsistent(all, work);
    },
  );

  itSlow(
    'row 80: a removed leader exits with code 3, and a node added afterwards gets a new id',
    async () => {
      const all = await cluster({ nodes: 3, app: 'kvapp' });
      const work = load(all);
      await work.more(BETWEEN);
      const { leader, follower } = await all.roles();
      await runCommand(all, 'remove', leader.name, '--ask', follower.name);
      expect((await leader.process.over('the exit of a removed member')).code).to.equal(3);
      await work.more(BETWEEN);
      expect(await leader.refusal()).to.deep.include({ code: 3 });
      const next = await all.another();
      await initFromOutput(all, next, await runCommand(all, 'add', next.name, '--ask', follower.name));
      await next.start();
      await runCommand(all, 'members', '--wait', next.name);
      expect((await memberList(all, next)).map(({ id }) => id)).to.include(4);
      await work.more(BETWEEN);
      await expectConsistent(all, work);
    },
  );
});
