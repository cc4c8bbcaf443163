import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { NO_EPOCH } from '../../../src/keep/common/log-entries.js';
import { KeptDirectory } from '../../../src/keep/program/kept-directory.js';
import { ControlClient } from '../../../src/keep/replica/control.js';
import { usePair, type Machine } from './support.js';

const NOBODY = 65_534;

/** The node of a machine whose replica process is not running. */
function nodeOf({ path, folder }: Machine, databases: string[] = []): KeptDirectory {
  const log = (): void => undefined;
  return new KeptDirectory({
    path,
    folder,
    log,
    databases,
    patterns: [],
    is_source: false,
    is_shared: false,
    control: new ControlClient(folder, log),
    cluster: () => ({ journal: 'j', entry: 0 }),
    isOwn: () => true,
  });
}

describe('keep, directory: the node', () => {
  const newPair = usePair();

  it('does not report a directory that it cannot read as empty', async () => {
    const pair = newPair();
    const { primary } = pair;
    const node = nodeOf(primary);
    fs.mkdirSync(primary.at('uploads'), 0);
    fs.chmodSync(pair.top, 0o755);
    const is_root = process.geteuid?.() === 0;
    if (is_root) process.seteuid?.(NOBODY);
    const poll = node.poll(false, () => []);
    if (is_root) process.seteuid?.(0);
    await poll;
    fs.chmodSync(primary.at('uploads'), 0o700);
    expect(node.report).to.equal('files');
  });

  it('abandons a migration after three interrupted copies', async () => {
    const { primary } = newPair();
    const node = nodeOf(primary, [primary.at('db')]);
    node.noteEpochs({ ...NO_EPOCH, has_files: true, is_directory: true });
    const reports = [];
    for (const epoch of [2, 4, 6]) {
      await node.promote(epoch);
      await node.endEpoch();
      reports.push(node.report);
    }
    expect(reports).to.deep.equal(['empty', 'empty', undefined]);
  });

  it('discards what the program wrote after the replica process had died', async () => {
    const pair = newPair();
    const { primary } = pair;
    const node = nodeOf(primary);
    node.noteEpochs({ ...NO_EPOCH, has_files: true, is_directory: true, has_tree: true });
    await pair.promote();
    await pair.cut();
    await primary.service.release();
    const marker = join(primary.state, 'marker');
    const expired = { ...(JSON.parse(fs.readFileSync(marker, 'utf8')) as object), periods: [[0, 1]] };
    fs.writeFileSync(marker, JSON.stringify(expired));
    fs.writeFileSync(primary.at('late'), 'never acknowledged');
    await node.endEpoch();
    await primary.follow();
    expect(primary.displaced('discarded')).to.deep.equal({ late: 'never acknowledged' });
  });
});
