import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type TestNode } from '../../support/cluster.js';
import { itSlow } from '../../support/depth.js';
import { eventually } from '../../support/process.js';

/** The application starts only once a file with its node's pid exists. */
const GATED_APP = `sh -c 'until [ -e "open-$PPID" ]; do sleep 0.1; done; exec "$@"' - ${TEST_APP}`;

/** The application exits at its start unless a file with its node's pid exists. */
const FAILING_APP = `sh -c '[ -e "open-$PPID" ] && exec "$@"' - ${TEST_APP}`;

/** A leader stays this long with a failure that has caused a step-down before. */
const FIRST_STAY_MS = 20_000;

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

describe('integration: leaders whose applications all exit at their start', function () {
  this.timeout(8 * FIRST_STAY_MS);
  const cluster = useClusters();

  itSlow('step down again after a delay, until a node with a repaired application leads', async () => {
    const flags = ['--app-on', 'leader', ...STABLE_PRIMARY_FLAGS];
    const all = await cluster({ nodes: 2, app: FAILING_APP, flags });
    const stepDownsOf = (node: TestNode): number[] =>
      node.process
        .log('abdicated')
        .filter(({ msg }) => msg.includes('application'))
        .map(({ time }) => Number(time));
    const staying = await eventually(
      'a leader that has stepped down before',
      async () => {
        const leader = await all.leader();
        const is_again = stepDownsOf(leader).length === 1 && leader.process.log('leading').length > 1;
        return is_again ? leader : undefined;
      },
      { timeout_ms: 2 * FIRST_STAY_MS },
    );
    const elected_ms = Number(staying.process.log('leading').at(-1)?.['time']);
    const repaired = all.nodes.find((node) => node !== staying)!;
    writeFileSync(join(all.directory, `open-${repaired.process.pid}`), '');

    const response = await all.client({ timeout_ms: 6 * FIRST_STAY_MS }).request('first');
    expect(response.value).to.contain('first');
    expect((await all.leader()).name).to.equal(repaired.name);
    expect(stepDownsOf(staying)[1]! - elected_ms, 'the stay in ms').to.be.at.least(0.95 * FIRST_STAY_MS);
  });
});
