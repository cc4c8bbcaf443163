import { expect } from 'chai';
import { hasPassed } from '../../../tools/conform/report.js';
import { run } from '../../../tools/conform/run.js';
import { appSuite } from '../../../tools/conform/apps/suite.js';
import { describeLanguage, PYTHON } from '../../project/clients/languages.js';
import { backgroundProgram, tokenProgram } from '../../system/procedures/databases/applications.js';
import { substitute } from '../../support/patterns.js';
import { EVERY, some } from '../../support/depth.js';
import { PROJECT } from '../../support/project.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import {
  CHECKED_LANGUAGES,
  expectDetected,
  expectPasses,
  LONG_TIMEOUT_MS,
  program,
  SHORT_TIMEOUT_MS,
  type MutantCase,
} from './support.js';

const MUTANTS: readonly MutantCase[] = [
  ['turns-round', 'ahead', 'Application protocol', 'responded to entry 1 before entry 0'],
  ['strict-text', 'any-value', 'Objects', 'sent no response for entry 8'],
  ['passes-over', 'applies-noset', 'Application protocol', 'when the earlier values were sent with `noset`'],
  ['asks-nothing', 'start', 'Application protocol', 'connected but sent no ClientApp'],
  ['no-entry', 'answers', 'Objects', 'entry is 0 but request.entry is 1'],
  ['answers-all', 'noset', 'Application protocol', 'sent an unexpected response'],
  ['dies', 'any-value', 'Objects', 'sent no response for entry 4'],
  ['chunk-is-message', 'pieces', 'Streams', 'closed the connection without a response for entry 3'],
  ['clock', 'deterministic', 'Determinism', 'in its next run'],
  ['gives-up', 'at-a-follower', 'Connecting an application', 'response for entry 0'],
  ['own-clock', 'deterministic', 'Determinism', 'in its next run'],
  ['time-without-response', 'own-values', 'Alarms', 'sent no response for entry 4'],
];

/** Faults in a declared feature, with the check that detects each and part of its reason. */
const BROKEN_FEATURES = [
  ['read-changes', 'reads', 'after serving reads'],
  ['saves-nothing', 'saves', 'after loading its snapshot'],
  ['load-discards', 'saves', 'after loading its snapshot'],
  ['saves-utf8', 'snapshot-any-value', 'after loading its snapshot'],
  ['load-fails', 'saves', 'failed to load its state: bad file'],
  ['flushes-at-exit', 'saves', 'the snapshot changed after the response'],
  ['never-flushes', 'saves', 'the file is empty: close it'],
] as const;

/** Each value depends on the earlier ones, even for the application that only counts them. */
const VALUES = ['get', 'put', 'get', 'put', 'get'].map((op, i) =>
  JSON.stringify({ op, key: 'k', value: `${i >> 1}` }),
);

const NEED_DATABASE = ['commits', 'commit-points', 'state-after-restart'];

