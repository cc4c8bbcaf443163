import { expect } from 'chai';
import * as fc from 'fast-check';
import { createHash } from 'node:crypto';
import { WalDelta } from '../../../../src/keep/capture/journals/wal-delta.js';
import { DamagedReplicaError } from '../../../../src/keep/store/contents.js';
import { DeltaWriter, expandDelta, type DeltaBase } from '../../../../src/keep/store/delta.js';
import type { Inode } from '../../../../src/keep/store/inode-table.js';
import type { DataRecord, DeltaRecord } from '../../../../src/keep/store/records.js';

const [DATABASE, WAL] = [20, 21];
const PAGE_BYTES = 512;
const FRAME_BYTES = 24 + PAGE_BYTES;

/** The committed files of a store, in memory. */
class Files implements DeltaBase {
  readonly bytes = new Map([DATABASE, WAL].map((id): [number, Buffer] => [id, Buffer.alloc(0)]));
  readonly table = {
    get: (id: number) => (this.bytes.has(id) ? ({ size: this.bytes.get(id)!.length } as Inode) : undefined),
  };
  readonly contents = {
    read: (id: number, buffer: Buffer, offset: number): Buffer => {
      this.bytes.get(id)!.subarray(offset).copy(buffer.fill(0));
      return buffer;
    },
    damaged: (_: number, reason: string) => new DamagedReplicaError(reason),
  };

  write({ id, offset, bytes }: DataRecord): void {
    const before = this.bytes.get(id)!;
    const after = Buffer.concat([before], Math.max(before.length, offset + bytes.length));
    bytes.copy(after, offset);
    this.bytes.set(id, after);
  }
}

const data = (id: number, offset: number, bytes: Buffer): DataRecord => ({ kind: 'data', id, offset, bytes });

/** Returns an incompressible page whose versions differ in one byte. */
function page(number: number, version: number): Buffer {
  const bytes = createHash('shake128', { outputLength: PAGE_BYTES }).update(String(number)).digest();
  bytes[100] = version;
  return bytes;
}

function frame(number: number, version: number): Buffer {
  const header = Buffer.alloc(24, version);
  header.writeUInt32BE(number);
  return Buffer.concat([header, page(number, version)]);
}

function walHeader(): Buffer {
  const header = Buffer.alloc(32, 7);
  header.writeUInt32BE(PAGE_BYTES, 8);
  return header;
}

/** A primary and a replica whose stores start equal. */
class Stores {
  readonly primary = new Files();
  readonly replica = new Files();
  readonly #program = new Files();
  readonly #delta = new WalDelta();

  /** Replicates writes to the WAL, and returns the delta if there was one. */
  replicate(...writes: DataRecord[]): DeltaRecord | undefined {
    const ends = writes.map(({ offset, bytes }) => offset + bytes.length);
    const size = Math.max(this.primary.bytes.get(WAL)!.length, ...ends);
    for (const write of writes) this.#program.write(write);
    const delta = this.#delta.encode(this.primary, writes, size, DATABASE, (bytes, offset) =>
      this.#program.contents.read(WAL, Buffer.alloc(bytes.length), offset).equals(bytes),
    );
    for (const write of delta === undefined ? writes : [expandDelta(delta, this.replica)]) {
      this.replica.write(write);
    }
    for (const write of writes) this.primary.write(write);
    return delta;
  }

  start(...frames: Buffer[]): DeltaRecord | undefined {
    return this.replicate(data(WAL, 0, Buffer.concat([walHeader(), ...frames])));
  }

  append(index: number, ...frames: Buffer[]): DeltaRecord | undefined {
    return this.replicate(data(WAL, 32 + index * FRAME_BYTES, Buffer.concat(frames)));
  }

  expectEqual(): void {
    expect(this.replica.bytes.get(WAL)!.equals(this.primary.bytes.get(WAL)!)).to.equal(true);
  }
}

