import { expect } from 'chai';
import { SegmentReader } from '../../src/journal/segment-reader.js';
import { disk, type Storage, type StorageFile } from '../../src/journal/storage.js';

const SIZE = 3_000_001;

/** Returns a storage with one file of zeros and a 1 at offset `one`. It records the buffers used for reading. */
function storageWith(one: number, buffers: Set<ArrayBufferLike>): Storage {
  const bytes = Buffer.alloc(SIZE);
  if (one < SIZE) bytes[one] = 1;
  const read: StorageFile['read'] = (buffer, offset) => {
    buffers.add(buffer.buffer);
    return Promise.resolve(bytes.copy(buffer, 0, offset));
  };
  return { ...disk, open: () => Promise.resolve({ size: SIZE, read } as StorageFile) };
}

describe('journal, SegmentReader', () => {
  it('scans the zeros of a segment using a single buffer', async () => {
    for (const one of [7, 1_000_000, SIZE - 1, SIZE]) {
      const buffers = new Set<ArrayBufferLike>();
      const reader = await SegmentReader.open(storageWith(one, buffers), 'segment');
      expect(await reader.firstNonZero(7)).to.equal(one < SIZE ? one : undefined);
      expect(buffers.size).to.equal(1);
    }
  });
});
