import { expect } from 'chai';
import { useClusters, TEST_TIMEOUT_MS } from '../../support/cluster-hooks.js';
import { eventually, PROJECT } from '../../support/process.js';
import { preloadPrefix } from '../faults/support/preload-environment.js';

const DAY_MS = 24 * 60 * 60 * 1000;

/** The maximum latency of a request on a busy machine. */
const LATE_MS = 60_000;

describe('the log time of an application (spec.md, "Time")', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('row 10: is identical on all nodes and monotonic, despite a wrong clock and a failover', async () => {
    const app = `node ${PROJECT}dist/test/support/time-app.js`;
    const all = await cluster({ nodes: 3, app, flags: ['--app-on', 'all'], starting: [0, 1] });
    const [first, , odd] = all.nodes;
    // The log has no time until every member has confirmed that it supports it.
    const { reason } = await first!.until('the reason for waiting', (status) =>
      /time/.test(status.reason ?? ''),
    );
    expect(reason).to.contain(`${odd!.name} has not confirmed that it supports this operation`);
    await odd!.launchUnder(preloadPrefix({ FAULT_CLOCK: String(DAY_MS) })).logged('started');
    const client = all.client();
    let before = 0;
    const checkTimes = async (): Promise<void> => {
      for (let i = 0; i < 10; i++) {
        const now = Number((await client.request('x')).value);
        expect(now, 'the time').to.be.at.least(before);
        expect(Math.abs(now - Date.now()), 'the clock error').to.be.below(LATE_MS);
        before = now;
      }
    };
    await checkTimes();
    const page = async (): Promise<string | undefined> => {
      const { body } = await first!.get('/cluster');
      const { troubles } = body as { troubles?: readonly { readonly text: string }[] };
      return troubles?.find(({ text }) => text.startsWith('The clock of node 3 is 24 h'))?.text;
    };
    await eventually('a report of the wrong clock', page);
    await (await all.leader()).kill();
    await checkTimes();
    // A node logs this code if its application's responses differ from those that clients received.
    for (const node of all.nodes) expect(node.output).not.to.contain('app-diverged');
  });
});
