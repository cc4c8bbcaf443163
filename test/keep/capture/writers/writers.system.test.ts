/**
 * Several processes write to one database, each with a connection per request, and are sometimes killed. Cuts run beside
 * them. At random moments the processes are stopped, and after another cut the store must have the same bytes.
 */
import { expect } from 'chai';
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { hasBlockedThread, stopStamp } from '../../../../src/keep/capture/program-files.js';
import { runSliced } from '../../../../src/keep/common/work.js';
import { linkTarget } from '../../../../src/process/processes.js';
import { deep, EVERY, FAULTS_TIMEOUT_MS } from '../../../support/depth.js';
import { PROJECT } from '../../../support/project.js';
import { needsPython } from '../../../support/python.js';
import { SeededRandom } from '../../../support/random.js';
import { itSlowUnless, lacks, lacksPrograms } from '../../../support/skipping.js';
import { usePair, type Pair } from '../../directory/support.js';
import { listStore, REPLICATED } from '../listing.js';
import { pythonCommand } from '../python.js';
import { schemaOf, scriptOf, type Mode } from './scripts.js';

const WRITERS = 3;
const SEEDS = EVERY ? deep(4, 40) : 1;
/** Per seed: the stops at which the database has changed, and how many of them must follow only narrowed cuts. */
const STOPS = EVERY ? { changed: 150, narrowed: 20 } : { changed: 15, narrowed: 3 };

const RECENT_SQLITE = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'paxosd-sqlite/lib');

type Command = readonly [file: string, args: readonly string[]];

class Run {
  readonly #pair: Pair;
  readonly #random: SeededRandom;
  readonly #mode: Mode;
  readonly #command: Command;
  readonly #path: string;
  readonly #writers: ChildProcess[] = [];
  #started = 0;
  version = '';
  changed = 0;
  narrowed = 0;

  constructor(pair: Pair, seed: number, mode: Mode, command: Command) {
    this.#pair = pair;
    this.#random = new SeededRandom(seed);
    this.#mode = mode;
    this.#command = command;
    this.#path = pair.primary.at('app.db');
  }

  async play(): Promise<void> {
    const pair = this.#pair;
    const create =
      'import sqlite3, sys; db = sqlite3.connect(sys.argv[1]); db.executescript(sys.argv[2]); db.close()';
    execFileSync('python3', ['-c', create, this.#path, schemaOf(this.#random, this.#mode)]);
    await pair.promote();
    await pair.cut();
    try {
      let before: Buffer = readFileSync(this.#path);
      while (this.changed < STOPS.changed || this.narrowed < STOPS.narrowed) {
        await this.#cutWhileRunning();
        const after = await this.#cutWhileStopped();
        const logged = pair.primary.logged.splice(0).join('\n');
        expect(logged).not.to.match(/keep-missed|cannot/);
        if (after.equals(before)) continue;
        before = after;
        this.changed++;
        if (!logged.includes('keep-compares')) this.narrowed++;
      }
    } finally {
      pair.pids = [];
      while (this.#writers.length > 0) await this.#kill();
      await pair.primary.service.release();
    }
  }

  async #start(): Promise<void> {
    const script = join(this.#pair.top, `script-${this.#started++}`);
    writeFileSync(script, JSON.stringify(scriptOf(this.#random, this.#mode, `${this.#path}2`)));
    const [file, args] = this.#command;
    const writer = spawn(file, [...args, this.#path, script], { stdio: ['ignore', 'pipe', 'inherit'] });
    this.#writers.push(writer);
    this.version = String(await once(writer.stdout, 'data')).trim();
  }

  async #kill(): Promise<void> {
    const writer = this.#writers.shift()!;
    if (writer.kill('SIGKILL')) await once(writer, 'exit');
  }

  async #cutWhileRunning(): Promise<void> {
    const pair = this.#pair;
    const random = this.#random;
    if (this.#writers.length > 0 && random.chance(0.02)) await this.#kill();
    while (this.#writers.length < WRITERS) await this.#start();
    pair.pids = this.#writers.map(({ pid }) => pid!);
    for (const writer of this.#writers) writer.kill('SIGCONT');
    for (let cuts = random.below(3); cuts > 0; cuts--) {
      await pause(random.below(6));
      // Verification must not mistake the writes in progress for missed ones.
      if (random.chance(0.2)) await runSliced(pair.primary.service.verifyDatabases());
      await pair.cut();
    }
    await pause(random.below(6));
  }

  /** Returns the contents of the database. */
  async #cutWhileStopped(): Promise<Buffer> {
    const pair = this.#pair;
    const { pids } = pair;
    for (const writer of this.#writers) {
      expect(writer.kill('SIGSTOP'), `the writer runs (signal ${writer.signalCode})`).to.equal(true);
    }
    for (
      let stamp = stopStamp(pids);
      stamp === undefined || hasBlockedThread(stamp);
      stamp = stopStamp(pids)
    ) {
      await pause(1);
    }
    // Otherwise a cut that pauses the writers would also resume them.
    pair.pids = [];
    await pair.cut();
    const stored = listStore(pair.replica.replica.store).get(`${REPLICATED}/app.db`)!.bytes;
    const local = readFileSync(this.#path);
    expect(stored.equals(local), `the store has the database after ${this.changed} changes`).to.equal(true);
    return local;
  }
}

describe('the capture of a database with several writers', function () {
  this.timeout(4 * FAULTS_TIMEOUT_MS);
  needsPython();
  const newPair = usePair();

  async function check(test: Mocha.Context, mode: Mode, command: Command): Promise<void> {
    const pairs = Array.from({ length: SEEDS }, newPair);
    const runs = pairs.map((pair, index) => new Run(pair, index + 1, mode, command));
    for (const run of runs) await run.play();
    const total = (key: 'changed' | 'narrowed'): number => runs.reduce((sum, run) => sum + run[key], 0);
    test.runnable().title += ` (${runs[0]!.version}, ${total('narrowed')} of ${total('changed')} checks after narrowed cuts)`;
    // The thread exits after the release. A descriptor that remained would make this time out.
    while (pairs.some(holdsJournal)) await pause(10);
  }

  const itWithRecent = itSlowUnless(lacks('~/.cache/paxosd-sqlite', existsSync(RECENT_SQLITE)));
  const itWithGo = itSlowUnless(lacksPrograms('go'));

  for (const mode of ['delete', 'wal'] as const) {
    it(`misses no byte with journal_mode=${mode}`, function () {
      return check(this, mode, pythonCommand('sql_writer.py'));
    });

    itWithRecent(`misses no byte with journal_mode=${mode} and a recent SQLite`, function () {
      return check(this, mode, [
        'env',
        [`LD_LIBRARY_PATH=${RECENT_SQLITE}`, ...pythonCommand('sql_writer.py').flat()],
      ]);
    });

    itWithGo(`misses no byte with journal_mode=${mode} and the Go port`, function () {
      const writer = join(newPair().top, 'writer');
      execFileSync('go', ['build', '-buildvcs=false', '-o', writer], {
        cwd: join(PROJECT, 'test/keep/capture/writers'),
      });
      return check(this, mode, [writer, []]);
    });
  }
});

function holdsJournal({ primary }: Pair): boolean {
  return readdirSync('/proc/self/fd').some((fd) =>
    linkTarget(`/proc/self/fd/${fd}`).startsWith(primary.at('app.db-')),
  );
}
