import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Followed, type SqlProgram } from './support.js';

/**
 * A rough program: transactions of all sizes, each kind of checkpoint, VACUUM, new connections. It says the number of each transaction when SQLite
 * has told it that it is committed.
 */
const WRITER = `
import os, random, sqlite3, sys
path, me, until, seed = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), sys.argv[4]
draw = random.Random(seed)
def connect():
    db = sqlite3.connect(path, isolation_level=None, timeout=60)
    db.execute("pragma synchronous=off")
    db.execute("pragma wal_autocheckpoint=%d" % draw.choice([0, 1, 50, 1000]))
    db.execute("pragma cache_size=%d" % draw.choice([10, 2000]))
    return db
db = connect()
(n,) = db.execute("select n from done where who = ?", (me,)).fetchone()
while n < until:
    luck = draw.random()
    if luck < 0.01: db.execute("pragma wal_checkpoint(%s)" % draw.choice(["passive", "full", "restart", "truncate"])).fetchall()
    elif luck < 0.015: db.close(); db = connect()
    elif luck < 0.0155: db.execute("vacuum")
    db.execute("begin immediate")
    for _ in range(draw.choice([1, 1, 1, 2, 5])):
        k, kind = draw.randrange(3000), draw.random()
        if kind < 0.6: db.execute("insert or replace into t values (?, ?)", (k, os.urandom(draw.choice([10, 100, 300, 3000]))))
        elif kind < 0.8: db.execute("update t set v = v || 'x' where k = ?", (k,))
        else: db.execute("delete from t where k = ?", (k,))
    if luck > 0.9995: db.executemany("insert or replace into t values (?, ?)", ((k, os.urandom(5000)) for k in range(1000)))
    if draw.random() < 0.02: db.execute("rollback"); continue
    n += 1
    db.execute("update done set n = ? where who = ?", (n, me))
    db.execute("commit")
    os.write(1, b"%d\\n" % n)
`;

const WRITERS = 2;

/** How long a machine lives, and how long until one of its programs is killed. */
const MAX_LIFE_MS = 3_000;
const MAX_UNTIL_KILL_MS = 800;

/** What a chain went through. */
export interface Chain {
  /** Transactions that were answered. */
  commits: number;
  kills: number;
  lives: number;
  /** Lives after which the database and its copy were compared byte for byte. */
  equal: number;
  changes: number;
  bytes: number;
}

/**
 * Follows two rough programs on one machine after another: each begins with the copy that was made on the last one. Throws if an answered
 * transaction isn't in the copy, if the copy isn't sound, or if it differs from the database.
 */
export async function runChain(
  program: SqlProgram,
  path: string,
  { commits, seed }: { readonly commits: number; readonly seed: number },
): Promise<Chain> {
  let drawn = seed;
  const draw = (): number => (drawn = (drawn * 48_271) % 2_147_483_647) / 2_147_483_647;
  const until = Math.ceil(commits / WRITERS);
  const answered = Array.from({ length: WRITERS }, () => 0);
  const isDone = (): boolean => answered.every((n) => n >= until);
  const chain: Chain = { commits: 0, kills: 0, lives: 0, equal: 0, changes: 0, bytes: 0 };
  const copy = `${path}.copy`;
  await program.runAll(
    copy,
    'pragma journal_mode=wal',
    'create table t (k integer primary key, v)',
    'create table done (who integer primary key, n)',
    'insert into done values (0, 0), (1, 0)',
  );
  await program.close(copy);
  while (!isDone()) {
    const followed = await Followed.fresh(path);
    const life = new Life(followed, until, answered, `${seed} ${chain.lives}`);
    const end_ms = performance.now() + draw() * MAX_LIFE_MS;
    while (!isDone() && performance.now() < end_ms) {
      await sleep(draw() * MAX_UNTIL_KILL_MS);
      life.kill(Math.floor(draw() * WRITERS));
      chain.kills++;
    }
    const isInOrder = isDone() || draw() < 0.5;
    await life.end(isInOrder);
    chain.lives++;
    chain.changes += followed.changes;
    chain.bytes += followed.bytes;
    if (isInOrder) {
      await followed.expectEqual(program);
      chain.equal++;
    } else followed.close();
    await expectSound(program, copy, answered);
  }
  chain.commits = answered.reduce((sum, n) => sum + n, 0);
  return chain;
}

/** The copy is whole, and has what was answered; perhaps more, which was committed and not said yet. */
async function expectSound(program: SqlProgram, copy: string, answered: number[]): Promise<void> {
  expect(await program.run(copy, 'pragma integrity_check')).to.deep.equal([['ok']]);
  const rows = await program.run(copy, 'select n from done order by who');
  for (const [who, [n]] of rows.entries()) {
    expect(n, `transactions of program ${who}`).to.be.at.least(answered[who] ?? 0);
    answered[who] = Number(n);
  }
  await program.close(copy);
}

/** The programs on one machine. */
class Life {
  readonly #followed: Followed;
  readonly #until: number;
  readonly #answered: number[];
  readonly #seed: string;
  readonly #programs: (ChildProcess | undefined)[] = [];
  readonly #timer: NodeJS.Timeout;
  #state: 'running' | 'ending' | 'over' = 'running';
  #failure: Error | undefined;

  constructor(followed: Followed, until: number, answered: number[], seed: string) {
    this.#followed = followed;
    this.#until = until;
    this.#answered = answered;
    this.#seed = seed;
    for (let who = 0; who < WRITERS; who++) this.#start(who);
    this.#timer = setInterval(() => this.#ship(), 20);
  }

  #ship(): void {
    try {
      this.#followed.ship();
    } catch (error) {
      this.#failure ??= error as Error;
    }
  }

  #start(who: number): void {
    const words = [this.#followed.path, who, this.#until, `${this.#seed} ${performance.now()}`].map(String);
    const program = spawn('python3', ['-c', WRITER, ...words], { stdio: ['ignore', 'pipe', 'inherit'] });
    this.#programs[who] = program;
    let rest = '';
    program.stdout.setEncoding('latin1').on('data', (output: string) => {
      if (this.#state === 'over') return;
      // First what it had committed, then what it says.
      this.#ship();
      const lines = (rest + output).split('\n');
      rest = lines.pop() ?? '';
      this.#answered[who] = Math.max(this.#answered[who] ?? 0, Number(lines.at(-1) ?? 0));
    });
    program.once('close', () => {
      this.#programs[who] = undefined;
      if (this.#state === 'running' && (this.#answered[who] ?? 0) < this.#until) this.#start(who);
    });
  }

  kill(who: number): void {
    this.#programs[who]?.kill('SIGKILL');
  }

  /** In order: all that was committed is taken. Otherwise the machine dies in the middle. */
  async end(is_in_order: boolean): Promise<void> {
    this.#state = is_in_order ? 'ending' : 'over';
    clearInterval(this.#timer);
    const programs = this.#programs.filter((program) => program !== undefined);
    const ends = programs.map((program) => once(program, 'close'));
    for (const program of programs) program.kill('SIGKILL');
    await Promise.all(ends);
    if (is_in_order) this.#ship();
    this.#state = 'over';
    if (this.#failure !== undefined) throw this.#failure;
  }
}
