import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { getPriority } from 'node:os';
import { join } from 'node:path';
import { openFilesOf } from '../../../src/process/processes.js';
import { damageOf, fingerprintOf } from '../../../src/snapshots/fingerprint/fingerprint.js';
import { itWith } from '../../support/it-with.js';
import { eventually, gone, isAlive, Program, runToEnd } from '../../support/process.js';
import { urlOf } from '../../support/project.js';
import { differences, intact, namesOf, useFiles, withNumbers, zeroPageOf } from './databases.js';

const IMPORT = `import { fingerprintOf } from '${urlOf('dist/src/snapshots/fingerprint/fingerprint.js').href}';`;

/** Fills one database with the rows in the given order and the given token, and saves it in several ways. */
const HISTORY = `
import random, sqlite3, sys
prefix, token, seed = sys.argv[1:]
db = sqlite3.connect(prefix)
db.executescript("""pragma journal_mode = wal; pragma synchronous = off;
  create table paxosd (id integer primary key autoincrement, token text);
  create table cells (a, b real, c text collate nocase); create index by_c on cells (c, a);
  create table pairs (k text primary key, v) without rowid;
  create virtual table search using fts5(body); create virtual table boxes using rtree(id, x, y)""")
same, own = random.Random(0), random.Random(seed)
cell = lambda: same.choice([None, same.getrandbits(63), same.random(), "é\\0%d" % same.randrange(9), same.randbytes(same.randrange(6000))])
rows = [(i, cell(), same.randrange(3), "word%d" % same.randrange(40)) for i in range(600)]
own.shuffle(rows)
def commit(token):
    db.execute("delete from paxosd")
    db.execute("insert into paxosd (token) values (?)", (token,))
    db.commit()
for i, a, b, c in rows:
    db.execute("insert into cells values (?, ?, ?)", (a, b, c))
    db.execute("insert into pairs values (?, ?)", (i, a))
    db.execute("insert into search values (?)", (c,))
    db.execute("insert into boxes values (?, ?, ?)", (i, b, i + 3))
    if own.random() < 0.1: commit("open %d" % i)
db.execute("delete from cells where b = 1")
db.execute("delete from search where search match 'word7'")
commit(token)
db.execute("vacuum into ?", (prefix + ".vacuumed",))
db.execute("analyze")
loaded = sqlite3.connect(prefix + ".loaded")
db.backup(loaded)
loaded.execute("vacuum into ?", (prefix + ".resaved",))
loaded.close()
`;

const COLLATIONS = `
import sqlite3, sys
path, value = sys.argv[1:]
db = sqlite3.connect(path)
for name in "backwards", "nocase": db.create_collation(name, lambda a, b: (a < b) - (a > b))
db.executescript("""create table indexed (a text collate backwards unique); create table redefined (a text collate nocase unique);
  create table keyed (a text collate backwards primary key) without rowid;
  create table rekeyed (a text collate nocase primary key) without rowid""")
for table in "indexed", "redefined", "keyed", "rekeyed":
    db.executemany("insert into %s values (?)" % table, [("%s %d" % (value, i),) for i in range(900)])
db.commit()
`;

function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').split(' ').filter(Boolean).map(Number);
}

describe("the fingerprint of another SQLite's database", () => {
  const { directory, newPath } = useFiles();

  function python(source: string, ...words: readonly string[]): string {
    const path = newPath();
    execFileSync('python3', ['-c', source, path, ...words]);
    return path;
  }

  itWith('python3')('is the same for any order of rows, commit points, token and way of saving', async () => {
    const hashes: string[] = [];
    for (const [seed, token] of ['5f0c1b7e9a3d4c26', 'e81d07aa42b6f935'].entries()) {
      const prefix = python(HISTORY, token, String(seed));
      for (const way of ['vacuumed', 'loaded', 'resaved']) {
        hashes.push((await intact(`${prefix}.${way}`, { token })).hash);
      }
    }
    expect(new Set(hashes).size).to.equal(1);
  });

  itWith('python3')('compares what it can despite custom collations, and still finds damage', async () => {
    const [first, second] = [python(COLLATIONS, 'a'), python(COLLATIONS, 'b')];
    expect(namesOf(await intact(first))).to.not.include('table keyed');
    expect(await differences(first, second)).to.deep.equal([
      'table indexed',
      'table redefined',
      'table rekeyed',
    ]);
    zeroPageOf(first, 'sqlite_autoindex_indexed_1');
    expect(await damageOf(first)).to.match(/page \d+/i);
  });

  itWith('sqlcipher')('is that of the bytes if it is encrypted, even with a plain header', async () => {
    for (const header_bytes of [0, 32]) {
      const path = join(directory(), `encrypted-${header_bytes}.db`);
      const sql = `pragma key = 'k'; pragma cipher_plaintext_header_size = ${header_bytes}; create table t (a)`;
      execFileSync('sqlcipher', [path, sql]);
      await intact(path, {}, 'bytes');
    }
  });
});

