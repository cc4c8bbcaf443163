import { appSuite } from '../../src/conform/apps/suite.js';
import { describeLanguage } from '../clients/languages.js';
import { EVERY, some } from '../faults/support/mode.js';
import { PROJECT } from '../support/project.js';
import {
  EXAMINED,
  expectCaught,
  expectKept,
  PATIENCE_MS,
  program,
  SHORT_MS,
  type Mistake,
} from './support.js';

const MISTAKES: readonly Mistake[] = [
  ['turns-round', 'ahead', 'Application protocol', 'it answers entry 1 before entry 0'],
  ['passes-over', 'applies-noset', 'Application protocol', 'when what came before was given with `noset`'],
  ['asks-nothing', 'start', 'Application protocol', 'it has connected, and sends no ClientApp'],
  ['no-entry', 'answers', 'Objects', 'entry is 0 but request.entry is 1'],
  ['answers-all', 'noset', 'Application protocol', 'for which no answer is due'],
  ['dies', 'any-value', 'Objects', 'it gives no answer for entry 4'],
  ['chunk-is-message', 'pieces', 'Streams', 'it ends the connection, and owes the answer for entry 3'],
  ['clock', 'deterministic', 'Determinism', 'in its next life'],
  ['gives-up', 'at-a-follower', 'Connecting an application', 'answer for entry 0'],
  ['read-changes', 'reads', 'Application protocol', 'after it was asked reads'],
  ['own-clock', 'deterministic', 'Determinism', 'in its next life'],
  ['hears-silently', 'own-values', 'Alarms', 'it gives no answer for entry 4'],
  ['saves-nothing', 'saves', 'Application protocol', 'when it goes on from its saved state'],
];

/** One builds on the other, also for the application that only counts them. */
const VALUES = ['put', 'get', 'put', 'get'].map((op, i) =>
  JSON.stringify({ op, key: 'k', value: `${i >> 1}` }),
);

describe('paxosd conform app', () => {
  for (const language of EXAMINED) {
    describeLanguage(language, () => {
      it('finds every rule kept by the key-value application', () =>
        expectKept(
          appSuite({ command: language.command('kvapp'), values: VALUES, timeout_ms: PATIENCE_MS }),
          // It has nothing to say to itself.
          { untold: ['own-values'] },
        ));
    });
  }

  it('finds every rule kept by an application that says things to itself', () => {
    const values = ['acquire', 'acquire', 'renew', 'release', 'look'].map((op) =>
      JSON.stringify({ op, lock: 'a', token: 1 }),
    );
    const command = [process.execPath, `${PROJECT}examples/lock/app.js`];
    const only = EVERY ? [] : ['own-values'];
    return expectKept(appSuite({ command, values, timeout_ms: PATIENCE_MS }), { only });
  });

  it('names the clause that a wrong application breaks', () =>
    expectCaught(some(2, MISTAKES), (mistake) =>
      appSuite({ command: program('app', mistake), values: ['a', 'b', 'a', 'b'], timeout_ms: SHORT_MS }),
    ));
});
