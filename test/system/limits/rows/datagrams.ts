import { expect } from 'chai';
import type { TestNode } from '../../../support/cluster.js';
import { eventually } from '../../../support/process.js';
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

async function countRefused({ leader }: Service, code: string): Promise<number> {
  return (await leader.until('its status', () => true)).refused[code] ?? 0;
}

/** A member's datagrams are handled in order, so the burst is over once the leader has counted a later one. */
async function untilHandled(service: Service, socket: RawUdp, { address, port }: TestNode): Promise<void> {
  const marker = JSON.stringify({ type: 11, fromaddress: address, fromport: port, request: {} });
  const before = await countRefused(service, 'datagram-not-allowed');
  await eventually('the end of the burst', async () => {
    await socket.send(service.leader, marker);
    return (await countRefused(service, 'datagram-not-allowed')) > before || undefined;
  });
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
    await untilHandled(service, socket, member);
  } finally {
    await socket.close();
  }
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
    async reach(service, bytes) {
      // Repeated votes for an entry that was chosen long ago.
      const vote = ({ address, port }: TestNode): string =>
        JSON.stringify({ type: 5, fromaddress: address, fromport: port, request: {} });
      await sendBurst(service, bytes, vote);
      expect(await countRefused(service, 'datagram-malformed')).to.equal(0);
    },
    // UDP carries nothing larger, so these have more messages than any valid datagram.
    async exceed(service) {
      await sendBurst(service, MAX_DATAGRAM_BYTES, () => '{');
      expect(await countRefused(service, 'datagram-malformed')).to.be.above(0);
    },
  },
];
