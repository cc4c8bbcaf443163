import { setImmediate } from 'node:timers/promises';
import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import { IncomingSnapshot } from '../../src/snapshots/incoming-snapshot.js';
import { appPath, nodePath, snapshotsPath } from '../../src/snapshots/files.js';
import { Snapshots } from '../../src/snapshots/snapshots.js';
import { PART_BYTES } from '../../src/snapshots/text.js';
import { MemoryStorage } from '../journal/memory-storage.js';
import { DIRECTORY, newDisk } from '../journal/support.js';
import { SeededRandom } from '../support/random.js';

/** Six distinct parts, of which the last is short. */
const STATE = Buffer.from(
  Uint32Array.from({ length: (5.5 * PART_BYTES) / 4 }, (_, i) => i * 2654435761).buffer,
);

/** The most that a crash may lose or tear. */
const UNFLUSHED_BYTES = 2 * PART_BYTES;

interface Sent {
  readonly name: string;
  readonly node: Buffer;
}

/** Returns a snapshot as the sender has it. */
async function sent(): Promise<Sent> {
  const storage = await newDisk();
  const log = (): void => undefined;
  const snapshots = await Snapshots.open({
    storage,
    directory: DIRECTORY,
    randomSuffix: () => '0badcafe',
    log,
  });
  await snapshots.makeDirectory();
  const draft = snapshots.begin(entry(7));
  storage.put(draft.app_file, STATE);
  const configuration = { cluster: 'c', format: 2 };
  await snapshots.finish(draft, { entry: entry(7), configuration, floor: 0, sessions: [], answers: [] });
  return { name: draft.name, node: storage.bytes(nodePath(DIRECTORY, draft.name)) };
}

const arrivalOn = (storage: MemoryStorage, name: string): IncomingSnapshot =>
  new IncomingSnapshot(storage, DIRECTORY, name, UNFLUSHED_BYTES);

/** Sends the remaining parts. */
async function receive(arrival: IncomingSnapshot, { node }: Sent): Promise<void> {
  if (arrival.app_bytes === 0) {
    await arrival.take('node', 0, node);
    await arrival.take('node', node.length, Buffer.alloc(0));
  }
  for (let at = arrival.app_bytes; at < STATE.length; at += PART_BYTES) {
    expect(await arrival.take('app', at, STATE.subarray(at, at + PART_BYTES))).to.equal(false);
  }
  expect(await arrival.take('app', STATE.length, Buffer.alloc(0))).to.equal(true);
}

async function emptyDisk(): Promise<MemoryStorage> {
  const storage = await newDisk();
  await storage.makeDirectory(snapshotsPath(DIRECTORY));
  return storage.clone();
}