describe('paxosd conform app', () => {
  for (const language of CHECKED_LANGUAGES) {
    describeLanguage(language, () => {
      it('passes all checks for the key-value application', () =>
        expectPasses(
          appSuite({ command: language.command('kvapp'), values: VALUES, timeout_ms: LONG_TIMEOUT_MS }),
          // It sets no alarms, and has no database.
          { inconclusive: ['own-values', ...NEED_DATABASE] },
        ));
    });
  }

  it('passes all checks for an application that schedules alarms', () => {
    const values = ['acquire', 'acquire', 'renew', 'release', 'look'].map((op) =>
      JSON.stringify({ op, lock: 'a', token: 1 }),
    );
    const command = [process.execPath, `${PROJECT}examples/lock/app.js`];
    const only = EVERY ? [] : ['own-values'];
    return expectPasses(appSuite({ command, values, timeout_ms: LONG_TIMEOUT_MS }), {
      only,
      inconclusive: EVERY ? NEED_DATABASE : [],
    });
  });

  describeLanguage(PYTHON, () => {
    const directory = useTempDirectory();

    async function outcomesOf(
      source: string,
      only: readonly string[],
      values = ['a', 'b'],
    ): Promise<string[]> {
      const python = ['env', '-C', directory(), `PYTHONPATH=${PROJECT}clients/python`, 'python3', '-B'];
      const command = [...python, '-c', `from paxosd_client import run_app\n${source}`];
      const suite = appSuite({ command, values, timeout_ms: LONG_TIMEOUT_MS });
      return (await run(suite, { only, jobs: 2 })).map(({ outcome }) => outcome);
    }

    it('repeats the request numbers after a snapshot', async () => {
      const source = `
def save(path): open(path, "w").close()
run_app(lambda value, request: str(request.no), save=save, load=lambda path: None)`;
      expect(await outcomesOf(source, ['snapshot-any-value'])).to.deep.equal(['kept']);
    });

    const DEPOSITS = ['ann 1', 'ann 2'];

    it('passes the database of the guide, with a save in the background', async () => {
      const only = ['deterministic', 'saves', 'any-value', 'own-values', 'background-save', 'commits'].concat(
        'deterministic-state',
        'state-after-load',
        'commit-points',
        'state-after-restart',
      );
      expect(await outcomesOf(backgroundProgram(), only, DEPOSITS)).to.deep.equal(only.map(() => 'kept'));
    });

    for (const [fault, ...edit] of [
      ['commits by itself', '    request.later(', '    db.commit()\n    request.later('],
      ['keeps state in memory', '(int(amount), name)', '(seen.append(0) or len(seen), name)'],
    ] as const) {
      it(`detects a database that ${fault}`, async () => {
        const source = `seen = []\n${substitute(tokenProgram(), edit)}`;
        expect(await outcomesOf(source, ['commits'], DEPOSITS)).to.deep.equal(['broken']);
      });
    }

    it('detects a background save that includes a later value', async () => {
      // The writer always loses the race.
      const source = `
import threading
values, is_late = [], threading.Event()
def handle(value, request):
    values.append(value)
    is_late.set()
    return "".join(values)
def save(path):
    is_late.clear()
    def write():
        is_late.wait()
        with open(path, "w") as file: file.write("".join(values))
    return write
run_app(handle, save=save, load=lambda path: values.extend(open(path).read()))`;
      expect(await outcomesOf(source, ['background-save'])).to.deep.equal(['broken']);
    });

    it('sends unusual values at entries that a database has not executed', async () => {
      const source = `
run_app(lambda value, request: "known" if request.entry <= 70000 else value.encode().hex()[:9], first=65000)`;
      expect(await outcomesOf(source, ['any-value'])).to.deep.equal(['broken']);
    });
  });

  for (const [mutant, check, reason] of BROKEN_FEATURES) {
    it(`fails an application whose declared feature does not work: ${mutant}`, async () => {
      const command = program('app', mutant);
      const suite = appSuite({ command, values: ['a', 'b', 'a', 'b'], timeout_ms: LONG_TIMEOUT_MS });
      const findings = await run(suite, { only: [check], jobs: 1 });
      expect(findings[0]?.why).to.include(reason);
      expect(hasPassed(findings, false)).to.equal(false);
    });
  }

  it('does not pass snapshots if no response depends on the saved state', () => {
    const command = program('app', 'load-discards');
    // The snapshot precedes a single value.
    const suite = appSuite({ command, values: ['a'], timeout_ms: LONG_TIMEOUT_MS });
    return expectPasses(suite, { only: ['saves'], inconclusive: ['saves'] });
  });

  it('reports the clause that a faulty application violates', () =>
    expectDetected(some(2, MUTANTS), (mutant) =>
      appSuite({
        command: program('app', mutant),
        values: ['a', 'b', 'a', 'b'],
        timeout_ms: SHORT_TIMEOUT_MS,
      }),
    ));
});
