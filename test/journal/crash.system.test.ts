import { expect } from 'chai';
import type { JournalRecord } from '../../src/core/types/record.js';
import { writeNewJournal } from '../../src/journal/identity.js';
import { MemoryStorage } from './memory-storage.js';
import {
  accepted,
  DIRECTORY,
  IDENTITY,
  newDisk,
  Opened,
  recover,
  segment,
  SEGMENT_BYTES,
} from './support.js';

/** Groups of one to three records, which fill several segments. */
const GROUPS: JournalRecord[][] = Array.from({ length: 14 }, (_, n) =>
  Array.from({ length: 1 + (n % 3) }, (_, i) => accepted(3 * n + i, 'x'.repeat((n * 53) % 300))),
);
const ALL = GROUPS.flat();

/** Patterns of unflushed sectors that survive a crash. */
const SURVIVORS: [string, (sector: number) => boolean][] = [
  ['none', () => false],
  ['all', () => true],
  ['even ones', (sector) => sector % 2 === 0],
  ['odd ones', (sector) => sector % 2 === 1],
  ['the first', (sector) => sector === 0],
];

interface RunResult {
  /** The number of records reported durable. */
  promised: number;
}

/** Simulates a crash: every operation from the k-th fails. A write in progress may be partly or fully applied. */
function dieAt(storage: MemoryStorage, k: number): void {
  let calls = 0;
  storage.before = (call) => {
    calls++;
    if (calls === k && call.operation === 'write') return call.length;
    if (calls >= k) throw new Error('dead');
    return undefined;
  };
}

/** Opens the journal and appends the missing records until it finishes or the storage fails. */
async function runJournal(storage: MemoryStorage): Promise<RunResult> {
  let opened: Opened;
  try {
    opened = await Opened.on(storage);
  } catch {
    return { promised: 0 };
  }
  const { recovered } = opened;
  const result = { promised: recovered.length };
  expect(recovered).to.deep.equal(ALL.slice(0, recovered.length));
  try {
    for (let at = recovered.length; at < ALL.length; at += 2) {
      await opened.write(...ALL.slice(at, at + 2));
      result.promised = Math.min(at + 2, ALL.length);
    }
    await opened.journal.close();
  } catch {
    return result;
  }
  return result;
}

async function callsOf(
  run: (storage: MemoryStorage) => Promise<unknown>,
  from: MemoryStorage,
): Promise<number> {
  const storage = from.clone();
  storage.calls = [];
  await run(storage);
  return storage.calls.length;
}

/** Asserts that no durable record is lost, that no record is invented, and that recovery is idempotent. */
async function expectSafe(image: MemoryStorage, promised: number, label: string): Promise<void> {
  const records = await recover(image);
  expect(records.length, label).to.be.at.least(promised);
  expect(records, label).to.deep.equal(ALL.slice(0, records.length));
  const after = image.crash(() => false, false);
  expect(await recover(after), `${label}, again`).to.deep.equal(records);
}

