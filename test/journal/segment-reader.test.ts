import { expect } from 'chai';
import { SegmentReader } from '../../src/journal/segment-reader.js';
import { disk, type Storage, type StorageFile } from '../../src/journal/storage.js';

const SIZE = 3_000_001;

/** Has one file of zeros, with a 1 at this offset, and notes into which memory it is read. */
function storageWith(one: number, rooms: Set<ArrayBufferLike>): Storage {
  const bytes = Buffer.alloc(SIZE);
  if (one < SIZE) bytes[one] = 1;
  const read: StorageFile['read'] = (buffer, offset) => {
    rooms.add(buffer.buffer);
    return Promise.resolve(bytes.copy(buffer, 0, offset));
  };
  return { ...disk, open: () => Promise.resolve({ size: SIZE, read } as StorageFile) };
}

describe('journal, a reader of segments', () => {
  it('looks through the zeros of a segment with one piece of memory', async () => {
    for (const one of [7, 1_000_000, SIZE - 1, SIZE]) {
      const rooms = new Set<ArrayBufferLike>();
      const reader = await SegmentReader.open(storageWith(one, rooms), 'segment');
      expect(await reader.firstNonZero(7)).to.equal(one < SIZE ? one : undefined);
      expect(rooms.size).to.equal(1);
    }
  });
});