describe('an incoming snapshot', () => {
  it('resumes from an intact prefix after a crash at any step', async () => {
    const snapshot = await sent();
    const random = new SeededRandom(1);
    const fresh = await emptyDisk();
    const counted = fresh.clone();
    counted.calls = [];
    await receive(arrivalOn(counted, snapshot.name), snapshot);
    const found: number[] = [];
    for (let k = 1; k <= counted.calls.length; k++) {
      const storage = fresh.clone();
      let calls = 0;
      storage.before = () => {
        if (++calls >= k) throw new Error('dead');
        return undefined;
      };
      await receive(arrivalOn(storage, snapshot.name), snapshot).catch(() => undefined);
      const torn = random.below(3);
      const after = storage.crash((sector) => torn === 0 || (torn === 1 && sector < 500), random.chance(0.5));
      const arrival = arrivalOn(after, snapshot.name);
      const is_found = await arrival.find().catch(() => false);
      found.push(arrival.app_bytes);
      expect(is_found).to.equal(arrival.app_bytes > 0);
      const bytes = is_found ? after.bytes(appPath(DIRECTORY, snapshot.name)) : Buffer.alloc(0);
      expect(bytes.subarray(0, arrival.app_bytes).equals(STATE.subarray(0, arrival.app_bytes))).to.equal(
        true,
      );
      await receive(is_found ? arrival : arrivalOn(after, snapshot.name), snapshot);
      expect(after.bytes(appPath(DIRECTORY, snapshot.name)).equals(STATE), `step ${k}`).to.equal(true);
    }
    expect(new Set(found).size, 'distinct resume offsets').to.be.above(3);
    expect(Math.max(...found), 'bytes that survive a late crash').to.be.at.least(
      STATE.length - UNFLUSHED_BYTES,
    );
  });

  /** Receives the node file, and calls `before` for each later flush of the application file. */
  async function afterNodeFile(before: () => Promise<void>): Promise<[IncomingSnapshot, MemoryStorage]> {
    const { name, node } = await sent();
    const storage = await emptyDisk();
    const arrival = new IncomingSnapshot(storage, DIRECTORY, name, 3 * PART_BYTES);
    await arrival.take('node', 0, node);
    await arrival.take('node', node.length, Buffer.alloc(0));
    const open = storage.open.bind(storage);
    storage.open = async (path, mode) => {
      const file = await open(path, mode);
      const sync = file.sync.bind(file);
      if (path === arrival.app_file) file.sync = () => before().then(sync);
      return file;
    };
    return [arrival, storage];
  }

  function takePart(arrival: IncomingSnapshot, part: number): Promise<boolean> {
    return arrival.take('app', part * PART_BYTES, STATE.subarray(part * PART_BYTES, (part + 1) * PART_BYTES));
  }

  it('is written during a flush, up to the limit of unflushed bytes', async () => {
    let finish = (): void => undefined;
    const flushed = new Promise<void>((resolve) => (finish = resolve));
    let flushes = 0;
    const [arrival] = await afterNodeFile(() => {
      flushes++;
      return flushed;
    });
    for (const part of [0, 1, 2]) await takePart(arrival, part);
    await setImmediate();
    expect(flushes, 'flushes that have begun').to.equal(1);
    const fourth = takePart(arrival, 3);
    for (let turn = 0; turn < 20; turn++) await setImmediate();
    expect(arrival.app_bytes).to.equal(3 * PART_BYTES);
    finish();
    await fourth;
    expect(arrival.app_bytes).to.equal(4 * PART_BYTES);
  });

  it('is neither completed nor resumed after a failed flush, although the next would succeed', async () => {
    let flushes = 0;
    const [arrival, storage] = await afterNodeFile(() =>
      ++flushes === 1 ? Promise.reject(new Error('EIO')) : Promise.resolve(),
    );
    for (const part of [0, 1]) await takePart(arrival, part);
    expect(await arrival.take('app', 2 * PART_BYTES, Buffer.alloc(0)).catch(String)).to.equal('Error: EIO');
    await arrival.close();
    expect(await arrivalOn(storage, arrival.name).find()).to.equal(false);
  });

  it('ignores a duplicate part, and rejects a part after a gap', async () => {
    const snapshot = await sent();
    const storage = await emptyDisk();
    const arrival = arrivalOn(storage, snapshot.name);
    const { node } = snapshot;
    for (let times = 0; times < 2; times++) {
      await arrival.take('node', 0, node);
      await arrival.take('node', node.length, Buffer.alloc(0));
      await arrival.take('app', 0, STATE.subarray(0, PART_BYTES));
    }
    expect([arrival.app_bytes, arrival.total_bytes]).to.deep.equal([PART_BYTES, STATE.length]);
    const gap = await arrival.take('app', 2 * PART_BYTES, STATE.subarray(2 * PART_BYTES)).catch(String);
    expect(gap).to.contain('expected the app file at offset 98304');
    await receive(arrival, snapshot);
    expect(storage.bytes(appPath(DIRECTORY, snapshot.name)).equals(STATE)).to.equal(true);
  });

  it('is rejected before the state is sent if its node file is corrupt', async () => {
    const { name, node } = await sent();
    const arrival = arrivalOn(await emptyDisk(), name);
    const damaged = Buffer.from(node);
    damaged[20]! ^= 1;
    await arrival.take('node', 0, damaged);
    const refusal = await arrival.take('node', node.length, Buffer.alloc(0)).catch(String);
    expect(refusal).to.contain(`the snapshot ${name} was damaged when received: line 1`);
  });
});
