import { expect } from 'chai';
import { newAgent } from '../../../src/core/agent.js';
import { changeMembers } from '../../../src/core/types/membership.js';
import type { Identity } from '../../../src/journal/identity.js';
import { removalOf } from '../../../src/cluster/members/commands.js';
import { config } from '../../support/make.js';

describe('the error of a removed node', () => {
  it('advises adding the address to which the node had moved', () => {
    const state = newAgent(config(0, 3));
    const { membership } = state.learner;
    const identity = { self: membership.members[0]!.address } as Identity;
    const address = { ...identity.self, port: '7999' };
    const members = membership.members.map((member) => (member.id === 1 ? { ...member, address } : member));
    state.learner.membership = changeMembers(membership, { next: membership.next, members })!;
    expect(removalOf(state, identity, {}).message).to.include(`paxosd add ${address.address}:7999 --ask`);
  });
});
