/** Tells a machine that is slow because it does much work from one that is slow although it does little. */
import { readFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';

/** A device that transfers this many bytes per millisecond (10 MB/s) is busy. */
const BUSY_BYTES_PER_MS = 10_000;

/** So is an event loop that rarely waits, unless the process gets less than this share of a core. */
const BUSY_LOOP_SHARE = 0.9;
const BUSY_CPU_SHARE = 0.1;

const WINDOW_MS = 1_000;

/** The fields of a block device's `stat` file that count the sectors read and written. */
const SECTOR_FIELDS = [2, 6];
const SECTOR_BYTES = 512;

interface Sample {
  readonly at_ms: number;
  readonly cpu_ms: number;
  readonly loop_ms: number;
  /** NaN if the volume has no block device of its own, as with btrfs or NFS. */
  readonly device_bytes: number;
}

/**
 * Returns a function that tells whether the directory's device or this process was busy in the last second.
 */
export function watchWork(directory: string): () => boolean {
  let device: number | undefined;
  let before = sample(device);
  let is_busy = false;
  // Asynchronous, because the volume may hang.
  stat(directory).then(
    ({ dev }) => {
      device = dev;
      before = sample(device);
    },
    () => undefined,
  );
  return () => {
    if (performance.now() - before.at_ms < WINDOW_MS) return is_busy;
    const now = sample(device);
    const rate = (field: keyof Sample): number => (now[field] - before[field]) / (now.at_ms - before.at_ms);
    const is_computing = rate('loop_ms') >= BUSY_LOOP_SHARE && rate('cpu_ms') >= BUSY_CPU_SHARE;
    is_busy = is_computing || rate('device_bytes') >= BUSY_BYTES_PER_MS;
    before = now;
    return is_busy;
  };
}

function sample(device: number | undefined): Sample {
  const { user, system } = process.cpuUsage();
  return {
    at_ms: performance.now(),
    cpu_ms: (user + system) / 1000,
    loop_ms: performance.eventLoopUtilization().active,
    device_bytes: device === undefined ? NaN : transferredBytes(device),
  };
}

function transferredBytes(device: number): number {
  // The layout of a device number is described in makedev(3).
  const major = (device >>> 8) & 0xfff;
  const minor = (device & 0xff) | ((device >>> 12) & 0xf_ff00);
  try {
    const fields = readFileSync(`/sys/dev/block/${major}:${minor}/stat`, 'latin1').trim().split(/\s+/);
    return SECTOR_FIELDS.reduce((sum, index) => sum + Number(fields[index]) * SECTOR_BYTES, 0);
  } catch {
    return NaN;
  }
}
