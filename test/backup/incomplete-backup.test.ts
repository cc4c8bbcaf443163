import { expect } from 'chai';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { NewDirectory } from '../../src/backup/new-directory.js';
import { rebuild } from '../../src/backup/rebuild.js';
import { readRecoverySource } from '../../src/backup/recovery-source.js';
import { decreeOf } from '../../src/core/types/decree.js';
import { clientId, requestNumber, round, memberId } from '../../src/core/types/ids.js';
import { MAX_ROUND_JUMP } from '../../src/core/types/limits.js';
import { firstMembers, indexOf } from '../../src/core/types/membership.js';
import { CLIENT_IDS_PER_ROUND } from '../../src/core/types/message.js';
import { journalPath } from '../../src/journal/segment.js';
import { useTempDirectory } from '../support/temp-directory.js';

const SELF = { address: '127.0.0.1', port: '7001' };
/** As after many restores. */
const ROUND = round(MAX_ROUND_JUMP / 2);

describe('recovering from a one-off backup that lacks its end', () => {
  const root = useTempDirectory();

  it('starts above the rounds that issued its session ids', async () => {
    const [backup, target] = [join(root(), 'backup'), join(root(), 'target')];
    const joined = { id: 2, membership: firstMembers([SELF]) };
    const identity = { self: SELF, agents: [SELF], joined, is_backup: true, segment_bytes: 4096 } as const;
    const made = await NewDirectory.make(backup, identity, indexOf({ id: memberId(1) }));
    const id = clientId(ROUND * CLIENT_IDS_PER_ROUND + 1);
    for (const [no, value] of ['intact', 'zeroed'].entries()) {
      made.append(decreeOf({ id, no: requestNumber(no), noset: false }, value));
    }
    await made.finish(ROUND);
    await made.publish();
    for (const name of await readdir(journalPath(backup))) {
      const path = join(journalPath(backup), name);
      const bytes = await readFile(path);
      if (bytes.includes('zeroed')) await writeFile(path, bytes.fill(0, bytes.indexOf('zeroed')));
    }

    const source = await readRecoverySource(backup, undefined, { accepts_incomplete: true });
    await rebuild([source], SELF, target).finally(() => source.close());
    const result = await readRecoverySource(target);
    await result.close();
    expect(result.state.proposer.used).to.be.above(ROUND);
  });
});
