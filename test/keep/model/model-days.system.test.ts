import { expect } from 'chai';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import { DEFAULT_GRACE_MS } from '../../../src/keep/primary/primary-monitor.js';
import { LAST_RESORT_WAIT_MS } from '../../../src/keep/primary/last-resort-wait.js';
import { deep } from '../../support/depth.js';
import { LAYOUTS, ModelCluster } from './cluster.js';
import { runDay } from './days.js';

const DAYS = deep(1, 30);

describe('keep, days of ordinary faults in the model', function () {
  this.timeout(deep(60_000, 1_800_000));

  for (const layout of LAYOUTS) {
    it(`restarts the program only for a lasting fault, and bounds the wait of clients, with ${layout}`, () => {
      for (const start_ms of [1_000, 20_000, 60_000]) {
        for (let day = 1; day <= DAYS; day++) {
          const options = { seed: start_ms + day, layout, start_ms, grace_ms: DEFAULT_GRACE_MS };
          try {
            runDay(options);
          } catch (error) {
            expect.fail(`${JSON.stringify(options)}: ${String(error)}`);
          }
        }
      }
    });
  }

  it('detects the wait of clients if the grace period is too long', () => {
    const options = { seed: 1, layout: LAYOUTS[0], start_ms: 1_000, grace_ms: 10 * DEFAULT_GRACE_MS };
    expect(() => runDay(options, ["the primary's disk is slow, and responses wait for it"])).to.throw(
      'wait: ',
    );
  });

  /** Returns a cluster of three whose program serves. */
  function newCluster(seed: number): ModelCluster {
    const cluster = new ModelCluster({
      seed,
      layout: LAYOUTS[0],
      start_ms: 1_000,
      grace_ms: DEFAULT_GRACE_MS,
    });
    cluster.advance(10_000);
    return cluster;
  }

  it('prefers a restarted node to the last resort after a site outage, but not in an ordinary failover', () => {
    for (let seed = 1; seed <= 6; seed++) {
      const cluster = newCluster(seed);
      cluster.last_resort = cluster.nodes.find((node) => node !== cluster.primary);
      const site = cluster.nodes.filter((node) => node !== cluster.last_resort);
      const epoch = cluster.checker.epoch;
      for (const node of site) node.die(true);
      cluster.advance(8_000);
      for (const node of site) node.start();
      cluster.advance(LAST_RESORT_WAIT_MS / 2);
      expect(cluster.checker.epoch, `the epoch with seed ${seed}`).to.equal(epoch + 1);
      expect(site.indexOf(cluster.primary), `the primary with seed ${seed}`).to.not.equal(-1);

      cluster.advance(10_000);
      const replica = site.find((node) => node !== cluster.primary)!;
      replica.die(false);
      replica.start();
      cluster.advance(1_000);
      cluster.primary.die(false);
      expect(cluster.advanceUntil(() => cluster.primary === cluster.last_resort, 1_500)).to.equal(true);
    }
  });

  it('moves a program that makes every primary slow less and less often', () => {
    const cluster = newCluster(1);
    const { epoch } = cluster.checker;
    cluster.has_large_writes = true;
    for (let second = 0; second < 600; second++) {
      for (const node of cluster.nodes) {
        const is_loaded = node === cluster.primary;
        node.flush_ms = is_loaded ? 2_000 : 0;
        node.slow_since_ms = is_loaded ? Math.min(node.slow_since_ms, cluster.schedule.now_ms) : Infinity;
      }
      cluster.advance(1_000);
    }
    expect(cluster.checker.epoch - epoch).to.equal(2);
  });

  it('detects the restarts if the primary has only the leader timeout', () => {
    const options = {
      seed: 1,
      layout: LAYOUTS[0],
      start_ms: 1_000,
      grace_ms: DEFAULT_TIMES.leader_timeout_ms,
    };
    expect(() => runDay(options, ['the primary pauses'])).to.throw('restarts: ');
  });
});
