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
import { listOf } from '../../../src/cluster/common/member-lists.js';
import { addresses } from '../../support/make.js';

const agents = addresses(3);
const here = { address: '127.0.0.1', port: '1' };

/** What a member answers to `log` that has read of five changes, after which members 4 to 6 are left. */
function answerOf(changes: object = {}): string {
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

describe('questions to members that are silent', () => {
  const servers: Server[] = [];
  afterEach(() => {
    for (const server of servers.splice(0)) server.close();
  });

  /** Somebody at a member's address, who greets or not, and says who the members are. */
  async function stranger(greeting: Greeting | undefined): Promise<number> {
    const server = createServer((socket) => {
      socket.on('error', () => undefined).setEncoding('utf8');
      socket.on('data', (text: string) => {
        const isQuestion = text.includes('"members":"log"');
        const answer = { type: 8, request: { noset: true }, value: answerOf(), members: 'log' };
        if (isQuestion) socket.end(`${JSON.stringify(answer)}\n`);
        else socket.end(greeting === undefined ? '' : `${JSON.stringify({ greeting })}\n`);
      });
    });
    servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  function asking(port: number): Promise<MembershipUpdate | Greeting> {
    let now_ms = 0;
    return new Promise((resolve) => {
      const inquiries = new MembershipPoller({
        here,
        origin: { agents },
        keyring: () => undefined,
        silent: () => [{ index: agentIndex(0), address: { address: '127.0.0.1', port: String(port) } }],
        identify: () => identify,
        isAhead: ({ changes }) => changes > 0,
        onGreeting: (_from, greeting) => resolve(greeting),
        onNews: resolve,
        now_ms: () => now_ms,
      });
      inquiries.poll();
      now_ms = 10_000;
      inquiries.poll();
    });
  }

  it('are answered with the members of today, where others have taken the place of those that it knows', async () => {
    for (const greeting of [{ ...identify, changes: 5 }, undefined]) {
      const news = await asking(await stranger(greeting));
      expect(news).to.deep.include({ from: 3, committed: 9_000 });
    }
    expect(await asking(await stranger({ ...identify, life: 'other' }))).to.have.property('life', 'other');
  });

  it('are answered by nobody of another cluster, and by nothing that is no answer', () => {
    const list = listOf({ agents });
    expect(parseMembershipUpdate(answerOf(), list)?.membership.members.map(({ id }) => id)).to.eql([4, 5, 6]);
    expect(parseMembershipUpdate(answerOf({ cluster: '1'.repeat(32) }), list)).to.equal(undefined);
    expect(parseMembershipUpdate(answerOf({ agents: [] }), list)).to.equal(undefined);
    for (const odd of ['', 'null', '7', '{}', answerOf({ member: 'x' }), answerOf({ membership: [] })])
      expect(parseMembershipUpdate(odd, list), odd).to.equal(undefined);
  });
});
