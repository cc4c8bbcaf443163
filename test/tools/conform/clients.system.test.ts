import { expect } from 'chai';
import { clientSuite } from '../../../tools/conform/clients/suite.js';
import { run } from '../../../tools/conform/run.js';
import { describeLanguage } from '../../project/clients/languages.js';
import { some } from '../../support/depth.js';
import {
  CHECKED_LANGUAGES,
  expectDetected,
  expectPasses,
  JOBS,
  LONG_TIMEOUT_MS,
  program,
  SHORT_TIMEOUT_MS,
  type MutantCase,
} from './support.js';

const MUTANTS: readonly MutantCase[] = [
  ['asks-anew', 'once', 'Exactly-once execution', 'a value was executed twice'],
  ['counts-on', 'resumed-numbers', 'Sessions', 'the next new request has number 2'],
  ['chunk-is-message', 'pieces', 'Streams', '"exited with 3"'],
  ['no-hello', 'hello', 'Connecting', 'the client sent a ClientRequest before any ClientConnectRequest'],
  ['same-number', 'numbers', 'Sessions', 'the client reused number 1 of session 65537 for a second value'],
  ['32-bit', 'large-numbers', 'Objects', 'request.id must be an integer'],
  ['trims', 'any-text', 'Objects', 'the client returned "answer to \u00e9'],
  ['first-answer', 'order', 'Responses', 'the client returned "answer to three"'],
  ['ignores-redirect', 'redirect', 'Connecting', 'the client returned nothing for "redirected"'],
  ['follows-for-ever', 'circle', 'Connecting', 'the client returned nothing for "round and round"'],
  ['error-is-answer', 'error-overloaded', 'Errors', 'the client returned ""'],
];

/** Mutants of the watch client. */
const WATCH_MUTANTS: readonly MutantCase[] = [
  ['goes-back', 'watch', 'Watches', 'the client returned ["after 5","after 3"]'],
  ['stays', 'watch', 'Watches', 'the client returned ["after 5",null]'],
  ['forgets-entry', 'watch', 'Watches', 'had seen entry 5, but sent entry 0'],
];

describe('paxosd conform client', () => {
  for (const language of CHECKED_LANGUAGES) {
    describeLanguage(language, () => {
      it('passes all checks for the client', () =>
        expectPasses(
          clientSuite({ command: language.command('driver'), is_driver: true, timeout_ms: LONG_TIMEOUT_MS }),
        ));
    });
  }

  it('passes a small line-based client', () =>
    expectPasses(clientSuite({ command: program('client'), is_driver: false, timeout_ms: LONG_TIMEOUT_MS }), {
      only: some(3, MUTANTS).map(([, check]) => check),
    }));

  it('reports the clause that a faulty client violates', () =>
    expectDetected(some(3, MUTANTS), (mutant) =>
      clientSuite({ command: program('client', mutant), is_driver: false, timeout_ms: SHORT_TIMEOUT_MS }),
    ));

  it('reports the fault of a faulty watch client', async () => {
    for (const [mutant, check, , why] of some(1, WATCH_MUTANTS)) {
      const command = program('watcher', mutant);
      const suite = clientSuite({ command, is_driver: true, timeout_ms: SHORT_TIMEOUT_MS });
      const [finding] = await run(suite, { only: [check], jobs: 1 });
      expect(finding?.why, mutant).to.include(why);
    }
  });

  it('fails a program that exits immediately', async () => {
    const suite = clientSuite({ command: ['false'], is_driver: false, timeout_ms: SHORT_TIMEOUT_MS });
    const findings = await run(suite, { only: ['hello', 'error-overloaded'], jobs: JOBS });
    const reason = 'the client never connected and returned {"failed":"exited with 1"}';
    expect(findings.map(({ why }) => why)).to.deep.equal([reason, 'requires the check "hello" to pass']);
    const [alone] = await run(suite, { only: ['error-overloaded'], jobs: 1 });
    expect(alone).to.include({ outcome: 'broken', why: reason });
  });
});
