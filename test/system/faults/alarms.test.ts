import { expect } from 'chai';
import { ALARM_APP, FiredAlarms } from '../../support/alarms.js';
import type { Cluster } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** The number of leaders killed while alarms are due. */
const KILLS = deep(4, 100);

/** The alarms per response, and the responses per kill. */
const ALARMS_PER_RESPONSE = 250;
const RESPONSES_PER_KILL = 4;

/** Causes snapshots that contain pending alarms. */
const SNAPSHOT_LOG_BYTES = '60000';

/** The number of pending alarms that the leader reports. */
const alarmsOpen = (all: Cluster): Promise<number> =>
  eventually('a leader that reports pending alarms', async () => {
    const found = await Promise.all(all.nodes.map((node) => node.status()));
    return found.map((status) => status?.alarms?.open ?? 0).find((open) => open > 0);
  });

describe('faults: alarms', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow(
    `row 86: each alarm fires exactly once when ${KILLS} leaders are killed with 1,000 alarms due`,
    async () => {
      const flags = ['--app-on', 'all', '--snapshot-log-bytes', SNAPSHOT_LOG_BYTES];
      const all = await cluster({ nodes: 3, app: ALARM_APP, flags });
      const client = all.client();
      const fired = new FiredAlarms(client);
      for (let kill = 0; kill < KILLS; kill++) {
        const before = fired.late_ms.size;
        const commands = Array.from(
          { length: RESPONSES_PER_KILL },
          (_, i) => `in 500 ${kill}.${i} ${ALARMS_PER_RESPONSE}`,
        );
        await Promise.all(commands.map((action) => client.request(action)));
        // Kill the leader either before the first alarm or while they fire.
        const leader = await all.leader();
        if (kill % 4 !== 0) await fired.until(before + 1);
        await leader.kill();
        await fired.until(before + RESPONSES_PER_KILL * ALARMS_PER_RESPONSE);
        await leader.start();
      }
      expect(fired.late_ms.size).to.equal(KILLS * RESPONSES_PER_KILL * ALARMS_PER_RESPONSE);
    },
  );

  itSlow('row 86: an alarm that crashes the application on every node can be skipped', async () => {
    const all = await cluster({ nodes: 3, app: ALARM_APP, flags: ['--app-on', 'all'] });
    const client = all.client();
    const fired = new FiredAlarms(client);
    await client.request('in 10 deadly');
    let output = '';
    // Leadership moves first, and each leader must detect the failing entry itself.
    await eventually(
      'the alarm to be skipped',
      async () => {
        const leader = await all.leader();
        const { app } = (await leader.status()) ?? {};
        const entry = app !== undefined && 'failing_entry' in app ? app.failing_entry : null;
        if (entry === null) return undefined;
        const { stdout, stderr } = await all.command('skip', String(entry), '--ask', leader.name);
        output = stdout + stderr;
        return /is skipped/.test(output) ? true : undefined;
      },
      { timeout_ms: 60_000, seen: () => output },
    );
    await client.request('in 10 harmless');
    await fired.until(1);
    expect([...fired.late_ms.keys()]).to.deep.equal(['harmless']);
  });

  itSlow('rows 84 and 86: alarms survive an application upgrade and fire after a full outage', async () => {
    const all = await cluster({
      nodes: 3,
      app: ALARM_APP,
      flags: ['--app-on', 'all', '--app-version', 'old'],
    });
    const client = all.client();
    const fired = new FiredAlarms(client);
    await client.request('in 9000000 far 10');
    await client.request('in 9000000 over 10');
    const active = (version: string): Promise<true> =>
      eventually(`version ${version} to become active`, async () => {
        const found = await Promise.all(all.nodes.map((node) => node.status()));
        return found.every((status) => status?.deciding === version) ? true : undefined;
      });
    await active('old');
    for (const node of all.nodes) {
      await node.process.end('SIGTERM');
      await node.start('--app-version', 'new');
    }
    await active('new');
    // The new version can reschedule and cancel the alarms of the old one.
    for (let i = 0; i < 10; i++) await client.request(`in 10 over.${i}`);
    for (let i = 0; i < 9; i++) await client.request(`off far.${i}`);
    await fired.until(10);
    await client.request('in 1000 late 100');
    await Promise.all(all.nodes.map((node) => node.kill()));
    await Promise.all(all.nodes.map((node) => node.start('--app-version', 'new')));
    await fired.until(110);
    expect(await alarmsOpen(all), 'far.9').to.equal(1);
  });
});
