import { expect } from 'chai';
import { mkdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

import { download } from '../../../src/backup/continuous/download.js';
import { readRecoverySource } from '../../../src/backup/recovery-source.js';
import { replayReplica } from '../../../src/backup/replay-replica.js';
import { describeError } from '../../../src/common/errors.js';
import { formatChunk } from '../../../src/keep/common/log-entries.js';
import { replicaPath } from '../../../src/keep/legacy/changeset-replica.js';
import { encodeChangeset, formatChangesetPromotion } from '../../keep/legacy/encoder.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

const PAGE_BYTES = 512;

const hold = (epoch: number): string => formatChangesetPromotion({ epoch, node: 1, session: 65_537 });

/** A changeset that replaces the text of a database's only page. */
function change(epoch: number, no: number, before: string | undefined, after: string): string {
  const page = (text: string): Buffer => Buffer.from(text.padEnd(PAGE_BYTES));
  const pages = [{ number: 1, before: before === undefined ? undefined : page(before), after: page(after) }];
  const [content] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
  return formatChunk({ epoch, no, is_last: true, content: content!.toString('base64url') });
}

describe("the replay of a program's backup", function () {
  this.timeout(60_000);
  const directory = useTempDirectory();

  async function replay(...values: readonly string[]): Promise<string> {
    const node = new FakeNode(new MemoryStore(), directory());
    await node.upload(...values);
    const { history } = node.uploader.current!;
    await download(node.archive, join(directory(), 'backup'), { history, end: history.end });
    const backup = await readRecoverySource(join(directory(), 'backup'));
    await replayReplica(backup, directory()).finally(() => backup.close());
    return (await readFile(replicaPath(join(directory(), 'kept'), 0), 'latin1')).trim();
  }

  it('skips a changeset that all replicas have rejected', async () => {
    const first = [hold(1), change(1, 1, undefined, 'one two'), change(1, 2, 'not here', 'not hers')];
    const second = [hold(2), change(2, 1, 'one two', 'one six')];
    expect(await replay(...first, ...second)).to.equal('one six');
  });

  it('reports the error of the replica', async () => {
    await mkdir(join(directory(), 'kept', 'told', 'epoch.json.new'), { recursive: true });
    expect(await replay(hold(1)).catch(describeError)).to.match(/^cannot replay the log: .*epoch\.json\.new/);
  });
});
