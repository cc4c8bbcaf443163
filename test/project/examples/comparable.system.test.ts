/**
 * The nodes compare their snapshots: a SQLite database by its rows, and any other by its bytes. No published
 * application supplies `digest`, so the others must save equal bytes for one log, in any process and after a load.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { PROJECT } from '../../support/project.js';
import { itUnless, lacksPrograms } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { describeLanguage, LANGUAGES } from '../clients/languages.js';
import { BUILD_TIMEOUT_MS } from '../clients/native.js';
import { useRuns, type AppRun } from './app-run.js';
import { createWorkingDirectory, EXAMPLES, json, PAGE_APPLICATIONS } from './published.js';

const SQLITE_HEADER = 'SQLite format 3\0';

/** Enough to share the buckets of bash's hash table. JavaScript objects reorder the numbers. */
const KEYS = Array.from(
  { length: 150 },
  (_, i) => [`${(i * 37) % 150}`, `k${i.toString(26)}`, `é"${i}`][i % 3]!,
);

/** Longer than every lease and delay in the requests. */
const PAUSE_MS = 60_000;

type Requests = (key: string, i: number) => string[];

const EXAMPLE_REQUESTS: Record<keyof typeof EXAMPLES, Requests> = {
  jobs: (key, i) =>
    json(
      { op: 'put', job: key, limit: 1 + (i % 2) },
      i % 2 === 0
        ? { op: 'take', worker: key, lease_ms: 5_000 }
        : { op: 'fail', id: i, attempt: 1, reason: key },
    ),
  lock: (key, i) => json({ op: 'acquire', lock: KEYS[i % 20], owner: key, lease_ms: 5_000 }),
  http: (key, i) =>
    json({
      method: 'POST',
      path: `/${encodeURIComponent(key)}`,
      headers: { 'idempotency-key': `${i % 200}` },
    }),
};

describe('the snapshots of every published application are comparable', function () {
  this.timeout(BUILD_TIMEOUT_MS);
  const directory = useTempDirectory();
  const startApp = useRuns();

  async function expectComparable(
    build: (cwd: string) => readonly string[],
    requests: Requests,
  ): Promise<void> {
    const start = (name: string): Promise<AppRun> => {
      const cwd = join(directory(), name);
      return startApp(...createWorkingDirectory(cwd), ...build(cwd));
    };
    const apply = async (app: AppRun, from: number, to: number): Promise<void> => {
      for (let i = from; i < to; i++) {
        for (const value of requests(KEYS[i % KEYS.length]!, i)) await app.handle(value);
      }
    };
    const save = async (app: AppRun, name: string): Promise<string> => {
      expect(await app.save(join(directory(), name))).to.equal('');
      return readFileSync(join(directory(), name), 'latin1');
    };
    const original = await start('original');
    await apply(original, 0, 50);
    await original.pass(PAUSE_MS);
    await apply(original, 50, 120);
    const middle = await save(original, 'middle');
    if (middle.startsWith(SQLITE_HEADER)) return;

    const [replayed, loaded] = [await start('replayed'), await start('loaded')];
    await apply(replayed, 0, 50);
    await replayed.pass(PAUSE_MS);
    await apply(replayed, 50, 120);
    loaded.next = original.next;
    expect(await loaded.load(join(directory(), 'middle'))).to.equal('');
    await loaded.pass(PAUSE_MS);
    expect(await save(loaded, 'copy'), 'directly after a load').to.equal(middle);

    for (const app of [original, replayed, loaded]) await apply(app, 120, 220);
    const last = await save(original, 'last');
    expect(last, 'the requests change the state').to.not.equal(middle);
    expect(await save(replayed, 'last replayed'), 'after a replay').to.equal(last);
    expect(await save(loaded, 'last loaded'), 'after a load and more requests').to.equal(last);
  }

  const saving = PAGE_APPLICATIONS.filter(({ source }) => /\bsave|keepsState/i.test(source));

  it('finds the applications with snapshots in the pages', () =>
    expect(saving).to.have.length.of.at.least(3));

  for (const { title, source, fence } of saving) {
    itUnless(lacksPrograms(...fence.programs))(title, () =>
      expectComparable(
        (cwd) => fence.build(source, cwd),
        (key) => [key, 'ann 5'],
      ),
    );
  }

  for (const [name, { command }] of Object.entries(EXAMPLES)) {
    itUnless(lacksPrograms(command[0]!))(`examples/${name}`, () =>
      expectComparable(() => command, EXAMPLE_REQUESTS[name as keyof typeof EXAMPLES]),
    );
  }

  itUnless(lacksPrograms('python3'))('examples/sqlite', () =>
    expectComparable(
      (cwd) => [`PAXOSD_APP_DIR=${cwd}`, 'python3', `${PROJECT}examples/sqlite/store.py`],
      (_, i) => [`create table if not exists t${i % 3} (n)`],
    ),
  );

  for (const language of LANGUAGES) {
    describeLanguage(language, () => {
      it('kvapp', () =>
        expectComparable(
          // The paths in the commands are relative to the project.
          () => ['env', '-C', PROJECT, ...language.command('kvapp')],
          (key, i) =>
            json(
              { op: 'put', key, value: `${KEYS[i % 7]}\u007f\ud800` },
              { op: 'put', key: 'k', value: `${i}` },
            ),
        ));
    });
  }
});
