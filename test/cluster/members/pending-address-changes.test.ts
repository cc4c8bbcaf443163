import { expect } from 'chai';
import { PendingAddressChanges } from '../../../src/cluster/members/pending-address-changes.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import { firstMembers } from '../../../src/core/types/membership.js';
import { addresses } from '../../support/make.js';

describe('a pending address change', () => {
  const [first, second, third, elsewhere] = addresses(4);
  const before = firstMembers([first!, second!, third!]);
  const after = firstMembers([first!, second!, elsewhere!]);

  for (const [title, last_ms] of [
    ['was heard at its old address just before the change', 1_000.4],
    ['has never been heard', undefined],
  ] as const) {
    it(`lasts until the next message of a member that ${title}`, () => {
      let seen_ms: number | undefined = last_ms;
      const changes = new PendingAddressChanges(agentIndex(0), before, { lastSeenAt: () => seen_ms });
      expect(changes.poll()).to.deep.equal({});
      changes.follow(after);
      expect(changes.poll().in_progress).to.match(/^member 3 is moving to /);
      seen_ms = 1_000.5;
      expect(changes.poll()).to.deep.equal({});
    });
  }
});
