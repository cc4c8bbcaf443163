import { expect } from 'chai';
import { nextSteps } from '../../../src/cli/cluster/cluster-format.js';
import { planNodes } from '../../../src/cli/cluster/cluster-layout.js';

describe('the next steps of paxosd cluster', () => {
  for (const [nodes, leader, page] of [
    [3, 7001, 8002],
    [3, 7002, 8001],
    [1, 7001, 8001],
  ] as const) {
    it(`name a page that no printed command kills, with ${nodes} nodes and the leader ${leader}`, () => {
      const plans = planNodes({ nodes, basePort: 7001, dataDir: 'data' });
      expect(nextSteps(plans, { address: `127.0.0.1:${leader}`, pid: 9 })).to.include(
        `http://127.0.0.1:${page}/ shows the cluster in a browser.`,
      );
    });
  }
});
