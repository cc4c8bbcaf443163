import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  lutimesSync,
  mkdirSync,
  openSync,
  closeSync,
  rmSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { isSharedDirectory } from '../../../../src/keep/program/paths/outside-files.js';
import { UnreplicatedFiles } from '../../../../src/keep/program/paths/unreplicated-files.js';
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

  beforeEach(() => {
    is_idle = false;
    is_empty = false;
    lines = [];
    pids = [];
    unreplicated = new UnreplicatedFiles({
      ...{
        run: 'notes.py',
        ...probes,
        files: [file('data.db'), file('log.db')],
        names: ['notes/data.db', 'notes/log.db'],
      },
      ...{ replica_dir: file('nodes/node-1/kept'), log: (_level, _code, text) => lines.push(text) },
    });
  });
  afterEach(() => {
    unreplicated.ended();
  });

  it('covers outbound calls at the first start, and each file written next to the database once', async () => {
    write('notes.py', -1_000);
    unreplicated.started(true);
    expect(lines.splice(0)).to.eql([
      'email and other outbound calls of notes.py do not wait for replication',
    ]);
    for (const name of ['data.db', 'data.db-wal', 'data.db.held', 'log.db', 'log.db-wal']) write(name);
    for (const name of ['nodes', '__pycache__']) mkdirSync(file(name));
    await unreplicated.poll(Date.now());
    expect(lines).to.eql([]);
    write('uploads');
    // A slow scan postpones the next one.
    await unreplicated.poll(Date.now() + 60 * MINUTE_MS);
    await unreplicated.poll(Date.now() + 120 * MINUTE_MS);
    expect(lines.splice(0)).to.eql([
      'notes/uploads is not replicated: after a failover it is missing or outdated',
    ]);
    unreplicated.started(false);
    expect(lines).to.eql([]);
  });

  it('omits a file to which a shell has redirected the output of any process', async () => {
    write('node.out');
    const output = openSync(file('node.out'), 'a');
    const other = spawn('cat', { stdio: ['pipe', output, 'ignore'] });
    closeSync(output);
    try {
      await once(other, 'spawn');
      unreplicated.started(false);
      for (const name of ['node.out', 'upload']) write(name);
      await unreplicated.poll(Date.now());
      expect(lines).to.eql(['notes/upload is not replicated: after a failover it is missing or outdated']);
    } finally {
      other.kill();
    }
  });

  it('omits the output of tee, but not a file that another process merely has open', async () => {
    const tee = spawn('tee', [file('node.out')]);
    try {
      tee.stdin.write('started');
      await once(tee.stdout, 'data');
      unreplicated.started(false);
      for (const name of ['node.out', 'upload']) write(name);
      await withOpen(['upload'], '.', () => {
        pids = [];
        return unreplicated.poll(Date.now());
      });
      expect(lines).to.eql(['notes/upload is not replicated: after a failover it is missing or outdated']);
    } finally {
      tee.kill();
    }
  });

  it('continues the search after an entry that is not a regular file', async () => {
    unreplicated.started(false);
    symlinkSync(directory(), file('link'));
    const later = new Date(Date.now() + MINUTE_MS);
    lutimesSync(file('link'), later, later);
    write('upload');
    await unreplicated.poll(Date.now());
    expect(lines.map((line) => line.split(' ')[0])).to.have.members(['notes/link', 'notes/upload']);
  });

  for (const cwd of ['project', 'elsewhere']) {
    it(`covers files outside the directory of --keep DIR, with the working directory ${cwd}`, async () => {
      for (const name of ['project/files', 'project/media', 'elsewhere']) {
        mkdirSync(file(name), { recursive: true });
      }
      const databases = ['project/files/kept.db', 'outside.db', 'read-only.db'];
      for (const name of databases) writeFileSync(file(name), 'SQLite format 3\0');
      await withOpen(databases, cwd, async () => {
        unreplicated.started(false, file('project/files'));
        for (const name of [
          ...databases.map((one) => `${one}-wal`),
          'project/media/photo',
          'project/app.log',
        ]) {
          write(name);
        }
        await unreplicated.poll(Date.now() + MINUTE_MS);
      });
      const reported = [...(cwd === 'project' ? ['project/media/photo'] : []), 'outside.db'];
      expect(lines.map((line) => line.split(' is not replicated')[0])).to.eql(reported.map(file));
      expect(lines[0]).to.include('Importing unreplicated data');
    });
  }

  it('is logged although an ignore pattern also names a parent of the directory', async () => {
    mkdirSync(file('files'));
    unreplicated = new UnreplicatedFiles({
      run: 'notes.py',
      ...probes,
      files: [],
      ignored: [directory(), file('cache.db')],
      names: [],
      replica_dir: file('node/kept'),
      log: (_level, _code, text) => lines.push(text),
    });
    const databases = ['outside.db', 'cache.db'];
    for (const name of databases) writeFileSync(file(name), 'SQLite format 3\0');
    await withOpen(databases, '.', async () => {
      unreplicated.started(false, file('files'));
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
      const log = (_level: string, _code: string, text: string) => void lines.push(text);
      const paths = { files: [], names: [], replica_dir: file(replica_dir), is_shared };
      unreplicated = new UnreplicatedFiles({ run: 'notes.py', ...probes, ...paths, log });
      unreplicated.started(false, directory());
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
      unreplicated.started(false, file('site/dta'));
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

  describe('outside the directory of --keep FILE', () => {
    function setUp(...ignored: string[]): void {
      for (const name of ['kept', 'cache']) mkdirSync(file(name));
      symlinkSync(file('target.db'), file('kept/data.db'));
      unreplicated = new UnreplicatedFiles({
        run: 'notes.py',
        ...probes,
        files: [file('kept/data.db')],
        ignored: ignored.map(file),
        names: ['data.db'],
        replica_dir: file('node/kept'),
        log: (_level, _code, text) => lines.push(text),
      });
    }

    it('covers an open database that is written, unless it is the link target or ignored', async () => {
      setUp('cache');
      const databases = ['target.db', 'wrong.db', 'cache/pages.db', 'unchanged.db'];
      for (const name of databases) {
        writeFileSync(file(name), 'SQLite format 3\0');
        utimesSync(file(name), 1, 1);
      }
      await withOpen(databases, '.', async () => {
        unreplicated.started(false);
        // A reader creates an empty WAL.
        for (const name of databases) write(`${name}-wal`, 1_000, name === 'unchanged.db' ? 0 : 1);
        await unreplicated.poll(Date.now());
      });
      expect(lines.map((line) => line.split(' is not replicated')[0])).to.eql([file('wrong.db')]);
    });

    it('is logged although an ignored path cannot be resolved or an earlier scan has failed', async () => {
      write('site');
      symlinkSync(file('loop'), file('loop'));
      setUp('site/cache/*', 'loop');
      unreplicated.started(false);
      pids = Object.assign([], {
        [Symbol.iterator]: () => {
          throw new Error('EIO');
        },
      });
      await unreplicated.poll(Date.now());
      expect(lines.splice(0)).to.eql(['cannot search for unreplicated files: EIO']);
      pids = [];
      write('kept/upload');
      await unreplicated.poll(Date.now() + MINUTE_MS);
      expect(lines.join()).to.include('upload is not replicated');
      expect(unreplicated.lines.join()).not.to.include('EIO');
    });
  });

  it('is logged while the program has not created the configured database', async () => {
    unreplicated.started(false);
    await unreplicated.poll(Date.now());
    expect(lines).to.eql([]);
    await unreplicated.poll(Date.now() + MINUTE_MS);
    expect(lines).to.have.length(2);
    expect(lines[0]).to.match(/^notes.py has not created a database at notes\/data.db\. .*--keep/);
    expect(unreplicated.lines).to.eql(lines);
    for (const name of ['data.db', 'log.db']) write(name);
    await unreplicated.poll(Date.now() + MINUTE_MS);
    expect(unreplicated.lines).to.eql([]);
  });

  it('is logged once for a very large database', async () => {
    write('data.db', 0, 5 * 2 ** 30);
    write('log.db', 0, 2 ** 30);
    unreplicated.started(false);
    await unreplicated.poll(Date.now());
    await unreplicated.poll(Date.now());
    expect(lines).to.have.length(1);
    expect(lines[0]).to.match(/^notes\/data.db is 5\.0 GiB: /);
  });

  it('covers files in existing subdirectories, and names that only start like a database', async () => {
    mkdirSync(file('tenants/eu'), { recursive: true });
    unreplicated.started(false);
    const own = ['data.db', 'log.db', 'data.db.before-12-wal', 'data.db.discarded'];
    for (const name of [...own, 'data.db2', 'data.db.tenant7', 'tenants/eu/a.db', 'tenants/eu/b.db']) {
      write(name);
    }
    await unreplicated.poll(Date.now());
    expect(lines.map((line) => line.split(' ')[0])).to.have.members([
      'notes/data.db2',
      'notes/data.db.tenant7',
      'notes/tenants/eu/a.db',
    ]);
  });
});
