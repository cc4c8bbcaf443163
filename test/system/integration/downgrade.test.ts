import { expect } from 'chai';
import { encodeKvRequest } from '../../../clients/typescript/index.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { FAULTS_TIMEOUT_MS } from '../../support/depth.js';
import { eventually, PAXOSD, PROJECT } from '../../support/process.js';
import { describeWithReleases, releasedScript } from '../../support/releases.js';
import { seenNext } from '../faults/support/versioned-kvapp.js';

const PROGRAM = `${PROJECT}dist/test/system/faults/support/versioned-kvapp.js`;

const WRITE = encodeKvRequest({ op: 'put', key: 'key', value: 'value' });

const appWith = (rule: string): string[] => ['--app', `'${process.execPath}' '${PROGRAM}' ${rule}`];

/** Runs the node for one write, and stops it cleanly. Returns the digest of the application's history. */
async function serveWrite(all: Cluster, node: TestNode, rule: string): Promise<string> {
  await node.start(...appWith(rule));
  const client = all.client();
  const { value } = await client.request(WRITE);
  client.close();
  await node.process.end('SIGTERM');
  return (JSON.parse(value) as { seen: string }).seen;
}

/** Starts a new version of the application, and returns the outcome of its rollout. */
async function rolloutOf(node: TestNode, rule: string): Promise<'active' | 'blocked'> {
  await node.start(...appWith(rule));
  const outcome = await eventually(`the rollout of the rule "${rule}"`, () => {
    if (node.process.log('version').length > 0) return 'active' as const;
    return node.process.log('obstacle').length > 0 ? ('blocked' as const) : undefined;
  });
  await node.process.end('SIGTERM');
  return outcome;
}

describeWithReleases('integration: an upgrade after a downgrade (needs the Git history)', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  it('does not let a new application version change a response that 0.2.0 has sent', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const node = all.nodes[0]!;
    await serveWrite(all, node, 'old');
    node.script = await releasedScript('0.2.0');
    const downgraded = await serveWrite(all, node, 'old');
    node.script = PAXOSD;
    expect(await rolloutOf(node, 'new')).to.equal('blocked');
    const upgraded = await serveWrite(all, node, 'old');
    expect(upgraded).to.equal(seenNext(downgraded, 'old', WRITE));
    expect(await serveWrite(all, node, 'new')).to.equal(seenNext(upgraded, 'new', WRITE));
  });
});
