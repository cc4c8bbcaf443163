import { expect } from 'chai';
import { ClientTraffic } from '../../../../src/keep/program/health/client-traffic.js';

describe("keep: the clients' traffic", () => {
  let now_ms: number;
  let traffic: ClientTraffic;
  beforeEach(() => {
    now_ms = 0;
    traffic = new ClientTraffic(() => now_ms);
  });

  it('has a value for each completed second in which the program ran here', () => {
    now_ms = 1_500;
    traffic.setRunning(true);
    traffic.note(700, 500);
    traffic.note(700, 500);
    now_ms = 4_000;
    traffic.setRunning(false);
    now_ms = 5_000;
    const { answers, p99_ms } = traffic.history();
    expect(answers).to.deep.equal([null, 2, 0, 0, null]);
    expect(p99_ms).to.deep.equal([null, 500, null, null, null]);
  });

  it('retains quantiles for at least a minute, and five minutes of history after any idle period', () => {
    traffic.setRunning(true);
    traffic.note(800, 500);
    now_ms = 119_000;
    expect(traffic.recent_delay?.p99_ms).to.equal(500);
    expect(traffic.recent_total?.p99_ms).to.equal(800);
    now_ms = 120_000;
    expect(traffic.recent_delay).to.equal(null);
    now_ms = 1e10;
    expect(traffic.history().answers).to.deep.equal(Array(300).fill(0));
  });
});
