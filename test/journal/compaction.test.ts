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

/** Every kind of record, filling a dozen segments: two decree records per entry, plus rounds, promises and commits. */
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

/** The compactions of a run: after `after_records` records, the journal is compacted below `first`. */
const CUTS = [
  { after_records: 60, first: entry(7) },
  { after_records: 110, first: entry(15) },
  { after_records: 160, first: entry(31) },
];

interface RunResult {
  promised: number;
  /** The last completed compaction, and the last one started. */
  compacted: number;
  started: number;
}

/** Opens the journal, and appends and compacts until it finishes or the storage fails. */
async function run(storage: MemoryStorage): Promise<RunResult> {
  const run_result: RunResult = { promised: 0, compacted: 0, started: 0 };
  try {
    const { first } = await readBase(storage, DIRECTORY, MEMBERS);
    Object.assign(run_result, { compacted: first, started: first });
    const opened = await Opened.on(storage);
    for (let at = run_result.promised; at < ALL.length; at += 4) {
      await opened.write(...ALL.slice(at, at + 4));
      run_result.promised = at + 4;
      const cut = CUTS.find(({ after_records }) => after_records === run_result.promised);
      if (cut === undefined) continue;
      run_result.started = cut.first;
      await opened.journal.compact(cut.first);
      run_result.compacted = cut.first;
    }
    await opened.journal.close();
  } catch {
    return run_result;
  }
  return run_result;
}

const foldOf = (
  records: readonly JournalRecord[],
  from = new JournalSummaryBuilder(),
): JournalSummaryBuilder => {
  for (const record of records) from.add(record);
  return from;
};

/**
 * Asserts that the journal holds a suffix of the written records with every entry from `first`, and that its base
 * summarizes the rest.
 */
async function expectConsistent(image: MemoryStorage, run_result: RunResult, label: string): Promise<void> {
  const opened = await Opened.on(image);
  const base = await readBase(image, DIRECTORY, MEMBERS);
  const { first } = base;
  expect([run_result.compacted, run_result.started], label).to.include(first);
  const { recovered, journal } = opened;
  const [oldest] = recovered;
  const gone =
    oldest === undefined ? 0 : ALL.findIndex((one) => JSON.stringify(one) === JSON.stringify(oldest));
  const until = gone + recovered.length;
  expect(until, label).to.be.at.least(run_result.promised);
  expect(recovered, label).to.deep.equal(ALL.slice(gone, until));
  for (const record of ALL.slice(0, gone)) {
    if ('decree' in record) expect(record.entry, label).to.be.below(first);
  }
  expect(foldOf(recovered, new JournalSummaryBuilder(base.before)), label).to.deep.equal(
    foldOf(ALL.slice(0, until)),
  );
  const entries = until < ALL.length ? Math.floor(until / 5) : 40;
  const read = await journal.readRange(first, { entries: 40, bytes: 1e6 });
  expect(read.length, label).to.be.at.least(entries - first);
  for (const { entry: at, decree } of read) {
    const last = ALL.slice(0, until).findLast((record) => 'decree' in record && record.entry === at);
    expect(last && 'decree' in last && last.decree.value, label).to.equal(decree.value);
  }
  await journal.close();
}

describe('journal compaction (spec.md, "Compaction")', () => {
  it('keeps all entries from the given one, and deletes the segments before it', async () => {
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
    await expectConsistent(storage, { promised: ALL.length, compacted: 15, started: 15 }, 'afterwards');
  });

  it('does nothing for an entry at or below the current first entry', async () => {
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

  it('moves the first entry of an empty journal, as when a new member installs a snapshot', async () => {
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

  it('returns no entry below the first one, even if its record is still on disk', async () => {
    const opened = await Opened.on(await newDisk());
    await opened.write(accepted(0, 'a'), accepted(1, 'only accepted'), accepted(2, 'c'));
    await opened.journal.compact(entry(2));
    expect(await opened.journal.readRange(entry(1), { entries: 2, bytes: 1e6 })).to.deep.equal([]);
    expect(await refusal(opened.journal.read(entry(1)))).to.include({ code: 'missing' });
    expect((await opened.journal.read(entry(2))).decree.value).to.equal('c');
    await opened.journal.close();
  });

  it('loses no durable record after a crash at any step', async () => {
    const fresh = await newDisk();
    const counted = fresh.clone();
    counted.calls = [];
    await run(counted);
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
      const run_result = await run(storage);
      const keep = survivors[k % survivors.length]!;
      await expectConsistent(storage.crash(keep, k % 2 === 0), run_result, `step ${k}`);
    }
  });

  it('raises the format in the identity at the first compaction, and not before', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL);
    expect(await readIdentity(DIRECTORY, storage)).not.to.have.property('format');
    await opened.journal.compact(entry(20));
    expect(await readIdentity(DIRECTORY, storage)).to.include({ format: 2 });
    expect(storage.bytes(identityPath(DIRECTORY)).toString()).to.include('"version": 2');
    await opened.journal.close();
  });

  it('keeps the higher format when a write and a compaction raise it concurrently', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(...ALL.slice(0, 60));
    const replacing = new Promise<() => void>((resolve) => {
      storage.before = ({ operation, path }) => {
        if (operation !== 'replace' || path !== identityPath(DIRECTORY)) return undefined;
        storage.clearFailures();
        return new Promise((go) => resolve(() => go(undefined)));
      };
    });
    const compacted = opened.journal.compact(entry(7));
    const resume = await replacing;
    const at = { entry: entry(50), round: round(500), owner: agentIndex(0) };
    const written = opened.write({
      verdict: 'accepted',
      ...at,
      decree: decreeOfSystemEntry({ time_ms: 1_000 }),
    });
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    resume();
    await Promise.all([compacted, written]);
    expect(await readIdentity(DIRECTORY, storage)).to.include({ format: 3 });
    await opened.journal.close();
  });

  it('refuses to open if the base file is corrupt or missing', async () => {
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

  it('prints the first entry of a compacted journal', async () => {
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
