import { expect } from 'chai';
import { some } from '../../support/depth.js';
import { AppCluster, type Request } from './app-cluster.js';
import { LINK_RATE, SLOW_PARTS } from './matrix.js';
import { MBIT } from './traffic.js';

/** The bound of the fault model. */
const MAX_WAIT_MS = 60_000;

/** Each load is the request that clients repeat, and their number on each healthy node. */
const LOADS: Readonly<Record<string, readonly [Request, number]>> = {
  reads: [{ write_bytes: 0, response_bytes: 500_000 }, 4],
  'small writes': [{ write_bytes: 200_000, response_bytes: 100 }, 2],
  'large writes': [{ write_bytes: 1_000_000, response_bytes: 100 }, 1],
};

/** Node 0 leads at first. */
function run(
  cluster: AppCluster,
  nodes: readonly number[],
  [request, count]: readonly [Request, number],
): void {
  for (const node of nodes) for (let i = 0; i < count; i++) cluster.addClient(node, request);
  cluster.advance(1.5 * MAX_WAIT_MS);
}

describe('a slow machine with --app in the model', function () {
  this.timeout(60_000);

  for (const [fault, parts] of Object.entries(SLOW_PARTS)) {
    it(`ends the delays within the bound, and replaces only a slow leader, with ${fault}`, () => {
      for (const [name, load] of Object.entries(LOADS)) {
        for (const faulty of [0, 1]) {
          for (const foreign_connections of some(1, [4, 0])) {
            const cluster = new AppCluster(LINK_RATE);
            cluster.slowDown(faulty, { ...parts, link: { ...parts.link, foreign_connections } });
            run(cluster, [1 - faulty, 2], load);
            const cell = JSON.stringify({ name, faulty, foreign_connections });
            expect(cluster.delayed_at_ms, `the last delay in ${cell}`).to.be.at.most(MAX_WAIT_MS);
            expect(cluster.elections, `the elections in ${cell}`).to.be.at.most(faulty === 0 ? 1 : 0);
          }
        }
      }
    });
  }

  for (const [name, load] of Object.entries(LOADS)) {
    it(`keeps the leader if every link has 5 Mbit/s, with ${name}`, () => {
      const cluster = new AppCluster(5 * MBIT);
      run(cluster, [0, 1, 2], load);
      expect(cluster.traffic.trials).to.be.above(0);
      expect(cluster.responses).to.be.above(10);
      expect(cluster.elections).to.equal(0);
    });
  }
});
