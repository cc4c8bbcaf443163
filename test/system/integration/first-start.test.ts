import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { applicationMetadataPath } from '../../../src/journal/segment.js';
import type { TestNode } from '../../support/cluster.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';

describe('integration: the unanswered entries of a node that has never had a leader', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  async function startAlone(): Promise<TestNode> {
    const all = await cluster({ nodes: 3, app: 'kvapp', starting: [0] });
    return all.nodes[0]!;
  }

  async function indexAfterStop(node: TestNode): Promise<unknown> {
    await node.process.end('SIGTERM');
    const text = readFileSync(applicationMetadataPath(node.directory), 'utf8');
    return (JSON.parse(text) as { silent_from?: unknown }).silent_from;
  }

  it('begin at 0 after its first start', async () => {
    expect(await indexAfterStop(await startAlone())).to.equal(0);
  });

  it('are unknown after a crash, although its log is empty', async () => {
    const node = await startAlone();
    await node.kill();
    await node.start();
    expect(await indexAfterStop(node)).to.equal(undefined);
  });
});
