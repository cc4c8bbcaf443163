/** Random SQL for the writers of writers.test.ts. It is generated here, so that every SQLite runs the same. */
import type { SeededRandom } from '../../../support/random.js';

export type Mode = 'delete' | 'wal';

/** One connection: the parameters of its URI, its statements, and the milliseconds until the next. */
interface Request {
  readonly options: string;
  readonly statements: readonly string[];
  readonly rest: number;
}

const PAGE_SIZES = [1024, 4096, 4096, 16_384];
const KEYS = 600;
const REQUESTS = 200;

/** The rows with negative keys are never deleted, so the database stays large enough for the journal tracker. */
export function schemaOf(random: SeededRandom, mode: Mode): string {
  return `pragma page_size=${random.pick(PAGE_SIZES)}; pragma auto_vacuum=${random.pick([0, 0, 1, 2])};
    create table items(id integer primary key, tag, body); create index by_tag on items(tag);
    with recursive n(i) as (select -${KEYS} union all select i + 1 from n where i < ${KEYS})
    insert into items select i, random(), randomblob(2000) from n; pragma journal_mode=${mode}`;
}

function change(random: SeededRandom): string[] {
  const insert = (): string =>
    `replace into items values (${random.below(KEYS)}, random(), randomblob(${random.pick([20, 200, 3000, 30_000])}))`;
  const key = random.below(KEYS);
  return random.pick([
    [insert()],
    [insert(), insert()],
    [`delete from items where id between ${key} and ${key + 8}`],
    [`update items set body = randomblob(length(body)) where id between ${-key} and ${8 - key}`],
    ['savepoint s', insert(), insert(), insert(), 'rollback to s', 'release s'],
  ]);
}

function transaction(random: SeededRandom, has_other: boolean): string[] {
  const rarely = (chance: number, ...statements: string[]): string[] =>
    random.chance(chance) ? statements : [];
  return [
    ...rarely(0.04, `pragma main.wal_checkpoint(${random.pick(['passive', 'restart', 'truncate'])})`),
    ...rarely(0.01, `pragma main.page_size=${random.pick(PAGE_SIZES)}`, 'vacuum'),
    'begin immediate',
    ...Array.from({ length: random.pick([1, 1, 3, 12]) }, () => change(random)).flat(),
    ...rarely(0.05, 'pragma incremental_vacuum(20)'),
    ...(has_other ? ['insert into other.events values (1)'] : []),
    random.chance(0.1) ? 'rollback' : 'commit',
  ];
}

/** A transaction that includes the database at `other_path` has a super-journal. */
export function scriptOf(random: SeededRandom, mode: Mode, other_path: string): Request[] {
  return Array.from({ length: REQUESTS }, () => {
    const has_other = random.chance(0.05);
    const pragmas = [
      'busy_timeout=20',
      `secure_delete=${random.pick([0, 0, 1])}`,
      `cache_size=${random.pick([5, 2000, 2000, 2000])}`,
      `mmap_size=${random.pick([0, 0, 2 ** 26])}`,
      `journal_size_limit=${random.pick([-1, -1, 0])}`,
      `synchronous=${random.pick(['full', 'full', 'full', 'normal', 'off'])}`,
      `journal_mode=${random.chance(0.04) ? random.pick(['persist', 'truncate', 'wal']) : mode}`,
      `locking_mode=${random.chance(0.05) ? 'exclusive' : 'normal'}`,
    ];
    const statements = [
      ...pragmas.map((pragma) => `pragma ${pragma}`),
      ...(has_other ? [`attach '${other_path}' as other`, 'create table if not exists other.events(n)'] : []),
      ...Array.from({ length: random.pick([1, 1, 1, 3]) }, () => transaction(random, has_other)).flat(),
    ];
    return { options: `psow=${random.pick([0, 1, 1, 1])}`, statements, rest: random.below(30) };
  });
}
