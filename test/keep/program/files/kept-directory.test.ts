import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { NO_EPOCH } from '../../../../src/keep/common/log-entries.js';
import { DirectoryCapture } from '../../../../src/keep/primary/directory-capture.js';
import { freshnessOf } from '../../../../src/keep/program/files/freshness.js';
import { KeptDirectory } from '../../../../src/keep/program/files/kept-directory.js';
import type { CutRequest } from '../../../../src/keep/capture/capture.js';
import { ControlClient } from '../../../../src/keep/replica/control.js';
import { PROJECT } from '../../../support/process.js';
import { useSystemFaults } from '../../../support/system-faults.js';
import { usePair, type Machine } from '../../directory/support.js';
import { readDirectoryMarker } from '../../../../src/keep/fs/directory-marker.js';

const UNPRIVILEGED_UID = 65_534;

/** The node of a machine whose replica process is not running. */
function nodeOf(
  { path, replica_dir: directory }: Pick<Machine, 'path' | 'replica_dir'>,
  is_shared = false,
  patterns: string[] = [],
  control = new ControlClient(directory, () => undefined),
): KeptDirectory {
  const log = (): void => undefined;
  return new KeptDirectory({
    path,
    replica_dir: directory,
    log,
    patterns,
    has_adopt_flag: false,
    is_shared,
    control,
    cluster: () => ({ journal: 'j', entry: 0 }),
    isOwn: () => true,
    isAlone: () => false,
    epoch: () => 1,
  });
}

