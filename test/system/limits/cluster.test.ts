import { expect } from 'chai';
import { useClusters } from '../../support/cluster-hooks.js';
import { itSlow } from '../../support/depth.js';

const MAX_NODES = 31;
const MAJORITY = 16;

/** A larger value is refused until every member has confirmed that it supports it. */
const VALUE_BYTES = 65_034;

const LONG_TIMES = ['--heartbeat-ms', '1000', '--leader-timeout-ms', '5000'];

describe('limits: a cluster', function () {
  this.timeout(180_000);
  const cluster = useClusters();

  // Only a majority runs, because 31 processes and the probes of their 930 links overload two cores.
  async function serveWithMajority(flags: readonly string[]): Promise<void> {
    const all = await cluster({ nodes: MAX_NODES, starting: [], default_times: true, flags });
    for (const node of all.nodes.slice(-MAJORITY)) await node.start();
    const client = all.client({ servers: all.running.map(({ name }) => name).join(), timeout_ms: 60_000 });
    const value = 'x'.repeat(VALUE_BYTES);
    expect((await client.request(value)).value === value).to.equal(true);

    await (await all.leader()).kill();
    await all.nodes[0]!.start();
    expect((await client.request('after')).value).to.equal('after');
    expect(all.running).to.have.length(MAJORITY);
  }

  itSlow('of 31 nodes commits a value and replaces its leader with 16 of them', () => serveWithMajority([]));

  itSlow('of 31 nodes elects leaders with 16 of them and a long leader timeout', () =>
    serveWithMajority(LONG_TIMES),
  );
});
