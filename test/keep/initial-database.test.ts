import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { digestOf, MAX_FIRST_BYTES } from '../../src/keep/program/initial-database.js';

describe('keep, the database that is there before the first start', () => {
  let folder = '';
  beforeEach(() => (folder = mkdtempSync(join(tmpdir(), 'paxosd-first-'))));
  afterEach(() => rmSync(folder, { recursive: true }));

  const { signal } = new AbortController();
  const digest = (name: string, about = signal): Promise<string> => digestOf(join(folder, name), about);

  it('is told from others by its contents, and from none', async () => {
    for (const [name, text] of Object.entries({ one: 'a', same: 'a', other: 'b', empty: '' }))
      writeFileSync(join(folder, name), text);
    const [one, same, other] = [await digest('one'), await digest('same'), await digest('other')];
    expect(one).to.match(/^[0-9a-f]{16}$/);
    expect([same, other === one]).to.deep.equal([one, false]);
    expect([await digest('empty'), await digest('missing')]).to.deep.equal(['', '']);
  });

  it('is refused if it is too large, and read no longer than anybody asks', async () => {
    const path = join(folder, 'large');
    writeFileSync(path, '');
    // With nothing in it, it takes no room on the disk.
    truncateSync(path, MAX_FIRST_BYTES);
    const asking = new AbortController();
    const reading = digest('large', asking.signal);
    asking.abort();
    expect(await reading.catch(String)).to.match(/^AbortError/);
    writeFileSync(`${path}-wal`, 'more');
    expect(await digest('large').catch(String)).to.match(
      /large has 8\.0 GiB, and a program can be kept that begins with 8 GiB at most/,
    );
  });
});
