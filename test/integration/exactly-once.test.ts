import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Client, RequestError, UnknownOutcomeError } from '../../clients/typescript/index.js';
import { EVERY } from '../faults/support/mode.js';
import { TEST_APP, TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../support/cluster-hooks.js';
import { errorCode, withDefaults } from '../support/process-wire.js';

describe('integration: exactly once', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('where nodes give requests up soon', () => {
    const cluster = useClusters();

    it('row 60: a time-out, then the commit, then asking again; "did it happen?" has an answer', async () => {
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

  describe('with numbers of all kinds', () => {
    const cluster = useSharedCluster(() => ({ nodes: 3, app: TEST_APP }));

    it('row 58: numbers may have gaps, be old, and come again; another value under an old one is refused', async () => {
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

    it('a program that begins again with an older note of its session has its next write done', async () => {
      const before = cluster().client();
      await before.request('noted');
      const session = before.session!;
      await before.request('after the note');
      before.close();
      const after = cluster().client({ session });
      expect((await after.request('something new')).value).to.match(/:something new$/);
      after.close();
    });

    it('row 58: a number of which nobody knows any more whether it ran is refused, never run again', async () => {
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

    it("row 59: somebody else's id is refused, by name of the session that the connection speaks for", async () => {
      const mine = await cluster().session();
      const other = await cluster().session();
      other.raw.request(1, 'not yours', mine.id);
      const refusal = await other.raw.next();
      expect(errorCode(refusal)).to.equal('foreign-id');
      expect(refusal.error).to.contain(String(other.id)).and.contain(String(mine.id));
      other.raw.request(1, 'mine');
      expect((await other.raw.next()).value).to.match(/:mine$/);
    });

    it('row 59: a session that nobody issued, or of a round to come, is not gone on with', async () => {
      const leader = await cluster().leader();
      const raw = await cluster().connect(leader);
      for (const id of [3 * 65_536, 2 ** 50 + 1]) {
        expect(errorCode(await raw.hello(id)), String(id)).to.equal('no-such-session');
      }
      expect(await raw.hello()).to.deep.include({ type: 10 });
    });

    it('row 57: a session goes over to its newest connection; the older one is told and closed', async () => {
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

    it('row 57: two clients that fight for one id have each number executed once, and answers to their own', async () => {
      const { id, raw } = await cluster().session();
      raw.request(1, 'start');
      await raw.next();
      const session = { id, no: 2 };
      const fighters = ['left', 'right'].map((name) => ({ name, client: cluster().client({ session }) }));
      const results = await Promise.all(fighters.map(({ name, client }) => askInOrder(client, id, name)));
      const [left, right] = results;
      for (const no of left!.keys())
        expect(right!.has(no), `number ${no} is answered to both`).to.equal(false);
      const count = await cluster().settled();
      const log = await cluster().log(await cluster().leader(), count);
      const firsts = new Map<number, string>();
      for (const entry of log)
        if (entry.id === id && !firsts.has(entry.no)) firsts.set(entry.no, entry.value);
      for (const answers of results) {
        for (const [no, value] of answers) expect(value.split(':')[1]).to.equal(firsts.get(no));
      }
      // While they fight it may be that none hears an answer; who is left alone is served.
      const { value } = await fighters[0]!.client.askAgain({ id, no: 22, value: 'the last word' });
      expect(value).to.match(/:the last word$/);
    });

    // These are the last: with each leader more sessions have been issued.
    it('row 56: the same request on the same node and after a failover has one effect and one answer', async () => {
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

    it('row 56: after a commit without a reply the request is asked again elsewhere, and was executed once', async () => {
      const all = cluster();
      const { raw, id, leader } = await all.session();
      const release = join(all.directory, 'release');
      raw.request(1, 'first').request(2, `wait ${release}`).request(3, 'third');
      const place = Number((await raw.next()).value?.replace(':first', ''));
      // Chosen, and no answer has left: the application hangs.
      await leader.until('two that wait', ({ app }) => 'unanswered' in app && app.unanswered >= 2);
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

/** Asks for numbers 2 to 21 in a session that another client asks in too, for something else; the answers that it got. */
async function askInOrder(client: Client, id: number, name: string): Promise<Map<number, string>> {
  const answers = new Map<number, string>();
  for (let no = 2; no < 22; no++) {
    const value = `${name} ${no}`;
    const answer = await client.askAgain({ id, no, value }).catch((error: unknown) => {
      if (!(error instanceof RequestError)) throw error;
      if (error.code !== 'number-reused')
        expect(error, 'no other outcome is said to be definite').to.be.instanceOf(UnknownOutcomeError);
      return undefined;
    });
    if (answer !== undefined) answers.set(no, answer.value);
  }
  return answers;
}
