import { expect } from 'chai';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster } from '../../support/cluster.js';
import { PROJECT, type Program } from '../../support/process.js';

/** Runs a minimal acceptor, which follows only the original specification, as the third node. */
async function withLiteralPeer(all: Cluster): Promise<Program> {
  const program = `${PROJECT}dist/test/support/cluster-literal-peer.js`;
  const literal = all.run('literal peer', [process.execPath, program, all.nodes[2]!.name]);
  await literal.until('its socket', () => (literal.stdout.includes('listens') ? true : undefined));
  return literal;
}

function accepted(literal: Program): string[] {
  return literal.stdout.split('\n').filter((line) => line.startsWith('accepted'));
}

describe('integration: a peer that implements only the original specification', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('Visher: its votes complete a quorum when another node is down', async () => {
    const all = await cluster({ nodes: 3, starting: [0, 1] });
    const literal = await withLiteralPeer(all);
    const real = all.running;
    const leader = await all.leader();
    const started_ms = performance.now();
    const other = real.find((node) => node !== leader)!;
    const client = all.client({ servers: real.map(({ name }) => name) });
    await client.request('with everybody');

    await other.kill();
    const answers = await Promise.all(Array.from({ length: 20 }, (_, i) => client.request(`request ${i}`)));
    expect(answers.map(({ value }) => value)).to.eql(Array.from({ length: 20 }, (_, i) => `request ${i}`));
    for (const { entry, value } of answers) {
      const isIt = (line: string) => line.startsWith(`accepted ${entry} `) && line.endsWith(`"${value}"`);
      // Its output may be read from the pipe after the response has arrived.
      await literal.until(`its log line for entry ${entry}`, () => accepted(literal).find(isIt));
    }
    // It does not support the TCP transport, so a large value is sent as a datagram.
    const large = 'x'.repeat(60_000);
    expect((await client.request(large)).value === large, 'a large value').to.equal(true);
    expect(literal.stdout).to.contain('heartbeat');
    // Only the probes, one per second from each node, are unreadable. All other messages were sent individually.
    const probes = 2 * (2 + Math.ceil((performance.now() - started_ms) / 1_000));
    expect(literal.stdout.split('\n').filter((line) => line === 'unreadable').length).to.be.at.most(probes);
  });

  it('Visher: its promise elects a leader when the log is empty', async () => {
    const all = await cluster({ nodes: 3, starting: [0, 1] });
    const literal = await withLiteralPeer(all);
    const real = all.running;
    const leader = await all.leader();
    const survivor = real.find((node) => node !== leader)!;
    await leader.kill();
    await survivor.until('leadership', ({ role }) => role === 'leader');
    const { promised_round } = (await survivor.status())!;
    expect(literal.stdout.split('\n')).to.contain(`promised 0 ${promised_round}`);
    const client = all.client({ servers: survivor.name });
    expect((await client.request('by two')).value).to.equal('by two');
    expect(accepted(literal).at(-1)).to.match(/"by two"$/);
  });
});
