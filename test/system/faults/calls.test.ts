import { expect } from 'chai';
import { Charges, type Moment } from '../../support/charges.js';
import type { TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { eventually, PROJECT } from '../../support/process.js';
import { SHORT_TIMEOUTS } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** The number of leaders killed during a call. */
const KILLS = deep(6, 500);

/** Enough for a full restart on a busy machine. */
const RESTART_TIMEOUT_MS = 120_000;

/** The number of orders per kill. */
const BETWEEN = 3;

/** Its snapshots contain the pending calls. */
const APP = `'${process.execPath}' '${PROJECT}dist/test/support/orders-app.js'`;
const SNAPSHOT_LOG_BYTES = 20_000;

describe('faults: calls', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  let charges: Charges;

  beforeEach(async () => (charges = await Charges.open()));
  afterEach(() => charges.close());

  /** Kills and restarts the leader when the service reaches `moment` in the next request. */
  async function killAt(leader: TestNode, moment: Moment): Promise<void> {
    const killed = new Promise<void>((resolve, reject) => {
      charges.onMoment = async (now) => {
        if (now !== moment) return;
        charges.onMoment = () => undefined;
        await leader.kill().then(() => resolve(), reject);
      };
    });
    await killed;
    await leader.start();
  }

  itSlow(`row 85: each order is charged once when ${KILLS} leaders are killed during a call`, async () => {
    const all = await cluster({
      nodes: 3,
      app: APP,
      flags: [
        ...['--call', `pay=${charges.url}`, '--snapshot-log-bytes', String(SNAPSHOT_LOG_BYTES)],
        // A killed leader is detected by its closed port. The long timeout prevents spurious elections.
        ...['--leader-timeout-ms', '2000'],
      ],
    });
    const client = all.client(SHORT_TIMEOUTS);
    const completed = (order: string): Promise<boolean> =>
      eventually(
        `the completion of ${order}`,
        async () => ((await client.read(order)).value === `done charged ${order}` ? true : undefined),
        { timeout_ms: RESTART_TIMEOUT_MS },
      );
    // A failover gives `unknown` to the calls of requests that precede the first time entry (spec.md, "Calls").
    const orders = ['first order'];
    await client.request('first order');
    await completed('first order');
    for (let kill = 0; kill < KILLS; kill++) {
      const killed = killAt(await all.leader(), kill % 2 === 0 ? 'before' : 'after');
      const wanted = Array.from({ length: BETWEEN }, (_, i) => `order ${kill}.${i}`);
      await Promise.all(wanted.map((order) => client.request(order, { timeout_ms: RESTART_TIMEOUT_MS })));
      orders.push(...wanted);
      await killed;
    }
    for (const order of orders) await completed(order);
    expect([...charges.charged.values()].sort()).to.eql([...orders].sort());
    const again = [...charges.tries.values()].filter((tries) => tries > 1);
    expect(again.length, 'retried calls').to.be.at.least(KILLS / 2);
  });

  itSlow(
    'rows 84 and 85: a new version makes no calls for requests that the old version has answered',
    async () => {
      const flags = ['--app-on', 'all', '--call', `pay=${charges.url}`];
      const all = await cluster({ nodes: 3, app: `${APP} free`, flags });
      const client = all.client(SHORT_TIMEOUTS);
      // The first request causes a snapshot. If that covered the next one, the new version would simply load it.
      await client.request('first');
      for (const node of all.nodes) {
        await node.until('the first snapshot', ({ snapshots }) => snapshots?.kept[0] !== undefined);
      }
      expect((await client.request('old')).value).to.equal('sent');
      await Promise.all(all.nodes.map((node) => node.kill()));
      await Promise.all(all.nodes.map((node) => node.start('--app', APP)));
      const typed = await eventually('a readiness reason that suggests paxosd rewrite', async () => {
        const { body } = await (await all.leader()).get('/readyz');
        return /paxosd (rewrite) (\d+)/.exec(String(body['reason']))?.slice(1);
      });
      const { stdout } = await all.command(...typed, '--ask', (await all.leader()).name);
      expect(stdout).to.match(/no longer valid, starting at entry \d+/);
      const ended = (order: string): Promise<string> =>
        eventually(`the completion of ${order}`, async () => {
          const { value } = await client.read(order);
          return /paid|no such/.test(value) ? undefined : value;
        });
      expect(await ended('old')).to.equal('unknown');
      await client.request('new', { timeout_ms: RESTART_TIMEOUT_MS });
      expect(await ended('new')).to.equal('done charged new');
      expect([...charges.charged.values()]).to.eql(['new']);
    },
  );
});
