import { expect } from 'chai';
import { ALARM_APP, FiredAlarms } from '../support/alarms.js';
import type { Cluster } from '../support/cluster.js';
import { useClusters } from '../support/cluster-hooks.js';
import { eventually } from '../support/process.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from './support/mode.js';

/** Leaders that are killed while alarms are due. */
const KILLS = deep(4, 100);

/** In one answer, and in so many answers for each kill. */
const AT_ONCE = 250;
const ANSWERS = 4;

/** The state is saved now and then, with what is open. */
const SNAPSHOT_LOG_BYTES = '60000';

/** As the node says that has them ring. */
const alarmsOpen = (all: Cluster): Promise<number> =>
  eventually('a leader that knows what is open', async () => {
    const found = await Promise.all(all.nodes.map((node) => node.status()));
    return found.map((status) => status?.alarms?.open ?? 0).find((open) => open > 0);
  });

describe('faults: alarms', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(`row 86: ${KILLS} leaders die while 1,000 alarms are due, and each is heard once`, async () => {
    const flags = ['--app-on', 'all', '--snapshot-log-bytes', SNAPSHOT_LOG_BYTES];
    const all = await cluster({ nodes: 3, app: ALARM_APP, flags });
    const client = all.client();
    const heard = new FiredAlarms(client);
    for (let kill = 0; kill < KILLS; kill++) {
      const before = heard.late_ms.size;
      const wishes = Array.from({ length: ANSWERS }, (_, i) => `in 500 ${kill}.${i} ${AT_ONCE}`);
      await Promise.all(wishes.map((action) => client.request(action)));
      // Now before the first one, now in their midst.
      const leader = await all.leader();
      if (kill % 4 !== 0) await heard.until(before + 1);
      await leader.kill();
      await heard.until(before + ANSWERS * AT_ONCE);
      await leader.start();
    }
    expect(heard.late_ms.size).to.equal(KILLS * ANSWERS * AT_ONCE);
  });

  itSlow('row 86: an alarm that ends the application everywhere is passed over', async () => {
    const all = await cluster({ nodes: 3, app: ALARM_APP, flags: ['--app-on', 'all'] });
    const client = all.client();
    const heard = new FiredAlarms(client);
    await client.request('in 10 deadly');
    let said = '';
    // The lead goes round first, and each leader finds out for itself.
    await eventually(
      'the alarm to be passed over',
      async () => {
        const leader = await all.leader();
        const { app } = (await leader.status()) ?? {};
        const entry = app !== undefined && 'failing_entry' in app ? app.failing_entry : null;
        if (entry === null) return undefined;
        const { stdout, stderr } = await all.command('skip', String(entry), '--ask', leader.name);
        said = stdout + stderr;
        return /is skipped/.test(said) ? true : undefined;
      },
      { timeout_ms: 60_000, seen: () => said },
    );
    await client.request('in 10 harmless');
    await heard.until(1);
    expect([...heard.late_ms.keys()]).to.deep.equal(['harmless']);
  });

  itSlow(
    'rows 84 and 86: alarms outlive a version of the application, and ring after an outage',
    async () => {
      const all = await cluster({
        nodes: 3,
        app: ALARM_APP,
        flags: ['--app-on', 'all', '--app-version', 'old'],
      });
      const client = all.client();
      const heard = new FiredAlarms(client);
      await client.request('in 9000000 far 10');
      await client.request('in 9000000 over 10');
      const active = (version: string): Promise<true> =>
        eventually(`version ${version} to decide`, async () => {
          const found = await Promise.all(all.nodes.map((node) => node.status()));
          return found.every((status) => status?.deciding === version) ? true : undefined;
        });
      await active('old');
      for (const node of all.nodes) {
        await node.process.end('SIGTERM');
        await node.start('--app-version', 'new');
      }
      await active('new');
      // Alarms of the version before are moved and given up like its own.
      for (let i = 0; i < 10; i++) await client.request(`in 10 over.${i}`);
      for (let i = 0; i < 9; i++) await client.request(`off far.${i}`);
      await heard.until(10);
      await client.request('in 1000 late 100');
      await Promise.all(all.nodes.map((node) => node.kill()));
      await Promise.all(all.nodes.map((node) => node.start('--app-version', 'new')));
      await heard.until(110);
      expect(await alarmsOpen(all), 'far.9').to.equal(1);
    },
  );
});
