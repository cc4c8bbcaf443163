import { expect } from 'chai';
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { backup, DatabaseSync } from 'node:sqlite';
import { damageOf, fingerprintOf } from '../../../src/snapshots/fingerprint/fingerprint.js';
import {
  differences,
  intact,
  namesOf,
  overwrite,
  PAGE_BYTES,
  useFiles,
  withNumbers,
  zeroPageOf,
} from './databases.js';

const TOKENS = ['5f0c1b7e9a3d4c26', 'e81d07aa42b6f935'] as const;

const ORDERS = `create table orders (id integer primary key, item text); create index by_item on orders (item);
  ${withNumbers(2000)} insert into orders select i, 'item ' || i from n;`;

async function failureOf(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    () => expect.fail('resolved'),
    (error: unknown) => error,
  );
}

describe('the fingerprint of a SQLite database', () => {
  const { directory, newPath, create } = useFiles();

  it('has the hashes that other releases compute', async () => {
    const path = create(`create table b (id integer primary key autoincrement, x, y); create table a (z);
      insert into b (x, y) values (null, -7), (0.1, 'é'), (x'00ff', zeroblob(5000)), ('text', cast(x'ff' as text));`);
    const fingerprint = await intact(path);
    expect(namesOf(fingerprint)).to.deep.equal(['the schema', 'table a', 'table b', 'table sqlite_sequence']);
    expect(fingerprint.hash).to.equal('1bcec9c7be0dba9bce1188a1ac77c9556a1a84d64d55d855119944abb3f24c21');
    expect(fingerprint.cpu_ms).to.be.above(0);
  });

  it('is the same for VACUUM INTO and the backup API, and creates no files beside a copy in WAL mode', async () => {
    const [vacuumed, copied] = [newPath(), newPath()];
    {
      using database = new DatabaseSync(create(`pragma journal_mode = wal; ${ORDERS}`));
      database.exec(`delete from orders where id % 3 = 0 or id > 900;
        create table gone (id integer primary key autoincrement); insert into gone values (4); drop table gone`);
      database.prepare('vacuum into ?').run(vacuumed);
      await backup(database, copied);
    }
    const files = readdirSync(directory());
    expect(readFileSync(copied)[18]).to.equal(2);
    expect(await differences(vacuumed, copied)).to.deep.equal([]);
    expect(readdirSync(directory())).to.deep.equal(files);
  });

  it('ignores the order of rows and of the schema, rowids, the page size, the encoding and statistics', async () => {
    const [a, b] = [
      'create table a (x); create index i on a (x);',
      'create table b (k primary key) without rowid;',
    ];
    const first = create(
      `${a} ${b} insert into a values (1), ('é'), (char(65533)); insert into b values (1)`,
    );
    const second =
      create(`pragma page_size = 512; pragma auto_vacuum = full; pragma encoding = 'UTF-16be'; ${b} ${a}
      insert into a (rowid, x) values (7, char(65533)), (8, 'é'), (9, 1); insert into b values (1); analyze`);
    expect(await differences(first, second)).to.deep.equal([]);
  });

  it('is the same for a migrated table and a new one', async () => {
    const migrated = create(`create table old (a, c, unique (a, c)); insert into old values (1, 3);
      alter table old add column b real default 2; alter table old rename to t`);
    const created = create(
      `CREATE TABLE t (a, /* new, */ b REAL DEFAULT 2,\n [c], UNIQUE(a,c)); insert into t values (1, 2, 3)`,
    );
    expect(await differences(migrated, created)).to.deep.equal([]);
  });

  it('names the table, the counter or the schema that differs', async () => {
    const sql = `${ORDERS} create table users (id integer primary key autoincrement, name unique);
      insert into users (name) values ('ann');`;
    const path = create(sql);
    for (const [change, part] of [
      ["update orders set item = 'item 2' where id = 1", 'table orders'],
      ["insert or ignore into users (name) values ('ann')", 'table sqlite_sequence'],
      ['drop index by_item', 'the schema'],
    ] as const) {
      expect(await differences(path, create(sql + change))).to.deep.equal([part]);
    }
  });

  it('distinguishes types, large integers, invalid text, duplicates and the borders of cells', async () => {
    const long = "printf('%.5000c', 'a')";
    const cells = ['null', '0', "''", "x''", '1', '1.0', "'1'", "x'31'", '0.3', '0.1 + 0.2', '9e999']
      .concat('9007199254740992', '9007199254740993', '-9223372036854775808', '4294967297')
      .concat("cast(x'ff' as text)", "cast(x'fe' as text)", 'char(65533)', "x'ff'")
      .concat('char(97, 0, 98)', 'char(97, 0, 99)', 'char(97, 0)', "'a'")
      .concat(long, `${long} || 'b'`, `cast(${long} as blob)`, `${long} || cast(x'ff' as text)`);
    const contents = cells
      .map((cell) => `(${cell}, null)`)
      .concat('(null, 1)', '(1, null), (1, null)', '(1, null), (1, null), (1, null)', '(2, null), (2, null)')
      .concat("('ab', 'c')", "('a', 'bc')", '(1, 2), (3, 4)', '(1, 4), (3, 2)');
    const sql = contents.map((rows, i) => `create table t${i} (a, b); insert into t${i} values ${rows};`);
    const { parts } = await intact(create(sql.join('')));
    expect(new Set(parts.map(({ hash }) => hash)).size).to.equal(1 + contents.length);
  });

  it('reads a table with 2,000 columns, and one with unusual names', async () => {
    const columns = Array.from({ length: 2000 }, (_, i) => `c${i}`).join();
    const sql = (
      value: number,
    ): string => `create table wide (${columns}); insert into wide (c1999) values (${value});
      create table "1 ""x'" ("rowid", "a""b" collate nocase unique); insert into "1 ""x'" values (${value}, 0)`;
    expect(await differences(create(sql(1)), create(sql(2)))).to.deep.equal(['table 1 "x\'', 'table wide']);
  });

  for (const encoding of ['UTF-8', 'UTF-16le']) {
    it(`omits the rows that contain the token, and the counter of their table, in ${encoding}`, async () => {
      const sql = (token: string, id: number, setting = 'on'): string => `pragma encoding = '${encoding}';
        create table meta (id integer primary key autoincrement, value);
        insert into meta values (1, '${setting}'), (${id}, '{"token":"${token}"}');
        create table raw (a, b); insert into raw values (${id}, cast('${token}' as blob)), ('${token}', char(65533)),
          (x'00${Buffer.from(token).toString('hex')}', 0)`;
      const first = create(sql(TOKENS[0], 5));
      expect(await differences(first, create(sql(TOKENS[1], 9)), TOKENS)).to.deep.equal([]);
      expect(await differences(first, create(sql(TOKENS[1], 9, 'off')), TOKENS)).to.deep.equal([
        'table meta',
      ]);
    });
  }

  it('does not take the tokens new and none for unique strings', async () => {
    const sql = (id: number): string => `create table t (a, b); insert into t values (${id}, 'none is new')`;
    for (const token of ['new', 'none']) {
      expect(await differences(create(sql(1)), create(sql(2)), [token, token])).to.deep.equal(['table t']);
    }
  });

  it('compares the content of full-text tables and R*Trees, and not their indexes', async () => {
    const tables = `create virtual table f3 using fts3(a); create virtual table f4 using FTS4(a);
      create virtual table "f 5" using fts5(a); create virtual table bare using fts5(a, content='');
      create virtual table words using fts5vocab("f 5", row); create virtual table r using rtree(id, x, y, +a);
      create table r_notes (a);`;
    const rows = Array.from({ length: 120 }, (_, i) =>
      ['f3', 'f4', '"f 5"', 'bare']
        .map((table) => `insert into ${table} values ('word${i} common');`)
        .concat(`insert into r values (${i}, ${i % 7}, ${i + 7}, 'a');`)
        .join(''),
    );
    const first = create(tables + rows.join(''));
    const batched = `${tables} begin; ${rows.toReversed().join('')} commit; insert into f3 (f3) values ('automerge=2');`;
    expect(await differences(first, create(batched))).to.deep.equal([]);
    const changes = `insert into f3 values ('x'); insert into f4 values ('x'); insert into "f 5" values ('x');
      update r set y = 500 where id = 3; insert into r_notes values (1)`;
    expect(await differences(first, create(batched + changes))).to.deep.equal(
      ['f 5', 'f3', 'f4', 'r', 'r_notes'].map((name) => `table ${name}`),
    );
  });

  it("yields to the application's digest, but is still checked for damage", async () => {
    const path = create(ORDERS);
    const { hash, parts } = await intact(path, { digest: 'my state' }, 'digest');
    expect([hash, parts]).to.deep.equal([createHash('sha256').update('my state').digest('hex'), []]);
    zeroPageOf(path, 'orders');
    expect(await fingerprintOf(path, { digest: 'my state' })).to.include({ kind: 'damaged' });
  });
});

