import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { expectConsistent, load } from '../support/load.js';
import { runCommand, memberList, initFromOutput } from '../support/member-commands.js';
import { slowRows, deep } from '../support/mode.js';
import type { Rows } from '../support/rows.js';
import { indicesOf, others } from './support.js';

/** How long a cut lasts: longer than an election takes. */
const CUT_MS = deep(1_000, 10_000);

/** Machines that burn down, one after the other. */
const FIRES = deep(1, 10);

export const rows: Rows = slowRows<Rows>({
  'row 81: a machine is replaced, while the new one, the leader and all of them are cut off': async ({
    start,
  }) => {
    const flags = ['--allow-remote-members'];
    const { all, network } = await start({ nodes: 3, app: 'kvapp', flags });
    const work = load(all);
    for (let fire = 0; fire < FIRES; fire++) {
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
      // Whatever has been logged of the change by now, somebody goes on with it.
      await network.partition([here[0]!], [here[1]!, there]);
      await pause(CUT_MS);
      await network.partition([here[0]!], [here[1]!], [there]);
      await pause(CUT_MS);
      await network.heal();
      await runCommand(all, 'members', '--wait', other.name, '--timeout-ms', '20000');
      const voters = (await memberList(all, other)).map(({ address, role }) => `${address} ${role}`);
      expect(voters).to.have.members([leader, other, next].map(({ name }) => `${name} voter`));

      // The new one is needed now.
      await network.partition([here[0]!], [here[1]!, there]);
      await all.leader([other, next]);
      await work.more(30);
      await network.heal();
      await all.leader(others(all, lost));
    }
    await expectConsistent(all, work);
  },
});