describe('keep, directory: the node', () => {
  const newPair = usePair();
  const useFaults = useSystemFaults();

  it("reports its ignore patterns before it knows the cluster's, because a switchover may come first", () => {
    expect(nodeOf(newPair().primary, false, ['cache/']).reported_patterns).to.equal('["cache/"]');
  });

  it('reports that it has no ignore patterns while its store is still empty', async () => {
    const { primary } = newPair();
    const status = { ignore: [], is_ready: false, watches: 0, max_watches: null, in_use: [], costly: [] };
    const control = Object.assign(new ControlClient(primary.replica_dir, () => undefined), {
      request: () => Promise.resolve(status),
    });
    const node = nodeOf(primary, false, [], control);
    node.noteEpochs({ ...NO_EPOCH, has_files: true, is_directory: true, has_tree: true });
    await node.poll(false, () => []);
    expect(node.reported_patterns).to.equal('[]');
    status.is_ready = true;
    await node.poll(false, () => []);
    expect(node.reported_patterns).to.equal(undefined);
  });

  it('does not report a directory that it cannot read as empty', async () => {
    const pair = newPair();
    const { primary } = pair;
    const node = nodeOf(primary);
    fs.mkdirSync(primary.at('uploads'), 0);
    fs.chmodSync(pair.top, 0o755);
    const is_root = process.geteuid?.() === 0;
    if (is_root) process.seteuid?.(UNPRIVILEGED_UID);
    const poll = node.poll(false, () => []);
    if (is_root) process.seteuid?.(0);
    await poll;
    fs.chmodSync(primary.at('uploads'), 0o700);
    expect(node.report).to.equal('files');
  });

  it('does not report a directory with files as empty before its first poll', () => {
    const { primary } = newPair();
    fs.writeFileSync(primary.at('upload'), 'data');
    expect(nodeOf(primary).report).to.equal('files');
  });

  describe('the freshness of a database in the directory', () => {
    async function following() {
      const { primary, top } = newPair();
      const node = nodeOf(primary, false, ['cache/']);
      node.noteEpochs({ ...NO_EPOCH, has_files: true, has_tree: true });
      await node.poll(true, () => []);
      const typeOf = async (name = 'a/data.db') => (await freshnessOf(primary.at(name), 0)).type;
      return { node, top, typeOf, state: dirname(node.lock_path) };
    }

    it('follows the role of the node', async () => {
      const { node, typeOf } = await following();
      const types = [await typeOf()];
      const lock = node.lock()!;
      for (const state of ['unconfirmed', 'superseded', 'stopped', 'running'] as const) {
        await node.record(state);
        types.push(await typeOf());
      }
      fs.closeSync(lock);
      types.push(await typeOf());
      expect(types).to.deep.equal(['stale', 'stale', 'stale', 'stale', 'current', 'stale']);
    });

    it('is current on a replica if the database is not replicated', async () => {
      const { typeOf } = await following();
      for (const name of ['cache/a/data.db', '.paxosd/before-1/data.db', '../data.db']) {
        expect(await typeOf(name), name).to.equal('current');
      }
    });

    it('is unknown if no node holds the directory', async () => {
      const { typeOf, state } = await following();
      fs.writeFileSync(join(state, 'unlocked'), '');
      fs.renameSync(join(state, 'unlocked'), join(state, 'node.lock'));
      expect(await typeOf()).to.equal('unknown');
    });

    it('is unknown while the marker is torn, which a replica repairs', async () => {
      const { node, typeOf, state } = await following();
      fs.truncateSync(join(state, 'role.held'), 5);
      expect(await typeOf()).to.equal('unknown');
      await node.poll(true, () => []);
      expect(await typeOf()).to.equal('stale');
    });

    it('is unknown if a directory that the node maintains has no role', async () => {
      const { typeOf, state } = await following();
      fs.writeFileSync(join(state, 'marker'), '');
      fs.rmSync(join(state, 'role.held'));
      expect(await typeOf()).to.equal('unknown');
    });

    it('is unknown if a primary cannot record its new role', async () => {
      const { node, typeOf, state } = await following();
      const lock = node.lock()!;
      await node.record('running');
      fs.mkdirSync(join(state, 'role.held.new'));
      await node.record('unconfirmed');
      expect(await typeOf()).to.equal('unknown');
      fs.closeSync(lock);
    });

    it('is unknown to a user who cannot search the state directory', async () => {
      const { top, typeOf, state } = await following();
      fs.chmodSync(top, 0o755);
      fs.chmodSync(state, 0);
      const is_root = process.geteuid?.() === 0;
      if (is_root) process.seteuid?.(UNPRIVILEGED_UID);
      const type = typeOf();
      if (is_root) process.seteuid?.(0);
      fs.chmodSync(state, 0o700);
      expect(await type).to.equal('unknown');
    });
  });

  it('lets the nodes of a local cluster share a directory, also after another node was refused', async () => {
    const { primary } = newPair();
    expect(nodeOf(primary, true).check()).to.equal(undefined);
    nodeOf(primary).check();
    expect(nodeOf(primary, true).check()).to.equal(undefined);
    fs.writeFileSync(join(primary.state, 'marker'), '{}');
    fs.writeFileSync(primary.at('data.db'), '');
    expect(await freshnessOf(primary.at('data.db'))).to.include({ type: 'current' });
  });

  for (const is_shared of [false, true]) {
    it(`never has a replica in a directory that other nodes share (first is shared: ${is_shared})`, () => {
      const { primary } = newPair();
      expect(nodeOf(primary, is_shared).check()).to.equal(undefined);
      expect(nodeOf(primary, !is_shared).check()).to.match(/another node on this machine/);
    });

    it(`attributes no later change to a crashed run, whose marker extends into the future (shared: ${is_shared})`, () => {
      const { primary } = newPair();
      const marker = { journal: 'j', entry: 0, top: '', ignore: '', periods: [[0, Date.now() + 600_000]] };
      fs.mkdirSync(primary.state, { recursive: true });
      fs.writeFileSync(join(primary.state, 'marker'), JSON.stringify(marker));
      expect(nodeOf(primary, is_shared).check()).to.equal(undefined);
      expect(readDirectoryMarker(primary.state)?.periods).to.deep.equal([
        [0, Math.floor(performance.timeOrigin)],
      ]);
    });
  }

  it('refuses a directory that it cannot write, although it can write the parent', () => {
    const pair = newPair();
    const { primary } = pair;
    for (const path of [pair.top, primary.state, join(primary.path, '..')]) fs.chmodSync(path, 0o777);
    fs.chmodSync(primary.path, 0o555);
    const is_root = process.geteuid?.() === 0;
    // `access` checks the real user ID, which cannot be changed back.
    const script = `
      const { KeptDirectory } = await import('${PROJECT}dist/src/keep/program/files/kept-directory.js');
      if (${is_root}) process.setuid(${UNPRIVILEGED_UID});
      const [path, replica_dir] = process.argv.slice(1);
      console.log(new KeptDirectory({ path, replica_dir, patterns: [] }).check());`;
    const args = ['--input-type=module', '-e', script, primary.path, primary.replica_dir];
    expect(execFileSync(process.execPath, args, { encoding: 'utf8' }))
      .to.include(`cannot write to ${primary.path}`)
      .and.include('Give the node write access');
  }).timeout(60_000);

  for (const kind of ['EIO', 'ENOSPC'] as const) {
    it(`does not report ${kind} as a wrong setting, which would prevent a restart`, () => {
      const node = nodeOf(newPair().primary);
      useFaults().arm({ kind, is_lasting: true, skipped: 0, only: (call) => call.startsWith('open') });
      expect(() => node.check()).to.throw(kind);
    });
  }

  it('requests no cuts from an idle directory, except for output', async () => {
    const pair = newPair();
    const { primary } = pair;
    await pair.promote();
    await pair.cut();
    let [cuts, has_output] = [0, false];
    const request = (_: string, cut: CutRequest): unknown => (cuts++, primary.service.cut(cut));
    const capture = new DirectoryCapture({
      control: Object.assign(primary.control, { request: request as ControlClient['request'] }),
      program: {
        suspend: () => undefined,
        resume: () => undefined,
        pids: () => [],
        namespace_pid: undefined,
      },
      hasOutput: () => has_output,
      hasLeft: () => false,
      whyHeld: () => Promise.resolve(undefined),
      isReplicated: () => true,
      data_dir: '',
      attachments: { release: () => Promise.resolve(), releaseAll: () => Promise.resolve() },
      onLost: () => undefined,
      log: () => undefined,
    });
    for (let i = 0; i < 100; i++) await capture.poll();
    expect(cuts).to.be.below(10);
    [cuts, has_output] = [0, true];
    await capture.poll();
    expect(cuts).to.equal(1);
    has_output = false;
    await capture.poll();
    fs.writeFileSync(primary.at('file'), 'written in the background');
    await primary.service.isLatest();
    do await capture.poll();
    while (capture.is_partial);
    expect(capture.count).to.equal(1);
  });

  it('moves files written after the replica process died to unreplicated', async () => {
    const pair = newPair();
    const { primary } = pair;
    const node = nodeOf(primary);
    node.noteEpochs({ ...NO_EPOCH, has_files: true, is_directory: true, has_tree: true });
    await node.promote(1);
    await pair.promote();
    await pair.cut();
    await primary.service.release();
    const marker = join(primary.state, 'marker');
    const expired = { ...(JSON.parse(fs.readFileSync(marker, 'utf8')) as object), periods: [[0, 1]] };
    fs.writeFileSync(marker, JSON.stringify(expired));
    fs.writeFileSync(primary.at('late'), 'never acknowledged');
    await node.endEpoch('superseded', false);
    await primary.follow();
    expect(primary.displaced('unreplicated/1')).to.deep.equal({ late: 'never acknowledged' });
  });

  it("sets aside the user's files if a link is changed back to an earlier directory during an epoch", async () => {
    const pair = newPair();
    const [{ primary }, link] = [pair, join(pair.top, 'link')];
    await pair.promote();
    await pair.cut();
    await primary.service.release();
    const expired = { ...readDirectoryMarker(primary.state), periods: [[0, 1]] };
    fs.writeFileSync(join(primary.state, 'marker'), JSON.stringify(expired));
    fs.symlinkSync(fs.mkdtempSync(join(pair.top, 'other-')), link);
    const node = nodeOf({ path: link, replica_dir: primary.replica_dir });
    node.noteEpochs({ ...NO_EPOCH, has_files: true, is_directory: true, has_tree: true });
    await node.promote(2);
    fs.writeFileSync(primary.at('own'), 'of the user');
    fs.rmSync(link);
    fs.symlinkSync(primary.path, link);
    await node.endEpoch('superseded', false);
    await primary.follow();
    expect(primary.displaced('before-1')).to.deep.equal({ own: 'of the user' });
  });
});
