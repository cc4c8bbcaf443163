import { expect } from 'chai';
import { describeLanguage, LANGUAGES, type Program } from '../../project/clients/languages.js';
import { Driver, RunningProgram } from '../../project/clients/programs.js';
import { itSlow, some } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';

/** The leader is killed after a quarter of these requests. */
const REQUESTS = 400;

describe('integration: applications and clients in compiled languages', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  /** Passes on the client credentials if the tests run with a key. */
  const credentials = { PAXOSD_CLIENT: process.env['PAXOSD_CLIENT'] ?? '' };

  const compiled = LANGUAGES.filter(({ prepare }) => prepare !== undefined);
  // languages.test.ts covers leader kills for every language.
  for (const language of some(1, compiled)) {
    describeLanguage(language, () => {
      const command = (program: Program): string => language.command(program).join(' ');

      itSlow('execute each of many concurrent requests once across a failover', async () => {
        const all = await cluster({ nodes: 3, app: `${command('driver')} app` });
        const driver = new Driver(language, credentials);
        driver.send({ do: 'open', client: 'c', servers: all.servers });
        const values = Array.from({ length: REQUESTS }, (_, i) => `value ${i}`);
        const answers = values.map(async (value) => {
          driver.send({ do: 'request', client: 'c', call: value, value, timeout_ms: 30_000 });
          return driver.result(value);
        });
        await answers[REQUESTS / 4];
        await (await all.leader()).kill();
        const entries = (await Promise.all(answers)).map(({ answer, entry, id, no }, i) => {
          expect(answer).to.equal(`${Number(id)}.${Number(no)}@${Number(entry)} value ${i}`);
          return Number(entry);
        });
        expect(await driver.end()).to.equal(0);
        const leader = await all.leader();
        const log = await all.log(leader, Math.max(...entries) + 1);
        const logged = new Map(log.toReversed().map(({ value, entry }) => [value, entry]));
        expect(values.map((value) => logged.get(value))).to.deep.equal(entries);
      });

      it('put a key and read it after a failover', async () => {
        const all = await cluster({ nodes: 3, app: command('kvapp') });
        const kv = (...words: string[]): Promise<unknown> =>
          new RunningProgram(language, 'kvclient', [all.servers, ...words], credentials).ended();
        const found = { code: 0, stdout: 'hello wörld 🐍\n', stderr: '' };
        expect(await kv('put', 'greeting', 'hello', 'wörld 🐍')).to.deep.equal(found);
        await (await all.leader()).kill();
        expect(await kv('get', 'greeting')).to.deep.equal(found);
        expect(await kv('get', 'nothing')).to.deep.include({ code: 1, stdout: '' });
      });
    });
  }
});
