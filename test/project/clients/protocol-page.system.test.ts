/** The Perl client of docs/guides/protocol.md over IPv6. `quick-starts.test.ts` executes the whole page over IPv4. */
import { execFile } from 'node:child_process';
import { networkInterfaces } from 'node:os';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { itUnless, lacks, lacksPrograms } from '../../support/skipping.js';
import { codeBlocks, readText } from '../docs/markdown.js';
import { FakeNode, STEP_TIMEOUT_MS } from './fake-node.js';

const HAS_IPV6_LOOPBACK = Object.values(networkInterfaces()).some((all) =>
  all?.some(({ address }) => address === '::1'),
);

describe('the Perl client of the protocol guide', () => {
  const nodes: FakeNode[] = [];
  afterEach(() => Promise.all(nodes.map((node) => node.stop())));

  const missing = lacksPrograms('json_pp') ?? lacks('IPv6', HAS_IPV6_LOOPBACK);
  itUnless(missing)('connects to an IPv6 address, and follows a redirect to another', async () => {
    const follower = await FakeNode.start(undefined, '::1');
    const leader = await FakeNode.start(undefined, '::1');
    nodes.push(follower, leader);
    const [source = ''] = codeBlocks(readText('docs/guides/protocol.md'), 'perl');
    const env = { ...process.env, PAXOS_SERVERS: `[::1]:${follower.port}` };
    const client = promisify(execFile)('perl', ['-e', source], { env, timeout: STEP_TIMEOUT_MS });
    client.child.stdin!.end('tea\n');

    const redirected = await follower.accept();
    await redirected.receive();
    redirected.send({ type: 9, leaderaddress: '::1', leaderport: `${leader.port}` });
    const connection = await leader.accept();
    await connection.receive();
    connection.send({ type: 10, request: { id: 65_537, no: 1 } });
    expect(await connection.receive()).to.deep.include({ request: { no: 1, value: 'tea' } });
    connection.send({ type: 8, request: { id: 65_537, no: 1 }, value: 'tea: 1' });
    expect(await client).to.deep.equal({ stdout: 'tea: 1\n', stderr: '' });
  });
});
