import { expect } from 'chai';
import { deep } from '../../support/depth.js';
import { FAULTS, LINK_RATE, LOADS, newCluster, ROLES, runCell, START_MS, type Cell } from './matrix.js';
import { MBIT } from './traffic.js';

const SEEDS = deep(1, 10);

/** The quick run takes every fifth cell, which still has every load and role. */
const STRIDE = deep(5, 1);

/** The bound of the fault model. */
const MAX_WAIT_MS = 60_000;

function cellsOf(fault: string): Cell[] {
  return Object.keys(LOADS).flatMap((load) =>
    ROLES.flatMap((role) => [false, true].map((is_busy) => ({ fault, load, role, is_busy }))),
  );
}

describe('keep, a slow machine in the model', function () {
  this.timeout(deep(60_000, 1_800_000));

  for (const fault of Object.keys(FAULTS)) {
    it(`bounds and reports the wait of clients, and moves only a slow primary, with ${fault}`, () => {
      for (const cell of cellsOf(fault).filter((_, i) => i % STRIDE === 0)) {
        for (let seed = 1; seed <= SEEDS; seed++) {
          const { longest_wait_ms, unreported_ms, restarts } = runCell(cell, seed);
          const name = JSON.stringify({ ...cell, seed });
          expect(longest_wait_ms, `the wait in ${name}`).to.be.at.most(MAX_WAIT_MS + START_MS);
          expect(restarts, `the restarts in ${name}`).to.be.at.most(cell.role.startsWith('primary') ? 1 : 0);
          expect(unreported_ms, `the unreported wait in ${name}`).to.equal(0);
        }
      }
    });
  }

  it('moves a program that has exited while its large write crosses a slow link', () => {
    const cluster = newCluster(1, LINK_RATE);
    const { primary } = cluster;
    FAULTS['an uplink of 1 Mbit/s']!(cluster, primary, () => {
      LOADS['one large write']!(cluster, [primary]);
      cluster.advance(2_000);
      primary.incarnation!.fail();
      expect(cluster.advanceUntil(() => cluster.primary !== primary, MAX_WAIT_MS)).to.equal(true);
    });
  });

  for (const [links, rate, bytes] of [
    ['every link has 5 Mbit/s', 5 * MBIT, 100e6],
    ['every link has 1 Mbit/s', MBIT, 20e6],
    ['the primary is healthy', LINK_RATE, 2e9],
  ] as const) {
    it(`completes an upload of several minutes without a restart if ${links}`, () => {
      const cluster = newCluster(1, rate);
      const { checker, schedule, nodes, primary } = cluster;
      const { epoch } = checker;
      const began_ms = schedule.now_ms;
      cluster.upload(
        nodes.find((node) => node !== primary)!,
        bytes,
      );
      expect(cluster.advanceUntil(() => !cluster.is_uploading, 1_800_000)).to.equal(true);
      expect(schedule.now_ms - began_ms).to.be.above(180_000);
      expect(checker.epoch).to.equal(epoch);
    });
  }

  it('keeps a primary whose uplink is filled by the downloads of its own clients', () => {
    const cluster = newCluster(1, 5 * MBIT);
    const { epoch } = cluster.checker;
    for (let i = 0; i < 3; i++) LOADS['idle, then reads']!(cluster, cluster.nodes);
    cluster.advance(300_000);
    expect(cluster.traffic!.trials).to.be.above(2);
    expect(cluster.checker.epoch).to.equal(epoch);
  });

  it('starts no trial while clients are served promptly', () => {
    const cluster = newCluster(1, LINK_RATE);
    LOADS['small writes']!(cluster, cluster.nodes);
    cluster.advance(300_000);
    expect(cluster.traffic!.trials).to.equal(0);
  });
});