describe('the integrity check of a snapshot', () => {
  const { create } = useFiles();

  function editSchema(name: string, from: string, to: string): string {
    return `pragma writable_schema = on;
      update sqlite_schema set sql = replace(sql, '${from}', '${to}') where name = '${name}';`;
  }

  for (const [name, other_tables] of [
    ['orders', ''],
    ['by_item', ''],
    ['by_item', 'create index by_lower on orders (lower(item))'],
    ['f_data', "create virtual table f using fts5(a); insert into f values ('a')"],
  ] as const) {
    it(`finds a zeroed page of ${name}${other_tables === '' ? '' : ` after ${other_tables}`}`, async () => {
      const path = create(ORDERS + other_tables);
      zeroPageOf(path, name);
      expect(await damageOf(path)).to.match(/page \d+/i);
    });
  }

  it('finds a damaged page of the schema', async () => {
    const path = create(ORDERS);
    overwrite(path, 100, Buffer.alloc(PAGE_BYTES - 100));
    expect(await damageOf(path)).to.include('malformed');
  });

  it('finds a row that differs from its index', async () => {
    const path = create(ORDERS);
    overwrite(path, readFileSync(path).indexOf('item 1234'), Buffer.from('j'));
    expect(await damageOf(path)).to.include('by_item');
  });

  it('finds a truncated file', async () => {
    const path = create(ORDERS);
    const { size } = statSync(path);
    for (const length of [size - 1, size - PAGE_BYTES, 50]) {
      truncateSync(path, length);
      expect(await damageOf(path)).to.include('truncated');
    }
  });

  it('accepts violated constraints and leaked pages', async () => {
    await intact(
      create(`pragma ignore_check_constraints = on; create table parent (id primary key); create table leaked (a);
        create table t (a check (a > 0), b references parent, c /**/); insert into t values (0, 1, null);
        ${editSchema('t', '/**/', 'not null')} delete from sqlite_schema where name = 'leaked'`),
    );
  });

  it('accepts functions that we lack or compute differently, and compares their tables', async () => {
    const sql = (
      value: string,
    ): string => `create table t (a check (own(a) <> ''), b as (own(a)) not null, c as (own(a)) stored);
      create index i on t (own(a)); create table u (a); create index j on u (lower(a));
      create table v (a); create index k on v (a) where lower(a) = 'é';
      insert into t values ('${value}'); insert into u values ('É'); insert into v values ('É')`;
    const define = (database: DatabaseSync): void => {
      for (const name of ['own', 'lower']) {
        database.function(name, { deterministic: true }, (text) => String(text).toLowerCase());
      }
    };
    expect(await differences(create(sql('a'), define), create(sql('b'), define))).to.deep.equal(['table t']);
  });

  it('accepts an unknown module or tokenizer, and omits the tables that may be its index', async () => {
    const sql = (value: number): string => `create table t (a); insert into t values (${value});
      create virtual table v using rtree(id, x, y); insert into v values (1, 0, ${value});
      create virtual table f using fts5(a, tokenize = porter); insert into f values (${value});
      ${editSchema('v', 'rtree', 'vec0')} ${editSchema('f', 'porter', 'jieba')}`;
    expect(await differences(create(sql(1)), create(sql(2)))).to.deep.equal(['table f', 'table t']);
  });

  it('falls back to the bytes of a newer format, an encrypted database, or one with appended data', async () => {
    const newer_syntax = create(ORDERS + editSchema('orders', 'item text)', 'item text) with history'));
    const [newer_file, newer_schema, encrypted, extended] = [
      create(ORDERS),
      create(ORDERS),
      create(ORDERS),
      create(ORDERS),
    ];
    overwrite(newer_file, 18, Uint8Array.of(3, 3));
    overwrite(newer_schema, 47, Uint8Array.of(5));
    overwrite(encrypted, 20, Uint8Array.of(80));
    overwrite(encrypted, 100, randomBytes(statSync(encrypted).size - 100));
    appendFileSync(extended, '{"cache":1}');
    for (const path of [newer_syntax, newer_file, newer_schema, encrypted, extended]) {
      await intact(path, {}, 'bytes');
    }
  });
});

