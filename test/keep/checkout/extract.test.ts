import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { Owners } from '../../../src/keep/fs/owners.js';
import { runSliced } from '../../../src/keep/common/work.js';
import { writeFlat, writeTree, type ExtractOptions } from '../../../src/keep/checkout/extract.js';
import { usePair } from '../directory/support.js';

describe('keep, directory: extraction', () => {
  const newPair = usePair();

  it('links the files of a temporary store, except those of a snapshot that remains', async () => {
    const pair = newPair();
    const { primary, replica } = pair;
    await pair.promote();
    fs.writeFileSync(primary.at('saved'), 'in the snapshot');
    await pair.replicated();
    await replica.replica.save(join(fs.mkdtempSync(join(pair.top, 'snapshots-')), 'state.app'));
    fs.writeFileSync(primary.at('logged'), 'in the log');
    await pair.replicated();
    const linked = async (options: ExtractOptions): Promise<string[]> => {
      const top = fs.mkdtempSync(join(pair.top, 'tree-'));
      await runSliced(
        writeTree(replica.replica.store, top, new Owners(replica.replica.store.table, undefined), options),
      );
      const names = fs.readdirSync(top);
      const texts = names.map((name) => fs.readFileSync(join(top, name), 'utf8'));
      expect(texts).to.deep.equal(['in the log', 'in the snapshot']);
      return names.filter((name) => fs.statSync(join(top, name)).nlink > 1);
    };
    expect(await linked({})).to.deep.equal([]);
    expect(await linked({ is_store_temporary: true })).to.deep.equal(['logged']);
    const both = { is_store_temporary: true, is_snapshot_temporary: true };
    expect(await linked(both)).to.deep.equal(['logged', 'saved']);
  });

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
    for (const [path, name] of files) {
      for (const suffix of ['', '-wal', '-journal']) {
        const contents = fs.existsSync(path + suffix) ? fs.readFileSync(path + suffix, 'utf8') : undefined;
        expect(contents, name + suffix).to.equal(names.find((one) => one === name + suffix));
      }
    }
  });
});