describe('the process that reads a database', () => {
  const { create } = useFiles();

  /** Its check takes minutes within one call into SQLite, which computes the generated column for each row. */
  function slowDatabase(): string {
    return create(`create table t (a, b as (a) not null);
      with recursive n(i) as (select 1 union all select i + 1 from n where i < 50000) insert into t select i from n;
      pragma writable_schema = on;
      update sqlite_schema set sql = replace(sql, 'as (a)', 'as (length(hex(zeroblob(1000000 + a))))')`);
  }

  /** Resolves once a child of `parent` has the database open. */
  function readerOf(parent: number, path: string): Promise<number> {
    const hasOpen = (pid: number): boolean => (openFilesOf(pid) ?? []).includes(path);
    return eventually('the reader', () => childrenOf(parent).find(hasOpen));
  }

  it('works at a lower priority, and ends at once when the caller aborts', async () => {
    const path = slowDatabase();
    const controller = new AbortController();
    const result = fingerprintOf(path, { signal: controller.signal }).catch((error: unknown) => error);
    const pid = await readerOf(process.pid, path);
    const newest_thread = Math.max(...readdirSync(`/proc/${pid}/task`).map(Number));
    const priority = getPriority(newest_thread);
    controller.abort();
    expect(await result).to.equal(controller.signal.reason);
    expect(isAlive(pid)).to.equal(false);
    expect(priority).to.equal(Math.min(getPriority() + 10, 19));
  });

  it('causes an error, and no verdict, if it is killed', async () => {
    const path = slowDatabase();
    const result = damageOf(path).catch((error: unknown) => error);
    process.kill(await readerOf(process.pid, path), 'SIGKILL');
    expect(String(await result)).to.include('its reader ended with SIGKILL');
  });

  it('does not outlive a node that is killed', async () => {
    const path = slowDatabase();
    const script = `${IMPORT} await fingerprintOf(process.argv[1], {})`;
    const node = new Program('node', [process.execPath, '--input-type=module', '-e', script, path]);
    const pid = await readerOf(node.pid, path).finally(() => process.kill(node.pid, 'SIGKILL'));
    await node.ended;
    await gone(pid);
  });

  it('prints nothing, and keeps SQLite out of the node', async () => {
    const script = `${IMPORT} const { kind } = await fingerprintOf(process.argv[1], {});
      console.log(kind, process.moduleLoadList.some((name) => name.includes('sqlite')))`;
    const command = [process.execPath, '--input-type=module', '-e', script, create('create table t (a)')];
    expect(await runToEnd(command)).to.include({ stdout: 'sqlite false\n', stderr: '' });
  });

  it('needs no memory in proportion to the database', async () => {
    const path = create(`create table t (a, b, c, d); ${withNumbers(1_500_000)}
      insert into t select i, 'name ' || i, i / 3.0, zeroblob(100) from n`);
    const result = intact(path);
    const pid = await readerOf(process.pid, path);
    let peak_kib = 0;
    await eventually('the exit of the reader', async () => {
      const status = await readFile(`/proc/${pid}/status`, 'latin1').catch(() => '');
      peak_kib = Number(/VmHWM:\s+(\d+)/.exec(status)?.[1] ?? peak_kib);
      return status === '' ? true : undefined;
    });
    await result;
    expect(peak_kib / 1024).to.be.within(1, 200);
  });

  itWith('strace')('does not take a failed read for damage', async () => {
    const path = create('create table t (a); insert into t values (zeroblob(100000))');
    const script = `${IMPORT} console.log(await fingerprintOf(process.argv[1], {}).then(({ kind }) => kind, () => 'error'))`;
    // The count is per thread, and the node itself reads only once.
    for (const when of ['2', '4', '6', '9', '9+']) {
      const strace = [
        'strace',
        '-f',
        '-o',
        '/dev/null',
        '-P',
        path,
        '-e',
        `inject=pread64,read:error=EIO:when=${when}`,
      ];
      const { stdout } = await runToEnd([
        ...strace,
        process.execPath,
        '--input-type=module',
        '-e',
        script,
        path,
      ]);
      expect(stdout, when).to.match(when === '9+' ? /^error\n/ : /^(sqlite|error)\n/);
    }
  });
});
