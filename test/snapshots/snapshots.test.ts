import { chmod, mkdtemp, readdir, rm, stat, writeFile as writeText } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { clientId, entry, type Entry } from '../../src/core/types/ids.js';
import type { Snapshot } from '../../src/core/types/snapshot.js';
import { disk } from '../../src/journal/storage.js';
import { appPath, entriesOfSnapshots, nodePath, snapshotsPath } from '../../src/snapshots/files.js';
import { Snapshots } from '../../src/snapshots/snapshots.js';
import { PART_BYTES } from '../../src/snapshots/text.js';
import { systemError, type MemoryStorage } from '../journal/memory-storage.js';
import { DIRECTORY, newDisk, refusal } from '../journal/support.js';

const configuration = { cluster: 'c0ffee', format: 2 };

function snapshotAt(e: number): Snapshot {
  return {
    entry: entry(e),
    configuration,
    floor: 3,
    sessions: [{ id: clientId(65537), floor: -1, numbers: [1, 5, 2, 6] }],
    answers: [
      [entry(5), 'fünf', 7],
      [entry(6), undefined],
    ],
    time_ms: 9,
    open: [
      { key: '5.a', value: 'fünf', at_ms: 12 },
      { key: '5.b', value: 'sechs', name: 'pay', begun: 3 },
    ],
  };
}

interface Opened {
  readonly snapshots: Snapshots;
  readonly notes: string[];
}

let names = 0;

async function open(storage: MemoryStorage): Promise<Opened> {
  const notes: string[] = [];
  const snapshots = await Snapshots.open({
    storage,
    directory: DIRECTORY,
    randomSuffix: () => String(names++).padStart(8, '0'),
    log: (_level, code, _text, details) => notes.push(`${code}: ${String(details?.['reason'])}`),
  });
  await snapshots.makeDirectory();
  return { snapshots, notes };
}

/** Writes a state file, as an application does on a save. */
async function writeFile(storage: MemoryStorage, path: string, bytes: Buffer): Promise<void> {
  const file = await storage.open(path, 'create');
  await file.write(bytes, 0);
  await file.close();
}

const stateAt = (e: number): Buffer => Buffer.alloc(PART_BYTES + e, `state at ${e} `);

async function save(storage: MemoryStorage, snapshots: Snapshots, e: number): Promise<void> {
  const draft = snapshots.begin(entry(e));
  await writeFile(storage, draft.app_file, stateAt(e));
  await snapshots.finish(draft, snapshotAt(e));
  await snapshots.prune(entry(0));
}

const entriesOf = ({ complete: stored }: Snapshots): Entry[] => stored.map(({ entry: at }) => at);

const plain = (snapshot: Snapshot): unknown => ({
  ...snapshot,
  sessions: [...snapshot.sessions],
  answers: [...snapshot.answers],
});

