import { expect } from 'chai';
import { SpaceReclaimer, type SpaceUsage } from '../../../src/cluster/snapshots/space-reclaimer.js';
import { entry } from '../../../src/core/types/ids.js';
import type { StoredSnapshot } from '../../../src/snapshots/snapshots.js';

const MIB = 2 ** 20;
const HOUR_S = 3_600;

function snapshotOf(at: number, bytes: number, has_objects: boolean): StoredSnapshot {
  const sizes = has_objects
    ? { app_bytes: 0, objects: { count: 1, bytes, new_bytes: 0 } }
    : { app_bytes: bytes };
  return { name: String(at), entry: entry(at), app_file: '', ...sizes };
}

interface Scenario {
  /** The size of the state in each second. Both snapshots begin with 200 MiB. */
  readonly mib: (second: number) => number;
  readonly seconds?: number;
  readonly is_app?: boolean;
  readonly fails?: boolean;
  /** Replaces the defaults: a write in every second, and unlimited space. */
  readonly usage?: Partial<SpaceUsage>;
}

/** Returns the seconds in which the node takes a snapshot. */
function snapshotTimes({ mib, seconds = HOUR_S, is_app = false, fails = false, usage }: Scenario): number[] {
  const reclaimer = new SpaceReclaimer();
  let snapshots = [1, 2].map((at) => snapshotOf(at, 200 * MIB, !is_app));
  const times: number[] = [];
  for (let second = 0; second < seconds; second++) {
    const bytes = mib(second) * MIB;
    const now: SpaceUsage = {
      now_ms: second * 1_000,
      committed: entry(3 + second),
      snapshots,
      file_bytes: is_app ? undefined : bytes,
      overhead_bytes: is_app ? 200 * MIB : 0,
      free_bytes: Infinity,
      can_probe: is_app,
      probe_delays_clients: false,
      ...usage,
    };
    const work = reclaimer.poll(now);
    if (work === undefined) continue;
    times.push(second);
    const added = snapshotOf(now.committed, bytes, !is_app);
    if (fails) reclaimer.onFailure(now.now_ms);
    else {
      snapshots = [...snapshots.slice(-1), added];
      reclaimer.onSnapshot(work, now, added, now.now_ms);
    }
  }
  return times;
}

describe('reclaiming the space of deleted data', () => {
  it('replaces both snapshots within a minute, with or without further writes', () => {
    expect(snapshotTimes({ mib: () => 150 })).to.deep.equal([25, 51]);
    expect(snapshotTimes({ mib: () => 150, usage: { committed: entry(3) } })).to.deep.equal([25, 51]);
  });

  it('replaces them at once on a full disk, also for a small deletion', () => {
    expect(snapshotTimes({ mib: () => 195, usage: { free_bytes: MIB } })).to.deep.equal([0, 1]);
  });

  const QUIET: Record<string, Scenario> = {
    'a small deletion': { mib: () => 190 },
    'files that are rewritten, on a full disk': { mib: () => 200, usage: { free_bytes: MIB } },
    'files that are deleted and created in turn': { mib: (second) => (second % 20 === 0 ? 200 : 100) },
    'a deletion that frees less than a snapshot writes': {
      mib: () => 150,
      usage: { overhead_bytes: 100 * MIB },
    },
    'an idle application': { mib: () => 200, is_app: true, usage: { committed: entry(2) } },
    'an application whose probe could fill the disk': {
      mib: () => 200,
      is_app: true,
      usage: { free_bytes: 210 * MIB },
    },
  };
  for (const [title, scenario] of Object.entries(QUIET)) {
    it(`takes no snapshot for ${title}`, () => expect(snapshotTimes(scenario)).to.be.empty);
  }

  it('makes clients wait for a probe only if space is short', () => {
    const withFree = (free_bytes: number): number[] =>
      snapshotTimes({ mib: () => 1, is_app: true, usage: { probe_delays_clients: true, free_bytes } });
    expect(withFree(Infinity)).to.be.empty;
    expect(withFree(250 * MIB)).to.deep.equal([0, 1]);
  });

  it('backs off if snapshots fail, or are larger than the reported files', () => {
    const usage = { free_bytes: MIB };
    expect(snapshotTimes({ mib: () => 0, fails: true, usage })).to.have.length(12);
    expect(snapshotTimes({ mib: () => 200, usage: { ...usage, file_bytes: 0 } })).to.have.length(12);
  });

  it('probes an application of constant size ever more rarely, down to once a day', () => {
    const times = snapshotTimes({ mib: () => 200, is_app: true, seconds: 72 * HOUR_S });
    const minutes = times.slice(1).map((second, i) => Math.floor((second - times[i]!) / 60));
    expect(minutes).to.deep.equal([1, 4, 16, 64, 256, 1_024, 1_440, 1_440]);
  });
});
