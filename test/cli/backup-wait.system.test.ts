import { expect } from 'chai';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { join } from 'node:path';
import { readRecoverySource } from '../../src/backup/recovery-source.js';
import type { LogDescription } from '../../src/cluster/member-requests.js';
import { formatAddress, type Address } from '../../src/core/types/address.js';
import { NO_REQUEST } from '../../src/core/types/decree.js';
import { entry, memberId } from '../../src/core/types/ids.js';
import { firstMembers, writeMembership } from '../../src/core/types/membership.js';
import { MessageType, type Message } from '../../src/core/types/message.js';
import { encodeMessage } from '../../src/wire/codec/codec.js';
import { decree } from '../journal/support.js';
import { LOOPBACK } from '../support/cluster-ports.js';
import { paxosd, runToEnd, WAIT_TIMEOUT_MS } from '../support/process.js';
import { useTempDirectory } from '../support/temp-directory.js';

/** The new leader knows that this many entries are committed. Its predecessor has acknowledged `ACKNOWLEDGED`. */
const KNOWN = 3;
const ACKNOWLEDGED = 5;

/**
 * The client port of a leader that has just been elected. On real nodes that state lasts for one round trip, which
 * a test cannot meet reliably. test/cluster/member-requests.test.ts checks that a node reports it this way.
 */
class NewLeader {
  readonly server: Server = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', (chunk) => {
      const { type, members } = JSON.parse(chunk.toString()) as { type: MessageType; members: string };
      const messages = type === MessageType.ClientRequest ? [this.#response(members)] : this.#entries();
      socket.end(messages.map((message) => `${encodeMessage(message, this.address)}\n`).join(''));
    });
  });

  /** The number of requests for the description of the log until the inherited entries are committed. */
  requests_left = Infinity;

  /** The number of requests until a majority confirms a leadership check. Undefined imitates release 0.7.0. */
  check_delay: number | undefined;
  /** The numbers that the first requests return, from before a restart. */
  earlier_checks: number[] = [];
  #checks = 0;

  get address(): Address {
    return { address: LOOPBACK, port: String((this.server.address() as AddressInfo).port) };
  }

  get #committed(): number {
    return this.requests_left > 0 ? KNOWN : ACKNOWLEDGED;
  }

  #entries(): Message[] {
    return Array.from({ length: this.#committed }, (_, index) => {
      const request = decree(`value ${index}`, 65537, index + 1);
      return { type: MessageType.LogResponse, request, entry: entry(index), value: request.value };
    });
  }

  #response(members: string): Message {
    const body = members === 'log' ? this.#describeLog() : { self: 1, leader: 1, may_fail: 0 };
    const request = { ...NO_REQUEST, noset: true };
    return {
      type: MessageType.ClientResponse,
      request,
      entry: entry(0),
      value: JSON.stringify(body),
      members,
    };
  }

  #describeLog(): LogDescription {
    this.requests_left--;
    const requested = this.earlier_checks.shift() ?? ++this.#checks;
    const name = formatAddress(this.address);
    return {
      member: memberId(1),
      leader: name,
      agents: [name],
      membership: writeMembership(firstMembers([this.address])),
      committed: this.#committed,
      ...(this.requests_left > 0 && { is_taking_over: true }),
      ...(this.check_delay !== undefined && {
        check: { requested, confirmed: Math.max(0, requested - this.check_delay) },
      }),
      round: 1,
    };
  }
}

describe('paxosd backup after an election', () => {
  const directory = useTempDirectory();
  let leader: NewLeader;

  beforeEach(async () => {
    leader = new NewLeader();
    await once(leader.server.listen(0, LOOPBACK), 'listening');
  });
  afterEach(() => void leader.server.close());

  function backUp(...flags: readonly string[]): ReturnType<typeof runToEnd> {
    const ask = ['--ask', formatAddress(leader.address)];
    return runToEnd(paxosd('backup', join(directory(), 'backup'), ...ask, ...flags));
  }

  it("waits until the new leader has committed its predecessor's entries, and includes them", async () => {
    leader.requests_left = 5;
    const { code, stderr } = await backUp('--timeout-ms', `${WAIT_TIMEOUT_MS}`);
    expect(code, stderr).to.equal(0);
    const backup = await readRecoverySource(join(directory(), 'backup'));
    await backup.close();
    expect(backup.state.learner.committed).to.equal(ACKNOWLEDGED);
    expect(backup.identity.is_all).to.not.equal(false);
  });

  it('is refused by a replaced leader that still counts its peers as reachable', async () => {
    leader.requests_left = 0;
    leader.check_delay = Infinity;
    const { code, stderr } = await backUp();
    expect(code).to.equal(1);
    expect(stderr).to.include('no majority has confirmed').and.include('--accept-loss');
  });

  it('waits for its first leadership check, although later ones are still pending', async () => {
    leader.requests_left = 0;
    leader.check_delay = 4;
    const { code, stderr } = await backUp('--timeout-ms', `${WAIT_TIMEOUT_MS}`);
    expect(code, stderr).to.equal(0);
  });

  it('accepts the lower check numbers of a leader that restarts meanwhile', async () => {
    leader.requests_left = 0;
    leader.check_delay = 1;
    leader.earlier_checks = [5_000, 5_001];
    const { code, stderr } = await backUp('--timeout-ms', '20000');
    expect(code, stderr).to.equal(0);
  });

  it('is refused, and writes nothing, if they are not committed in time', async () => {
    const { code, stderr } = await backUp();
    expect(code).to.equal(1);
    expect(stderr).to.include('has not committed the last entries').and.include(`--accept-loss ${KNOWN}`);
    expect(readdirSync(directory())).to.deep.equal([]);
  });
});
