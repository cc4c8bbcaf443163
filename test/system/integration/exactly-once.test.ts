import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Client, RequestError, UnknownOutcomeError } from '../../../clients/typescript/index.js';
import { EVERY } from '../../support/depth.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import { errorCode, withDefaults } from '../../support/process-wire.js';

describe('integration: exactly-once execution', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('with a short request timeout', () => {
    const cluster = useClusters();

    it('row 60: outcome() returns the response of a request that timed out, without executing it again', async () => {
      const all = await cluster({ nodes: 3, app: TEST_APP, flags: ['--request-timeout-ms', '500'] });
      await all.leader();
      const release = join(all.directory, 'release');
      const client = all.client();
      const lost = await client.request(`wait ${release}`, { timeout_ms: 1_200 }).then(
        () => undefined,
        (error: unknown) => error,
      );
      expect(lost).to.be.instanceOf(UnknownOutcomeError);
      const { asked } = lost as UnknownOutcomeError;

      const { raw } = await all.session(asked.id);
      raw.request(asked.no, asked.value);
      const refusal = await raw.next();
      expect(errorCode(refusal)).to.be.oneOf(['timeout', 'leadership-lost']);
      await writeFile(release, '');
      const other = all.client();
      expect((await other.outcome(lost as UnknownOutcomeError)).value).to.equal('waited, 0 before');
      expect((await other.request('next')).value).to.equal('1:next');
    });
  });

  describe('with sessions and request numbers', () => {
    const cluster = useSharedCluster(() => ({ nodes: 3, app: TEST_APP }));

    it('row 58: request numbers may have gaps, be out of order and repeat, but not with another value', async () => {
      const { raw } = await cluster().session();
      raw.request(5, 'five').request(100, 'hundred').request(3, 'three');
      const fresh = await raw.take(3);
      expect(fresh.map(({ value }) => value?.split(':')[1])).to.eql(['five', 'hundred', 'three']);
      expect(fresh.map(({ request }) => request?.no)).to.eql([5, 100, 3]);
      raw.request(3, 'three').request(5, 'five').request(100, 'hundred');
      const old = await raw.take(3);
      const values = new Map(old.map(({ request, value }) => [request?.no, value]));
      for (const { request, value } of fresh) expect(values.get(request?.no)).to.equal(value);
      for (const [no, value] of [
        [3, 'not three'],
        [5, ''],
      ] as const) {
        const refusal = await raw.request(no, value).next();
        expect(errorCode(refusal)).to.equal('number-reused');
        expect(refusal.error).to.match(/continue from number 101$/);
        expect(refusal.entry).to.equal(fresh.find(({ request }) => request?.no === no)!.entry);
      }
    });

    it('a client that resumes from an outdated saved session has its next write executed', async () => {
      const before = cluster().client();
      await before.request('noted');
      const session = before.session!;
      await before.request('after the note');
      before.close();
      const after = cluster().client({ session });
      expect((await after.request('something new')).value).to.match(/:something new$/);
      after.close();
    });

    it('row 58: a request number that is no longer retained is rejected with session-expired', async () => {
      const { raw } = await cluster().session();
      for (let first = 1; first <= 300; first += 100) {
        for (let no = first; no < first + 100; no++) raw.request(no, `number ${no}`);
        await raw.take(100);
      }
      raw.request(1, 'number 1').request(300, 'number 300');
      const answers = await raw.take(2);
      expect(errorCode(answers.find(({ request }) => request?.no === 1)!)).to.equal('session-expired');
      expect(answers.find(({ request }) => request?.no === 300)!.value).to.match(/:number 300$/);
    });

    it("row 59: a request with another session's id is rejected with an error that names both sessions", async () => {
      const mine = await cluster().session();
      const other = await cluster().session();
      other.raw.request(1, 'not yours', mine.id);
      const refusal = await other.raw.next();
      expect(errorCode(refusal)).to.equal('foreign-id');
      expect(refusal.error).to.contain(String(other.id)).and.contain(String(mine.id));
      other.raw.request(1, 'mine');
      expect((await other.raw.next()).value).to.match(/:mine$/);
    });

    it('row 59: a hello with a session id that was never issued is rejected with no-such-session', async () => {
      const leader = await cluster().leader();
      const raw = await cluster().connect(leader);
      for (const id of [3 * 65_536, 2 ** 50 + 1]) {
        expect(errorCode(await raw.hello(id)), String(id)).to.equal('no-such-session');
      }
      expect(await raw.hello()).to.deep.include({ type: 10 });
    });

    it('row 57: a new connection takes over a session, and the old one gets an error and is closed', async () => {
      const mine = await cluster().session();
      mine.raw.request(1, 'from the first');
      const { value } = await mine.raw.next();
      const taker = await cluster().session(mine.id);
      expect(errorCode(await mine.raw.next())).to.equal('session-taken-over');
      await mine.raw.ended();
      taker.raw.request(1, 'from the first');
      expect((await taker.raw.next()).value).to.equal(value);
      taker.raw.request(1, 'from the second');
      expect(errorCode(await taker.raw.next())).to.equal('number-reused');
    });

    it('row 57: when two clients share a session, each number is executed once and answered only to its sender', async () => {
      const { id, raw } = await cluster().session();
      raw.request(1, 'start');
      await raw.next();
      const session = { id, no: 2 };
      const contenders = ['left', 'right'].map((name) => ({ name, client: cluster().client({ session }) }));
      const results = await Promise.all(contenders.map(({ name, client }) => sendInOrder(client, id, name)));
      const [left, right] = results;
      for (const no of left!.keys()) {
        expect(right!.has(no), `number ${no} was answered to both clients`).to.equal(false);
      }
      const count = await cluster().settled();
      const log = await cluster().log(await cluster().leader(), count);
      const firsts = new Map<number, string>();
      for (const entry of log) {
        if (entry.id === id && !firsts.has(entry.no)) firsts.set(entry.no, entry.value);
      }
      for (const answers of results) {
        for (const [no, value] of answers) expect(value.split(':')[1]).to.equal(firsts.get(no));
      }
      // While they compete, neither may get a response. A single client is served again.
      const { value } = await contenders[0]!.client.askAgain({ id, no: 22, value: 'the last word' });
      expect(value).to.match(/:the last word$/);
    });

    // These tests come last, because each new leader issues further session ids.
    it('row 56: a repeated request is executed once and gets the same response, also after a failover', async () => {
      const all = cluster();
      const first = await all.session();
      first.raw.request(1, 'a').request(1, 'a');
      const answers = (await first.raw.take(2)).map(withDefaults);
      const [answer] = answers;
      const place = Number(/^(\d+):a$/.exec(answer?.value ?? '')?.[1]);
      expect(place).to.be.above(0);
      expect(answers).to.eql([answer, answer]);

      let leader = first.leader;
      for (let failover = 0; failover < (EVERY ? 2 : 1); failover++) {
        await leader.kill();
        const again = await all.session(first.id);
        expect(again.id).to.equal(first.id);
        again.raw.request(1, 'a');
        expect(withDefaults(await again.raw.next())).to.eql(answer);
        await leader.start();
        leader = again.leader;
      }
      const { raw } = await all.session(first.id);
      raw.request(2, 'b');
      expect((await raw.next()).value).to.equal(`${place + 1}:b`);
    });

    it('row 56: a request that was committed without a response is executed once when retried after a failover', async () => {
      const all = cluster();
      const { raw, id, leader } = await all.session();
      const release = join(all.directory, 'release');
      raw.request(1, 'first').request(2, `wait ${release}`).request(3, 'third');
      const place = Number((await raw.next()).value?.replace(':first', ''));
      // The requests are chosen but unanswered, because the application is blocked.
      await leader.until('two unanswered entries', ({ app }) => 'unanswered' in app && app.unanswered >= 2);
      await leader.kill();
      await writeFile(release, '');

      const again = await all.session(id);
      again.raw.request(3, 'third').request(2, `wait ${release}`);
      const answers = await again.raw.take(2);
      const byNumber = new Map(answers.map((answer) => [answer.request?.no, answer.value]));
      expect(byNumber.get(2)).to.equal(`waited, ${place} before`);
      expect(byNumber.get(3)).to.equal(`${place + 1}:third`);
    });
  });
});

/** Sends request numbers 2 to 21 in a contended session, and returns the responses that this client received. */
async function sendInOrder(client: Client, id: number, name: string): Promise<Map<number, string>> {
  const answers = new Map<number, string>();
  for (let no = 2; no < 22; no++) {
    const value = `${name} ${no}`;
    const answer = await client.askAgain({ id, no, value }).catch((error: unknown) => {
      if (!(error instanceof RequestError)) throw error;
      if (error.code !== 'number-reused') {
        expect(error, 'any error other than number-reused').to.be.instanceOf(UnknownOutcomeError);
      }
      return undefined;
    });
    if (answer !== undefined) answers.set(no, answer.value);
  }
  return answers;
}
