import { expect } from 'chai';
import type { PeerChecks } from '../../../src/cluster/members/link-monitor.js';
import { NOTHING_REPORTED, type PeerState } from '../../../src/cluster/members/peer-state.js';
import {
  TICKS_PER_TIMEOUT,
  FailureDetector,
  whyNotRecovered,
} from '../../../src/cluster/tiebreaker/timing.js';
import { ask, hello } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const HEALTHY: PeerChecks = {
  own_fault: undefined,
  peer_fault: undefined,
  own_pace: 'fast',
  peer_pace: 'fast',
  can_replace: true,
};

function peerWith(differences: Partial<PeerChecks>): PeerState {
  const checks = { ...HEALTHY, ...differences };
  return { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0, checks };
}

function hasFailure(peer: PeerState): boolean {
  const detector = new FailureDetector(new OneAgent(0, 2).lead().state);
  detector.tick(peer);
  return detector.has_failure;
}

describe('the leader of a pair', () => {
  it('finds no failure while its oldest proposal is in transit, but does a timeout later', () => {
    const leader = new OneAgent(0, 2).lead().client(1, hello()).client(1, ask(1, 'value'));
    const detector = new FailureDetector(leader.state);
    for (let ticks = 0; ticks < 100; ticks++) detector.tick(peerWith({}), { is_in_transit: true });
    expect(detector.has_failure, 'in transit').to.equal(false);
    for (let ticks = 0; ticks < TICKS_PER_TIMEOUT; ticks++) detector.tick(peerWith({}));
    expect(detector.has_failure, 'after its arrival').to.equal(true);
  });
});

describe('the replica of a pair', () => {
  it('finds no failure in a primary that is only slow, and keeps the program', () => {
    const detector = new FailureDetector(new OneAgent(0, 2).lead().state);
    detector.tick(peerWith({ peer_pace: 'slow' }), { is_peer_retained: true });
    expect(detector.has_failure).to.equal(false);
  });
});

describe('a node of a pair that could not serve', () => {
  it('does not claim against a peer that is only impaired', () => {
    for (const fault of [{ peer_pace: 'slow' }, { own_fault: 'tcp', peer_fault: 'tcp' }] as const) {
      expect(hasFailure(peerWith(fault))).to.equal(true);
      expect(hasFailure(peerWith({ ...fault, can_replace: false }))).to.equal(false);
    }
  });

  it('still detects an unreachable peer', () => {
    expect(hasFailure({ ...peerWith({ can_replace: false }), idle_ms: 60_000 })).to.equal(true);
  });

  it('readmits a slow peer', () => {
    expect(whyNotRecovered(peerWith({ peer_pace: 'slow' }))).to.include('disk');
    expect(whyNotRecovered(peerWith({ peer_pace: 'slow', can_replace: false }))).to.equal(undefined);
  });
});
