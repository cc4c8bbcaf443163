import { expect } from 'chai';
import type { LogEntry } from '../../support/cluster.js';
import { expectInLog, Load, type Acknowledged } from './support/load.js';

function entry(number: number, no: number, value: string, id = 7): LogEntry {
  return { entry: number, id, no, noset: false, value };
}

function answered(number: number, no: number, value: string, call: number): Acknowledged {
  return { value, answer: { value, entry: number, id: 7, no }, call, return: call + 1 };
}

const put = (value: string): string => JSON.stringify({ op: 'put', key: 'k', value });

/** A no-op, a put, a get that was proposed twice, another put. */
const LOG = [
  entry(0, 0, '', 0),
  entry(1, 1, put('a')),
  entry(2, 2, 'get'),
  entry(3, 2, 'get'),
  entry(4, 3, put('b')),
];
const ANSWERS = [answered(1, 1, put('a'), 10), answered(2, 2, 'get', 20), answered(4, 3, put('b'), 30)];

describe('faults: expectInLog', () => {
  it('accepts a valid log with duplicates, no-ops and unacknowledged requests', () => {
    expectInLog(LOG, ANSWERS, [put('refused')]);
    expectInLog(LOG, ANSWERS.slice(0, 1));
  });

  it('rejects a log in which an acknowledged request is missing, at another entry or different', () => {
    expect(() => expectInLog(LOG.slice(0, 4), ANSWERS)).to.throw('request 7:3');
    expect(() => expectInLog(LOG, [answered(3, 2, 'get', 20)])).to.throw('request 7:2');
    expect(() => expectInLog(LOG, [answered(1, 1, put('z'), 10)])).to.throw('request 7:1');
  });

  it('rejects a log in which one put is executed under two request numbers', () => {
    expect(() => expectInLog([...LOG, entry(5, 4, put('a'))], ANSWERS)).to.throw('one request');
  });

  it('rejects a log that contains a definitely refused request', () => {
    expect(() => expectInLog(LOG, ANSWERS.slice(0, 2), [put('b')])).to.throw('refused, and executed');
  });

  it('rejects a log that violates real-time order', () => {
    const late = [answered(1, 1, put('a'), 40), answered(4, 3, put('b'), 30)];
    expectInLog(LOG, [{ ...late[0]!, call: 25 }, late[1]!]);
    expect(() => expectInLog(LOG, late)).to.throw('was sent after entry 4');
  });
});

describe('faults: load', () => {
  it('fails when a response does not match its request', async () => {
    const liar = {
      request: () => Promise.resolve({ value: '{"ok":true,"value":"x"}', entry: 1, id: 1, no: 1 }),
    };
    const work = new Load({ client: () => liar });
    // The response x is plausible for a get, but not for a put of another value.
    const error = await work.more(100).then(
      () => undefined,
      (reason: unknown) => String(reason),
    );
    expect(error).to.contain('the response to {"op":"put"');
    await work.stop().catch(() => undefined);
  });
});
