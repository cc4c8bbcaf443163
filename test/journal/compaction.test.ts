import { expect } from 'chai';
import { agentIndex, entry, round } from '../../src/core/types/ids.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { readBase, UNCOMPACTED } from '../../src/journal/base.js';
import { readIdentity } from '../../src/journal/identity.js';
import { JournalSummaryBuilder } from '../../src/core/types/journal-summary.js';
import { decreeOfSystemEntry } from '../../src/core/types/system-entry.js';
import { printJournal } from '../../src/journal/print.js';
import { basePath, identityPath } from '../../src/journal/segment.js';
import type { MemoryStorage } from './memory-storage.js';
import {
  accepted,
  DIRECTORY,
  learnt,
  MEMBERS,
  newDisk,
  Opened,
  recover,
  refusal,
  segment,
} from './support.js';

/** Everything that a journal can hold, in a dozen segments: two records for every entry, and facts between them. */
const ALL: JournalRecord[] = Array.from({ length: 40 }, (_, n): JournalRecord[] => [
  { verdict: 'used', round: round(3 * n + 1), entry: entry(n) },
  {
    verdict: 'promised',
    round: round(3 * n + 2),
    owner: agentIndex(2),
    entry: entry(n),
    generation: 1 + (n >> 3),
  },
  accepted(n, 'x'.repeat((n * 53) % 300), 3 * n + 2),
  n % 3 === 0 ? learnt(n, `chosen ${n}`) : accepted(n, `again ${n}`, 3 * n + 3),
  { verdict: 'committed', committed: entry(n + 1) },
]).flat();

/** Where a life gives up what lies below an entry: behind so many records. */
const CUTS = [
  { behind: 60, first: entry(7) },
  { behind: 110, first: entry(15) },
  { behind: 160, first: entry(31) },
];

interface Life {
  promised: number;
  /** The last compaction that was over, and the last that began. */
  compacted: number;
  begun: number;
}

/** Opens, appends what is missing, and compacts on the way, until death or the end. */
async function live(storage: MemoryStorage): Promise<Life> {
  const life: Life = { promised: 0, compacted: 0, begun: 0 };
  try {
    const { first } = await readBase(storage, DIRECTORY, MEMBERS);
    Object.assign(life, { compacted: first, begun: first });
    const opened = await Opened.on(storage);
    for (let at = life.promised; at < ALL.length; at += 4) {
      await opened.write(...ALL.slice(at, at + 4));
      life.promised = at + 4;
      const cut = CUTS.find(({ behind }) => behind === life.promised);
      if (cut === undefined) continue;
      life.begun = cut.first;
      await opened.journal.compact(cut.first);
      life.compacted = cut.first;
    }
    await opened.journal.close();
  } catch {
    return life;
  }
  return life;
}

const foldOf = (
  records: readonly JournalRecord[],
  from = new JournalSummaryBuilder(),
): JournalSummaryBuilder => {
  for (const record of records) from.add(record);
  return from;
};

/** What is there is the end of what was written, whole from the first entry on, and its beginning says what is gone. */
async function expectWhole(image: MemoryStorage, life: Life, what: string): Promise<void> {
  const opened = await Opened.on(image);
  const base = await readBase(image, DIRECTORY, MEMBERS);
  const { first } = base;
  expect([life.compacted, life.begun], what).to.include(first);
  const { recovered, journal } = opened;
  const [oldest] = recovered;
  const gone =
    oldest === undefined ? 0 : ALL.findIndex((one) => JSON.stringify(one) === JSON.stringify(oldest));
  const until = gone + recovered.length;
  expect(until, what).to.be.at.least(life.promised);
  expect(recovered, what).to.deep.equal(ALL.slice(gone, until));
  for (const record of ALL.slice(0, gone)) {
    if ('decree' in record) expect(record.entry, what).to.be.below(first);
  }
  expect(foldOf(recovered, new JournalSummaryBuilder(base.before)), what).to.deep.equal(
    foldOf(ALL.slice(0, until)),
  );
  const entries = until < ALL.length ? Math.floor(until / 5) : 40;
  const read = await journal.readRange(first, { entries: 40, bytes: 1e6 });
  expect(read.length, what).to.be.at.least(entries - first);
  for (const { entry: at, decree } of read) {
    const last = ALL.slice(0, until).findLast((record) => 'decree' in record && record.entry === at);
    expect(last && 'decree' in last && last.decree.value, what).to.equal(decree.value);
  }
  await journal.close();
}

