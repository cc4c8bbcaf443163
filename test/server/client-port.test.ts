import { expect } from 'chai';
import { formatAddress } from '../../src/core/types/address.js';
import { entry } from '../../src/core/types/ids.js';
import { firstMembers } from '../../src/core/types/membership.js';
import { MessageType } from '../../src/core/types/message.js';
import { ClientWriter } from '../../src/server/client-port.js';
import { joined } from '../../src/wire/bytes/message-writer.js';
import { addresses, request } from '../support/make.js';

const SELF = { address: '10.0.0.1', port: '7001' };

describe('ClientWriter', () => {
  const agents = addresses(3);
  const first = firstMembers(agents);

  function redirect(leaderaddress: string, found?: string): Record<string, unknown> {
    const leader = found === undefined ? undefined : { address: found, port: '7001' };
    const writer = new ClientWriter(SELF, { leader: () => leader, members: () => first, agents });
    const message = { type: MessageType.ClientRedirect, leaderaddress, leaderport: '7001' };
    return JSON.parse(joined([writer.write(message)]).toString()) as Record<string, unknown>;
  }

  it("adds the leader's resolved address to a redirect to a host name", () => {
    expect(redirect('db-2.example', '10.0.0.2')).to.include({
      leaderaddress: 'db-2.example',
      leaderport: '7001',
      leaderhost: '10.0.0.2',
    });
    expect(redirect('db-2.example')).to.not.have.property('leaderhost');
    expect(redirect('10.0.0.2', '10.0.0.2')).to.not.have.property('leaderhost');
  });

  it('adds the member list to responses without a session after a membership change', () => {
    let membership = first;
    const writer = new ClientWriter(SELF, {
      leader: () => undefined,
      members: () => membership,
      agents,
    });
    const membersFor = (id: number): unknown => {
      const message = {
        type: MessageType.ClientResponse,
        request: request(id, 1),
        entry: entry(5),
        value: 'v',
      };
      const text = joined([writer.write({ ...message, read: true })]).toString();
      return (JSON.parse(text) as Record<string, unknown>)['members'];
    };
    expect(membersFor(0)).to.equal(undefined);
    membership = { ...first, members: first.members.slice(1) };
    expect([membersFor(0), membersFor(9)]).to.eql([agents.slice(1).map(formatAddress).join(','), undefined]);
  });
});
