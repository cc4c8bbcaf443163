import { expect } from 'chai';
import { clientId, NO_CLIENT } from '../../src/core/types/ids.js';
import { CLIENT_IDS_PER_ROUND } from '../../src/core/types/message.js';
import { Batching, MAX_GATHER_MS } from '../../src/driver/batching.js';

const clients = (n: number, from = 1): number[] => Array.from({ length: n }, (_, i) => from + i);

/** Sends the requests of these clients as one batch, which is chosen at `at_ms`. */
function round(batching: Batching, group: number[], at_ms: number): void {
  for (const client of group) batching.onSent(clientId(client));
  batching.chosen(at_ms);
}

/** Runs ten rounds in which all clients except the first `absent` send their next request after `after_ms`. */
function warmUp(batching: Batching, group: number[], { after_ms = 0.5, absent = 0 } = {}): number {
  let now_ms = 0;
  for (let i = 0; i < 10; i++) {
    now_ms += 10;
    round(batching, group, now_ms);
    for (const client of group.slice(absent)) batching.onArrival(clientId(client), now_ms + after_ms);
  }
  return now_ms;
}

describe('driver, batching of client requests', () => {
  it('does not delay a batch before any client has sent a follow-up request', () => {
    const batching = new Batching();
    expect(batching.wait_ms(0)).to.equal(0);
    round(batching, clients(10), 5);
    expect(batching.wait_ms(5)).to.equal(0);
  });

  it('delays a batch until the clients that usually send a follow-up request have done so', () => {
    const batching = new Batching();
    const now_ms = warmUp(batching, clients(10)) + 10;
    round(batching, clients(10), now_ms);
    expect(batching.wait_ms(now_ms)).to.equal(MAX_GATHER_MS);
    expect(batching.wait_ms(now_ms + 0.5)).to.equal(MAX_GATHER_MS - 0.5);
    for (const client of clients(8)) batching.onArrival(clientId(client), now_ms + 0.6);
    expect(batching.wait_ms(now_ms + 0.6), 'eight of ten').to.be.above(0);
    for (const client of clients(8)) batching.onArrival(clientId(client), now_ms + 0.7);
    expect(batching.wait_ms(now_ms + 0.7), 'repeated arrivals of the same clients').to.be.above(0);
    for (const client of clients(2, 9)) batching.onArrival(clientId(client), now_ms + 0.8);
    expect(batching.wait_ms(now_ms + 0.8)).to.equal(0);
  });

  it('waits for each request of a client that has several, as the HTTP server does', () => {
    const batching = new Batching();
    const group = [1, 1, 1, 1];
    const now_ms = warmUp(batching, group) + 10;
    round(batching, group, now_ms);
    for (const client of group) {
      expect(batching.wait_ms(now_ms + 0.5)).to.be.above(0);
      batching.onArrival(clientId(client), now_ms + 0.5);
    }
    expect(batching.wait_ms(now_ms + 0.5)).to.equal(0);
  });

  it('waits only for the usual number of returning clients', () => {
    const batching = new Batching();
    const now_ms = warmUp(batching, clients(10), { absent: 4 }) + 10;
    round(batching, clients(10), now_ms);
    for (const client of clients(5)) batching.onArrival(clientId(client), now_ms);
    expect(batching.wait_ms(now_ms)).to.be.above(0);
    batching.onArrival(clientId(6), now_ms);
    expect(batching.wait_ms(now_ms)).to.equal(0);
  });

  it('never delays a batch beyond the maximum delay after the responses', () => {
    const batching = new Batching();
    const now_ms = warmUp(batching, clients(10)) + 10;
    round(batching, clients(10), now_ms);
    expect(batching.wait_ms(now_ms + MAX_GATHER_MS)).to.equal(0);
    expect(batching.wait_ms(now_ms + 1000)).to.equal(0);
  });

  it('does not delay a batch if different clients arrive or the same clients arrive too late', () => {
    const others = new Batching();
    for (let i = 0; i < 10; i++) {
      round(others, clients(10, 100 * i), 10 * i);
      for (const client of clients(10, 100 * i + 50)) others.onArrival(clientId(client), 10 * i);
    }
    round(others, clients(10), 100);
    expect(others.wait_ms(100)).to.equal(0);

    const late = new Batching();
    const now_ms = warmUp(late, clients(10), { after_ms: MAX_GATHER_MS }) + 10;
    round(late, clients(10), now_ms);
    expect(late.wait_ms(now_ms)).to.equal(0);
  });

  it('does not delay a batch for more than 64 clients, or after clients have stopped returning', () => {
    const batching = new Batching();
    const now_ms = warmUp(batching, clients(65)) + 10;
    round(batching, clients(65), now_ms);
    expect(batching.wait_ms(now_ms), 'many').to.equal(0);
    const later_ms = warmUp(batching, clients(10)) + 10;
    for (let i = 0; i < 3; i++) warmUp(batching, clients(10), { absent: 10 });
    round(batching, clients(10), later_ms);
    expect(batching.wait_ms(later_ms), 'the clients have stopped returning').to.equal(0);
  });

  it('does not delay the request of a single client', () => {
    const batching = new Batching();
    const now_ms = warmUp(batching, clients(1)) + 10;
    round(batching, clients(1), now_ms);
    batching.onArrival(clientId(1), now_ms + 1);
    expect(batching.wait_ms(now_ms + 1)).to.equal(0);
  });

  it('does not wait for an entry of the leader, such as the time, which no client repeats', () => {
    const batching = new Batching();
    const now_ms = warmUp(batching, clients(1)) + 10;
    round(batching, [NO_CLIENT, 1], now_ms);
    batching.onArrival(clientId(1), now_ms + 1);
    expect(batching.wait_ms(now_ms + 1)).to.equal(0);
  });

  it('waits for keyed requests, although each has another id', () => {
    const batching = new Batching();
    const keys = (batch: number): number[] => clients(10, 10 * batch).map((n) => n * CLIENT_IDS_PER_ROUND);
    for (let batch = 1; batch <= 10; batch++) {
      round(batching, keys(batch), 10 * batch);
      for (const id of keys(batch + 1)) batching.onArrival(clientId(id), 10 * batch + 0.5);
    }
    round(batching, keys(11), 110);
    expect(batching.wait_ms(110)).to.equal(MAX_GATHER_MS);
    for (const id of keys(12)) batching.onArrival(clientId(id), 110.5);
    expect(batching.wait_ms(110.5)).to.equal(0);
  });
});
