import { expect } from 'chai';
import * as fs from 'node:fs';
import { join, resolve } from 'node:path';
import { NO_EPOCH, type Epochs } from '../../../src/keep/common/log-entries.js';
import { ProgramData, type ProgramDataOptions } from '../../../src/keep/program-data.js';
import { usePair } from './support.js';

describe('keep, directory: other nodes on the same machine', () => {
  const newPair = usePair();
  const nodes: ProgramData[] = [];
  let top: string;
  beforeEach(() => {
    top = newPair().top;
  });
  afterEach(() => {
    for (const node of nodes.splice(0)) node.close();
  });

  /** Starts a node without its replica process. Returns why it was refused, if it was. */
  async function start(data_dir: string, keep: string, { is_shared = false, patterns = ['*.log'] } = {}) {
    const epochs: Epochs = { ...NO_EPOCH, has_files: true, has_tree: true };
    const node = new ProgramData({
      replica_dir: join(top, data_dir, 'kept'),
      directory: { path: resolve(top, keep), patterns, has_adopt_flag: false },
      is_shared,
      run: 'true',
      program: { fault: () => undefined },
      state: () => ({ epochs, node: 2, program: 'none' }),
      peers: () => ({ primary: {} }),
      log: () => undefined,
    } as unknown as ProgramDataOptions);
    nodes.push(node);
    const fault = await node.check();
    node.noteEpochs(epochs);
    if (fault === undefined) await node.pollDirectory(() => false);
    return fault;
  }

  it('shares a directory within one local cluster, but not between two', async () => {
    const shared = { is_shared: true };
    for (const [first, second] of ['ab', 'ba']) {
      const keep = `files-${first}/`;
      expect(await start(`${first}/node-1`, keep, shared)).to.equal(undefined);
      expect(await start(`${second}/node-1`, keep, shared)).to.match(/another node on this machine/);
      expect(await start(`${first}/node-2`, keep, shared)).to.equal(undefined);
    }
  });

  it('suggests --keep-shared only to a node beside the others of a local cluster', async () => {
    await start('a/node-1', 'files/', { is_shared: true });
    expect(await start('a/node-2', 'files/')).to.include('--keep-shared');
    expect(await start('b/node-1', 'files/')).not.to.include('--keep-shared');
    await start('c/node-1', 'own/');
    expect(await start('c/node-2', 'own/')).not.to.include('--keep-shared');
  });

  const inner = 'files/ä/inner/';

  it(`refuses ${inner} inside the directory of a running node`, async () => {
    expect(await start('a', 'files/')).to.equal(undefined);
    expect(await start('b', inner)).to.match(/another node on this machine replicates .*files, /);
  });

  it(`refuses a directory that contains ${inner} of a running node`, async () => {
    expect(await start('a', inner)).to.equal(undefined);
    expect(await start('b', 'files/')).to.match(/another node on this machine replicates .*ä\/inner/);
  });

  for (const pattern of ['ä/', 'inner*']) {
    it(`accepts ${inner} if the outer node ignores ${pattern}`, async () => {
      expect(await start('a', inner)).to.equal(undefined);
      expect(await start('b', 'files/', { patterns: [pattern] })).to.equal(undefined);
      expect(await start('c', inner.replace('inner', 'inner2'))).to.equal(undefined);
    });
  }

  it('refuses a path inside the directory of a local cluster, which records no role', async () => {
    await start('a/node-1', 'files/', { is_shared: true });
    const marker = { journal: 'j', periods: [], ignore: '*.log\0cache/' };
    fs.writeFileSync(join(top, 'files.paxosd/marker'), JSON.stringify(marker));
    expect(await start('b', 'files/inner/')).to.match(/another node on this machine/);
    expect(await start('c', 'files/cache/')).to.equal(undefined);
  });

  it('accepts the state directories of stopped nodes, and its own inside the directory', async () => {
    for (const state of ['files/old.paxosd', 'files/.paxosd']) {
      fs.mkdirSync(join(top, state), { recursive: true });
      fs.writeFileSync(join(top, state, 'node.lock'), '');
    }
    expect(await start('a', 'files/')).to.equal(undefined);
  });
});
