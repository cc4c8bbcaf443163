import { expect } from 'chai';
import { ResponseTimer } from '../../../src/keep/proxy/response-timer.js';

describe('the response timer', () => {
  let program_times_ms: number[];
  let sent: string[];
  let timer: ResponseTimer;
  const output = (text: string): (() => void) => timer.timed(() => sent.push(text));

  beforeEach(() => {
    program_times_ms = [];
    sent = [];
    timer = new ResponseTimer((total_ms, delay_ms) => program_times_ms.push(total_ms - delay_ms));
  });

  it('reports a response once its buffered parts are released, and excludes the program from the delay', () => {
    timer.noteInput(performance.now() - 60_000);
    const releaseHeaders = output('headers');
    const releaseBody = output('body');
    releaseHeaders();
    expect(program_times_ms).to.deep.equal([]);
    releaseBody();
    output('event')();
    expect(sent).to.deep.equal(['headers', 'body', 'event']);
    expect(program_times_ms).to.have.length(1);
    expect(program_times_ms[0]).to.be.at.least(60_000);
  });

  it('ignores output without a request', () => {
    output('banner')();
    expect(sent).to.deep.equal(['banner']);
    expect(program_times_ms).to.deep.equal([]);
  });

  it('knows how long a request has waited for the program, until it probably expects no response', () => {
    expect(timer.unanswered_ms(5_000)).to.equal(0);
    timer.noteInput(1_000);
    expect([timer.unanswered_ms(5_000), timer.unanswered_ms(100_000)]).to.deep.equal([4_000, 0]);
    output('headers');
    expect(timer.unanswered_ms(5_000)).to.equal(0);
  });

  it('reports overlapping responses separately', () => {
    timer.noteInput(0);
    const releaseFirst = output('first');
    timer.noteInput(0);
    const releaseSecond = output('second');
    releaseFirst();
    expect(program_times_ms).to.have.length(1);
    releaseSecond();
    expect(program_times_ms).to.have.length(2);
  });
});
