import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { ReplicatedDatabase, type SqlProgram } from './support.js';

/**
 * A stress writer: transactions of all sizes, every kind of checkpoint, VACUUM and reconnections. It prints
 * the number of each transaction after its commit.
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

/** The maximum duration of an epoch, and the maximum time between two kills of a writer. */
const MAX_EPOCH_MS = 3_000;
const MAX_UNTIL_KILL_MS = 800;

/** The statistics of a run. */
export interface Chain {
  /** Acknowledged transactions. */
  commits: number;
  kills: number;
  epochs: number;
  /** Epochs after which the database and its replica were compared byte for byte. */
  equal: number;
  changes: number;
  bytes: number;
}

/**
 * Replicates two stress writers through a chain of epochs, each starting from the previous replica. Throws if
 * the replica lacks an acknowledged transaction, is corrupt or differs from the database.
 */
export async function runChain(
  program: SqlProgram,
  path: string,
  { commits, seed }: { readonly commits: number; readonly seed: number },
): Promise<Chain> {
  let drawn = seed;
  const draw = (): number => (drawn = (drawn * 48_271) % 2_147_483_647) / 2_147_483_647;
  const until = Math.ceil(commits / WRITERS);
  const acknowledged = Array.from({ length: WRITERS }, () => 0);
  const isDone = (): boolean => acknowledged.every((n) => n >= until);
  const chain: Chain = { commits: 0, kills: 0, epochs: 0, equal: 0, changes: 0, bytes: 0 };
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
    const replicated = await ReplicatedDatabase.fresh(path);
    const epoch = new Epoch(replicated, until, acknowledged, `${seed} ${chain.epochs}`);
    const end_ms = performance.now() + draw() * MAX_EPOCH_MS;
    while (!isDone() && performance.now() < end_ms) {
      await sleep(draw() * MAX_UNTIL_KILL_MS);
      epoch.kill(Math.floor(draw() * WRITERS));
      chain.kills++;
    }
    const is_graceful = isDone() || draw() < 0.5;
    await epoch.end(is_graceful);
    chain.epochs++;
    chain.changes += replicated.changes;
    chain.bytes += replicated.bytes;
    if (is_graceful) {
      await replicated.expectEqual(program);
      chain.equal++;
    } else replicated.close();
    await expectIntact(program, copy, acknowledged);
  }
  chain.commits = acknowledged.reduce((sum, n) => sum + n, 0);
  return chain;
}

/**
 * Asserts that the replica is intact and has every acknowledged commit. It may have unacknowledged ones too.
 */
async function expectIntact(program: SqlProgram, copy: string, acknowledged: number[]): Promise<void> {
  expect(await program.run(copy, 'pragma integrity_check')).to.deep.equal([['ok']]);
  const rows = await program.run(copy, 'select n from done order by who');
  for (const [writer, [n]] of rows.entries()) {
    expect(n, `transactions of program ${writer}`).to.be.at.least(acknowledged[writer] ?? 0);
    acknowledged[writer] = Number(n);
  }
  await program.close(copy);
}

/** The writers of one epoch. */
class Epoch {
  readonly #replicated: ReplicatedDatabase;
  readonly #until: number;
  readonly #acknowledged: number[];
  readonly #seed: string;
  readonly #programs: (ChildProcess | undefined)[] = [];
  readonly #timer: NodeJS.Timeout;
  #state: 'running' | 'ending' | 'over' = 'running';
  #failure: Error | undefined;

  constructor(replicated: ReplicatedDatabase, until: number, acknowledged: number[], seed: string) {
    this.#replicated = replicated;
    this.#until = until;
    this.#acknowledged = acknowledged;
    this.#seed = seed;
    for (let writer = 0; writer < WRITERS; writer++) this.#start(writer);
    this.#timer = setInterval(() => this.#ship(), 20);
  }

  #ship(): void {
    try {
      this.#replicated.ship();
    } catch (error) {
      this.#failure ??= error as Error;
    }
  }

  #start(writer: number): void {
    const args = [this.#replicated.path, writer, this.#until, `${this.#seed} ${performance.now()}`].map(
      String,
    );
    const program = spawn('python3', ['-c', WRITER, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
    this.#programs[writer] = program;
    let rest = '';
    program.stdout.setEncoding('latin1').on('data', (output: string) => {
      if (this.#state === 'over') return;
      // Replicate the commits before counting their acknowledgements.
      this.#ship();
      const lines = (rest + output).split('\n');
      rest = lines.pop() ?? '';
      this.#acknowledged[writer] = Math.max(this.#acknowledged[writer] ?? 0, Number(lines.at(-1) ?? 0));
    });
    program.once('close', () => {
      this.#programs[writer] = undefined;
      if (this.#state === 'running' && (this.#acknowledged[writer] ?? 0) < this.#until) this.#start(writer);
    });
  }

  kill(writer: number): void {
    this.#programs[writer]?.kill('SIGKILL');
  }

  /** A graceful end replicates all commits. Otherwise the machine fails with commits in flight. */
  async end(is_graceful: boolean): Promise<void> {
    this.#state = is_graceful ? 'ending' : 'over';
    clearInterval(this.#timer);
    const programs = this.#programs.filter((program) => program !== undefined);
    const ends = programs.map((program) => once(program, 'close'));
    for (const program of programs) program.kill('SIGKILL');
    await Promise.all(ends);
    if (is_graceful) this.#ship();
    this.#state = 'over';
    if (this.#failure !== undefined) throw this.#failure;
  }
}
