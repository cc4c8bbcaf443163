import { expect } from 'chai';
import type { TestNode } from '../../../support/cluster.js';

/** Kills or stops a node as a fault. Fails if the node had already exited, or ends in any other way. */
export async function endNode(node: TestNode, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  expect(node.running, `${node.name} runs before its ${signal}`).to.equal(true);
  node.process.signal(signal);
  const end = await node.process.over(`the exit of ${node.name} after ${signal}`);
  expect(end, `the exit of ${node.name}`).to.eql(
    signal === 'SIGKILL' ? { code: null, signal } : { code: 0, signal: null },
  );
}
