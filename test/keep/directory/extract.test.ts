import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { runSliced } from '../../../src/keep/common/work.js';
import { writeFlat } from '../../../src/keep/files/extract.js';
import { usePair } from './support.js';

describe('keep, directory: extraction for a check', () => {
  const newPair = usePair();

  it('writes each file once, and puts each journal next to its database', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    await pair.promote();
    fs.mkdirSync(primary.at('a'));
    const names = ['x.db', 'x.db-journal', 'a/x.db', 'a/x.db-wal', 'a/orphan-wal'];
    for (const name of names) fs.writeFileSync(primary.at(name), name);
    fs.linkSync(primary.at('x.db'), primary.at('a/link'));
    fs.symlinkSync('x.db', primary.at('symlink'));
    await pair.replicated();
    replica.replica.finish();
    const files = await runSliced(writeFlat(replica.replica.store, fs.mkdtempSync(join(pair.top, 'flat-'))));
    expect([...files.values()]).to.have.members(names);
    for (const [path, name] of files)
      for (const suffix of ['', '-wal', '-journal']) {
        const contents = fs.existsSync(path + suffix) ? fs.readFileSync(path + suffix, 'utf8') : undefined;
        expect(contents, name + suffix).to.equal(names.find((one) => one === name + suffix));
      }
  });
});
