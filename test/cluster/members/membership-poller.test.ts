import { expect } from 'chai';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { once } from 'node:events';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import { firstMembers, writeMembership } from '../../../src/core/types/membership.js';
import type { Greeting } from '../../../src/core/types/message.js';
import {
  MembershipPoller,
  parseMembershipUpdate,
  type MembershipUpdate,
} from '../../../src/cluster/members/membership-poller.js';
import { listOf } from '../../../src/cluster/members/member-lists.js';
import { addresses } from '../../support/make.js';

const agents = addresses(3);
const here = { address: '127.0.0.1', port: '1' };

/** Returns the response to `log` of a member that has applied five changes, which left members 4 to 6. */
function responseOf(changes: object = {}): string {
  const members = firstMembers(addresses(6)).members.slice(3);
  const membership = writeMembership({ no: 5, generation: 6, next: 7, members, voters: [] });
  const names = agents.map(({ address, port }) => `${address}:${port}`);
  return JSON.stringify({ member: 4, leader: null, agents: names, membership, committed: 9_000, ...changes });
}

const identify: Greeting = {
  ...{ members: listOf({ agents }), journal: 'j', life: 'l', began: 1, reached: 1, journals: '', known: '' },
  ...{ noted: 0, count: 1, heard: 0, obstacle: '', format: 2, committed: entry(0), changes: 0 },
  ...{
    release: '',
    unfit: '',
    version: '',
    saved: entry(0),
    silent_from: 0,
    next_version: '',
    next_state: 0,
  },
};

describe('polling unreachable members', () => {
  const servers: Server[] = [];
  afterEach(() => {
    for (const server of servers.splice(0)) server.close();
  });

  /** Starts a mock node at a member's address, which returns the given greeting and its member list. */
  async function mockNode(greeting: Greeting | undefined): Promise<number> {
    const server = createServer((socket) => {
      socket.on('error', () => undefined).setEncoding('utf8');
      socket.on('data', (text: string) => {
        const is_log_request = text.includes('"members":"log"');
        const response = { type: 8, request: { noset: true }, value: responseOf(), members: 'log' };
        if (is_log_request) socket.end(`${JSON.stringify(response)}\n`);
        else socket.end(greeting === undefined ? '' : `${JSON.stringify({ greeting })}\n`);
      });
    });
    servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  function pollOnce(port: number): Promise<MembershipUpdate | Greeting> {
    let now_ms = 0;
    return new Promise((resolve) => {
      const poller = new MembershipPoller({
        here,
        origin: { agents },
        keyring: () => undefined,
        unreachable: () => [{ index: agentIndex(0), address: { address: '127.0.0.1', port: String(port) } }],
        identify: () => identify,
        isAhead: ({ changes }) => changes > 0,
        onGreeting: (_from, greeting) => resolve(greeting),
        onUpdate: resolve,
        now_ms: () => now_ms,
      });
      poller.poll();
      now_ms = 10_000;
      poller.poll();
    });
  }

  it('obtains the current members from a node that has replaced a known member', async () => {
    for (const greeting of [{ ...identify, changes: 5 }, undefined]) {
      const update = await pollOnce(await mockNode(greeting));
      expect(update).to.deep.include({ from: 3, committed: 9_000 });
    }
    expect(await pollOnce(await mockNode({ ...identify, life: 'other' }))).to.have.property('life', 'other');
  });

  it('ignores a response from another cluster or with invalid content', () => {
    const list = listOf({ agents });
    expect(parseMembershipUpdate(responseOf(), list)?.membership.members.map(({ id }) => id)).to.eql([
      4, 5, 6,
    ]);
    expect(parseMembershipUpdate(responseOf({ cluster: '1'.repeat(32) }), list)).to.equal(undefined);
    expect(parseMembershipUpdate(responseOf({ agents: [] }), list)).to.equal(undefined);
    for (const odd of ['', 'null', '7', '{}', responseOf({ member: 'x' }), responseOf({ membership: [] })]) {
      expect(parseMembershipUpdate(odd, list), odd).to.equal(undefined);
    }
  });
});
