import { expect } from 'chai';
import { mkdir, readFile } from 'node:fs/promises';
import { createSegment, journalPath, segmentPath, type FillPace } from '../../src/journal/segment.js';
import { disk, type Storage, type StorageFile } from '../../src/journal/storage.js';
import { useTempDirectory } from '../support/temp-directory.js';
import { accepted, endOf, newDisk, Opened, segment } from './support.js';

const PART_BYTES = 256 * 1024;

/** Wraps the real disk and records its writes and flushes. */
function watched(done: string[]): Storage {
  return {
    ...disk,
    async open(path, mode) {
      const file = await disk.open(path, mode);
      const watchedFile: StorageFile = {
        size: file.size,
        read: (buffer, offset) => file.read(buffer, offset),
        write: (buffer, offset) => {
          done.push(`write ${buffer.length}`);
          return file.write(buffer, offset);
        },
        writeNow: (buffer, offset) => file.writeNow(buffer, offset),
        datasync: () => {
          done.push('flush');
          return file.datasync();
        },
        sync: () => {
          done.push('flush all');
          return file.sync();
        },
        close: () => file.close(),
      };
      return watchedFile;
    },
  };
}

describe('journal: preparing a segment', () => {
  const directory = useTempDirectory();

  beforeEach(async () => {
    await mkdir(journalPath(directory()));
  });

  /** Records the pauses between parts. */
  function recordingPace(done: string[], due: () => number): FillPace {
    const rest = (): Promise<void> => {
      done.push('rest');
      return Promise.resolve();
    };
    return { due, rest };
  }

  it('flushes and pauses after each part', async () => {
    const done: string[] = [];
    const pace = recordingPace(done, () => 0);
    await createSegment(watched(done), directory(), 1, 2 * PART_BYTES + 10, [Buffer.from('head')], pace);
    const part = [`write ${PART_BYTES}`, 'flush', 'rest'];
    expect(done).to.deep.equal(['write 4', ...part, ...part, 'write 6', 'flush all']);
    const bytes = await readFile(segmentPath(directory(), 1));
    expect(bytes.equals(Buffer.concat([Buffer.from('head'), Buffer.alloc(2 * PART_BYTES + 6)]))).to.equal(
      true,
    );
  });

  it('writes overdue parts together, without further pauses', async () => {
    const done: string[] = [];
    const due = [0, 0, 4 * PART_BYTES, 5 * PART_BYTES];
    const pace = recordingPace(done, () => due.shift() ?? 7 * PART_BYTES);
    await createSegment(watched(done), directory(), 1, 7 * PART_BYTES, [], pace);
    const parts = [`write ${PART_BYTES}`, 'flush', 'rest', `write ${3 * PART_BYTES}`, 'flush'];
    expect(done).to.deep.equal([...parts, `write ${3 * PART_BYTES}`, 'flush all']);
  });

  it('writes the segment in one operation if no pace is given', async () => {
    const done: string[] = [];
    await createSegment(watched(done), directory(), 1, 2 * PART_BYTES);
    expect(done).to.deep.equal([`write ${2 * PART_BYTES}`, 'flush all']);
  });

  it('finishes without further pauses once the current segment is half full', async () => {
    const bytes = 8 * PART_BYTES;
    const storage = await newDisk(bytes);
    const rests: (() => void)[] = [];
    storage.rest = () => new Promise((resolve) => rests.push(resolve));
    const opened = await Opened.on(storage, { segment_bytes: bytes });
    const value = 'x'.repeat(PART_BYTES / 8);
    let n = 0;
    while (endOf(storage.bytes(segment(1))) < bytes / 2) await opened.write(accepted(n++, value));
    expect(rests, 'one pause after the first part').to.have.length(1);
    for (const end of rests.splice(0)) end();
    while (!storage.paths().includes(segment(2))) {
      expect(rests).to.deep.equal([]);
      await new Promise(setImmediate);
    }
    await opened.journal.close();
  });
});
