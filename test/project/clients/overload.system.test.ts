/**
 * The rules of clients/README.md, "Overload". The mock node delays a response until a call has timed out, which
 * gives a lower bound for the delay. A busy machine only lengthens it, and no test depends on an upper bound.
 */
import { expect } from 'chai';
import { Throttle } from '../../../clients/typescript/throttle.js';
import { FakeNode, STEP_TIMEOUT_MS, type FakeConnection } from './fake-node.js';
import { describeLanguage, LANGUAGES, SHELL } from './languages.js';
import { Driver } from './programs.js';

const SESSION = 65_537;
const MAX_IN_FLIGHT = 64;
/** One response after this delay raises the estimated work per request to 75 ms, so 27 requests are 2 s of work. */
const SLOW_RESPONSE_MS = 600;
/** Only one value of this size is in flight at a time, so a second one blocks the queue. */
const LARGE = 'x'.repeat(70_000);

/** A client in a driver, connected to a mock node. */
class ConnectedClient {
  readonly #driver: Driver;
  readonly #node: FakeNode;
  readonly #name: string;
  #connection!: FakeConnection;
  #calls = 0;

  constructor(driver: Driver, node: FakeNode, name: string) {
    this.#driver = driver;
    this.#node = node;
    this.#name = name;
    const limits = { timeout_ms: STEP_TIMEOUT_MS, silence_ms: STEP_TIMEOUT_MS, beside_ms: STEP_TIMEOUT_MS };
    driver.send({ do: 'open', client: name, servers: `127.0.0.1:${node.port}`, ...limits });
  }

  get connections(): number {
    return this.#node.accepted;
  }

  /** Submits a request, and returns a function that waits for its result. */
  request(value: string, timeout_ms?: number): () => Promise<Record<string, unknown>> {
    const call = `${this.#name}/${++this.#calls}`;
    this.#driver.send({ do: 'request', client: this.#name, call, value, timeout_ms });
    return () => this.#driver.result(call);
  }

  /** Accepts the next connection, and returns the client's first message. */
  async accept(): Promise<unknown> {
    this.#connection = await this.#node.accept();
    const message = await this.#connection.receive();
    this.#connection.send({ type: 10, request: { id: SESSION, no: 1 } });
    return message;
  }

