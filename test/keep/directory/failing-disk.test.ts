import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { needsPython } from '../../support/python.js';
import { useSystemFaults } from '../../support/system-faults.js';
import { useSqlite } from '../support.js';
import { usePair, type Pair } from './support.js';

describe('keep, directory: a failing disk', () => {
  needsPython();
  const faults = useSystemFaults();
  const newPair = usePair();
  const sqlite = useSqlite();

  /** Returns a pair that has replicated `bytes` as `file`. */
  async function withFile(bytes: Buffer): Promise<Pair> {
    const pair = newPair();
    await pair.promote();
    fs.writeFileSync(pair.primary.at('file'), bytes);
    await pair.replicated();
    return pair;
  }

  it('ends the epoch if a commit fails after it has taken the data', async () => {
    const pair = newPair();
    pair.request = { format: 5 };
    await pair.promote();
    const path = pair.primary.at('app.db');
    await sqlite.program.runAll(path, 'pragma journal_mode=wal', 'create table t(n)');
    await pair.cut();
    await sqlite.program.run(path, 'insert into t values (1)');
    // The comparison reads the store first, and then the encoding of the frames does.
    const only = (call: string, file: string): boolean => call === 'read' && file.includes('/store/');
    faults().arm({ kind: 'ENOMEM', is_lasting: false, skipped: 1, only });
    for (let attempt = 0; attempt < 2; attempt++)
      expect(await pair.step().then(({ outcome }) => outcome, String)).to.include('ENOMEM');
    expect(await pair.primary.service.isLatest()).to.equal(false);
  });

  it('needs no space to read a file of the store that is being copied', async () => {
    const bytes = randomBytes(2 ** 20);
    const { primary, top } = await withFile(bytes);
    await primary.replica.save(join(top, 'snapshot'));
    const { contents, table } = primary.replica.store;
    const id = table.child(1, 'file')!;
    contents.write(id, 600_000, bytes.subarray(600_000, 600_010).fill(1));
    faults().arm({ kind: 'ENOSPC', is_lasting: true, skipped: 0 });
    expect(contents.read(id, Buffer.alloc(bytes.length - 5), 5).equals(bytes.subarray(5))).to.equal(true);
  });
});
