import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { entry, NO_ROUND } from '../../src/core/types/ids.js';
import type { JournalRecord, StoredEntry } from '../../src/core/types/record.js';
import type { Journal } from '../../src/journal/journal.js';
import { accepted, learnt, newDisk, Opened, refusal, segment } from './support.js';

const NO_LIMIT = { entries: 100_000, bytes: 100_000_000 };
const SEGMENT_BYTES = 256 * 1024;

/** The reference model: the latest stored form of every entry. */
type Model = ReadonlyMap<number, StoredEntry>;

function modelOf(records: readonly JournalRecord[]): Model {
  const model = new Map<number, StoredEntry>();
  for (const record of records) {
    if (record.verdict === 'accepted') model.set(record.entry, record);
    if (record.verdict === 'learnt') {
      model.set(record.entry, { entry: record.entry, round: NO_ROUND, decree: record.decree });
    }
  }
  return model;
}

function rangeOf(model: Model, first: number): StoredEntry[] {
  const found: StoredEntry[] = [];
  for (let next = model.get(first); next; next = model.get(next.entry + 1)) found.push(next);
  return found;
}

/** Asserts that the journal and the model return the same range from each first entry. */
async function compare(journal: Journal, model: Model, firsts: Iterable<number>): Promise<void> {
  for (const first of firsts) {
    expect(await journal.readRange(entry(first), NO_LIMIT)).to.deep.equal(rangeOf(model, first));
  }
}

/** Values that resemble an entry field, and long values that separate neighbouring records. */
const VALUES = fc.oneof(
  { weight: 20, arbitrary: fc.string({ maxLength: 20 }) },
  fc.constantFrom('"entry":7', '","entry":7,"', 'x'.repeat(3_000), 'x'.repeat(30_000), 'x'.repeat(70_000)),
);
const RECORD: fc.Arbitrary<JournalRecord> = fc
  .tuple(
    fc.oneof(
      { weight: 4, arbitrary: fc.nat(150) },
      fc.nat(80).map((n) => 10_000 + n),
    ),
    fc.boolean(),
    VALUES,
    fc.integer({ min: 1, max: 9 }),
  )
  .map(([n, is_accepted, value, at]) => (is_accepted ? accepted(n, value, at) : learnt(n, value)));

