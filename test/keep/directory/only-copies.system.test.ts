import { expect } from 'chai';
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeTree, passTime, usePair, type Pair } from './support.js';

describe('keep, directory: files that exist on one machine only', () => {
  const newPair = usePair();

  async function started(): Promise<Pair> {
    const pair = newPair();
    writeFileSync(pair.primary.at('config'), 'replicated');
    await pair.promote();
    await pair.replicated();
    return pair;
  }

  /** The first machine loses its epoch with an unacknowledged write, which replaces `discarded`. */
  async function rollBackAgain(pair: Pair): Promise<void> {
    const [first, second] = pair.machines;
    await pair.promote(first);
    await pair.cut();
    writeFileSync(first.at('config'), 'not acknowledged');
    await pair.promote(second);
    await first.follow();
    expect(first.displaced('discarded')).to.deep.equal({ config: 'not acknowledged' });
  }

  it('sets aside whatever changes while the program is paused', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    await first.service.pause({ is_paused: true });
    passTime();
    mkdirSync(join(pair.top, 'scans'));
    writeFileSync(join(pair.top, 'scans/1'), 'the only copy');
    renameSync(join(pair.top, 'scans'), first.at('scans'));
    writeFileSync(first.at('config'), 'edited');
    await pair.promote(second);
    await first.follow();
    await rollBackAgain(pair);
    expect(first.displaced('before-1')).to.deep.equal({ 'scans/1': 'the only copy', config: 'edited' });
  });

  it('sets such a change aside if the epoch ends between the pause and its replication', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    await first.service.pause({ is_paused: true });
    passTime();
    writeFileSync(first.at('config'), 'edited');
    await first.service.pause({ is_paused: false });
    await pair.promote(second);
    await first.follow();
    expect(first.displaced('before-1')).to.deep.equal({ config: 'edited' });
  });

  it('discards the writes of the program again once that change is replicated', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    await first.service.pause({ is_paused: true });
    writeFileSync(first.at('config'), 'edited');
    await first.service.pause({ is_paused: false });
    passTime();
    await pair.cut();
    await pair.cut();
    writeFileSync(first.at('config'), 'not acknowledged');
    await pair.promote(second);
    await first.follow();
    expect(first.displaced('discarded')).to.deep.equal({ config: 'not acknowledged' });
    expect(first.displaced('before-1')).to.deep.equal({});
  });

  it('retains a directory that was moved in just before the end of an epoch', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    mkdirSync(join(pair.top, 'scans'));
    writeFileSync(join(pair.top, 'scans/1'), 'the only copy');
    passTime();
    await pair.cut();
    await pair.cut();
    renameSync(join(pair.top, 'scans'), first.at('scans'));
    await pair.promote(second);
    await first.follow();
    await rollBackAgain(pair);
    expect(first.displaced('unreplicated/1')).to.deep.equal({ 'scans/1': 'the only copy' });
  });

  it('retains the files of a directory that has replaced a replicated one just after a crash', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    mkdirSync(first.at('uploads'));
    mkdirSync(join(pair.top, 'restored'));
    writeFileSync(join(pair.top, 'restored/photo'), 'the only copy');
    passTime();
    await pair.cut();
    await pair.cut();
    renameSync(join(pair.top, 'restored'), first.at('uploads'));
    await pair.promote(second);
    await first.follow();
    expect(first.displaced('unreplicated/1')).to.deep.equal({ 'uploads/photo': 'the only copy' });
  });

  it('does not retain a replicated file that the cluster has deleted after a crash', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    writeFileSync(first.at('segment'), 'replicated');
    passTime();
    await pair.cut();
    await pair.cut();
    await pair.promote(second);
    rmSync(second.at('segment'));
    await pair.cut();
    rmSync(join(first.state, 'known'));
    first.start();
    for (const [entry, value] of pair.log.entries()) first.replica.handle(value, 1, entry);
    await first.follow();
    expect(first.displaced('discarded')).to.deep.equal({ segment: 'replicated' });
    expect(first.displaced('unreplicated')).to.deep.equal({});
  });

  it('replicates the files of a pattern that the primary drops before a switchover', async () => {
    const pair = newPair();
    const [first, second] = pair.machines;
    first.ignore = ['uploads/'];
    mkdirSync(first.at('uploads'));
    writeFileSync(first.at('uploads/photo'), 'ignored so far');
    await pair.promote();
    await pair.replicated();
    await first.service.setPatterns({ ignore: second.ignore });
    await pair.cut();
    await pair.promote(second);
    expect(readFileSync(second.at('uploads/photo'), 'utf8')).to.equal('ignored so far');
    expect(await pair.replicated()).to.deep.equal(describeTree(second.path));
    expect(first.displaced('before-1')).to.deep.equal({});
  });

  it('writes the received commits before a replica stops', async () => {
    const pair = await started();
    writeFileSync(pair.primary.at('config'), 'the last write');
    await pair.cut();
    await pair.replica.service.finish();
    await pair.replica.service.release();
    expect(describeTree(pair.replica.path)).to.deep.equal(describeTree(pair.primary.path));
  });
});