  async receive(): Promise<{ no: number; value: string }> {
    return ((await this.#connection.receive()) as { request: { no: number; value: string } }).request;
  }

  respond(no: number): void {
    this.#connection.send({ type: 8, request: { id: SESSION, no } });
  }

  refuse(no: number): void {
    this.#connection.send({ type: 16, error: 'overloaded: for a moment', request: { id: SESSION, no } });
  }

  /** Completes request 1 after at least `SLOW_RESPONSE_MS`. Request 2 times out meanwhile. */
  async completeSlowRequest(): Promise<void> {
    const slow = this.request('slow');
    await this.accept();
    await this.receive();
    await this.request('timer', SLOW_RESPONSE_MS)();
    await this.receive();
    this.respond(1);
    await slow();
  }

  /** Submits `MAX_IN_FLIGHT` requests, and returns how many of them the client sends without a response. */
  async countSent(): Promise<number> {
    for (let i = 0; i < MAX_IN_FLIGHT; i++) this.request('paced');
    // This result shows that the client has handled all of the calls above.
    await this.request('last', 1)();
    // The retry of the first request follows everything that the client has sent.
    const { no } = await this.receive();
    this.refuse(no);
    let sent = 1;
    while ((await this.receive()).no !== no) sent++;
    return sent;
  }

  async close(): Promise<void> {
    this.#driver.send({ do: 'close', client: this.#name, call: this.#name });
    await this.#driver.result(this.#name);
    await this.#node.stop();
  }
}

describe('an overloaded client', () => {
  // The shell client sends one request at a time.
  for (const language of LANGUAGES.filter((one) => one !== SHELL)) {
    describeLanguage(language, () => {
      let driver: Driver;
      let client: ConnectedClient;
      let clients = 0;

      before(() => {
        driver = new Driver(language);
      });
      beforeEach(async () => {
        client = new ConnectedClient(driver, await FakeNode.start(), `${++clients}`);
      });
      afterEach(() => client.close());
      after(() => driver.end());

      it('keeps at most 2 s of work in flight', async () => {
        await client.completeSlowRequest();
        expect(await client.countSent()).to.be.within(4, MAX_IN_FLIGHT - 1);
      });

      it('learns the pace from a response that comes too late', async () => {
        client.request('patient');
        await client.accept();
        await client.receive();
        await client.request('late', SLOW_RESPONSE_MS)();
        await client.receive();
        client.respond(2);
        // The retry shows that the client has handled the response.
        client.refuse(1);
        await client.receive();
        expect(await client.countSent()).to.be.within(3, MAX_IN_FLIGHT - 2);
      });

      it('fails a queued request with too little time left, once another has timed out', async () => {
        await client.completeSlowRequest();
        client.request(LARGE);
        await client.receive();
        const late = client.request(LARGE, 800);
        for (let i = 0; i < 20; i++) client.request('fresh');
        const expired = client.request(LARGE, 600);
        expect(await expired()).to.include({ error: 'definite', code: 'overloaded', no: 0 });
        client.respond(3);
        expect(await late()).to.include({ error: 'definite', code: 'overloaded', no: 0 });
        expect(await client.receive()).to.include({ no: 4, value: 'fresh' });
      });

      it('reconnects in the same session when 2 s of work have timed out in flight', async () => {
        await client.completeSlowRequest();
        client.request('patient');
        // Each of these is sent at once, because the previous one has freed its slot.
        for (let i = 0; i < 1000 && client.connections === 1; i++) await client.request('abandoned', 5)();
        expect(await client.accept()).to.deep.include({ type: 11, request: { id: SESSION } });
        expect(await client.receive()).to.include({ no: 3, value: 'patient' });
      });
    });
  }
});

describe('the throttle of a client', () => {
  let now_ms: number;
  let throttle: Throttle;

  beforeEach(() => {
    now_ms = 0;
    throttle = new Throttle(() => now_ms);
    // This makes the estimated work 100 ms per request.
    throttle.setBusy(true);
    now_ms = 800;
    throttle.responded(false);
  });

  const sheds = (timeout_ms: number, left_ms: number): boolean =>
    throttle.shouldShed(timeout_ms, now_ms + left_ms);

  it('sheds only between a timeout and the next time that the queue is empty', () => {
    expect(sheds(10_000, 1)).to.equal(false);
    throttle.timedOut(10_000, true, 50);
    expect(sheds(10_000, 4999)).to.equal(true);
    expect(sheds(10_000, 5000)).to.equal(false);
    throttle.queueEmptied();
    expect(sheds(10_000, 1)).to.equal(false);
  });

  it('does not take the idle time after a late response for work', () => {
    throttle.setBusy(false);
    throttle.responded(true);
    now_ms += 240_000;
    throttle.setBusy(true);
    throttle.responded(false);
    expect(throttle.isFull(8)).to.equal(false);
  });

  it('sheds nothing if the queue can drain in half of the timeout', () => {
    throttle.timedOut(10_000, true, 49);
    expect(sheds(10_000, 1)).to.equal(false);
  });

  it('does not shed a request because of a much shorter or longer timeout of another', () => {
    throttle.timedOut(50, true, 1000);
    expect(sheds(10_000, 1000)).to.equal(false);
    throttle.timedOut(100_000, true, 1000);
    expect(sheds(10_000, 9000)).to.equal(false);
    expect(sheds(Infinity, Infinity)).to.equal(false);
  });

  it('limits the requests in flight for a slow application, and not for a long round trip', () => {
    const respondEvery = (interval_ms: number): void => {
      for (let i = 0; i < MAX_IN_FLIGHT; i++) {
        now_ms += interval_ms;
        throttle.responded(false);
      }
    };
    respondEvery(2500);
    expect([3, 4].map((requests) => throttle.isFull(requests))).to.deep.equal([false, true]);
    respondEvery(1000 / MAX_IN_FLIGHT);
    expect(throttle.isFull(MAX_IN_FLIGHT)).to.equal(false);
  });
});