describe('entry index', () => {
  it('finds the latest record of each entry, for any write order', async () => {
    const groups = fc.array(fc.array(RECORD, { minLength: 1, maxLength: 80 }), {
      minLength: 1,
      maxLength: 8,
    });
    const property = fc.property(groups, async (written) => {
      const storage = await newDisk(SEGMENT_BYTES);
      const options = { segment_bytes: SEGMENT_BYTES };
      const opened = await Opened.on(storage, options);
      for (const group of written) await opened.write(...group);
      const model = modelOf(written.flat());
      const firsts = [0, 63, 64, 149, ...model.keys()];
      await compare(opened.journal, model, firsts);
      await opened.journal.close();
      const again = await Opened.on(storage, options);
      await compare(again.journal, model, firsts);
      await again.journal.close();
    });
    await fc.assert(property, { numRuns: 40 });
  });

  it('finds entries from two interleaved ranges, as written during catch-up', async () => {
    const storage = await newDisk(SEGMENT_BYTES);
    const opened = await Opened.on(storage, { segment_bytes: SEGMENT_BYTES });
    const records: JournalRecord[] = [];
    for (let n = 0; n < 5_000; n++) {
      records.push(learnt(n));
      if (n % 50 === 0) records.push(accepted(9_000 + n / 50));
    }
    for (let i = 0; i < records.length; i += 500) await opened.write(...records.slice(i, i + 500));
    await compare(opened.journal, modelOf(records), [0, 4_000, 9_000, 9_070]);
    await opened.journal.close();
  });

  it('reports corruption instead of returning an older record of the entry', async () => {
    const storage = await newDisk(SEGMENT_BYTES);
    const opened = await Opened.on(storage, { segment_bytes: SEGMENT_BYTES });
    await opened.write(accepted(0), accepted(1, 'older', 1), accepted(1, 'newest', 2));
    const bytes = storage.bytes(segment(1));
    for (const [label, at] of [
      ['the value', bytes.indexOf('newest')],
      ['the entry', bytes.lastIndexOf('"entry":1') + '"entry":'.length],
      ['the newline', bytes.indexOf('newest') + 'newest"}'.length],
    ] as const) {
      bytes[at]! ^= 1;
      expect((await refusal(opened.journal.read(entry(1)))).code, label).to.equal('corrupt');
      bytes[at]! ^= 1;
    }
    expect((await opened.journal.read(entry(1))).decree.value).to.equal('newest');
    await opened.journal.close();
  });

  it('reads entries that were written late with little read amplification', async () => {
    const segment_bytes = 4 * 1024 * 1024;
    const storage = await newDisk(segment_bytes);
    const opened = await Opened.on(storage, { segment_bytes });
    const records: JournalRecord[] = [];
    for (let n = 0; n < 9_000; n++) {
      if (n < 6_000 && n % 50 !== 7) records.push(accepted(n));
      if (n >= 3_000 && n % 50 === 7) records.push(accepted(n - 3_000));
    }
    for (let i = 0; i < records.length; i += 500) await opened.write(...records.slice(i, i + 500));
    storage.calls = [];
    await compare(opened.journal, modelOf(records), [0]);
    const reads = storage.calls.filter(({ operation }) => operation === 'read');
    const bytes = reads.reduce((sum, { length }) => sum + length, 0);
    expect(bytes / 6_000, 'bytes read per entry of 180 bytes').to.be.within(180, 400);
    await opened.journal.close();
  });

  it('reports corruption if a segment has been truncated', async () => {
    const storage = await newDisk(SEGMENT_BYTES);
    const opened = await Opened.on(storage, { segment_bytes: SEGMENT_BYTES });
    await opened.write(accepted(0, 'older', 1), accepted(0, 'newest', 2));
    const bytes = storage.bytes(segment(1));
    const end_of_older = bytes.indexOf('older') + 'older"}\n'.length;
    storage.put(segment(1), bytes.subarray(0, end_of_older));
    const error = await refusal(opened.journal.read(entry(0)));
    expect(error).to.include({ code: 'corrupt', file: segment(1), offset: end_of_older });
    await opened.journal.close();
  });

  it('uses at most a few bytes of memory per entry in a long log', async () => {
    const script = `
      import { EntryIndex } from './dist/src/journal/entry-index.js';
      const used = () => {
        gc();
        const { heapUsed, arrayBuffers } = process.memoryUsage();
        return heapUsed + arrayBuffers;
      };
      const ENTRIES = 1_000_000;
      // Retains the indexes, because released memory could be freed during a later measurement.
      const kept = [];
      const each = (bytes, entryOf = (n) => n) => {
        const index = new EntryIndex();
        const a_segment = Math.floor(16_000_000 / bytes);
        const before = used();
        for (let n = 0; n < ENTRIES; n++)
          index.set(entryOf(n), 1 + Math.floor(n / a_segment), (n % a_segment) * bytes, bytes);
        const after = used();
        kept.push(index);
        if (index.find(entryOf(ENTRIES - 1)) === undefined) throw new Error('the last entry is missing');
        return (after - before) / ENTRIES;
      };
      each(300);
      console.log(JSON.stringify([each(300), each(10_000), each(60_000), each(60_000, (n) => n % 60)]));
    `;
    const flags = ['--expose-gc', '--input-type=module', '--eval', script];
    const { stdout } = await promisify(execFile)(process.execPath, flags);
    const [short, long, largest, same] = JSON.parse(stdout) as [number, number, number, number];
    expect(short, 'bytes for an entry of 300').to.be.below(1);
    expect(long, 'bytes for an entry of 10,000').to.be.below(6);
    expect(largest, 'bytes for an entry of 60,000').to.be.below(30);
    expect(same, 'bytes for another record of the same 60 entries').to.be.below(0.5);
  });
});
