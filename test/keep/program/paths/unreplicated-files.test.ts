import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  lutimesSync,
  mkdirSync,
  openSync,
  closeSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { isSharedDirectory } from '../../../../src/keep/program/paths/outside-files.js';
import {
  UnreplicatedFiles,
  type UnreplicatedFilesOptions,
} from '../../../../src/keep/program/paths/unreplicated-files.js';
import { eventually } from '../../../support/process.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

const MINUTE_MS = 60_000;

describe('keep: the warning about unreplicated data', () => {
  const directory = useTempDirectory();
  let lines: string[];
  let pids: number[];
  let unreplicated: UnreplicatedFiles;
  let responses = 0;
  let is_idle: boolean;
  let is_empty: boolean;
  const probes = {
    pids: () => pids,
    responses: () => (is_idle ? responses : ++responses),
    isEmpty: () => is_empty,
  };
  const file = (name: string): string => join(directory(), name);

  /** Writes a file with a modification time `after_ms` in the future. */
  function write(name: string, after_ms = 1_000, bytes = 1): void {
    writeFileSync(file(name), '');
    truncateSync(file(name), bytes);
    const at = new Date(Date.now() + after_ms);
    utimesSync(file(name), at, at);
  }

  /** Runs `use` while a program has these files open. */
  async function withOpen(names: readonly string[], cwd: string, use: () => Promise<void>): Promise<void> {
    const fds = names.map((name) => openSync(file(name), name === 'read-only.db' ? 'r' : 'r+'));
    const program = spawn('cat', { cwd: file(cwd), stdio: ['pipe', 'ignore', 'ignore', ...fds] });
    for (const fd of fds) closeSync(fd);
    try {
      await once(program, 'spawn');
      pids = [program.pid!];
      await use();
    } finally {
      program.kill();
    }
  }

  /** Starts the search for a program whose `--keep` is `keep`. */
  function start(keep: string, options: Partial<UnreplicatedFilesOptions> = {}, is_first = false): void {
    mkdirSync(file(keep), { recursive: true });
    unreplicated = new UnreplicatedFiles({
      run: 'notes.py',
      ...probes,
      directory: file(keep),
      replica_dir: file('nodes/node-1/kept'),
      log: (_level, _code, text) => lines.push(text),
      ...options,
    });
    unreplicated.started(is_first);
  }

  const reported = (): string[] => lines.map((line) => line.split(' is not replicated')[0] ?? '');

  /** Polls while a program runs in the parent of the replicated directory. */
  const pollInParent = (after_ms = 0): Promise<void> =>
    withOpen([], '.', () => unreplicated.poll(Date.now() + after_ms));

  beforeEach(() => {
    is_idle = false;
    is_empty = false;
    lines = [];
    pids = [];
  });
  afterEach(() => {
    unreplicated.ended();
  });

  it('covers outbound calls at the first start, and each file written next to the directory once', async () => {
    write('notes.py', -1_000);
    start('files', {}, true);
    expect(lines.splice(0)).to.eql([
      'email and other outbound calls of notes.py do not wait for replication',
    ]);
    for (const name of ['nodes', '__pycache__']) mkdirSync(file(name));
    for (const name of ['files/data.db', '__pycache__/notes.pyc']) write(name);
    await pollInParent();
    expect(lines).to.eql([]);
    write('uploads');
    // A slow scan postpones the next one.
    await pollInParent(60 * MINUTE_MS);
    await pollInParent(120 * MINUTE_MS);
    unreplicated.started(false);
    expect(reported()).to.eql([file('uploads')]);
  });

  it('omits a file to which a shell has redirected the output of any process', async () => {
    write('node.out');
    const output = openSync(file('node.out'), 'a');
    const other = spawn('cat', { stdio: ['pipe', output, 'ignore'] });
    closeSync(output);
    try {
      await once(other, 'spawn');
      start('files');
      for (const name of ['node.out', 'upload']) write(name);
      await pollInParent();
      expect(reported()).to.eql([file('upload')]);
    } finally {
      other.kill();
    }
  });

  it('omits the output of tee, but not a file that another process merely has open', async () => {
    const tee = spawn('tee', [file('node.out')]);
    try {
      tee.stdin.write('started');
      await once(tee.stdout, 'data');
      start('files');
      for (const name of ['node.out', 'upload']) write(name);
      await withOpen(['upload'], '.', () => pollInParent());
      expect(reported()).to.eql([file('upload')]);
    } finally {
      tee.kill();
    }
  });

  it('continues the search after an entry that is not a regular file', async () => {
    start('files');
    symlinkSync(directory(), file('link'));
    const later = new Date(Date.now() + MINUTE_MS);
    lutimesSync(file('link'), later, later);
    write('upload');
    await pollInParent();
    expect(reported()).to.have.members(['link', 'upload'].map(file));
  });

  for (const cwd of ['project', 'elsewhere']) {
    it(`covers files outside the directory, with the working directory ${cwd}`, async () => {
      for (const name of ['project/files', 'project/media', 'elsewhere']) {
        mkdirSync(file(name), { recursive: true });
      }
      const databases = ['project/files/kept.db', 'outside.db', 'read-only.db'];
      for (const name of databases) writeFileSync(file(name), 'SQLite format 3\0');
      await withOpen(databases, cwd, async () => {
        start('project/files');
        for (const name of [
          ...databases.map((one) => `${one}-wal`),
          'project/media/photo',
          'project/app.log',
        ]) {
          write(name);
        }
        await unreplicated.poll(Date.now() + MINUTE_MS);
      });
      const expected = [...(cwd === 'project' ? ['project/media/photo'] : []), 'outside.db'];
      expect(reported()).to.eql(expected.map(file));
      expect(lines[0]).to.include('Importing unreplicated data');
    });
  }

  it('is logged although an ignore pattern also names a parent of the directory', async () => {
    const databases = ['outside.db', 'cache.db'];
    for (const name of databases) writeFileSync(file(name), 'SQLite format 3\0');
    await withOpen(databases, '.', async () => {
      start('files', { ignored: [directory(), file('cache.db')] });
      for (const name of databases) write(`${name}-wal`);
      await unreplicated.poll(Date.now());
    });
    expect(lines.join()).to.include('outside.db').and.not.include('cache.db');
  });

  for (const [replica_dir, is_shared] of [
    ['data/kept', false],
    ['data/node-7001/kept', true],
  ] as const) {
    it(`names the program's files in a --data-dir inside the directory (local cluster: ${is_shared})`, async () => {
      mkdirSync(file(replica_dir), { recursive: true });
      start('.', { replica_dir: file(replica_dir), is_shared });
      for (const name of ['1', '../identity.json', '../members.json.123']) write(join(replica_dir, name));
      for (const name of ['replicated.db', 'data/app.db', 'data/upload']) write(name);
      await unreplicated.poll(Date.now());
      expect(unreplicated.paths).to.deep.equal({
        databases: [file('data/app.db')],
        files: [file('data/upload')],
      });
      expect(lines[0]).to.include('because it is in --data-dir');
    });
  }

  describe('with a mistyped directory', () => {
    let polls = 0;
    /** Each poll is an hour after the last, so no scan is postponed. */
    const poll = (cwd = 'site'): Promise<void> =>
      withOpen([], cwd, () => unreplicated.poll(Date.now() + ++polls * 60 * MINUTE_MS));

    beforeEach(() => {
      for (const name of ['site/data', 'site/dta', 'code']) mkdirSync(file(name), { recursive: true });
      start('site/dta');
    });

    it("searches a service's home directory, but no directory that many programs share", () => {
      const shared = ['/', '/root', '/srv', '/home/user', '/var/lib'];
      expect([...shared, '/srv/notes', '/var/lib/gitea', '/home/user/site'].filter(isSharedDirectory)).to.eql(
        shared,
      );
    });

    it('searches next to the directory only while that is empty', async () => {
      write('site/data/notes.txt');
      is_empty = true;
      await poll('code');
      expect(unreplicated.paths).to.eql({ databases: [], files: [file('site/data/notes.txt')] });
      is_empty = false;
      is_idle = true;
      await poll('code');
      expect(unreplicated.paths).to.equal(undefined);
    });

    it('counts any file while the directory is empty, and searches before each response', async () => {
      is_empty = true;
      await withOpen([], 'site', () => unreplicated.search());
      expect([unreplicated.findData(), unreplicated.needs_search]).to.eql([undefined, true]);
      write('site/data/notes.txt');
      await withOpen([], 'site', () => unreplicated.search());
      expect(unreplicated.findData()).to.eql({ file: file('site/data/notes.txt'), is_in_use: false });
      is_empty = false;
      expect([unreplicated.findData(), unreplicated.needs_search]).to.eql([undefined, false]);
    });

    it('counts a database that changes three times within a minute', async () => {
      write('site/other.db');
      await poll();
      expect(unreplicated.paths?.databases).to.eql([file('site/other.db')]);
      for (const after_ms of [2_000, 3_000]) {
        write('site/other.db', after_ms);
        expect(unreplicated.findData()).to.equal(undefined);
      }
      write('site/other.db', 4_000);
      expect(unreplicated.findData()).to.eql({ file: file('site/other.db'), is_in_use: true });
      rmSync(file('site/other.db'));
      expect(unreplicated.findData()).to.equal(undefined);
    });

    for (const [title, change] of Object.entries<(i: number) => void>({
      'is overwritten every five minutes': (i) => write('site/copy.db', i * 5 * MINUTE_MS),
      'is still growing': (i) => write('site/copy.db', i * 1_000, i * 4_096),
      'is replaced by new files': (i) => {
        write('site/next', i * 1_000);
        renameSync(file('site/next'), file('site/copy.db'));
      },
    })) {
      it(`does not count a copy that ${title}`, async () => {
        change(1);
        await poll();
        for (let i = 2; i < 8; i++) {
          change(i);
          expect(unreplicated.findData(), `change ${i}`).to.equal(undefined);
        }
        expect(unreplicated.paths?.databases).to.eql([file('site/copy.db')]);
      });
    }

    it('does not count a copy that another process is overwriting', async () => {
      write('site/copy.db');
      await poll();
      await withOpen(['site/copy.db'], 'site', () => {
        pids = [];
        for (let i = 2; i < 8; i++) {
          write('site/copy.db', i * 1_000);
          expect(unreplicated.findData(), `change ${i}`).to.equal(undefined);
        }
        return Promise.resolve();
      });
    });

    it('notices the first write to an open database without another search', async () => {
      writeFileSync(file('code/open.db'), 'SQLite format 3\0'.padEnd(512, '\0'));
      utimesSync(file('code/open.db'), 1, 1);
      await withOpen(['code/open.db'], 'code', () => unreplicated.search());
      expect(unreplicated.findData()).to.equal(undefined);
      const at = new Date(Date.now() + 1_000);
      utimesSync(file('code/open.db'), at, at);
      expect(unreplicated.findData()).to.eql({ file: file('code/open.db'), is_in_use: true });
    });

    /** Writes a SQLite header with this change counter, in a file of that many pages. */
    function commit(name: string, counter: number, pages: number, after_ms: number): void {
      const bytes = Buffer.alloc(pages * 512);
      bytes.write('SQLite format 3\0');
      bytes.writeUInt32BE(counter, 24);
      writeFileSync(file(name), bytes);
      const at = new Date(Date.now() + after_ms);
      utimesSync(file(name), at, at);
    }

    it('counts the commits of a database that grows with each', async () => {
      commit('site/app.sqlite3', 1, 1, 1_000);
      await poll();
      for (const i of [2, 3]) {
        commit('site/app.sqlite3', i, i, i * 1_000);
        expect(unreplicated.findData()).to.equal(undefined);
      }
      commit('site/app.sqlite3', 4, 4, 4_000);
      expect(unreplicated.findData()?.is_in_use).to.equal(true);
    });

    it('counts no commit after the program has left this node', async () => {
      commit('site/copy.db', 1, 1, 1_000);
      await poll();
      unreplicated.ended();
      for (let i = 2; i < 8; i++) {
        commit('site/copy.db', i, 1, i * 1_000);
        expect(unreplicated.findData(), `commit ${i}`).to.equal(undefined);
      }
    });

    it("does not count the program's own backup, but a database that stays open after a commit", async () => {
      await withOpen([], 'site', () => unreplicated.search());
      commit('site/late.db', 1, 1, 1);
      await eventually(
        'the clock',
        () => Date.now() > statSync(file('site/late.db')).mtimeMs + 1 || undefined,
      );
      await withOpen(['site/late.db'], 'site', async () => {
        await unreplicated.poll(Date.now() + 60 * MINUTE_MS);
        writeFileSync(file('site/late.db-journal'), 'a transaction');
        for (let i = 1; i < 5; i++) {
          commit('site/late.db', 1, 1, i * 1_000);
          await unreplicated.poll(Date.now() + 60 * MINUTE_MS);
          expect(unreplicated.findData(), `write ${i}`).to.equal(undefined);
        }
        commit('site/late.db', 2, 1, 5_000);
        expect(unreplicated.findData()).to.equal(undefined);
        await unreplicated.poll(Date.now() + 60 * MINUTE_MS);
        expect(unreplicated.findData()?.is_in_use).to.equal(true);
      });
    });

    it('retains a deleted database while the program has it open', async () => {
      commit('code/open.db', 1, 1, 1_000);
      const data = { file: file('code/open.db'), is_in_use: true };
      await withOpen(['code/open.db'], 'code', () => {
        rmSync(data.file);
        expect(unreplicated.remains(data)).to.equal(true);
        return Promise.resolve();
      });
      pids = [];
      expect(unreplicated.remains(data)).to.equal(false);
    });

    it('searches the directory to which a link in the replicated one leads', async () => {
      mkdirSync(file('shared'));
      symlinkSync(file('shared'), file('site/dta/uploads'));
      write('shared/photo.jpg');
      await poll('code');
      expect(unreplicated.paths?.files).to.eql([file('shared/photo.jpg')]);
    });

    it('counts a database that the program has open', async () => {
      writeFileSync(file('code/open.db'), 'SQLite format 3\0'.padEnd(512, '\0'));
      const at = new Date(Date.now() + 1_000);
      utimesSync(file('code/open.db'), at, at);
      expect(unreplicated.needs_search).to.equal(true);
      await withOpen(['code/open.db'], 'code', () => unreplicated.search());
      expect(unreplicated.findData()).to.eql({ file: file('code/open.db'), is_in_use: true });
    });

    it('finds a closed database among many other files, and lists it until it is deleted', async () => {
      for (let i = 0; i < 12; i++) write(`site/upload-${i}`);
      write('site/data/a.txt');
      await poll();
      writeFileSync(file('site/data/notes'), 'SQLite format 3\0');
      write('site/data/notes-wal');
      await poll();
      expect(unreplicated.paths?.databases).to.eql([file('site/data/notes')]);
      rmSync(file('site/data'), { recursive: true });
      await poll();
      expect(unreplicated.paths?.databases).to.eql([]);
    });

    it('omits a database that is only read', async () => {
      write('site/data/cities.db', -MINUTE_MS);
      write('site/data/cities.db-shm');
      await poll();
      expect(lines).to.eql([]);
    });

    it('searches a formerly replicated directory, but not that of another node', async () => {
      mkdirSync(file('site/data.paxosd'));
      for (const name of ['site/data.paxosd/marker', 'site/data/notes.db']) write(name);
      await poll();
      expect(lines).to.eql([]);
      write('site/data.paxosd/marker', -MINUTE_MS);
      await poll();
      expect(unreplicated.paths?.databases).to.eql([file('site/data/notes.db')]);
    });

    it('does not search again until a client has received a response', async () => {
      is_idle = true;
      await poll();
      write('site/data/notes.txt');
      await poll();
      expect(lines).to.eql([]);
      responses++;
      await poll();
      expect(lines).to.have.length(1);
    });
  });

  it('covers an open database that is written, unless it is ignored', async () => {
    for (const name of ['cache', 'code']) mkdirSync(file(name));
    const databases = ['wrong.db', 'cache/pages.db', 'unchanged.db'];
    for (const name of databases) {
      writeFileSync(file(name), 'SQLite format 3\0');
      utimesSync(file(name), 1, 1);
    }
    await withOpen(databases, 'code', async () => {
      start('files', { ignored: [file('cache')] });
      // A reader creates an empty WAL.
      for (const name of databases) write(`${name}-wal`, 1_000, name === 'unchanged.db' ? 0 : 1);
      await unreplicated.poll(Date.now());
    });
    expect(reported()).to.eql([file('wrong.db')]);
  });

  it('is logged although an ignored path cannot be resolved or an earlier scan has failed', async () => {
    write('site');
    symlinkSync(file('loop'), file('loop'));
    start('files', { ignored: ['site/cache/*', 'loop'].map(file) });
    pids = Object.assign([], {
      [Symbol.iterator]: () => {
        throw new Error('EIO');
      },
    });
    await unreplicated.poll(Date.now());
    expect(lines.splice(0)).to.eql(['cannot search for unreplicated files: EIO']);
    write('upload');
    await pollInParent(MINUTE_MS);
    expect(reported()).to.include(file('upload'));
    expect(unreplicated.lines.join()).not.to.include('EIO');
  });

  it('covers files in existing subdirectories, and names that only start like an ignored database', async () => {
    mkdirSync(file('tenants/eu'), { recursive: true });
    start('files', { ignored: [file('data.db')] });
    for (const name of ['data.db', 'data.db-wal', 'data.db2', 'tenants/eu/a.db', 'tenants/eu/b.db']) {
      write(name);
    }
    await pollInParent();
    expect(reported()).to.have.members(['data.db2', 'tenants/eu/a.db'].map(file));
  });
});
