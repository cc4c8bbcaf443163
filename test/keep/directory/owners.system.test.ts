import { mock } from 'node:test';
import { expect } from 'chai';
import { OwnerRecorder } from '../../../src/keep/capture/owner-recorder.js';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { exportReplica } from '../../../src/keep/replica/export.js';
import { ownerOf } from '../../../src/keep/store/owner.js';
import { decodeRecords, encodeRecords, type InodeRecord } from '../../../src/keep/store/records.js';
import { describeUnless, lacksRoot } from '../../support/skipping.js';
import { usePair, type Machine, type Pair } from './support.js';

/** The owner and the mode of every entry below `top`, and of `top` itself under the name `.`. */
function ownersIn(top: string): Record<string, string> {
  const names = ['.', ...fs.readdirSync(top, { recursive: true, encoding: 'utf8' })];
  const describe = ({ uid, gid, mode }: fs.Stats): string => `${uid}:${gid} ${(mode & 0o7777).toString(8)}`;
  return Object.fromEntries(names.map((name) => [name, describe(fs.lstatSync(join(top, name)))]));
}

/** Creates the files of an image whose entrypoint switches users. */
function install({ path }: Machine): void {
  fs.mkdirSync(join(path, 'app'));
  fs.writeFileSync(join(path, 'app/notes'), 'a'.repeat(100_000));
  fs.symlinkSync('notes', join(path, 'app/link'));
  fs.writeFileSync(join(path, 'host-key'), 'key', { mode: 0o600 });
  for (const name of ['app', 'app/notes', 'app/link']) fs.lchownSync(join(path, name), 1_000, 1_001);
  fs.chmodSync(join(path, 'app'), 0o3775);
}

/** Runs `act` with nodes that believe that they are not root. */
async function asOrdinaryUser(act: () => Promise<unknown>): Promise<void> {
  const { geteuid } = process;
  process.geteuid = () => 1_234;
  try {
    await act();
  } finally {
    process.geteuid = geteuid!;
  }
}

describe('keep, the records of owners', () => {
  const record: InodeRecord = {
    kind: 'inode',
    id: 20,
    type: 'directory',
    mode: 0o3775,
    size: 0,
    mtime_ms: 0,
    target: '',
  };
  const roundTrip = (one: InodeRecord): unknown => decodeRecords([...encodeRecords([one])][0]!);
  const owner = ownerOf(4_000_000_000, 7);

  it('preserve an owner and the special bits of a directory', () => {
    expect(roundTrip({ ...record, owner })).to.deep.equal([{ ...record, owner }]);
  });

  it('reject setuid, special bits on a file, and special bits without an owner', () => {
    const invalid = [
      { ...record, mode: 0o4755, owner },
      { ...record, type: 'file', mode: 0o2755, owner },
      record,
    ] as const;
    for (const one of invalid) expect(() => roundTrip(one)).to.throw('invalid attributes');
  });
});

