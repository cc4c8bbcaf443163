import { expect } from 'chai';
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { formatChunk, formatPromotion } from '../../src/keep/common/log-entries.js';
import { freshnessOf, type EpochState } from '../../src/keep/program/marker.js';
import { MAX_SET_ASIDE } from '../../src/keep/program/set-aside.js';
import { whyNoCheckout } from '../../src/keep/program/standby-check.js';
import { isPlaceholder } from '../../src/keep/program/working-file.js';
import { WorkingFiles } from '../../src/keep/program/working-files.js';
import { checkOutReplica, Replica, replicaPath } from '../../src/keep/replica/replica.js';
import { WalReader } from '../../src/keep/sqlite/wal-reader.js';
import { needsPython } from '../support/python.js';
import { useSqlite, type SqlProgram } from './support.js';

const SESSION = 7;

/** Two users, who need not exist. */
const [USER, OTHER] = [65_001, 65_002];

/** One machine with a replica and a working file, driven as a node would. */
class Machine {
  readonly replica_dir: string;
  readonly path: string;
  readonly files: WorkingFiles;
  readonly replica: Replica;
  journal = 'first cluster';
  epoch = 0;
  #no = 0;
  #reader: WalReader | undefined;

  constructor(root: string) {
    this.replica_dir = join(root, 'kept');
    this.path = join(root, 'app/data.db');
    this.replica = new Replica(this.replica_dir);
    const isOwn = ({ journal }: { journal: string }): boolean => journal === this.journal;
    this.files = new WorkingFiles({
      paths: [this.path],
      replica_dir: this.replica_dir,
      isOwn,
      log: () => undefined,
    });
    this.files.unlock(this.files.lock()!);
  }

  hold(): void {
    this.#no = 0;
    this.replica.handle(formatPromotion({ epoch: ++this.epoch, node: 1, session: SESSION }), SESSION, 0);
  }

  async promote(modes?: number[]): Promise<void> {
    this.hold();
    if (this.epoch > 1) expect(await this.files.replace(this.epoch, modes)).to.equal(true);
    this.#reader = await WalReader.open(this.path, { is_logged: this.epoch > 1 });
    this.replicate();
  }

