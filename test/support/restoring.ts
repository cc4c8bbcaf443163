import { join } from 'node:path';
import { expect } from 'chai';
import type { MemberList } from '../../src/cluster/members/member-list.js';
import type { Cluster, TestNode } from './cluster.js';
import { runToEnd } from './process.js';

/** Runs a command with the release of `node`, expects success, and returns its output. */
export async function succeed(node: TestNode, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runToEnd([process.execPath, node.script, ...words]);
  expect(code, `${words.join(' ')}: ${stderr}`).to.equal(0);
  return stdout;
}

export async function membersAt(node: TestNode): Promise<MemberList> {
  return JSON.parse(await succeed(node, 'members', node.name, '--json')) as MemberList;
}

/** Takes a backup from `node`, and returns its path. */
export async function backUp(all: Cluster, node: TestNode): Promise<string> {
  const path = join(all.directory, `backup-${node.port}`);
  await succeed(node, 'backup', path, '--ask', node.name, '--timeout-ms', '30000');
  return path;
}

/** Creates the data directory of `node` with `restore` or `recover`, and waits until it leads. */
export async function rebuildAt(node: TestNode, ...words: readonly string[]): Promise<TestNode> {
  await succeed(node, ...words, '--listen', node.name, '--data-dir', node.directory);
  await node.start();
  await node.until('leadership', ({ role }) => role === 'leader');
  return node;
}

/** Adds `node` to the cluster of `member` and starts it, without waiting for its promotion. */
export async function addMember(
  member: TestNode,
  node: TestNode,
  ...flags: readonly string[]
): Promise<TestNode> {
  await succeed(member, 'add', node.name, '--ask', member.name);
  await succeed(node, 'init', '--listen', node.name, '--join', member.name, '--data-dir', node.directory);
  await node.start(...flags);
  return node;
}

/** Adds a new node to the cluster of `member`, and waits until it is a voter. */
export async function addVoter(all: Cluster, member: TestNode): Promise<TestNode> {
  const node = await all.another();
  node.script = member.script;
  await addMember(member, node);
  await succeed(member, 'members', '--wait', member.name);
  return node;
}

/** Writes a key to `kvapp` through these nodes. The value equals the key. */
export async function put(all: Cluster, nodes: readonly TestNode[], key: string): Promise<void> {
  const client = all.client({ servers: nodes.map(({ name }) => name).join(',') });
  await client.request(JSON.stringify({ op: 'put', key, value: key }));
  client.close();
}

/** Expects the keys that `put` has written. */
export async function expectKeys(all: Cluster, nodes: readonly TestNode[], ...keys: string[]): Promise<void> {
  const client = all.client({ servers: nodes.map(({ name }) => name).join(',') });
  for (const key of keys) {
    const { value } = await client.request(JSON.stringify({ op: 'get', key }));
    expect(JSON.parse(value)).to.deep.equal({ ok: true, value: key });
  }
  client.close();
}

/** Expects that three voters survive the loss of the first one, and then a restart of all three. */
export async function expectFaultTolerance(
  all: Cluster,
  nodes: readonly [TestNode, TestNode, TestNode],
  ...keys: string[]
): Promise<void> {
  const [first, ...others] = nodes;
  await put(all, nodes, 'three voters');
  await first.kill();
  await put(all, others, 'first voter lost');
  await Promise.all(others.map((node) => node.kill()));
  await all.start(nodes);
  await expectKeys(all, nodes, ...keys, 'three voters', 'first voter lost');
}
