import { expect } from 'chai';
import { TEST_APP, useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';
import { firing, samplesOf, type Samples } from '../monitoring/promtool.js';
import type { Cluster } from '../../support/cluster.js';
import { load } from './support/load.js';
import { slowRows, FAULTS_TIMEOUT_MS } from '../../support/depth.js';
import { itUnless, lacksPrograms, type SkipReason } from '../../support/skipping.js';
import { moveToSmallDisk, whyNoMounts } from './support/small-disk.js';
import { tamper, NO_STRACE } from './support/strace.js';

/** Slower than any healthy disk, even a shared one. */
const SLOW_US = 400_000;

/** Barely enough for the journal and its next segment. */
const SMALL_DISK_KIB = 256;
const SEGMENT_BYTES = 32 * 1024;

/** Above the lag threshold of the alert. */
const MANY_ENTRIES = 8_000;

const NO_MOUNTS = whyNoMounts();

/** Waits until a series of the metric `name` satisfies `test`, and returns the samples. */
function once(all: Cluster, name: string, test: (value: number) => boolean): Promise<Samples> {
  return eventually(`the expected value of ${name}`, async () => {
    const samples = await samplesOf(all);
    const found = [...samples].some(([series, value]) => series.startsWith(`${name}{`) && test(value));
    // A node that is starting has brief problems of its own, which `firing` would make permanent.
    const others = [...samples].filter(([series]) => !series.startsWith('paxosd_problems'));
    return found ? new Map(others) : undefined;
  });
}

/** The fast cases, a stopped node and a missing leader, are in test/system/monitoring. */
const CASES: Readonly<Record<string, (cluster: ReturnType<typeof useClusters>) => Promise<void>>> = slowRows({
  'a slow disk': async (cluster) => {
    const all = await cluster({ nodes: 3, default_times: true });
    const { followers } = await all.roles();
    const work = load(all, { echo: true });
    const strace = await tamper(all, followers[0]!, 'fdatasync', `delay_enter=${SLOW_US}`);
    const before = await samplesOf(all);
    await work.more(30);
    const now = await once(all, 'paxosd_flush_slowest_seconds', (value) => value * 1e6 > SLOW_US);
    await strace.end('SIGTERM');
    await work.stop();
    expect(await firing(now, before)).to.eql(['PaxosdSlowDisk']);
  },
  'a nondeterministic application': async (cluster) => {
    const all = await cluster({ nodes: 3, app: TEST_APP, flags: ['--app-on', 'all'] });
    await all.client().request('pid');
    const now = await once(all, 'paxosd_application_differs', (value) => value === 1);
    expect(await firing(now)).to.eql(['PaxosdApplicationDiffers']);
  },
  'a disk that is nearly full': async (cluster) => {
    const all = await cluster({ nodes: 3, segment_bytes: SEGMENT_BYTES, starting: [0, 1] });
    const [, , node] = all.nodes;
    const disk = await moveToSmallDisk(all, node!, SMALL_DISK_KIB);
    await node!.launchUnder(disk.prefix).logged('started');
    await all.roles();
    await node!.until('a leader', ({ leader }) => leader !== null);
    const now = await once(all, 'paxosd_disk_size_bytes', (value) => value === SMALL_DISK_KIB * 1024);
    expect(await firing(now)).to.eql([]);
    const used_kib = usedKib(now);
    await disk.remount(`size=${Math.ceil(used_kib / 4) * 4 + 8}k`);
    const full = await once(all, 'paxosd_disk_free_bytes', (value) => value <= 8 * 1024);
    expect(await firing(full)).to.eql(['PaxosdDiskFills']);
  },
  'a member that lags': async (cluster) => {
    const all = await cluster({ nodes: 3, starting: [0, 1] });
    const [, , late] = all.nodes;
    const flags = ['--clients', '10', '--in-flight', '50', '--value-bytes', '1000', '--seconds', '1'];
    const { leader } = await all.roles();
    do await all.command('bench', leader.name, ...flags);
    while (((await leader.status())?.entries.chosen ?? 0) < MANY_ENTRIES);
    late!.launch();
    const now = await once(all, 'paxosd_member_entries_missing', (value) => value > 1_000);
    expect(await firing(now)).to.eql(['PaxosdMemberLags']);
  },
});

/** The used space of the smallest disk in the samples. */
function usedKib(samples: Samples): number {
  const sizes = [...samples].filter(([series]) => series.startsWith('paxosd_disk_size_bytes{'));
  const [small = ['', 0]] = sizes.sort(([, a], [, b]) => a - b);
  const free = samples.get(small[0].replace('disk_size', 'disk_free')) ?? 0;
  return (small[1] - free) / 1024;
}

const SKIP_REASONS: Readonly<Record<string, SkipReason>> = {
  'a slow disk': NO_STRACE,
  'a disk that is nearly full': NO_MOUNTS,
};

describe('faults: alerts', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  for (const [name, run] of Object.entries(CASES)) {
    itUnless(SKIP_REASONS[name] ?? lacksPrograms('promtool'))(
      `only the matching alert fires for ${name}`,
      () => run(cluster),
    );
  }
});
