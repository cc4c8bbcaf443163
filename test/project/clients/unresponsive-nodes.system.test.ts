import { expect } from 'chai';
import { some } from '../../support/depth.js';
import { FakeNode, type FakeConnection } from './fake-node.js';
import { describeLanguage, LANGUAGES, SHELL } from './languages.js';
import { Driver } from './programs.js';

/** Shorter than the default of 200, to keep the tests fast. */
const BESIDE_MS = 40;

const GREETING = { type: 10, request: { id: 65_537, no: 1 } };
const responseTo = (no: number): object => ({ type: 8, request: { id: 65_537, no }, entry: no, value: 'a' });

/** A machine that is powered off neither refuses nor closes a connection. */
describe('a client with unresponsive nodes', () => {
  for (const language of some(2, LANGUAGES)) {
    // The shell client tries servers sequentially, each until its timeout.
    if (language === SHELL) continue;
    describeLanguage(language, () => {
      let driver: Driver;
      let [a, b, c]: FakeNode[] = [];
      let runs = 0;
      let client = '';

      before(() => {
        driver = new Driver(language);
      });
      after(() => driver.end());
      beforeEach(async () => {
        [a, b, c] = [await FakeNode.start(), await FakeNode.start(), await FakeNode.start()];
        client = `${++runs}`;
      });
      afterEach(async () => {
        driver.send({ do: 'close', client, call: `end of ${client}` });
        await driver.result(`end of ${client}`);
        for (const node of [a, b, c]) await node!.stop();
      });

      function open(...nodes: (FakeNode | undefined)[]): void {
        const servers = nodes.map((node) => `127.0.0.1:${node!.port}`).join(',');
        // No test may depend on the idle timeout or the greeting timeout.
        driver.send({ do: 'open', client, servers, beside_ms: BESIDE_MS, silence_ms: 60_000 });
      }

      function send(call: string, timeout_ms?: number): Promise<Record<string, unknown>> {
        const name = `${client} ${call}`;
        driver.send({ do: 'request', client, call: name, value: call, timeout_ms });
        return driver.result(name);
      }

      async function acceptAt(node: FakeNode | undefined, is_responsive = true): Promise<FakeConnection> {
        const connection = await node!.accept();
        connection.isResponsive = is_responsive;
        return connection;
      }

      it('tries the next server in parallel when the first is unresponsive', async () => {
        open(a, b);
        const response = send('one');
        const unresponsive = await acceptAt(a, false);
        const responsive = await acceptAt(b);
        expect(unresponsive.isOpen).to.equal(true);
        expect(await responsive.receive()).to.deep.equal({ type: 11, watch: true });
        responsive.send(GREETING);
        await unresponsive.receive();
        await unresponsive.waitForClose();
        await responsive.receive();
        responsive.send(responseTo(1));
        expect(await response).to.include({ answer: 'a', no: 1 });
      });

      it('uses the first server if it responds late, and closes the other connection', async () => {
        open(a, b);
        const response = send('one');
        const late = await acceptAt(a, false);
        const other = await acceptAt(b, false);
        await late.receive();
        late.send(GREETING);
        await other.waitForClose();
        expect(await late.receive()).to.deep.equal({ type: 7, request: { id: 65_537, no: 1, value: 'one' } });
        late.send(responseTo(1));
        expect(await response).to.include({ answer: 'a', no: 1 });
      });

      it('keeps polling a follower that redirects to an unresponsive leader', async () => {
        open(a);
        const response = send('one');
        const redirect = (node: FakeNode | undefined): object => ({
          type: 9,
          leaderaddress: '127.0.0.1',
          leaderport: `${node!.port}`,
        });
        (await acceptAt(a)).send(redirect(b));
        const unresponsive = await acceptAt(b, false);
        (await acceptAt(a)).send(redirect(b)); // The failure is not detected yet.
        (await acceptAt(a)).send(redirect(c));
        expect(unresponsive.isOpen).to.equal(true);
        const leader = await acceptAt(c);
        leader.send(GREETING);
        await leader.receive();
        await leader.receive();
        leader.send(responseTo(1));
        expect(await response).to.include({ answer: 'a', no: 1 });
      });

      it('finds the new leader and resends the request when the leader becomes unresponsive', async () => {
        open(a, b);
        const response = send('one');
        const unresponsive = await acceptAt(a, false);
        unresponsive.send(GREETING);
        await unresponsive.receive();
        await unresponsive.receive();
        const next = await acceptAt(b);
        expect(unresponsive.isOpen).to.equal(true);
        expect(await next.receive()).to.deep.equal({ type: 11, request: { id: 65_537 }, watch: true });
        next.send(GREETING);
        await unresponsive.waitForClose();
        expect(await next.receive()).to.deep.equal({ type: 7, request: { id: 65_537, no: 1, value: 'one' } });
        next.send(responseTo(1));
        expect(await response).to.include({ answer: 'a', no: 1 });
      });

      it('detects an unresponsive leader even if each request times out sooner', async () => {
        open(a, b);
        const noticed = new AbortController();
        const sending = (async (): Promise<void> => {
          while (!noticed.signal.aborted) await send(`${Math.random()}`, BESIDE_MS / 4);
        })();
        const unresponsive = await acceptAt(a, false);
        unresponsive.send(GREETING);
        const next = await acceptAt(b);
        noticed.abort();
        expect(unresponsive.isOpen).to.equal(true);
        next.send(GREETING);
        await sending;
      });

      it('stays with a node that responds to liveness probes while its application is slow', async () => {
        open(a, b);
        const response = send('one');
        const slow = await acceptAt(a);
        await slow.receive();
        slow.send(GREETING);
        await slow.receive();
        for (let i = 0; i < 3; i++) await slow.waitForProbe();
        slow.send(responseTo(1));
        expect(await response).to.include({ answer: 'a', no: 1 });
        expect(b!.accepted).to.equal(0);
      });
    });
  }
});