describe('journal crashes (spec.md, "Durability")', () => {
  it('loses no durable record after a crash at any step of writing or switching segments', async () => {
    const fresh = await newDisk();
    const steps = await callsOf(runJournal, fresh);
    expect(steps).to.be.above(80);
    for (let k = 1; k <= steps; k++) {
      for (const [name, keep] of SURVIVORS) {
        const storage = fresh.clone();
        dieAt(storage, k);
        const { promised } = await runJournal(storage);
        for (const names of [false, true]) {
          await expectSafe(storage.crash(keep, names), promised, `step ${k}, sectors kept: ${name}`);
        }
      }
    }
  });

  it('loses no durable record after a crash at any step of repairing a torn tail and appending', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    for (let at = 0; at < 20; at += 4) await opened.write(...ALL.slice(at, at + 4));
    await opened.journal.close();
    const torn = storage.clone();
    const last = torn
      .paths()
      .filter((path) => path.endsWith('.log') && torn.bytes(path)[0] !== 0)
      .pop()!;
    const bytes = torn.bytes(last);
    const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
    bytes.fill(0, end - 30);
    const kept = (await recover(torn.clone())).length;
    expect(kept).to.equal(19);
    const durable = torn.clone();
    const steps = await callsOf(runJournal, durable);
    for (let k = 1; k <= steps; k++) {
      for (const [name, keep] of SURVIVORS) {
        const dying = durable.clone();
        dieAt(dying, k);
        const { promised } = await runJournal(dying);
        for (const names of [false, true]) {
          const image = dying.crash(keep, names);
          await expectSafe(image, Math.max(promised, kept), `step ${k}, sectors kept: ${name}`);
        }
      }
    }
  });

  it('loses no durable record after repeated crashes during recovery', async () => {
    let storage = await newDisk();
    let promised = 0;
    for (let k = 1; promised < ALL.length; k++) {
      dieAt(storage, 8 + k);
      promised = Math.max(promised, (await runJournal(storage)).promised);
      storage = storage.crash((sector) => (sector + k) % 2 === 0, k % 2 === 0);
      await expectSafe(storage.clone(), promised, `run ${k}`);
    }
    expect(await recover(storage)).to.deep.equal(ALL);
  });

  it('loses no durable record when a kill at any step is followed by a power failure', async () => {
    const fresh = await newDisk();
    const steps = await callsOf(runJournal, fresh);
    for (let k = 1; k <= steps; k++) {
      const storage = fresh.clone();
      dieAt(storage, k);
      await runJournal(storage);
      storage.before = () => undefined;
      expect((await runJournal(storage)).promised, `step ${k}`).to.equal(ALL.length);
      await expectSafe(
        storage.crash(() => false, false),
        ALL.length,
        `step ${k}`,
      );
    }
  });

  it('rewrites the records of a failed flush even if no failure marker could be written', async () => {
    for (const change of [false, true]) {
      const storage = await newDisk();
      const opened = await Opened.on(storage);
      let n = 0;
      await opened.write(accepted(n++));
      storage.before = (call) => {
        const wanted = call.operation === 'datasync' && (!change || call.path === segment(2));
        if (wanted || call.operation === 'replace') throw new Error('EIO');
        return undefined;
      };
      while (opened.failures.length === 0) await opened.write(accepted(n++)).catch(() => undefined);
      await opened.journal.close();
      storage.before = () => undefined;
      expect(await recover(storage)).to.have.length(n);
      expect(await recover(storage.crash(() => false, false))).to.have.length(n);
    }
  });

  it('recreates a segment whose first write was torn', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    let n = 0;
    await opened.write(accepted(n++, 'x'.repeat(1000)));
    storage.before = (call) => {
      if (call.operation === 'datasync' && call.path === segment(2)) throw new Error('dead');
      return undefined;
    };
    await opened.write(accepted(n++, 'x'.repeat(1200))).catch(() => undefined);
    expect(opened.failures).to.have.length(1);
    await opened.journal.close();
    const image = storage.crash((sector) => sector > 0, true);
    image.put('/data/failed', undefined);
    expect(
      image
        .bytes(segment(2))
        .subarray(0, 512)
        .every((byte) => byte === 0),
    ).to.equal(true);
    expect(image.bytes(segment(2)).some((byte) => byte !== 0)).to.equal(true);
    const next = await Opened.on(image);
    expect(next.recovered).to.have.length(n - 1);
    expect(next.notes).to.include('journal-torn').and.not.to.include('journal-copied');
    await next.write(accepted(n - 1, 'y'.repeat(800)));
    expect(next.journal.size().begun).to.equal(2);
    await next.journal.close();
    const last = await Opened.on(image);
    expect(last.recovered).to.have.length(n);
    expect(last.notes).not.to.include('journal-torn');
    await last.journal.close();
  });

  it('flushes the directory before it uses a segment that a previous run created', async () => {
    const storage = await newDisk();
    storage.before = (call) => {
      if (
        call.operation === 'syncDirectory' &&
        call.path.endsWith('journal') &&
        storage.paths().includes(segment(2))
      ) {
        throw new Error('killed');
      }
      return undefined;
    };
    await (await Opened.on(storage)).journal.close();
    expect(storage.paths()).to.include(segment(2));
    storage.before = (call) => {
      if (call.operation === 'write' && call.path.endsWith('.new')) throw new Error('ENOSPC');
      return undefined;
    };
    const opened = await Opened.on(storage);
    let n = 0;
    while (opened.journal.size().begun < 2) await opened.write(accepted(n++));
    await opened.journal.close();
    expect(await recover(storage.crash(() => false, false))).to.have.length(n);
  });

  it('makes the first segment durable before it writes the identity file', async () => {
    const storage = new MemoryStorage();
    await writeNewJournal(storage, DIRECTORY, IDENTITY, SEGMENT_BYTES);
    const steps = storage.calls.map(({ operation, path }) => `${operation} ${path}`);
    const order = [
      `sync ${segment(1)}.new`,
      `rename ${segment(1)}`,
      `syncDirectory ${DIRECTORY}/journal`,
      `syncDirectory ${DIRECTORY}`,
      `replace ${DIRECTORY}/identity.json`,
      `syncDirectory ${DIRECTORY}`,
    ];
    expect(steps.filter((step) => order.includes(step))).to.deep.equal(order);
  });

  it('flushes the unflushed records of a previous run before it returns them', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    await opened.write(accepted(0));
    /* The process is killed between write and flush, so the bytes remain in the page cache. */
    storage.before = (call) => {
      if (call.operation === 'datasync') throw new Error('killed');
      return undefined;
    };
    opened.journal.append(accepted(1));
    await opened.durableUpTo(2).catch(() => undefined);
    storage.put('/data/failed', undefined);
    storage.before = () => undefined;
    expect(await recover(storage)).to.deep.equal([accepted(0), accepted(1)]);
    const image = storage.crash(() => false, false);
    expect(await recover(image)).to.deep.equal([accepted(0), accepted(1)]);
  });

  it('prepares the next segment before it is needed', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    let n = 0;
    while (opened.journal.size().begun < 3) {
      await opened.write(accepted(n++));
      /* Switching segments takes one write and one flush, because everything else is already durable. */
      const image = storage.crash(() => false, false);
      expect((await recover(image)).length).to.equal(n);
    }
    await opened.journal.close();
    const sizes = storage.paths().filter((path) => path.endsWith('.log'));
    for (const path of sizes) expect(storage.bytes(path).length).to.equal(SEGMENT_BYTES);
  });
});
