import { expect } from 'chai';
import { describeLanguage, itOf, LANGUAGES, TYPESCRIPT, type Language } from './languages.js';
import { Driver } from './programs.js';
import { Player, readTranscript, type Scenario } from './transcript.js';
import { EVERY, some } from '../../support/depth.js';
import { TestCredentials } from '../../support/credentials.js';
import { urlOf } from '../../support/project.js';

/** The one transcript that the clients of all languages must pass (clients/README.md, "Transcript"). */
const scenarios = readTranscript(urlOf('clients/transcript.txt'));

/** The only program scenarios that run with a key. The other programs share their authentication code. */
const WITH_KEY = new Set(['An application responds to every value, in order', 'The key-value command puts']);

/** Scenarios with more connections are too slow over TLS. */
const MAX_HANDSHAKES = 5;

/** TLS does not change the messages, so CI plays only this many scenarios with a key. */
const SHOWN_WITH_KEY = 6;

/** CI plays all scenarios in TypeScript, and in each other language a different one of every five. */
function scenariosOf(language: Language): readonly Scenario[] {
  if (EVERY || language === TYPESCRIPT) return scenarios;
  const others = LANGUAGES.filter((one) => one !== TYPESCRIPT);
  return scenarios.filter((_, i) => others[i % others.length] === language);
}

function scenariosWithKey(language: Language): readonly Scenario[] {
  if (EVERY && language === TYPESCRIPT) return scenarios;
  const eligible = scenarios.filter(({ steps }) => {
    const startsNothing = !steps.some(({ text }) => text.startsWith('run '));
    // A TLS handshake can take longer than the short timeout of a call.
    const isUntimed = !steps.some(({ text }) => text.includes(' timeout_ms='));
    return (
      startsNothing &&
      isUntimed &&
      steps.filter(({ text }) => text.endsWith(' connects')).length <= MAX_HANDSHAKES
    );
  });
  return [...some(SHOWN_WITH_KEY, eligible), ...scenarios.filter(({ title }) => WITH_KEY.has(title))];
}

describe('the clients’ transcript', () => {
  for (const language of LANGUAGES) {
    describeLanguage(language, () => {
      let driver: Driver;

      before(() => {
        driver = new Driver(language);
      });

      after(async () => {
        expect(await driver.end(), 'the driver’s exit code').to.equal(0);
      });

      for (const scenario of scenariosOf(language)) {
        itOf(language, scenario.title, () => new Player(language, driver).play(scenario));
      }
    });
  }
});

describe('the clients’ transcript with a cluster key', () => {
  for (const language of some(2, LANGUAGES)) {
    describeLanguage(language, () => {
      const lock = new TestCredentials();
      let driver: Driver;
      let output = '';

      before(() => {
        driver = new Driver(language, { PAXOSD_CLIENT: lock.file('operate') });
      });

      after(async () => {
        expect(await driver.end(), 'the driver’s exit code').to.equal(0);
        lock.remove();
        expect(output + driver.output, 'the output of the clients').to.not.include('pxt1');
      });

      for (const scenario of scenariosWithKey(language)) {
        itOf(language, scenario.title, async () => {
          const player = new Player(language, driver, lock);
          await player.play(scenario);
          output += player.output;
        });
      }
    });
  }
});