  replicate(): void {
    const changeset = this.#reader!.take();
    for (const part of changeset?.parts ?? []) {
      const chunk = { epoch: this.epoch, no: ++this.#no, is_last: true, content: part.toString('base64url') };
      this.replica.handle(formatChunk(chunk), SESSION, 0);
    }
    if (changeset !== undefined) this.#reader!.confirm(changeset);
  }

  end(state: EpochState = 'superseded', is_only_copy = false): void {
    if (state === 'stopped') this.#reader!.finish();
    this.files.record({ journal: this.journal, epoch: this.epoch, entry: 0, state, is_only_copy }, [
      this.#reader!.position,
    ]);
    this.files.endRecording();
    this.#reader!.close();
  }

  /** The files next to the database that were moved aside. */
  get displaced(): string[] {
    return readdirSync(dirname(this.files.paths[0]!)).filter((name) => /before|discarded/.test(name));
  }
}

describe('keep, working files', function () {
  needsPython();
  const sqlite = useSqlite();

  /** Runs statements in a process that closes the database afterwards, like the sqlite3 shell. */
  async function sql(path: string, ...statements: string[]): Promise<unknown[]> {
    let rows: unknown[][] = [];
    try {
      for (const statement of statements) rows = await sqlite.program.run(path, statement);
    } finally {
      await sqlite.program.close(path);
    }
    return rows.flat();
  }

  const insert = (path: string, value: string): Promise<unknown> =>
    sql(path, `insert into t values ('${value}')`);
  const rows = (path: string): Promise<unknown[]> => sql(path, 'select v from t');

  /** Commits in a process that is then killed, which leaves the commit in the WAL. */
  async function insertAndCrash(path: string, value: string): Promise<void> {
    const program: SqlProgram = sqlite.another();
    await program.run(path, `insert into t values ('${value}')`);
    await program.kill();
  }

  /** A primary in epoch 1 whose only row is replicated but still in the WAL. */
  async function primary(prepare: (machine: Machine) => void = () => undefined): Promise<Machine> {
    const machine = new Machine(sqlite.path());
    prepare(machine);
    await sql(machine.path, 'create table t (v)');
    await machine.promote();
    await insert(machine.path, 'replicated');
    machine.replicate();
    return machine;
  }

  /** Lets the replica move on, so that only the marker can prove the working file redundant. */
  async function outdate(machine: Machine): Promise<void> {
    await sql(replicaPath(machine.replica_dir, 0), 'create table later (v)');
  }

  it('are replaced by a placeholder on a replica if the log has all their commits', async () => {
    const machine = await primary();
    machine.end();
    await outdate(machine);
    await machine.files.retire();
    expect(readdirSync(dirname(machine.path))).to.have.members(['data.db', 'data.db.held']);
    expect(isPlaceholder(machine.path)).to.equal(true);
    expect(await insert(machine.path, 'by hand').catch(String)).to.include('not a database');
  });

  it('keep one generation of unacknowledged commits', async () => {
    const machine = await primary();
    for (const value of ['first', 'second']) {
      await insertAndCrash(machine.path, value);
      machine.end();
      await machine.promote();
      expect(machine.displaced).to.have.members(['data.db.discarded', 'data.db.discarded-wal']);
      expect(await rows(`${machine.path}.discarded`)).to.deep.equal(['replicated', value]);
      expect(await rows(machine.path)).to.deep.equal(['replicated']);
    }
    machine.end();
  });

  for (const state of ['running', 'stopped', 'superseded'] as const)
    it(`are moved aside if they were edited after an epoch that ended as "${state}"`, async () => {
      const machine = await primary();
      machine.end(state);
      await insert(machine.path, 'offline');
      const fault = await machine.files.fault();
      if (state === 'stopped') expect(fault).to.include('was modified while the node was stopped');
      else expect(fault).to.equal(undefined);
      await machine.promote();
      machine.end();
      expect(await rows(`${machine.path}.before-1`)).to.deep.equal(['replicated', 'offline']);
    });

  it('do not prevent a start if a reader has checkpointed the unreplicated commits of a shutdown', async () => {
    const machine = await primary();
    await insertAndCrash(machine.path, 'unacknowledged');
    machine.end('stopped');
    expect(await rows(machine.path)).to.have.length(2);
    expect(await machine.files.fault()).to.equal(undefined);
  });

  it('are moved aside with their WAL, also after a crash between the two renames', async () => {
    for (const is_interrupted of [false, true]) {
      const machine = await primary();
      machine.end();
      utimesSync(`${machine.path}.held`, 0, 0);
      await insertAndCrash(machine.path, 'much later');
      if (is_interrupted) {
        renameSync(`${machine.path}-wal`, `${machine.path}.before-1-wal`);
        machine.journal = 'unknown';
      }
      await machine.promote();
      machine.end();
      expect(await rows(`${machine.path}.before-1`)).to.deep.equal(['replicated', 'much later']);
    }
  });

  it('are moved aside if they belong to another cluster, or have the marker of 0.3.0', async () => {
    const changes = [
      (machine: Machine) => (machine.journal = 'restored'),
      ({ path }: Machine) => writeFileSync(`${path}.held`, `${statSync(path).dev} ${statSync(path).ino}\n`),
    ];
    for (const change of changes) {
      const machine = await primary();
      machine.end();
      change(machine);
      await outdate(machine);
      await machine.files.retire(0);
      expect(await rows(`${machine.path}.before-1`)).to.deep.equal(['replicated']);
    }
  });

  it('are deleted without a marker if they equal the replica', async () => {
    const machine = await primary();
    machine.end();
    machine.journal = 'restored';
    await machine.promote();
    machine.end();
    expect(machine.displaced).to.deep.equal([]);
  });

  it('are moved aside once for equal contents, and up to a limit', async () => {
    const machine = await primary();
    machine.end('stopped');
    const other = sqlite.path();
    await sql(other, 'create table t (v)');
    for (let i = 0; i < MAX_SET_ASIDE; i++) {
      await insert(other, String(i));
      for (let repeat = 0; repeat < 2; repeat++) {
        copyFileSync(other, machine.path);
        await machine.files.retire(0);
      }
    }
    await insert(other, 'one too many');
    copyFileSync(other, machine.path);
    expect(await machine.files.retire(0).catch(String)).to.include(`already ${MAX_SET_ASIDE} files`);
    expect(await rows(machine.path)).to.include('one too many');
    expect(machine.files.set_aside).to.have.property('files', MAX_SET_ASIDE);
  });

  it('stay in place while they are being written, or open in another process', async () => {
    const machine = await primary();
    machine.end();
    await sqlite.program.run(machine.path, 'select * from t');
    expect(await machine.files.retire().catch(String)).to.match(/is open in process \d+/);
    await insert(machine.path, 'just now');
    await machine.files.retire();
    expect(await rows(machine.path)).to.include('just now');
  });

  it('follow a symbolic link, even a dangling one, and leave it in place', async () => {
    const machine = await primary(({ path }) => {
      mkdirSync(join(path, '../../volume'));
      symlinkSync('../volume/real.db', path);
    });
    machine.end();
    await machine.promote();
    machine.end();
    expect(lstatSync(machine.path).isSymbolicLink()).to.equal(true);
    expect(existsSync(`${machine.path}-shm`)).to.equal(false);
    expect(await rows(machine.path)).to.deep.equal(['replicated']);
  });

  it('keep the local mode, else take that of the previous primary, else are private', async () => {
    const machine = await primary();
    chmodSync(machine.path, 0o640);
    machine.end();
    await machine.files.retire();
    await machine.promote([0o644]);
    machine.end();
    expect(statSync(machine.path).mode & 0o777).to.equal(0o640);
    for (const [modes, mode] of [
      [[0o664], 0o664],
      [[], 0o600],
    ] as const) {
      const path = join(sqlite.path(), 'new/data.db');
      const files = new WorkingFiles({
        paths: [path],
        replica_dir: machine.replica_dir,
        isOwn: () => true,
        log: () => undefined,
      });
      files.unlock(files.lock()!);
      await files.replace(machine.epoch, modes);
      expect(statSync(path).mode & 0o777).to.equal(mode);
    }
  });

  const asRoot = process.getuid?.() === 0 ? it : it.skip;
  asRoot('belong to the owner of the directory, or of the previous database', async () => {
    const machine = await primary();
    machine.end();
    const path = join(sqlite.path(), 'data.db');
    mkdirSync(dirname(path));
    chownSync(dirname(path), USER, USER);
    const files = new WorkingFiles({
      paths: [path],
      replica_dir: machine.replica_dir,
      isOwn: () => true,
      log: () => undefined,
    });
    for (const owner of [USER, OTHER, OTHER]) {
      await files.replace(machine.epoch);
      expect(statSync(path).uid).to.equal(owner);
      chownSync(path, OTHER, OTHER);
    }
  });

  it('are self-contained after a shutdown', async () => {
    const machine = await primary();
    machine.end('stopped');
    expect(readdirSync(dirname(machine.path))).to.have.members(['data.db', 'data.db.held']);
    expect(readFileSync(machine.path).includes('replicated')).to.equal(true);
    expect(await machine.files.fault()).to.equal(undefined);
  });

  it('count as current only on a running primary, or if no other copy can be newer', async () => {
    const found = [];
    for (const [state, is_locked, is_only_copy] of [
      ['running', true, false],
      ['running', false, true],
      ['stopped', false, false],
      ['running', false, false],
      ['unconfirmed', true, false],
      ['superseded', false, false],
    ] as const) {
      const machine = await primary();
      machine.end(state, is_only_copy);
      const lock = is_locked ? machine.files.lock() : undefined;
      found.push((await freshnessOf(machine.path, 0)).type);
      if (lock !== undefined) machine.files.unlock(lock);
    }
    expect(found).to.deep.equal(['current', 'current', 'last-known', 'stale', 'stale', 'stale']);
  });

  it('are not taken from a replica that changes during the copy', async () => {
    const machine = await primary();
    machine.end();
    const copying = checkOutReplica(machine.replica_dir, machine.epoch, [sqlite.path()], () => undefined);
    machine.hold();
    expect(await copying).to.equal(false);
  });

  it('need space for the database on a replica, less the space of the file that it replaces', async () => {
    const machine = await primary();
    machine.end();
    const full = (): Promise<number> => Promise.resolve(0);
    expect(await whyNoCheckout(machine.replica_dir, [machine.path], full)).to.equal(undefined);
    await machine.files.retire();
    expect(await whyNoCheckout(machine.replica_dir, [machine.path], full)).to.include(
      'no space for the database',
    );
    expect(await whyNoCheckout(machine.replica_dir, [machine.path])).to.equal(undefined);
    expect(await whyNoCheckout(machine.replica_dir, [join(machine.path, 'sub/data.db')])).to.include(
      'cannot write to',
    );
  });
});
