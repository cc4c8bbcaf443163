import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { PIECE_BYTES } from '../../../src/keep/store/contents.js';
import { runSliced } from '../../../src/keep/common/work.js';
import { contentOf, identifyContent } from '../../../src/keep/fs/compare.js';
import { runToEnd } from '../../support/process.js';
import { lacksRoot, skipIf } from '../../support/skipping.js';
import { usePair } from './support.js';

describe('keep, directory: a local file with an unknown history', () => {
  const newPair = usePair();
  const replicated = Buffer.alloc(8 * PIECE_BYTES, 'a');

  /** Replicates a file, and starts to compare it with a new local file that has these bytes. */
  async function startComparison(bytes: Buffer) {
    const pair = newPair();
    await pair.promote();
    fs.writeFileSync(pair.primary.at('file'), replicated);
    await pair.cut();
    fs.writeFileSync(pair.replica.at('file'), bytes);
    const { store } = pair.replica.replica;
    const id = store.table.child(1, 'file')!;
    const content = contentOf(id, store.table.get(id)!);
    return { pair, content, comparison: identifyContent(pair.replica.at('file'), store, id) };
  }

  it('is reused if it is equal, although it was not flushed yet', async () => {
    const { content, comparison } = await startComparison(replicated);
    expect(await runSliced(comparison)).to.equal(content);
  });

  it('counts as evicted from the cache if it is read-only and belongs to another user', async function () {
    skipIf(this, lacksRoot());
    const { path: cwd } = newPair().replica;
    fs.writeFileSync(join(cwd, 'file'), 'configuration');
    fs.chmodSync(join(cwd, 'file'), 0o644);
    fs.chmodSync(cwd, 0o755);
    const script = `
      import { runSliced } from '${new URL('../../../src/keep/common/work.js', import.meta.url).href}';
      import { evictFromCache } from '${new URL('../../../src/keep/fs/page-cache.js', import.meta.url).href}';
      import { libc } from '${new URL('../../../src/common/linux.js', import.meta.url).href}';
      const evict = async () => console.log(String(await runSliced(evictFromCache('file', 1))));
      await evict();
      process.setuid('nobody');
      await evict();
      libc.mincore = () => { throw new Error('blocked by a system call filter'); };
      await evict();`;
    const { stdout, stderr } = await runToEnd([process.execPath, '--input-type=module', '-e', script], {
      cwd,
    });
    expect(stdout, stderr).to.equal('true\ntrue\ntrue\n');
  });

  for (const [verb, change] of Object.entries({ deletes: fs.rmSync, truncates: fs.truncateSync })) {
    it(`is not redundant if a commit ${verb} the replicated file before the comparison finds the difference`, async () => {
      const { pair, comparison } = await startComparison(Buffer.from(replicated).fill('b', 7 * PIECE_BYTES));
      expect(comparison.next().done).to.equal(false);
      change(pair.primary.at('file'));
      await pair.cut();
      expect(await runSliced(comparison)).to.equal(undefined);
    });
  }
});