describe('the fingerprint of any other file', () => {
  const { directory, newPath } = useFiles();

  function write(bytes: Uint8Array): string {
    const path = newPath();
    writeFileSync(path, bytes);
    return path;
  }

  it('is the SHA-256 of its bytes', async () => {
    for (const bytes of [0, 5, 256 * 1024, 700_000].map((length) => randomBytes(length))) {
      const path = write(bytes);
      const { hash, parts } = await intact(path, { token: TOKENS[0] }, 'bytes');
      expect([hash, parts]).to.deep.equal([createHash('sha256').update(bytes).digest('hex'), []]);
      expect(await damageOf(path)).to.equal(undefined);
    }
  });

  it('masks the token, also across the border of two reads', async () => {
    const hashes = TOKENS.map(async (token) => {
      const bytes = Buffer.alloc(600_000, 'x');
      for (const offset of [0, 256 * 1024 - 5, 600_000 - token.length]) bytes.write(token, offset);
      return (await intact(write(bytes), { token }, 'bytes')).hash;
    });
    expect(new Set(await Promise.all(hashes)).size).to.equal(1);
  });

  it('rejects if the file cannot be read, or the caller aborts', async () => {
    expect(await failureOf(fingerprintOf(newPath(), { digest: 'a' }))).to.include({ code: 'ENOENT' });
    expect(await failureOf(damageOf(directory()))).to.include({ code: 'EISDIR' });
    const controller = new AbortController();
    const result = fingerprintOf(write(randomBytes(10)), { signal: controller.signal });
    controller.abort();
    expect(await failureOf(result)).to.equal(controller.signal.reason);
  });
});