describe('a journal that is compacted (spec.md, "Compaction")', () => {
  it('keeps all from the asked entry on, and frees the segments before it', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL.slice(0, 100));
    const before = opened.journal.size();
    await opened.journal.read(entry(0));
    expect(storage.open_files).to.include(segment(1));
    await opened.journal.compact(entry(15));
    const after = opened.journal.size();
    expect(after.segments).to.be.below(before.segments);
    expect(after.bytes).to.be.below(before.bytes);
    expect(opened.journal.first).to.equal(15);
    expect([...storage.paths(), ...storage.open_files]).not.to.include(segment(1));
    await opened.write(...ALL.slice(100));
    await opened.journal.close();
    await expectWhole(storage, { promised: ALL.length, compacted: 15, begun: 15 }, 'afterwards');
  });

  it('gives up nothing when asked for what it has given up', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL);
    await opened.journal.compact(entry(20));
    const paths = storage.paths();
    await opened.journal.compact(entry(20));
    await opened.journal.compact(entry(3));
    expect(storage.paths()).to.deep.equal(paths);
    expect(opened.journal.first).to.equal(20);
    await opened.journal.close();
  });

  it('begins where it is told though nothing was ever written: a new member takes over a snapshot', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.journal.compact(entry(20));
    expect((await readBase(storage, DIRECTORY, MEMBERS)).first).to.equal(20);
    const later = ALL.slice(20 * 5);
    await opened.write(...later);
    await opened.journal.close();
    const again = await Opened.on(storage);
    expect(again.recovered).to.deep.equal(later);
    expect(again.journal.first).to.equal(20);
    await again.journal.close();
  });

  it('gives nothing of what is before its beginning, though the records may still be there', async () => {
    const opened = await Opened.on(await newDisk());
    await opened.write(accepted(0, 'a'), accepted(1, 'only accepted'), accepted(2, 'c'));
    await opened.journal.compact(entry(2));
    expect(await opened.journal.readRange(entry(1), { entries: 2, bytes: 1e6 })).to.deep.equal([]);
    expect(await refusal(opened.journal.read(entry(1)))).to.include({ code: 'missing' });
    expect((await opened.journal.read(entry(2))).decree.value).to.equal('c');
    await opened.journal.close();
  });

  it('loses nothing when it dies at any step of it', async () => {
    const fresh = await newDisk();
    const counted = fresh.clone();
    counted.calls = [];
    await live(counted);
    const steps = counted.calls.length;
    const survivors: ((sector: number) => boolean)[] = [() => false, () => true, (n) => n % 2 === 0];
    for (let k = 1; k <= steps; k++) {
      const storage = fresh.clone();
      let calls = 0;
      storage.before = (call) => {
        calls++;
        if (calls === k && call.operation === 'write') return call.length;
        if (calls >= k) throw new Error('dead');
        return undefined;
      };
      const life = await live(storage);
      const keep = survivors[k % survivors.length]!;
      await expectWhole(storage.crash(keep, k % 2 === 0), life, `step ${k}`);
    }
  });

  it('says in the identity that earlier releases cannot read it, and not before', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL);
    expect(await readIdentity(DIRECTORY, storage)).not.to.have.property('format');
    await opened.journal.compact(entry(20));
    expect(await readIdentity(DIRECTORY, storage)).to.include({ format: 2 });
    expect(storage.bytes(identityPath(DIRECTORY)).toString()).to.include('"version": 2');
    await opened.journal.close();
  });

  it('says the later format also where a group needs that while a compaction says the earlier one', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL.slice(0, 60));
    const replacing = new Promise<() => void>((resolve) => {
      storage.before = ({ operation, path }) => {
        if (operation !== 'replace' || path !== identityPath(DIRECTORY)) return undefined;
        storage.relent();
        return new Promise((go) => resolve(() => go(undefined)));
      };
    });
    const compacted = opened.journal.compact(entry(7));
    const goOn = await replacing;
    const at = { entry: entry(50), round: round(500), owner: agentIndex(0) };
    const written = opened.write({
      verdict: 'accepted',
      ...at,
      decree: decreeOfSystemEntry({ time_ms: 1_000 }),
    });
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    goOn();
    await Promise.all([compacted, written]);
    expect(await readIdentity(DIRECTORY, storage)).to.include({ format: 3 });
    await opened.journal.close();
  });

  it('refuses a beginning that was damaged, or taken away', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL);
    await opened.journal.compact(entry(20));
    await opened.journal.close();
    expect(await readBase(await newDisk(), DIRECTORY, MEMBERS)).to.equal(UNCOMPACTED);
    const damaged = storage.clone();
    damaged.bytes(basePath(DIRECTORY))[30]! ^= 1;
    expect(await refusal(recover(damaged))).to.include({ code: 'corrupt', file: basePath(DIRECTORY) });
    await storage.remove(basePath(DIRECTORY));
    expect(await refusal(recover(storage))).to.include({ code: 'missing' });
  });

  it('is printed with where it begins', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL);
    await opened.journal.compact(entry(31));
    await opened.journal.close();
    const lines: string[] = [];
    const printing = printJournal(DIRECTORY, storage);
    let next = await printing.next();
    for (; next.done !== true; next = await printing.next()) lines.push(next.value);
    expect(lines[1]).to.equal('entries below 31 are compacted into a snapshot');
    expect(next.value).to.include({ ok: true, committed: 40 });
    expect(next.value.promised).to.deep.include({ round: 119 });
  });
});
