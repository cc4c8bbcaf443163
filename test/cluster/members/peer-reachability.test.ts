import { expect } from 'chai';
import {
  PEER_TRAITS,
  reachabilityOf,
  type PeerObservation,
} from '../../../src/cluster/members/peer-reachability.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';

const ACTIVE: PeerObservation = {
  is_rejected: false,
  idle_ms: 800,
  sends_greetings: true,
  exclusion: undefined,
  uptime_ms: 60_000,
};

describe('the status of a peer', () => {
  for (const [status, observed, may_vote] of [
    ['active', {}, true],
    ['rejected', { is_rejected: true }, false],
    ['awaited', { idle_ms: undefined, uptime_ms: 5_000 }, true],
    ['unseen', { idle_ms: undefined }, false],
    ['silent', { idle_ms: 801, exclusion: 'isolated' }, false],
    ['quiet', { idle_ms: 801, sends_greetings: false }, true],
    ['isolated', { exclusion: 'isolated' }, true],
  ] as const) {
    it(`is ${status}, and its vote is ${may_vote ? '' : 'not '}expected`, () => {
      expect(reachabilityOf({ ...ACTIVE, ...observed }, DEFAULT_TIMES)).to.equal(status);
      expect(PEER_TRAITS[status].may_vote).to.equal(may_vote);
    });
  }
});
