import { join } from 'node:path';
import { expect } from 'chai';
import { CACHE, prepare } from '../package/systems/systems.js';
import { deep } from '../../support/depth.js';
import { describeGuest } from './guest.js';
import { capture, CAPTURE_SUMMARY, cluster, FAILOVER_SUMMARY, format, MOUNT, report } from './scripts.js';

/** Linux 6.1 takes timestamps from a clock that ticks every 4 ms. The guest runs the runtime that the packages bundle. */

const CHECKOUT_TESTS = deep(
  'readiness,super-journals,unknown-files',
  'extract,failing-disk,power-loss,readiness,replication,super-journals,un*',
);

/** The short list has the scenarios that depend most on timestamps, leases and writeback. */
const SCENARIOS = deep(
  [
    'short_mapping',
    'read_then_store',
    'direct_write_without_watch',
    'journal_commits',
    'journal_slow_commit',
    'journal_mapping_between_commits',
    'short_wal_commits',
  ].join(','),
  'named,journals',
);

const SEEDS = deep(3, 30);
const RESPONSES_PER_SEED = 20;
const UPLOADS_BEFORE_CUT = 10;

function mocha(names: string): string {
  const options = '--no-config --require ./dist/test/support/environment.js --timeout 120000 --reporter dot';
  return `node node_modules/mocha/bin/mocha.js ${options} dist/test/keep/directory/{${names}}.test.js`;
}

/** Returns the name and the digest in each complete line that starts with `word`. */
function uploadsIn(output: string, word: 'acknowledged' | 'stored'): string[] {
  return output.match(new RegExp(`(?<=^${word} )\\w+ \\w{40}`, 'gm')) ?? [];
}

describeGuest('the kernel of Debian 12', 'x64', (guest) => {
  before(async () => {
    await prepare('node');
    await guest.install({ runtime: join(CACHE, 'node') });
  });

  for (const [index, file_system] of (['ext4', 'xfs', 'btrfs'] as const).entries()) {
    it(`loses no acknowledged write in a failover and a power failure on ${file_system}`, async () => {
      const emulator = guest.boot(`${format(file_system)}\n${cluster('load')}`);
      await guest.until('uploads after the failover', (output) => {
        const [, later = ''] = output.split(FAILOVER_SUMMARY);
        return uploadsIn(later, 'acknowledged').length >= UPLOADS_BEFORE_CUT;
      });
      await guest.cutPower();
      const acknowledged = uploadsIn(emulator.stdout, 'acknowledged');
      const stored = uploadsIn(await guest.run(`${MOUNT}\n${cluster('recover')}`), 'stored');
      expect(stored).to.include.members(acknowledged);
      console.log(`      ${acknowledged.length} uploads survived the power failure`);
    });

    const seeds = `${index * SEEDS + 1}-${(index + 1) * SEEDS}`;
    it(`passes the checkout's tests and the capture test with seeds ${seeds} on ${file_system}`, async () => {
      const output = await guest.run(`${format(file_system)}
        ${capture(`--scenarios ${SCENARIOS} --seeds ${seeds} --responses ${RESPONSES_PER_SEED}`)}
        ${mocha(CHECKOUT_TESTS)}`);
      report(output, CAPTURE_SUMMARY);
      report(output, /\d+ passing/);
    });
  }
});
