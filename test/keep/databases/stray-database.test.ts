import { expect } from 'chai';
import { closeSync, mkdirSync, openSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { useSystemFaults } from '../../support/system-faults.js';
import { tryLockRange } from '../../../src/journal/native-lock.js';
import { StrayDatabases } from '../../../src/keep/databases/node/stray-database.js';
import { needsPython } from '../../support/python.js';
import { useSqlite } from '../support.js';

describe('keep, a database that the program writes instead of the replicated one', () => {
  needsPython();
  const sqlite = useSqlite();
  const useFaults = useSystemFaults();

  function setUp(pids: readonly number[] = []) {
    const directory = sqlite.path();
    mkdirSync(join(directory, 'ignored'), { recursive: true });
    const database = join(directory, 'data.db');
    const strays = new StrayDatabases({
      paths: () => [database],
      files: [database],
      // A path that cannot be resolved must not end the search.
      ignored: [join(process.execPath, 'cache', 'pages.db'), join(directory, 'ignored')],
      run: `program ${directory}/ignored`,
      pids: () => pids,
    });
    strays.started();
    const create = async (name: string, ...tables: string[]): Promise<string> => {
      for (const table of tables) {
        await sqlite.program.run(join(directory, name), `create table ${table} (v)`);
      }
      return join(directory, name);
    };
    return { strays, database, create, find: () => strays.find([database], true)?.path };
  }

  it('is recognized by its tables, which a cache does not share and a backup may', async () => {
    const { create, find } = setUp();
    await create('data.db', 'schema_migrations', 'users', 'posts');
    await create('cache.db', 'schema_migrations', 'entries');
    await create('data.db.bak', 'users', 'posts');
    await create('ignored/copy.db', 'users', 'posts');
    expect(find()).to.equal(undefined);
    const other = await create('date.db', 'users', 'posts');
    expect(find()).to.equal(other);
  });

  it('is still found after the program has closed it, outside the searched directories', async () => {
    const { create, find } = setUp([process.pid]);
    await create('data.db', 'users');
    mkdirSync(join(await create('elsewhere')));
    const other = await create('elsewhere/data.db', 'users');
    const fd = openSync(other, 'r');
    expect(find()).to.equal(other);
    closeSync(fd);
    expect(find()).to.equal(other);
  });

  it('is searched without an error if the replicated path has become a directory', async () => {
    const { create, find } = setUp();
    const other = await create('other.db', 'users');
    mkdirSync(join(other, '..', 'data.db'));
    expect(find).to.not.throw();
  });

  it('is not ruled out by a failed read, unless the file is older than the start of the program', async () => {
    const { create, find } = setUp();
    await create('data.db', 'users');
    const other = await create('date.db', 'users');
    const only = (call: string, path: string): boolean => call === 'read' && path === other;
    useFaults().arm({ kind: 'EIO', is_lasting: true, skipped: 0, only });
    expect(find).to.throw('date.db');
    utimesSync(other, 1, 1);
    expect(find()).to.equal(undefined);
  });

  for (const ignored of ['.', 'site', 'volume', 'alias']) {
    it(`is found although --keep-ignore names a directory of the replicated database: ${ignored}`, async () => {
      const dir = sqlite.path();
      const path = (name: string): string => join(dir, name);
      for (const directory of ['site', 'volume']) mkdirSync(path(directory), { recursive: true });
      symlinkSync(path('volume/data.db'), path('site/data.db'));
      symlinkSync(path('site'), path('alias'));
      const other = path(ignored === 'volume' ? 'volume/date.db' : 'site/date.db');
      const strays = new StrayDatabases({
        paths: () => [path('volume/data.db')],
        files: [path('site/data.db')],
        ignored: [path(ignored)],
        run: `program ${other}`,
        pids: () => [],
      });
      strays.started();
      strays.served();
      await sqlite.program.run(other, 'create table users (v)');
      expect(strays.find([path('volume/data.db')], true)?.path).to.equal(other);
    });
  }

  describe('that has the marker of a node', () => {
    /** Creates `other.db` with a marker that names `lock`, and locks that file until `release`. */
    async function marked(lock: string) {
      const { create, find } = setUp();
      await create('data.db', 'users');
      const other = await create('other.db', 'users');
      const lock_path = join(other, '..', lock);
      writeFileSync(`${other}.held`, JSON.stringify({ journal: 'j', state: 'running', lock: lock_path }));
      utimesSync(`${other}.held`, 1, 1);
      const fd = openSync(lock_path, 'a+');
      expect(tryLockRange(fd, { offset: 0, length: 0 }, 'exclusive')).to.equal(true);
      return { other, find, release: () => closeSync(fd) };
    }

    for (const lock of ['other.db.held', 'first.db.held']) {
      it(`does not count if that node held ${lock}, even after it has crashed`, async () => {
        const { find, release } = await marked(lock);
        const while_locked = find();
        release();
        expect(while_locked).to.equal(undefined);
        expect(find()).to.equal(undefined);
      });
    }

    it('counts unless that node has updated the marker since the program started', async () => {
      const { other, find, release } = await marked('other.db.held');
      release();
      expect(find()).to.equal(other);
      utimesSync(`${other}.held`, 1, Date.now() / 1_000 + 3_600);
      expect(find(), 'the clock has been set back').to.equal(other);
      utimesSync(`${other}.held`, 1, new Date());
      expect(find()).to.equal(undefined);
    });

    it('counts if the lock that the marker names is held by this node', async () => {
      const { other, find, release } = await marked('data.db.held');
      const found = find();
      release();
      expect(found).to.equal(other);
    });
  });

  it('does not count if it has only been read', async () => {
    const { create, find } = setUp();
    await create('data.db', 'users');
    const other = await create('other.db', 'users');
    utimesSync(other, 1, 1);
    writeFileSync(`${other}-wal`, '');
    expect(find()).to.equal(undefined);
  });

  it('counts while a command runs only if the program has it open', async () => {
    const { strays, create, find } = setUp([process.pid]);
    await create('data.db', 'users');
    strays.commandStarted();
    const other = await create('date.db', 'users');
    expect(find(), 'it may be a backup by the command').to.equal(undefined);
    const fd = openSync(other, 'r');
    const found = find();
    closeSync(fd);
    expect(found).to.equal(other);
  });

  it('counts if the replicated one has no tables, as after a rename that has left them in the WAL', async () => {
    const { strays, database, create, find } = setUp();
    await sqlite.program.run(database, 'pragma user_version = 1');
    strays.served();
    const other = await create('other.db', 'notes');
    expect(find()).to.equal(other);
  });

  it('does not count merely because the tables of the replicated one are not recognized', async () => {
    const { strays, create, find } = setUp();
    await create('data.db', 'schema_migrations');
    strays.served();
    await create('sessions.db', 'sessions');
    expect(find()).to.equal(undefined);
  });

  it('counts only once clients write to it, if the replicated one does not exist yet', async () => {
    const { strays, create, find } = setUp();
    const sessions = await create('sessions.db', 'sessions');
    expect(find()).to.equal(undefined);
    strays.served();
    utimesSync(sessions, 1, 1);
    expect(find()).to.equal(undefined);
    await create('sessions.db', 'more');
    expect(find()).to.equal(sessions);
  });
});
