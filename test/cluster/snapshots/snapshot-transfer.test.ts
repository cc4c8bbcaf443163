import { expect } from 'chai';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import type { SnapshotPart } from '../../../src/driver/ports.js';
import { SnapshotTransfer } from '../../../src/cluster/snapshots/snapshot-transfer.js';
import { snapshotsPath } from '../../../src/snapshots/files.js';
import { Snapshots } from '../../../src/snapshots/snapshots.js';
import { PART_BYTES } from '../../../src/snapshots/text.js';
import { systemError, type Call, type MemoryStorage } from '../../journal/memory-storage.js';
import { DIRECTORY, newDisk } from '../../journal/support.js';

const AT = entry(7);
const PEER = agentIndex(1);

function open(storage: MemoryStorage): Promise<Snapshots> {
  return Snapshots.open({
    storage,
    directory: DIRECTORY,
    randomSuffix: () => '0badcafe',
    log: () => undefined,
  });
}

/** Returns the parts of a snapshot as another node sends them. */
async function partsOfOther(state = 'state'): Promise<SnapshotPart[]> {
  const storage = await newDisk();
  const snapshots = await open(storage);
  await snapshots.makeDirectory();
  const draft = snapshots.begin(AT);
  const file = await storage.open(draft.app_file, 'create');
  await file.write(Buffer.from(state), 0);
  const configuration = { cluster: 'c', format: 2 };
  await snapshots.finish(draft, { entry: AT, configuration, floor: 0, sessions: [], answers: [] });
  const opened = (await snapshots.open('any', AT))!;
  const parts: SnapshotPart[] = [];
  for (const name of ['node', 'app'] as const) {
    for (let offset = 0, is_over = false; !is_over;) {
      const bytes = await opened.read(name, offset);
      parts.push({ snapshot: opened.name, entry: AT, file: name, offset, bytes });
      offset += bytes.length;
      is_over = bytes.length === 0;
    }
  }
  return parts;
}

