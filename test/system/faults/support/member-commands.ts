import { expect } from 'chai';
import type { Cluster, TestNode } from '../../../support/cluster.js';

/** Runs a `paxosd` command, expects success, and returns its output. */
export async function runCommand(all: Cluster, ...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await all.command(...words);
  expect({ code, stderr }, words.join(' ')).to.eql({ code: 0, stderr: '' });
  return stdout;
}

/** Initializes a new node from the `start --join` line that `paxosd replace` or `add` has printed. */
export async function initFromOutput(all: Cluster, node: TestNode, output: string): Promise<void> {
  const [, member = '', listen] = / start --join (\S+) --listen (\S+) /.exec(output) ?? [];
  expect(listen, output).to.equal(node.name);
  await runCommand(
    all,
    'init',
    '--listen',
    node.name,
    '--join',
    member,
    '--data-dir',
    node.directory,
    '--insecure',
  );
}

/** Returns the member list that the node `at` reports. */
export async function memberList(
  all: Cluster,
  at: TestNode,
): Promise<{ id: number; address: string; role: string }[]> {
  const { members } = JSON.parse(await runCommand(all, 'members', at.name, '--json')) as {
    members: { id: number; address: string; role: string }[];
  };
  return members;
}