describe('snapshots (spec.md, "Snapshots")', () => {
  it('are read back unchanged after a restart', async () => {
    const storage = await newDisk();
    const { snapshots } = await open(storage);
    expect(snapshots.complete).to.be.empty;
    await save(storage, snapshots, 7);
    const again = await open(storage.crash(() => false, false));
    expect(entriesOf(again.snapshots)).to.deep.equal([7]);
    const [stored] = again.snapshots.complete;
    expect(plain(await again.snapshots.read(stored!))).to.deep.equal(plain(snapshotAt(7)));
    expect(stored!.app_bytes).to.equal(PART_BYTES + 7);
    expect(await again.snapshots.newestLoadable()).to.deep.equal({
      ...stored,
      answers: snapshotAt(7).answers,
      time_ms: 9,
      open: snapshotAt(7).open,
    });
    expect(again.notes).to.be.empty;
  });

  it('preserve any responses and session numbers', async () => {
    const response = fc.tuple(
      fc.nat().map(entry),
      fc.option(fc.string({ unit: 'binary' }), { nil: undefined }),
    );
    const session = fc.record({
      id: fc.maxSafeNat().map(clientId),
      floor: fc.integer({ min: -1 }),
      numbers: fc.array(fc.maxSafeNat(), { maxLength: 8 }),
    });
    const property = fc.property(fc.array(response), fc.array(session), async (answers, sessions) => {
      const storage = await newDisk();
      const { snapshots } = await open(storage);
      const draft = snapshots.begin(entry(9));
      await writeFile(storage, draft.app_file, Buffer.alloc(0));
      const written = { ...snapshotAt(9), answers, sessions };
      const stored = await snapshots.finish(draft, written);
      expect(plain(await snapshots.read(stored))).to.deep.equal(plain(written));
    });
    await fc.assert(property, { numRuns: 100 });
  });

  it('are pruned to the newest two', async () => {
    const storage = await newDisk();
    const { snapshots } = await open(storage);
    for (const e of [7, 9, 30]) await save(storage, snapshots, e);
    expect(entriesOf(snapshots)).to.deep.equal([9, 30]);
    expect(await entriesOfSnapshots(storage, DIRECTORY)).to.deep.equal([9, 30]);
    expect(await entriesOfSnapshots(await newDisk(), DIRECTORY)).to.be.empty;
    expect(storage.paths().filter((path) => path.startsWith(snapshotsPath(DIRECTORY)))).to.have.length(4);
  });

  it('are either complete or absent after a crash at any step', async () => {
    const fresh = await newDisk();
    const run = async (storage: MemoryStorage): Promise<number[]> => {
      const done: number[] = [];
      try {
        const { snapshots } = await open(storage);
        for (const e of [7, 9, 30]) {
          await save(storage, snapshots, e);
          done.push(e);
        }
      } catch {
        return done;
      }
      return done;
    };
    const counted = fresh.clone();
    counted.calls = [];
    await run(counted);
    for (let k = 1; k <= counted.calls.length; k++) {
      for (const keep of [() => false, () => true, (n: number) => n % 2 === 0]) {
        const storage = fresh.clone();
        let calls = 0;
        storage.before = () => {
          if (++calls >= k) throw new Error('dead');
          return undefined;
        };
        const done = await run(storage);
        const { snapshots, notes } = await open(storage.crash(keep, k % 2 === 0));
        const found = entriesOf(snapshots);
        expect(found.length, `step ${k}`).to.be.at.least(Math.min(2, done.length));
        expect(found.at(-1) ?? 0, `step ${k}`).to.be.at.least(done.at(-1) ?? 0);
        for (const stored of snapshots.complete) await snapshots.read(stored);
        expect((await snapshots.newestLoadable())?.name, `step ${k}`).to.equal(snapshots.newest?.name);
        expect(notes, `step ${k}`).to.be.empty;
      }
    }
  });

  it('are set aside when corrupt, and the previous snapshot is used', async () => {
    const storage = await newDisk();
    const { snapshots } = await open(storage);
    for (const e of [7, 9]) await save(storage, snapshots, e);
    const [older, newest] = snapshots.complete;
    const of = (name: string): string[] => storage.paths().filter((path) => path.includes(name));

    const unreadable = storage.clone();
    const bytes = unreadable.bytes(nodePath(DIRECTORY, newest!.name));
    bytes[bytes.length - 30]! ^= 1;
    const first = await open(unreadable);
    expect(entriesOf(first.snapshots)).to.deep.equal([7]);
    expect(first.notes).to.deep.equal(['snapshot-damaged: line 7 is damaged']);

    const cut = storage.clone();
    const stored = cut.bytes(nodePath(DIRECTORY, newest!.name));
    stored.fill(0x0a, stored.length - 25);
    expect(entriesOf((await open(cut)).snapshots)).to.deep.equal([7]);

    const app = await open(storage);
    storage.bytes(appPath(DIRECTORY, newest!.name))[PART_BYTES + 1]! ^= 1;
    expect(await app.snapshots.newestLoadable()).to.include({ name: older!.name });
    expect(app.notes[0]).to.match(/^snapshot-damaged: it is damaged between bytes 98304 and/);
    expect(of(newest!.name).every((path) => path.endsWith('.bad'))).to.equal(true);
    expect(await refusal(app.snapshots.read(newest!))).to.have.property('code');
  });

  /** Transient errors that do not indicate a corrupt file. */
  const TRANSIENT_ERRORS = ['EMFILE', 'EIO', 'EACCES', 'ENFILE', 'ENOMEM', 'EINTR'];

  it('are all kept when any operation fails, and are all found at the next start', async () => {
    const storage = await newDisk();
    const { snapshots } = await open(storage);
    for (const e of [7, 9]) await save(storage, snapshots, e);
    const files = storage.paths();
    const begin = async (disk: MemoryStorage): Promise<string | undefined> => {
      const opened = await open(disk);
      return (await opened.snapshots.newestLoadable())?.name;
    };
    const counted = storage.clone();
    await begin(counted);
    const outcomes = new Set<string>();
    for (let k = 1; k <= counted.calls.length; k++) {
      for (const for_calls of [1, Infinity]) {
        const code = TRANSIENT_ERRORS[k % TRANSIENT_ERRORS.length]!;
        const disk = storage.clone();
        disk.refuse(k, code, for_calls);
        const outcome = await begin(disk).catch((error: unknown) => {
          expect(String(error), `call ${k}`).to.contain(code);
          return 'refused';
        });
        outcomes.add(String(outcome));
        disk.clearFailures();
        expect(disk.paths(), `${code} at call ${k}`).to.deep.equal(files);
        const next = await open(disk);
        expect(entriesOf(next.snapshots)).to.deep.equal([7, 9]);
        expect(next.notes).to.be.empty;
      }
    }
    // Startup uses the newest snapshot, uses the previous one if that is unreadable, or fails.
    expect([...outcomes].sort()).to.deep.equal(
      [...snapshots.complete.map(({ name }) => name), 'refused'].sort(),
    );
  });

  it('that were unreadable at startup are deleted only once two newer ones exist', async () => {
    const storage = await newDisk();
    const first = await open(storage);
    for (const e of [7, 9]) await save(storage, first.snapshots, e);
    const [older] = first.snapshots.complete;
    storage.before = ({ operation, path }) => {
      if (operation === 'open' && path.includes(older!.name)) throw systemError('EIO', path);
      return undefined;
    };
    const { snapshots, notes } = await open(storage);
    expect(notes.join()).to.match(/^snapshot-unreadable: .*can't be read: EIO/);
    expect(snapshots.refusalFrom(entry(7))?.message).to.contain('EIO');
    expect(snapshots.refusalFrom(entry(8))).to.equal(undefined);
    await snapshots.prune(entry(9));
    expect(await entriesOfSnapshots(storage, DIRECTORY)).to.deep.equal([7, 9]);
    await save(storage, snapshots, 30);
    expect(await entriesOfSnapshots(storage, DIRECTORY)).to.deep.equal([9, 30]);
  });

  it('leave no files when a draft is discarded', async () => {
    const storage = await newDisk();
    const { snapshots } = await open(storage);
    const draft = snapshots.begin(entry(7));
    await writeFile(storage, draft.app_file, stateAt(7));
    await snapshots.discard(draft);
    expect(storage.paths().filter((path) => path.startsWith(snapshotsPath(DIRECTORY)))).to.be.empty;
  });

  it('are inaccessible to other users, regardless of the mode that the application sets', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'paxosd-rights-'));
    try {
      const options = { storage: disk, directory, randomSuffix: () => '0badcafe', log: () => undefined };
      const snapshots = await Snapshots.open(options);
      await snapshots.makeDirectory();
      const draft = snapshots.begin(entry(7));
      await writeText(draft.app_file, 'state');
      await chmod(draft.app_file, 0o644);
      await snapshots.finish(draft, snapshotAt(7));
      const snapshots_dir = snapshotsPath(directory);
      const files = (await readdir(snapshots_dir)).map((name) => join(snapshots_dir, name));
      const modes = await Promise.all(
        [snapshots_dir, ...files].map(async (path) => (await stat(path)).mode & 0o007),
      );
      expect(modes).to.deep.equal([0, 0, 0]);
    } finally {
      await rm(directory, { recursive: true });
    }
  });
});