describe('receiving a snapshot (spec.md, "Installing a snapshot")', () => {
  const notLater = (): Promise<void> => Promise.reject(new Error('the snapshot is ahead of the log'));
  const filesOn = (storage: MemoryStorage): string[] =>
    storage.paths().filter((path) => path.startsWith(snapshotsPath(DIRECTORY)));

  it('completes even if a concurrent copy of the same snapshot fails', async () => {
    const storage = await newDisk();
    const snapshots = await open(storage);
    const parts = await partsOfOther();
    const copy = new SnapshotTransfer(snapshots, () => undefined, { beforeAdopting: notLater });
    const transfer = new SnapshotTransfer(snapshots, () => undefined);
    const outcomes: string[] = [];
    for (const part of parts) {
      for (const [name, one] of Object.entries({ transfer, copy })) {
        await one.take(part).then(
          (snapshot) => snapshot && outcomes.push(`${name} has completed`),
          () => outcomes.push(`${name} is refused`),
        );
      }
    }
    expect(outcomes).to.include('transfer has completed');
    const [stored] = (await open(storage.crash(() => false, false))).complete;
    expect(stored?.entry).to.equal(AT);
    expect(await snapshots.newestLoadable()).to.include({ entry: AT });
  });

  it('leaves no files when it is cancelled', async () => {
    const storage = await newDisk();
    const transfer = new SnapshotTransfer(await open(storage), () => undefined);
    const [first] = await partsOfOther();
    await transfer.take(first!);
    expect(filesOn(storage)).not.to.be.empty;
    await transfer.abort();
    expect(filesOn(storage)).to.be.empty;
  });

  it('resumes after a restart and requests only the remaining parts', async () => {
    const storage = await newDisk();
    const parts = await partsOfOther('state '.repeat(PART_BYTES / 2));
    const before = new SnapshotTransfer(await open(storage), () => undefined);
    for (const part of parts.slice(0, 4)) await before.take(part);
    const snapshots = await open(storage.clone());
    const transfer = new SnapshotTransfer(snapshots, () => undefined);
    transfer.resume((await snapshots.resume(entry(0)))!);
    expect(transfer.request(PEER, entry(0))).to.deep.equal({
      partial: { snapshot: parts[0]!.snapshot, offset: 2 * PART_BYTES },
    });
    expect(transfer.status).to.deep.equal({ entry: AT, bytes: 2 * PART_BYTES, total_bytes: 3 * PART_BYTES });
    const [rest, end] = parts.slice(4);
    expect(await transfer.take(rest!)).to.equal(undefined);
    expect(await transfer.take(end!)).to.include({ entry: AT });
    expect(await snapshots.newestLoadable()).to.include({ entry: AT });
  });

  it('keeps the received parts if the node stops during a write', async () => {
    const storage = await newDisk();
    const parts = await partsOfOther('state '.repeat(PART_BYTES / 2));
    const transfer = new SnapshotTransfer(await open(storage), () => undefined);
    for (const part of parts.slice(0, 4)) await transfer.take(part);
    const writing = new Promise<() => void>((resolve) => {
      storage.before = ({ operation }) =>
        operation === 'write' ? new Promise((go) => resolve(() => go(undefined))) : undefined;
    });
    const taken = transfer.take(parts[4]!);
    const resume = await writing;
    const stopped = transfer.stop();
    resume();
    await Promise.all([taken, stopped]);
    expect((await (await open(storage.clone())).resume(entry(0)))?.app_bytes).to.equal(3 * PART_BYTES);
  });

  it('keeps the received parts after a transient error on open or read', async () => {
    const parts = await partsOfOther('state '.repeat(PART_BYTES / 2));
    const fresh = await newDisk();
    const isReading = ({ operation, path }: Call): boolean =>
      path.startsWith(snapshotsPath(DIRECTORY)) && (operation === 'open' || operation === 'read');
    /** Sends the snapshot, with a new stream after each failure. Returns the offset at which each stream started. */
    const receive = async (storage: MemoryStorage): Promise<number[]> => {
      const transfer = new SnapshotTransfer(await open(storage), () => undefined);
      const streams: number[] = [];
      for (let is_over = false; !is_over && streams.length < 3;) {
        transfer.request(PEER, entry(0));
        transfer.request(PEER, entry(0));
        const { offset = 0 } = transfer.partial ?? {};
        streams.push(offset);
        const rest = parts.filter((part) => offset === 0 || (part.file === 'app' && part.offset >= offset));
        try {
          for (const part of rest) is_over = (await transfer.take(part)) !== undefined;
        } catch (error) {
          expect(String(error)).to.contain('EMFILE');
        }
      }
      return streams;
    };
    const counted = fresh.clone();
    await receive(counted);
    const reads = counted.calls.filter(isReading).length;
    const resume_offsets: number[] = [];
    for (let k = 1; k <= reads; k++) {
      const storage = fresh.clone();
      let calls = 0;
      storage.before = (call) => {
        if (isReading(call) && ++calls === k) throw systemError('EMFILE', call.path);
        return undefined;
      };
      const streams = await receive(storage);
      expect(streams, `open or read ${k}`).to.have.length(2);
      resume_offsets.push(streams[1]!);
      expect(await (await open(storage)).newestLoadable()).to.include({ entry: AT });
    }
    // A complete file is not treated as corrupt, so only its end marker is sent again.
    expect(resume_offsets).to.include(3 * PART_BYTES);
    expect(resume_offsets.at(-1)).to.equal(3 * PART_BYTES);
  });

  it('removes a partial snapshot once the log has passed its entry, before or after a restart', async () => {
    const storage = await newDisk();
    const transfer = new SnapshotTransfer(await open(storage), () => undefined);
    for (const part of (await partsOfOther('state '.repeat(PART_BYTES))).slice(0, 4)) {
      await transfer.take(part);
    }
    const after = storage.clone();
    expect(await (await open(after)).resume(AT)).to.equal(undefined);
    expect(filesOn(after)).to.be.empty;
    transfer.overtaken(entry(AT - 1));
    await transfer.settled();
    expect(filesOn(storage)).not.to.be.empty;
    transfer.overtaken(AT);
    await transfer.settled();
    expect(filesOn(storage)).to.be.empty;
  });

  it('asks every peer for the log, and then for the rest of a partial snapshot, before it starts another', async () => {
    const storage = await newDisk();
    const transfer = new SnapshotTransfer(await open(storage), () => undefined);
    const [A, B] = [agentIndex(1), agentIndex(2)];
    expect([transfer.request(A, entry(3)), transfer.request(B, entry(3))]).to.deep.equal([
      undefined,
      undefined,
    ]);
    expect(transfer.request(A, entry(3)), 'no peer has the log').to.deep.equal({ partial: undefined });
    const parts = await partsOfOther();
    for (const part of parts.slice(0, 3)) await transfer.take(part);
    const partial = { snapshot: parts[0]!.snapshot, offset: 5 };
    const others = parts.map((part) => ({ ...part, snapshot: '000000000000009-0badcafe' }));

    // B has a different snapshot. A may return, so B's snapshot is accepted only on the second request.
    expect(transfer.request(B, entry(4)), 'the request is for the partial snapshot').to.deep.equal({
      partial,
    });
    expect(await transfer.take(others[0]!).catch(String)).to.contain("the peer's snapshot differs");
    expect(transfer.partial).to.deep.equal(partial);
    expect(transfer.request(B, entry(4))).to.deep.equal({ partial });
    for (const part of others.slice(0, 3)) await transfer.take(part);
    expect(transfer.partial).to.deep.equal({ ...partial, snapshot: others[0]!.snapshot });
    expect(filesOn(storage).some((path) => path.includes(partial.snapshot))).to.equal(false);
  });
});
