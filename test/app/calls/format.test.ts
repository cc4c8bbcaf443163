import { expect } from 'chai';
import type { CallsSummary } from '../../../src/app/calls/calls.js';
import { callsText, callProblems } from '../../../src/app/calls/format.js';

const CALL: CallsSummary = {
  ...{ name: 'pay', open: 1, is_named: true, tries: 0, next_in_ms: 0 },
  ...{ reason: '', failing_ms: 0 },
};
const FAILING = { ...CALL, tries: 2, next_in_ms: 2400, reason: '503 Service Unavailable' };

describe('descriptions of pending calls', () => {
  it('describes the count and retry state of each target', () => {
    expect(callsText([])).to.equal('');
    expect(callsText([CALL])).to.equal('1 call: pay');
    expect(callsText([{ ...CALL, tries: 1, next_in_ms: null }])).to.equal('1 call: pay, in progress');
    expect(callsText([FAILING])).to.equal('1 call: pay, tried twice, retry in 3 s (503 Service Unavailable)');
    const others = [
      { ...FAILING, open: 1200, tries: 4, next_in_ms: null },
      { ...CALL, name: 'ship', open: 2, is_named: false },
    ];
    expect(callsText(others)).to.equal(
      '1,202 calls: 1,200 × pay, tried 3 times, retry in progress (503 Service Unavailable); ' +
        '2 × ship, for which this node has no --call',
    );
  });

  it('reports a problem for an unknown target, or one that has been failing for a minute', () => {
    expect(callProblems([CALL, FAILING, { ...FAILING, failing_ms: 59_999 }])).to.eql([]);
    const [failing] = callProblems([{ ...FAILING, failing_ms: 150_000 }]);
    expect(failing?.text).to.equal('Calls to pay have been failing for 2 minutes: 503 Service Unavailable.');
    const [unnamed] = callProblems([{ ...CALL, name: 'ship', is_named: false }]);
    expect(unnamed?.command).to.equal('paxosd start --call ship=COMMAND …');
  });

  it('suggests no command for a name that --call would reject', () => {
    const [problem] = callProblems([{ ...CALL, name: 'card; echo x #', is_named: false }]);
    expect(problem?.text).to.equal(
      'The application calls "card; echo x #", which is not a valid target name.',
    );
    expect(problem).to.not.have.property('command');
  });
});
