import { expect } from 'chai';
import { MAX_LARGE_VALUE_COST, MAX_VALUE_COST } from '../../src/core/types/limits.js';
import { decreeOfConfiguration } from '../../src/core/types/configuration.js';
import type { Decree } from '../../src/core/types/decree.js';
import { entry } from '../../src/core/types/ids.js';
import { firstMembers } from '../../src/core/types/membership.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { readIdentity } from '../../src/journal/identity.js';
import { addresses } from '../support/make.js';
import { accepted, DIRECTORY, endOf, learnt, newDisk, Opened, recover, segment } from './support.js';

const LARGEST = 'v'.repeat(MAX_LARGE_VALUE_COST);
const LARGE = 'v'.repeat(MAX_VALUE_COST + 1);
const SEGMENT_BYTES = 4 * 1024 * 1024;

describe('large values in a journal (spec.md, "Large values")', () => {
  it('recovers and reads back large values', async () => {
    const storage = await newDisk(SEGMENT_BYTES);
    const records = [accepted(0), accepted(1, LARGEST), accepted(2, '"'.repeat(500_000)), learnt(3, LARGE)];
    const opened = await Opened.on(storage, { segment_bytes: SEGMENT_BYTES });
    await opened.write(...records, accepted(4));
    const read = await opened.journal.readRange(entry(0), { entries: 9, bytes: 10 * SEGMENT_BYTES });
    expect(read.map(({ decree }) => decree.value.length)).to.deep.equal([
      7,
      MAX_LARGE_VALUE_COST,
      500_000,
      LARGE.length,
      7,
    ]);
    await opened.journal.close();
    expect(await recover(storage)).to.deep.equal([...records, accepted(4)]);
  });

  it('extends a segment that is too short for the value', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(accepted(0), accepted(1, LARGEST));
    await opened.write(accepted(2));
    const { bytes } = opened.journal.size();
    await opened.journal.close();
    expect(bytes).to.be.above(MAX_LARGE_VALUE_COST);
    expect(await recover(storage)).to.deep.equal([accepted(0), accepted(1, LARGEST), accepted(2)]);
  });

  it('drops a large value that a crash has torn', async () => {
    const storage = await newDisk(SEGMENT_BYTES);
    const opened = await Opened.on(storage, { segment_bytes: SEGMENT_BYTES });
    await opened.write(accepted(0));
    await opened.write(accepted(1, LARGEST));
    await opened.journal.close();
    const bytes = storage.bytes(segment(1));
    bytes.fill(0, endOf(bytes) - 300_000);
    expect(await recover(storage)).to.deep.equal([accepted(0)]);
  });
});

/** Returns the directory's format just before each record is written. */
async function formatsWhile(...records: JournalRecord[]): Promise<(number | undefined)[]> {
  const storage = await newDisk(SEGMENT_BYTES);
  const formats: (number | undefined)[] = [];
  let observed = Promise.resolve();
  const opened = await Opened.on(storage, {
    segment_bytes: SEGMENT_BYTES,
    onWriting: () => {
      observed = observed.then(
        async () => void formats.push((await readIdentity(DIRECTORY, storage)).format),
      );
    },
  });
  for (const record of records) await opened.write(record);
  await observed;
  await opened.journal.close();
  return formats;
}

describe('raising the directory to format 2 (spec.md, "Compaction")', () => {
  it('happens just before the first large value is written', async () => {
    const largest = accepted(0, 'v'.repeat(MAX_VALUE_COST));
    // Its UTF-8 is far shorter than a datagram, but it would not fit if an agent escaped every character.
    const large = accepted(1, 'é'.repeat(MAX_VALUE_COST / 6 + 1));
    expect(await formatsWhile(largest, large)).to.deep.equal([undefined, 2]);
  });

  it('happens just before the first membership change is written', async () => {
    const cluster = { cluster: 'c', format: 2 };
    const list = { next: 5, members: firstMembers(addresses(3)).members };
    const record = (at: number, decree: Decree): JournalRecord =>
      ({ ...accepted(at), decree }) as JournalRecord;
    const formats = await formatsWhile(
      record(0, decreeOfConfiguration({ no: 1, ...cluster })),
      record(1, decreeOfConfiguration({ no: 2, ...cluster, list })),
    );
    expect(formats).to.deep.equal([undefined, 2]);
  });
});
