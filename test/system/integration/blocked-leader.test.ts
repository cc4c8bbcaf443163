import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';

/** The application starts only once a file with its node's pid exists. */
const GATED_APP = `sh -c 'until [ -e "open-$PPID" ]; do sleep 0.1; done; exec "$@"' - ${TEST_APP}`;

describe('integration: a first leader whose application blocks at its start', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('gives way to a node whose application only waits for the name of its version', async () => {
    const flags = ['--app-on', 'all', '--app-version', 'v1', '--request-timeout-ms', '2000'];
    const all = await cluster({ nodes: 3, app: GATED_APP, flags: [...flags, ...STABLE_PRIMARY_FLAGS] });
    const response = all.client({ timeout_ms: TEST_TIMEOUT_MS }).request('first');
    const blocked = await eventually('a leader with the request in its log', async () => {
      const statuses = await Promise.all(all.nodes.map((node) => node.status()));
      return all.nodes.find((_, i) => statuses[i]?.role === 'leader' && statuses[i].entries.chosen > 0);
    });
    const healthy = all.nodes.filter((node) => node !== blocked);
    for (const node of healthy) writeFileSync(join(all.directory, `open-${node.process.pid}`), '');
    expect((await response).value).to.contain('first');
    expect((await blocked.status())?.app.state).to.equal('starting');
  });
});
