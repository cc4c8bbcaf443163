import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  lutimesSync,
  mkdirSync,
  openSync,
  closeSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { UnreplicatedFiles } from '../../src/keep/program/unreplicated-files.js';
import { useTempDirectory } from '../support/temp-directory.js';

const MINUTE_MS = 60_000;

describe('keep: the warning about unreplicated data', () => {
  const directory = useTempDirectory();
  let lines: string[];
  let pids: number[];
  let unreplicated: UnreplicatedFiles;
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
    lines = [];
    pids = [];
    unreplicated = new UnreplicatedFiles({
      ...{
        run: 'notes.py',
        pids: () => pids,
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
      expect(lines[0]).to.include(`Move it into ${file('project/files')}`);
    });
  }

  it('is logged although an ignore pattern also names a parent of the directory', async () => {
    mkdirSync(file('files'));
    unreplicated = new UnreplicatedFiles({
      run: 'notes.py',
      pids: () => pids,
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

  describe('outside the directory of --keep FILE', () => {
    function setUp(...ignored: string[]): void {
      for (const name of ['kept', 'cache']) mkdirSync(file(name));
      symlinkSync(file('target.db'), file('kept/data.db'));
      unreplicated = new UnreplicatedFiles({
        run: 'notes.py',
        pids: () => pids,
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
