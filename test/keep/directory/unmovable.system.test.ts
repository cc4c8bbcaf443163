import { expect } from 'chai';
import { execFileSync, spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { MAX_FILE_BYTES, MAX_NAME_BYTES } from '../../../src/keep/store/records.js';
import { describeTree, usePair, type Machine, type Pair } from './support.js';
import { itUnless, lacks, lacksRoot, skipIf } from '../../support/skipping.js';

const UNPRIVILEGED_UID = 65_534;
const IS_ROOT = process.getuid?.() === 0;
const itAsRoot = itUnless(lacksRoot());
const LONG_NAME = 'd'.repeat(200);
const LONGEST_NAME = 'f'.repeat(MAX_NAME_BYTES);

function asRoot<T>(act: () => T): T {
  if (IS_ROOT) process.seteuid?.(0);
  try {
    return act();
  } finally {
    if (IS_ROOT) process.seteuid?.(UNPRIVILEGED_UID);
  }
}

/** Creates `levels` nested directories below `top`, with a file in each. */
function nest(top: string, levels: number): void {
  let fd = fs.openSync(top, 'r');
  for (let level = 0; level < levels; level++) {
    const [parent, path] = [fd, `/proc/self/fd/${fd}/${LONG_NAME}`];
    fs.mkdirSync(path, { recursive: true });
    fs.writeFileSync(`${path}/file`, `level ${level}`, { flag: 'a' });
    fd = fs.openSync(path, 'r');
    fs.closeSync(parent);
  }
  fs.closeSync(fd);
}

function countFiles(top: string, name: string): number {
  return asRoot(() => execFileSync('find', [top, '-name', name, '-printf', 'x'])).length;
}

async function problemOf({ service }: Machine): Promise<string | undefined> {
  return (await service.status({ pids: [], entry: 0 })).problem;
}

function warningsOf({ logged }: Machine): string[] {
  return logged.filter((line) => line.startsWith('keep-unmovable'));
}

describe('keep, directory: entries that a replica cannot move', () => {
  const tops: string[] = [];
  afterEach(() => {
    if (IS_ROOT) process.seteuid?.(0);
    for (const top of tops.splice(0)) {
      spawnSync('chattr', ['-R', '-i', top]);
      spawnSync('chmod', ['-R', 'u+rwX', top]);
      // Node.js cannot remove a tree that is deeper than PATH_MAX.
      execFileSync('find', [top, '-mindepth', '3', '-path', `${top}/m?/files*/*`, '-delete']);
    }
  });
  const newPair = usePair();

  /** Returns nodes that run as an ordinary user and have replicated `uploads/photo`. */
  async function started(): Promise<Pair> {
    // The native modules may be in a directory that only root can read.
    const first = newPair();
    await first.promote();
    await first.replicated();
    if (IS_ROOT) process.seteuid?.(UNPRIVILEGED_UID);
    const pair = newPair();
    tops.push(pair.top);
    fs.mkdirSync(pair.primary.at('uploads'));
    fs.writeFileSync(pair.primary.at('uploads/photo'), 'photo');
    await pair.promote();
    await pair.replicated();
    return pair;
  }

  function makeImmutable(test: Mocha.Context, path: string, flag = '+i'): void {
    const { status } = asRoot(() => spawnSync('chattr', [flag, path]));
    skipIf(test, lacks(`permission for chattr ${flag}`, status === 0));
  }

  it('rolls back whatever the program of a former primary has created, and deletes none of it', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    nest(first.at('uploads'), 30);
    fs.mkdirSync(first.at('closed/inner'), { recursive: true });
    for (const name of ['closed/inner/file', 'file', 'db-shm']) {
      fs.writeFileSync(first.at(name), 'private', { mode: 0 });
    }
    for (const name of ['closed/inner', 'closed', 'uploads/photo', 'uploads']) {
      fs.chmodSync(first.at(name), 0);
    }
    fs.writeFileSync(first.at('huge'), '');
    fs.truncateSync(first.at('huge'), MAX_FILE_BYTES + 1);
    await pair.promote(second);
    expect(await pair.replicated()).to.deep.equal(describeTree(second.path));
    expect(['file', 'db-shm', 'huge'].map((name) => countFiles(first.state, name))).to.deep.equal([32, 1, 1]);
    expect(fs.readdirSync(join(first.state, 'work'))).to.deep.equal([]);
  });

  it('moves a name beyond PATH_MAX out of a replicated directory', async () => {
    const pair = await started();
    const [first, second] = pair.machines;
    const levels = Math.floor((4_090 - first.path.length) / (LONG_NAME.length + 1));
    const deepest = first.at(...Array.from({ length: levels }, () => LONG_NAME));
    first.ignore = second.ignore = ['cache/'];
    await pair.promote();
    nest(first.path, levels);
    await pair.replicated();
    nest(deepest, 3);
    await pair.promote(second);
    expect(await pair.replicated()).to.deep.equal(describeTree(second.path));
    expect(countFiles(first.state, 'file')).to.equal(3);
  });

  for (const [title, script] of [
    ['a renamed directory', 'mv "$1/uploads" .'],
    ['a symbolic link', `ln -s target ${LONGEST_NAME}`],
  ] as const) {
    it(`does not commit a path beyond PATH_MAX, which no replica could create (${title})`, async () => {
      const pair = await started();
      const [first, second] = pair.machines;
      const levels = Math.floor((4_080 - first.path.length) / (LONG_NAME.length + 1));
      const deepest = first.at(...Array.from({ length: levels }, () => LONG_NAME));
      nest(first.path, levels);
      fs.mkdirSync(first.at('uploads/2026'));
      fs.writeFileSync(first.at('uploads/2026', LONGEST_NAME), 'upload');
      const committed = await pair.replicated();
      execFileSync('sh', ['-c', script, 'sh', first.path], { cwd: deepest });
      expect(await pair.cut().then(() => 'committed', String)).to.include('(ENAMETOOLONG). Shorten the path');
      await pair.promote(second);
      expect(describeTree(second.path)).to.deep.equal(committed);
      expect(await pair.replicated()).to.deep.equal(committed);
    });
  }

  it('restores the mode of a directory while names below it change', async () => {
    const pair = await started();
    const { primary, replica } = pair;
    fs.mkdirSync(primary.at('uploads/a'));
    await pair.replicated();
    fs.chmodSync(replica.at('uploads/a'), 0);
    fs.chmodSync(replica.at('uploads'), 0);
    fs.writeFileSync(primary.at('uploads/a/new'), 'new');
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
  });

  itAsRoot('renames a private directory of root, reports it once, and can be promoted', async () => {
    const pair = await started();
    const { primary, replica } = pair;
    asRoot(() => fs.mkdirSync(replica.at('backup/inner'), { recursive: true, mode: 0o700 }));
    await replica.follow();
    fs.writeFileSync(primary.at('backup'), 'the name is free');
    await pair.cut();
    await replica.follow();
    expect(warningsOf(replica)).to.have.length(1);
    await pair.promote(replica);
    asRoot(() => fs.chmodSync(replica.path, 0o755));
    expect(await pair.replicated()).to.have.keys('', '/backup', '/uploads', '/uploads/photo');
    expect(countFiles(replica.path, 'inner')).to.equal(1);
  });

  itAsRoot('replaces a replicated directory that root has taken over', async () => {
    const pair = await started();
    const { primary, replica } = pair;
    asRoot(() => fs.chownSync(replica.at('uploads'), 0, 0));
    fs.writeFileSync(primary.at('uploads/new'), 'new');
    await pair.replicated();
    expect(describeTree(replica.at('uploads'))).to.deep.equal(describeTree(primary.at('uploads')));
  });

  itAsRoot('removes a deleted directory that contains one of root', async () => {
    const pair = await started();
    const { primary, replica } = pair;
    asRoot(() => fs.mkdirSync(replica.at('uploads/backup/inner'), { recursive: true, mode: 0o700 }));
    await replica.follow();
    fs.rmSync(primary.at('uploads'), { recursive: true });
    expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
    expect(countFiles(join(replica.state, 'before-1'), 'inner')).to.equal(1);
  });

  itAsRoot('leaves an immutable file, and replicates it after a promotion', async function () {
    const pair = await started();
    const { replica } = pair;
    fs.writeFileSync(replica.at('note'), 'local');
    makeImmutable(this, replica.at('note'));
    await pair.replicated();
    await pair.promote(replica);
    expect(warningsOf(replica)).to.have.length(1);
    expect(await pair.replicated()).to.deep.equal(describeTree(replica.path));
    expect(fs.readdirSync(replica.state)).to.not.include('before-1');
  });

  for (const [action, name, change] of [
    ['has changed', 'uploads/photo', (path: string) => fs.writeFileSync(path, 'newer')],
    ['has deleted', 'uploads/photo', (path: string) => fs.rmSync(path)],
    ['has added to', 'uploads', (path: string) => fs.writeFileSync(`${path}/new`, 'new')],
  ] as const) {
    itAsRoot(`is ineligible only while an entry that the cluster ${action} is immutable`, async function () {
      const pair = await started();
      const { primary, replica } = pair;
      makeImmutable(this, replica.at(name));
      change(primary.at(name));
      fs.writeFileSync(primary.at('other'), 'other');
      const problems = new Set<string | undefined>();
      for (let i = 0; i < 4; i++) {
        await pair.replicated().catch(() => undefined);
        problems.add(await problemOf(replica));
      }
      expect([...problems]).to.have.length(1);
      expect([...problems][0])
        .to.include(replica.at(name))
        .and.include('chattr -i');
      expect(fs.readFileSync(replica.at('other'), 'utf8')).to.equal('other');
      makeImmutable(this, replica.at(name), '-i');
      expect(await pair.replicated()).to.deep.equal(describeTree(primary.path));
      expect(await problemOf(replica)).to.equal(undefined);
    });
  }
});
