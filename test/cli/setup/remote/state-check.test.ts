import { expect } from 'chai';
import type { RemoteNode } from '../../../../src/cli/setup/remote/remote-node.js';
import { refuseDifferentStates } from '../../../../src/cli/setup/remote/state-check.js';

/** Returns what the check prints or throws, if `paxosd audit` prints `stdout` on a node with that setting. */
async function outcomeOf(stdout: string, setting = 'app'): Promise<string> {
  const shell = { attempt: () => Promise.resolve({ code: 1, stdout, stderr: '' }) };
  const node = { name: 'jobs', shell, values: new Map([[setting, ['x']]]), member: { presence: 'here' } };
  let output = '';
  return refuseDifferentStates('restart jobs', [node as unknown as RemoteNode], 1_000, (text) => {
    output += text;
  }).then(
    () => output,
    (error: unknown) => `refused: ${String(error)}`,
  );
}

const auditOf = (result: string): string =>
  JSON.stringify({ result, entry: 7, members: [{ id: 2, result }] });

describe('the audit before a rolling restart', () => {
  it('refuses a difference, and names the node', async () => {
    expect(await outcomeOf(auditOf('different'))).to.match(/^refused: .*node 2 differs at entry 7/);
  });

  it('continues if the states are equal or not compared, or if the command fails as in release 1.1.0', async () => {
    expect(await outcomeOf(auditOf('equal'))).to.match(/^The states .* equal/);
    for (const stdout of [auditOf('uncompared'), '', 'Usage: paxosd']) {
      expect(await outcomeOf(stdout)).to.match(/^The states could not/);
    }
  });

  it('is omitted with --keep', async () => {
    expect(await outcomeOf(auditOf('different'), 'keep')).to.equal('');
  });
});
