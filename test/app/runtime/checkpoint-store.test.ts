import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { CheckpointStore, type Checkpoint } from '../../../src/app/runtime/checkpoint-store.js';
import type { CheckpointState, StoredCheckpoint } from '../../../src/app/stream/committer.js';
import { entry } from '../../../src/core/types/ids.js';
import type { CachedResponse } from '../../../src/core/types/snapshot.js';
import { disk, type Storage } from '../../../src/journal/storage.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const RESPONSES: readonly CachedResponse[] = [
  [entry(1), 'x'.repeat(100_000)],
  [entry(2), undefined],
  [entry(3), 'line\n\ud83c', 77],
];

const STATE: CheckpointState = {
  entry: entry(4),
  has_time: true,
  time_ms: 1_000,
  open: [{ key: '3.0123456789abcdef', value: 'ann', at_ms: 2_000 }],
};

describe('the checkpoints of an application', () => {
  const directory = useTempDirectory();
  const files = (): string[] => readdirSync(join(directory(), 'checkpoints'));
  let warnings: string[];
  let tokens = 0;

  beforeEach(() => (warnings = []));

  function newStore(storage: Storage = disk): CheckpointStore {
    return new CheckpointStore({
      storage,
      directory: directory(),
      randomHex: (bytes) => String(++tokens).padStart(2 * bytes, '0'),
      log: (_level, _code, text) => void warnings.push(text),
    });
  }

  function write(store: CheckpointStore): Promise<StoredCheckpoint | undefined> {
    const between = (first: number, end: number): CachedResponse[] =>
      RESPONSES.filter(([at]) => at >= first && at < end);
    return store.write(between, entry(2), () => Promise.resolve(STATE));
  }

  const readAfterRestart = (token: string): Promise<Checkpoint | undefined> => newStore().read(token);

  it('restores the responses, the pending actions and the time', async () => {
    const stored = await write(newStore());
    expect(await readAfterRestart(stored!.token)).to.deep.equal({ ...STATE, ...stored, answers: RESPONSES });
  });

  it('retains the last three', async () => {
    const store = newStore();
    const written: string[] = [];
    for (let i = 0; i < 5; i++) written.push((await write(store))!.token);
    expect(files().sort()).to.deep.equal(written.slice(-3));
  });

  it('ignores a file that is truncated, damaged, incomplete or renamed', async () => {
    const { token } = (await write(newStore()))!;
    const path = join(directory(), 'checkpoints', token);
    const intact = readFileSync(path, 'utf8');
    const lines = intact.split(/(?<=\n)/);
    const variants = [
      intact.slice(0, -1),
      intact.replace('ann', 'bob'),
      lines.slice(1).join(''),
      lines.slice(0, -1).join(''),
      '',
    ];
    for (const text of variants) {
      writeFileSync(path, text);
      expect(await readAfterRestart(token)).to.equal(undefined);
    }
    const other = 'f'.repeat(32);
    writeFileSync(join(directory(), 'checkpoints', other), intact);
    expect(await readAfterRestart(other)).to.equal(undefined);
    expect(warnings).to.have.length(variants.length + 1);
  });

  it('opens no file for a token that it cannot have issued', async () => {
    const store = newStore({ ...disk, open: (path) => Promise.reject(new Error(`opened ${path}`)) });
    for (const token of ['none', 'open 7', '../identity.json', 'a'.repeat(100_000)]) {
      expect(await store.read(token)).to.equal(undefined);
    }
    expect(warnings).to.deep.equal([]);
  });

  it('discards one that is being written', async () => {
    const store = newStore();
    await Promise.all([write(store), store.discard()]);
    expect(files()).to.deep.equal([]);
  });

  it('issues no token if a flush fails, and repeats a failed deletion', async () => {
    let is_broken = false;
    const syncDirectory = (path: string): Promise<void> =>
      is_broken ? Promise.reject(new Error('EIO')) : disk.syncDirectory(path);
    const store = newStore({ ...disk, syncDirectory });
    await write(store);
    is_broken = true;
    expect(await write(store)).to.equal(undefined);
    expect(warnings[0]).to.include('cannot write a checkpoint');
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(await store.discard().catch(String)).to.include('EIO');
    }
  });
});
