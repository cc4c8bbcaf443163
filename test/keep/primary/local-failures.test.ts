import { expect } from 'chai';
import { LocalFailures, RELAPSE_MS } from '../../../src/keep/primary/local-failures.js';
import { eligibilityReport, type Findings } from '../../../src/keep/primary/own-report.js';
import { QuorumWatch } from '../../../src/keep/primary/quorum-watch.js';
import { newProgramState } from '../../../src/keep/primary/state.js';

const SUCCESSOR = { node: 2, session: 9 };

describe('keep, failures of the program on one node', () => {
  it('doubles the start timeout once per overdue run', () => {
    const failures = new LocalFailures(1_000);
    expect(failures.onOverdue(1_000, 'no listener')).to.include('within 1000 ms');
    expect(failures.onOverdue(1_000, 'no listener')).to.equal(undefined);
    expect(failures.start_timeout_ms).to.equal(2_000);
    expect(failures.cause).to.include('no listener');
  });

  it('restarts an unhealthy program, and moves it only after a relapse that aborts no command', () => {
    let now_ms = 0;
    const failures = new LocalFailures(1_000, () => now_ms);
    expect(failures.onUnhealthy('status 500', SUCCESSOR, false)).to.equal(undefined);
    now_ms += RELAPSE_MS;
    expect(failures.onUnhealthy('status 500', SUCCESSOR, false)).to.equal(undefined);
    expect(failures.onUnhealthy('status 500', SUCCESSOR, true)).to.equal(undefined);
    expect(failures.onUnhealthy('status 500', undefined, false)).to.equal(undefined);
    expect(failures.cause).to.equal(undefined);
    expect(failures.onUnhealthy('status 500', SUCCESSOR, false)).to.equal(SUCCESSOR);
    expect(failures.cause).to.equal('status 500');
  });

  it('disconnects the clients after 12 consecutive polls without a quorum', () => {
    const watch = new QuorumWatch();
    const poll = (times: number): number =>
      Array.from({ length: times }, () => watch.poll(true, 5_000)).indexOf(true);
    expect(poll(11)).to.equal(-1);
    watch.poll(false, 5_000);
    expect(poll(12)).to.equal(11);
  });
});

describe('keep, the eligibility that a node reports', () => {
  const healthy: Findings = {
    is_serving: false,
    ineligible: undefined,
    warning: undefined,
    expects_failure: false,
    needs_failover: false,
    is_cut_off: false,
    delays_promotion: false,
    lifecycle: 'running',
  };
  const report = (findings: Partial<Findings>, failures = 0): ReturnType<typeof eligibilityReport> =>
    eligibilityReport({ ...newProgramState(1), failures }, { ...healthy, ...findings });

  it('distinguishes a condition, an expected failure and a warning', () => {
    expect(report({ ineligible: 'full', warning: 'old' })).to.eql({ is_failing: true, problem: 'full' });
    expect(report({ warning: 'port', expects_failure: true })).to.eql({ is_failing: false, problem: 'port' });
    expect(report({ warning: 'old' })).to.eql({ is_failing: false, problem: 'old', is_warning: true });
  });

  it('declines a promotion after repeated exits, unless the program has recovered', () => {
    expect(report({}, 3).is_failing).to.equal(true);
    expect(report({ is_serving: true }, 3).is_failing).to.equal(false);
  });

  it('declines a promotion when the node stops, but not while it drains', () => {
    expect(report({ lifecycle: 'draining' }).is_failing).to.equal(false);
    expect(report({ lifecycle: 'stopping' }).is_failing).to.equal(true);
  });
});
