import { expect } from 'chai';
import { useClusters, TEST_TIMEOUT_MS } from '../support/cluster-hooks.js';
import { eventually, PROJECT } from '../support/process.js';
import { preloadPrefix } from '../faults/support/preload-environment.js';

const DAY_MS = 24 * 60 * 60 * 1000;

/** A busy machine may take so long between a request and its answer. */
const LATE_MS = 60_000;

describe('an application that is told the time (spec.md, "Time")', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('row 10: hears the same on all nodes, never goes back, and minds neither a clock that is off nor a dead leader', async () => {
    const app = `node ${PROJECT}dist/test/support/time-app.js`;
    const all = await cluster({ nodes: 3, app, flags: ['--app-on', 'all'], starting: [0, 1] });
    const [first, , odd] = all.nodes;
    // Until all have said that they know the time, the log has none.
    const { reason } = await first!.until('what it waits for', (status) => /time/.test(status.reason ?? ''));
    expect(reason).to.contain(`${odd!.name} has not confirmed that it supports this operation`);
    await odd!.launchUnder(preloadPrefix({ FAULT_CLOCK: String(DAY_MS) })).logged('started');
    const client = all.client();
    let before = 0;
    const ask = async (): Promise<void> => {
      for (let i = 0; i < 10; i++) {
        const now = Number((await client.request('x')).value);
        expect(now, 'the time').to.be.at.least(before);
        expect(Math.abs(now - Date.now()), 'how far it is off').to.be.below(LATE_MS);
        before = now;
      }
    };
    await ask();
    const page = async (): Promise<string | undefined> => {
      const { body } = await first!.get('/cluster');
      const { troubles } = body as { troubles?: readonly { readonly text: string }[] };
      return troubles?.find(({ text }) => text.startsWith('The clock of node 3 is 1 day'))?.text;
    };
    await eventually('the page to name the clock', page);
    await (await all.leader()).kill();
    await ask();
    // Whoever answers otherwise than clients were told says so.
    for (const node of all.nodes) expect(node.output).not.to.contain('app-diverged');
  });
});
