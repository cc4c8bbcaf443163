import { expect } from 'chai';
import type { TestNode } from '../../../support/cluster.js';
import { RawUdp } from '../../../support/process-wire.js';
import { times, type Row } from '../row.js';
import type { Service } from '../service.js';

const MAX_DATAGRAM_BYTES = 65_507;
const MAX_DATAGRAM_VALUE_BYTES = 65_034;

/** The datagrams of one burst, which overflows the receive buffer if they are large. */
const BURST = 200;

async function writeValues(service: Service, bytes: number): Promise<void> {
  const client = service.cluster.client();
  await times(256, async () => expect((await client.request('x'.repeat(bytes))).value).to.equal('ok'));
}

/** Stops a follower, unless one is stopped already, so that the test can use its address. */
async function stoppedFollower({ cluster }: Service): Promise<TestNode> {
  const stopped = cluster.nodes.find(({ running }) => !running);
  if (stopped !== undefined) return stopped;
  const { follower } = await cluster.roles();
  await follower.kill();
  return follower;
}

/** Sends a burst to the leader from a member's address. Each datagram repeats the line of `lineFrom` up to `bytes`. */
async function sendBurst(
  service: Service,
  bytes: number,
  lineFrom: (member: TestNode) => string,
): Promise<void> {
  const member = await stoppedFollower(service);
  const line = `${lineFrom(member)}\n`;
  const datagram = line.repeat(Math.floor(bytes / line.length)).padEnd(bytes);
  const socket = await RawUdp.bind(member);
  try {
    await times(BURST, () => socket.send(service.leader, datagram));
    await service.expectServing();
  } finally {
    await socket.close();
  }
}

async function countMalformed({ leader }: Service): Promise<number> {
  return (await leader.until('its status', () => true)).refused['datagram-malformed'] ?? 0;
}

export const DATAGRAM_ROWS: readonly Row[] = [
  {
    name: 'peers: bytes of a value in a datagram',
    limit: MAX_DATAGRAM_VALUE_BYTES,
    reach: writeValues,
    // A larger value travels over TCP.
    exceed: (service) => writeValues(service, MAX_DATAGRAM_VALUE_BYTES + 1),
  },
  {
    name: 'peers: bytes of a datagram',
    limit: MAX_DATAGRAM_BYTES,
    // Node.js delivers 32 datagrams in one tick, and each has a thousand messages.
    max_tick_ms: 1000,
    async reach(service, bytes) {
      // Repeated votes for an entry that was chosen long ago.
      const vote = ({ address, port }: TestNode): string =>
        JSON.stringify({ type: 5, fromaddress: address, fromport: port, request: {} });
      await sendBurst(service, bytes, vote);
      expect(await countMalformed(service)).to.equal(0);
    },
    // UDP carries nothing larger, so these have more messages than any valid datagram.
    async exceed(service) {
      await sendBurst(service, MAX_DATAGRAM_BYTES, () => '{');
      expect(await countMalformed(service)).to.be.above(0);
    },
  },
];