describeUnless(lacksRoot())('keep, directory: owners', () => {
  const newPair = usePair();

  async function started(): Promise<Pair> {
    const pair = newPair();
    install(pair.primary);
    await pair.promote();
    await pair.replicated();
    return pair;
  }

  const serve = ({ primary }: Pair): Promise<unknown> =>
    primary.service.status({ pids: [], entry: 0, is_serving: true });

  it('are replicated, also after a change, and survive a snapshot and a restore', async () => {
    const pair = await started();
    const { primary, replica } = pair;
    expect(ownersIn(replica.path)).to.deep.equal(ownersIn(primary.path));
    for (const name of ['', 'app/link', 'host-key']) fs.lchownSync(primary.at(name), 1_005, 0);
    fs.chmodSync(primary.at('app'), 0o755);
    await pair.replicated();
    expect(ownersIn(replica.path)).to.deep.equal(ownersIn(primary.path));
    const snapshot = join(pair.top, 'snapshots', 'one.app');
    await replica.replica.save(snapshot);
    await replica.replica.load(snapshot);
    expect(ownersIn(await pair.exported())).to.deep.equal(ownersIn(primary.path));
  });

  it('are restored after a chown on a replica, which sets nothing aside', async () => {
    const pair = await started();
    const { primary, replica } = pair;
    for (const name of ['', 'app', 'app/notes']) fs.lchownSync(replica.at(name), 7, 7);
    await replica.follow();
    expect(ownersIn(replica.path)).to.deep.equal(ownersIn(primary.path));
    expect(replica.displaced('before-1')).to.deep.equal({});
  });

  it('never include setuid, or setgid on a file', async () => {
    const pair = await started();
    fs.chmodSync(pair.primary.at('host-key'), 0o6755);
    await pair.replicated();
    expect(ownersIn(pair.replica.path)['host-key']).to.equal('0:0 755');
  });

  it('are exchanged in both directions if the service has another number on a machine', async () => {
    const pair = newPair();
    const [first, second] = pair.machines;
    install(first);
    fs.chownSync(first.path, 1_000, 1_001);
    fs.chownSync(second.path, 1_002, 1_001);
    await pair.promote();
    await pair.replicated();
    expect(ownersIn(second.path)).to.include({ 'app/notes': '1002:1001 644', 'host-key': '0:0 600' });

    await pair.promote(second);
    fs.writeFileSync(second.at('app/new'), '');
    fs.chownSync(second.at('app/new'), 1_002, 1_001);
    await pair.replicated();
    expect(ownersIn(first.path)['app/new']).to.equal('1000:1001 644');

    const target = join(pair.top, 'restored');
    fs.mkdirSync(target);
    fs.chownSync(target, 1_500, 1_001);
    await exportReplica(first.replica, target, `${target}.partial`);
    expect(ownersIn(target)).to.include({ app: '1500:1001 3775', 'app/new': '1500:1001 644' });
  });

  it('are not exchanged with the person who has created the directory of a system user', async () => {
    const pair = newPair();
    const [first, second] = pair.machines;
    fs.writeFileSync(first.at('key'), '', { mode: 0o600 });
    for (const name of ['', 'key']) fs.chownSync(first.at(name), 999, 999);
    fs.chownSync(second.path, 1_000, 1_000);
    await pair.promote();
    await pair.replicated();
    expect(ownersIn(second.path)).to.deep.equal(ownersIn(first.path));
  });

  it('are recorded after an upgrade once the program serves, without any contents', async () => {
    // Releases up to 0.6.0 record no owners.
    const beginCut = mock.method(OwnerRecorder.prototype, 'beginCut', () => undefined);
    const pair = await started().finally(() => beginCut.mock.restore());
    const { primary, replica } = pair;
    const { ino } = fs.statSync(replica.at('app/notes'));
    await pair.promote();
    expect(await pair.cut(), 'before the program serves').to.equal(0);
    expect(ownersIn(replica.path)['app/notes']).to.equal('0:0 644');

    await serve(pair);
    expect(await pair.cut()).to.be.within(1, 1_000);
    await replica.follow();
    expect(ownersIn(replica.path)).to.deep.equal(ownersIn(primary.path));
    expect(fs.statSync(replica.at('app/notes')).ino).to.equal(ino);
  });

  it('are retained by a primary that cannot apply them, which reports that as a replica', async () => {
    const pair = newPair();
    const [first, second] = pair.machines;
    install(first);
    await pair.promote();
    await asOrdinaryUser(() => pair.replicated());
    expect(await second.service.status({ pids: [], entry: 0 })).to.include({ lacks_owners: true });

    await pair.promote(second);
    await serve(pair);
    fs.appendFileSync(second.at('app/notes'), 'b');
    fs.writeFileSync(second.at('app/new'), '');
    await pair.replicated();
    expect(ownersIn(first.path)).to.include({ 'app/notes': '1000:1001 644', 'app/new': '1000:1001 644' });
  });
});
