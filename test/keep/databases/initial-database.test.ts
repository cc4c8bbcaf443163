import { copyFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { useSystemFaults } from '../../support/system-faults.js';
import {
  digestOf,
  InitialDatabases,
  MAX_FIRST_BYTES,
} from '../../../src/keep/databases/node/initial-database.js';
import { eventually } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { useSqlite } from '../support.js';

describe('keep, an initial database', () => {
  const directory = useTempDirectory();

  const { signal } = new AbortController();
  const digest = (name: string, abort_signal = signal): Promise<string> =>
    digestOf(join(directory(), name), abort_signal);

  it('has a digest of its contents, which is empty for a missing or empty file', async () => {
    for (const [name, text] of Object.entries({ one: 'a', same: 'a', other: 'b', empty: '' })) {
      writeFileSync(join(directory(), name), text);
    }
    const [one, same, other] = [await digest('one'), await digest('same'), await digest('other')];
    expect(one).to.match(/^[0-9a-f]{16}$/);
    expect(same).to.deep.equal(one);
    expect(other === one).to.equal(false);
    expect(await digest('empty')).to.equal('');
    expect(await digest('missing')).to.equal('');
  });

  it('is rejected above 8 GiB, and its digest can be aborted', async () => {
    const path = join(directory(), 'large');
    writeFileSync(path, '');
    // The file is sparse.
    truncateSync(path, MAX_FIRST_BYTES);
    const controller = new AbortController();
    const reading = digest('large', controller.signal);
    controller.abort();
    expect(await reading.catch(String)).to.match(/^AbortError/);
    writeFileSync(`${path}-wal`, 'more');
    expect(await digest('large').catch(String)).to.match(
      /large is 8\.0 GiB, but the limit for an initial database is 8 GiB/,
    );
  });
});

describe('keep, the digest of an initial database', () => {
  needsPython();
  const sqlite = useSqlite();
  const { signal } = new AbortController();

  it('covers the commits in the WAL, and does not change at a checkpoint', async () => {
    const [path, copy] = [sqlite.path(), sqlite.path()];
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t as select 1 n');
    copyFileSync(path, copy);
    const digest = await digestOf(path, signal);
    expect(await digestOf(copy, signal)).to.not.equal(digest);
    await sqlite.program.close(path);
    expect(await digestOf(path, signal)).to.equal(digest);
  });

  const useFaults = useSystemFaults();

  for (const failing of ['stat', 'read']) {
    it(`is not reported as missing after a failed ${failing}, and is read again`, async () => {
      const [path, initial] = [sqlite.path(), new InitialDatabases()];
      await sqlite.program.run(path, 'create table t (n)');
      useFaults().arm({ kind: 'EIO', is_lasting: false, skipped: 0, only: (call) => call === failing });
      initial.poll([path], true, 0);
      expect(await eventually('the failure', () => initial.problem)).to.include('EIO');
      expect(initial.digests).to.not.equal('');
      initial.poll([path], true, Number.MAX_SAFE_INTEGER);
      await eventually('the digest', () => initial.is_settled || undefined);
      expect(initial).to.include({ digests: await digestOf(path, signal), problem: undefined });
    });
  }

  it('is read again when a database appears after the node has started', async () => {
    const [path, initial] = [sqlite.path(), new InitialDatabases()];
    const settled = (): Promise<string> =>
      eventually('the digest', () => {
        initial.poll([path], true);
        return initial.is_settled ? initial.digests : undefined;
      });
    expect(await settled()).to.equal('');
    await sqlite.program.run(path, 'create table t (n)');
    initial.poll([path], true);
    expect(initial.is_settled).to.equal(false);
    expect(initial.digests === '').to.equal(false);
    expect(await settled()).to.equal(await digestOf(path, signal));
  });
});