describe('keep, directory: WAL frames as differences', () => {
  it('logs only the changed bytes of a page that is in the WAL or in the same transaction', () => {
    const stores = new Stores();
    stores.start(frame(1, 1), frame(2, 1));
    expect(stores.append(2, frame(2, 2), frame(1, 2), frame(2, 3))!.bytes.length).to.be.below(200);
    stores.expectEqual();
  });

  it('copies a page from the database after a reset, or from the WAL if the checkpoint is not committed', () => {
    const stores = new Stores();
    stores.start(frame(1, 1), frame(2, 1));
    for (const files of [stores.primary, stores.replica]) files.write(data(DATABASE, PAGE_BYTES, page(2, 1)));
    expect(stores.start(frame(2, 2), frame(1, 2))!.bytes.length).to.be.below(200);
    stores.expectEqual();
  });

  it("does not copy a page that is damaged in the primary's store", () => {
    const stores = new Stores();
    stores.start(frame(1, 1));
    stores.primary.bytes.get(WAL)![32 + 24 + 100] = 2;
    expect(stores.append(1, frame(1, 2))).to.equal(undefined);
    expect(stores.replica.bytes.get(WAL)!.subarray(-FRAME_BYTES).equals(frame(1, 2))).to.equal(true);
  });

  it("does not replicate damage between two writes in the primary's store", () => {
    const stores = new Stores();
    stores.start(frame(1, 1), frame(2, 1), frame(3, 1));
    stores.primary.bytes.get(WAL)![32 + FRAME_BYTES + 300]! ^= 1;
    stores.replicate(data(WAL, 32, frame(1, 2)), data(WAL, 32 + 2 * FRAME_BYTES, frame(3, 2)));
    const expected = Buffer.concat([walHeader(), frame(1, 2), frame(2, 1), frame(3, 2)]);
    expect(stores.replica.bytes.get(WAL)!.equals(expected)).to.equal(true);
  });

  it("reports damage if the replica's source page differs", () => {
    const stores = new Stores();
    stores.start(frame(1, 1));
    stores.replica.bytes.get(WAL)![32 + 24 + 300]! ^= 1;
    expect(() => stores.append(1, frame(1, 2))).to.throw(DamagedReplicaError);
  });

  it('reproduces any sequence of writes, also those that are not whole frames', async () => {
    const small = fc.integer({ min: 0, max: 3 });
    const write = fc.record({
      index: fc.nat(6),
      shift: fc.oneof(fc.constant(0), fc.integer({ min: -32, max: FRAME_BYTES })),
      frames: fc.array(fc.tuple(small, small), { minLength: 1, maxLength: 4 }),
      dropped: fc.oneof(fc.constant(0), fc.nat(FRAME_BYTES - 1)),
    });
    await fc.assert(
      fc.property(fc.array(fc.array(write, { minLength: 1, maxLength: 3 })), (transactions) => {
        const stores = new Stores();
        stores.start(frame(1, 0));
        for (const writes of transactions) {
          const records = writes.map(({ index, shift, frames, dropped }) => {
            const bytes = Buffer.concat(frames.map(([number, version]) => frame(number, version)));
            return data(WAL, 32 + index * FRAME_BYTES + shift, bytes.subarray(0, bytes.length - dropped));
          });
          stores.replicate(...records);
          stores.expectEqual();
        }
      }),
    );
  });

  it('rejects a delta that is truncated or copies uncommitted bytes as invalid, not as damage', () => {
    const writer = new DeltaWriter();
    writer.copy(0, 8, { id: WAL, offset: 0 });
    const delta = writer.finish(WAL, 0, Buffer.alloc(8));
    expect(() => expandDelta(delta, new Files())).to.throw('copies bytes that do not exist');
    for (const length of [3, 10, delta.bytes.length - 1]) {
      expect(() => expandDelta({ ...delta, bytes: delta.bytes.subarray(0, length) }, new Files())).to.throw(
        /cannot apply the change to the replica: a delta is (truncated|out of range)/,
      );
    }
  });
});
