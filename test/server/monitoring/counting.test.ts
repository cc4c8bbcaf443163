import { expect } from 'chai';
import { connectionId, entry } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { Durations } from '../../../src/common/durations.js';
import { expose } from '../../../src/server/monitoring/exposition.js';
import { StageTimer } from '../../../src/server/monitoring/stage-timer.js';
import { Stopwatch } from '../../../src/server/monitoring/stopwatch.js';
import { request } from '../../support/make.js';

const durationsOf = (...durations_ms: number[]): Durations => {
  const durations = new Durations();
  for (const duration_ms of durations_ms) durations.note(duration_ms);
  return durations;
};

describe('monitoring: durations', () => {
  it('estimates quantiles within 25%, and returns null without samples', () => {
    expect(durationsOf().quantile_ms(0.5)).to.equal(null);
    const hundred = durationsOf(...Array.from({ length: 100 }, (_, i) => i + 1));
    expect(hundred.quantile_ms(0.5)).to.be.within(40, 63);
    expect(hundred.quantile_ms(0.99)).to.be.within(80, 125);
    expect(durationsOf(1e9).quantile_ms(0.5)).to.be.above(10_000);
  });
});

describe('monitoring: StageTimer', () => {
  it('times each entry from the entry of its group to its exit', () => {
    const timer = new StageTimer();
    const durations = new Durations();
    timer.restart(10);
    timer.enter(13, 100);
    timer.enter(15, 110);
    timer.leave(11, 120, durations);
    expect([durations.count, durations.sum_ms]).to.eql([1, 20]);
    timer.leave(15, 130, durations);
    expect([durations.count, durations.sum_ms]).to.eql([5, 20 + 2 * 30 + 2 * 20]);
    timer.leave(15, 500, durations);
    expect(durations.count).to.equal(5);
  });

  it('counts every entry even if more groups are in flight than it can track', () => {
    const timer = new StageTimer();
    const durations = new Durations();
    for (let end = 1; end <= 5_000; end++) timer.enter(end, end);
    timer.leave(5_000, 5_000, durations);
    expect(durations.count).to.equal(5_000);
    expect(durations.sum_ms).to.be.at.least((5_000 * 4_999) / 2);
  });
});

describe('monitoring: the stopwatch', () => {
  it('counts every request, and samples the duration of one in 64 under load', () => {
    let now_ms = 0;
    const watch = new Stopwatch(() => now_ms);
    const connection = connectionId(1);
    const send = (no: number): void =>
      watch.onRequest(connection, {
        type: MessageType.ClientRequest,
        request: request(1, no),
        entry: entry(0),
        value: '',
      });
    const respond = (no: number): void =>
      watch.replied(connection, {
        type: MessageType.ClientResponse,
        request: request(1, no),
        entry: entry(0),
        value: '',
      });
    const REQUESTS = 500 + 64 * 100;
    for (let no = 1; no <= REQUESTS; no++) {
      now_ms = 0;
      send(no);
      now_ms = 7;
      respond(no);
    }
    expect([watch.requests.write, watch.answers]).to.eql([REQUESTS, REQUESTS]);
    expect(watch.total.count).to.equal(REQUESTS);
    expect(watch.total.sum_ms).to.equal(7 * REQUESTS);
  });

  it('counts a failed request by its error code without timing it', () => {
    const watch = new Stopwatch(() => 0);
    const connection = connectionId(1);
    const sent = request(1, 1);
    watch.onRequest(connection, {
      type: MessageType.ClientRequest,
      request: sent,
      entry: entry(0),
      value: '',
    });
    watch.replied(connection, {
      type: MessageType.Error,
      request: sent,
      entry: entry(0),
      error: 'timeout: late',
    });
    expect([watch.answers, watch.total.count, watch.errors.all()]).to.eql([0, 0, { timeout: 1 }]);
  });
});

describe('monitoring: metrics', () => {
  it('escapes label values', async () => {
    const address = 'a"} 1\nforged 2\\';
    const { body } = await expose([
      { type: 'gauge', name: 'paxosd_member_up', help: 'x', values: [{ value: 1, labels: { address } }] },
    ]);
    expect(body).to.contain('paxosd_member_up{address="a\\"} 1\\nforged 2\\\\"} 1\n');
    expect(body).to.not.match(/^forged/m);
  });

  it('exposes cumulative histogram buckets', async () => {
    const durations = durationsOf(0.05, 0.3, 3, 300, 1e6);
    const { body } = await expose([{ type: 'histogram', name: 'paxosd_x_seconds', help: 'x', durations }]);
    const buckets = [...body.matchAll(/^paxosd_x_seconds_bucket\{le="(.+)"\} (\d+)$/gm)];
    const of = Object.fromEntries(buckets.map(([, le = '', count]) => [le, Number(count)]));
    expect(of).to.include({ '0.0001': 1, '0.0005': 2, '0.005': 3, '0.5': 4, '10': 4, '+Inf': 5 });
    expect(body).to.match(/^paxosd_x_seconds_count 5$/m);
  });
});
