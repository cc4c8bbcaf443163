import { expect } from 'chai';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { download } from '../../../src/backup/continuous/download.js';
import { readRecoverySource } from '../../../src/backup/recovery-source.js';
import { replayReplica } from '../../../src/backup/replay-replica.js';
import { replicaCommand } from '../../../src/cli/arguments/keep-flags.js';
import { describeError } from '../../../src/common/errors.js';
import { formatChunk, formatPromotion } from '../../../src/keep/common/log-entries.js';
import { replicaPath } from '../../../src/keep/replica/replica.js';
import { encodeChangeset } from '../../../src/keep/sqlite/changeset.js';
import { itSlow } from '../../faults/support/mode.js';
import { FakeNode, MemoryStore } from './fake-node.js';

const PAGE_BYTES = 512;

const hold = (epoch: number): string => formatPromotion({ epoch, node: 1, session: 65_537 });

/** A changeset that replaces the text of a database's only page. */
function change(epoch: number, no: number, before: string | undefined, after: string): string {
  const page = (text: string): Buffer => Buffer.from(text.padEnd(PAGE_BYTES));
  const pages = [{ number: 1, before: before === undefined ? undefined : page(before), after: page(after) }];
  const [content] = encodeChangeset({ page_size: PAGE_BYTES, size: 1, pages });
  return formatChunk({ epoch, no, is_last: true, content: content!.toString('base64url') });
}

describe("the replay of a program's backup", function () {
  this.timeout(60_000);
  let directory: string;
  beforeEach(async () => (directory = await mkdtemp(join(tmpdir(), 'paxosd-replay-'))));
  afterEach(() => rm(directory, { recursive: true }));

  async function replay(command: string, ...values: readonly string[]): Promise<string> {
    const node = new FakeNode(new MemoryStore(), directory);
    await node.upload(...values);
    const { history } = node.uploader.current!;
    await download(node.archive, join(directory, 'backup'), { history, end: history.end });
    const backup = await readRecoverySource(join(directory, 'backup'));
    const { replica } = await replayReplica(backup, command, directory).finally(() => backup.close());
    return (await readFile(replicaPath(replica, 0), 'latin1')).trim();
  }

  it('skips a changeset that all replicas have rejected', async () => {
    const first = [hold(1), change(1, 1, undefined, 'one two'), change(1, 2, 'not here', 'not hers')];
    const second = [hold(2), change(2, 1, 'one two', 'one six')];
    expect(await replay(replicaCommand(), ...first, ...second)).to.equal('one six');
  });

  itSlow('waits for a replica that starts more slowly than an application may', async () => {
    const slow = `/bin/sh -c 'sleep 11; exec "$@"' sh ${replicaCommand()}`;
    expect(await replay(slow, hold(1), change(1, 1, undefined, 'one'))).to.equal('one');
  });

  it('reports the error with which the replica has exited', async () => {
    const command = `${process.execPath} -e "throw new Error('no space left')"`;
    expect(await replay(command, hold(1)).catch(describeError)).to.include('no space left');
  });
});
