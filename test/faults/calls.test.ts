import { expect } from 'chai';
import { Charges, type Moment } from '../support/charges.js';
import type { TestNode } from '../support/cluster.js';
import { useClusters } from '../support/cluster-hooks.js';
import { eventually, PROJECT } from '../support/process.js';
import { SHORT_TIMEOUTS } from './support/load.js';
import { deep, FAULTS_TIMEOUT_MS, itSlow } from './support/mode.js';

/** Leaders that are killed in the middle of a call. */
const KILLS = deep(6, 500);

/** Longer than a busy machine takes to begin everything anew. */
const PATIENCE_MS = 120_000;

/** Orders between two of them. */
const BETWEEN = 3;

/** An application that saves its state in between, with what is open. */
const APP = `'${process.execPath}' '${PROJECT}dist/test/support/orders-app.js'`;
const SNAPSHOT_LOG_BYTES = 20_000;

describe('faults: calls', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  let charges: Charges;

  beforeEach(async () => (charges = await Charges.open()));
  afterEach(() => charges.close());

  /** Kills the leader when the service is at this moment of the next request. */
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

  itSlow(`row 85: ${KILLS} leaders die in the middle of a call, and each order is charged once`, async () => {
    const all = await cluster({
      nodes: 3,
      app: APP,
      flags: [
        ...['--call', `pay=${charges.url}`, '--snapshot-log-bytes', String(SNAPSHOT_LOG_BYTES)],
        // That a leader was killed is seen by its port. On a busy machine others have to stay.
        ...['--leader-timeout-ms', '2000'],
      ],
    });
    const client = all.client(SHORT_TIMEOUTS);
    const orders: string[] = [];
    for (let kill = 0; kill < KILLS; kill++) {
      const killed = killAt(await all.leader(), kill % 2 === 0 ? 'before' : 'after');
      const wanted = Array.from({ length: BETWEEN }, (_, i) => `order ${kill}.${i}`);
      await Promise.all(wanted.map((order) => client.request(order, { timeout_ms: PATIENCE_MS })));
      orders.push(...wanted);
      await killed;
    }
    for (const order of orders)
      await eventually(
        `the end of ${order}`,
        async () => ((await client.read(order)).value === `done charged ${order}` ? true : undefined),
        { timeout_ms: PATIENCE_MS },
      );
    expect([...charges.charged.values()].sort()).to.eql([...orders].sort());
    const again = [...charges.tries.values()].filter((tries) => tries > 1);
    expect(again.length, 'calls that were made again').to.be.at.least(KILLS / 2);
  });

  itSlow('rows 84 and 85: nobody is called for requests that another version has answered', async () => {
    const flags = ['--app-on', 'all', '--call', `pay=${charges.url}`];
    const all = await cluster({ nodes: 3, app: `${APP} free`, flags });
    const client = all.client(SHORT_TIMEOUTS);
    expect((await client.request('old')).value).to.equal('sent');
    await eventually('the log to name the version', async () => {
      const found = await Promise.all(all.nodes.map((node) => node.status()));
      return found.every((status) => typeof status?.deciding === 'string') ? true : undefined;
    });
    await Promise.all(all.nodes.map((node) => node.kill()));
    await Promise.all(all.nodes.map((node) => node.start('--app', APP)));
    const typed = await eventually('a node that says what to type', async () => {
      const { body } = await (await all.leader()).get('/readyz');
      return /paxosd (rewrite) (\d+)/.exec(String(body['reason']))?.slice(1);
    });
    const { stdout } = await all.command(...typed, '--ask', (await all.leader()).name);
    expect(stdout).to.match(/no longer valid, starting at entry \d+/);
    const ended = (order: string): Promise<string> =>
      eventually(`the end of ${order}`, async () => {
        const { value } = await client.read(order);
        return /paid|no such/.test(value) ? undefined : value;
      });
    expect(await ended('old')).to.equal('unknown');
    await client.request('new', { timeout_ms: PATIENCE_MS });
    expect(await ended('new')).to.equal('done charged new');
    expect([...charges.charged.values()]).to.eql(['new']);
  });
});
