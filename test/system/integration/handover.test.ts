import { expect } from 'chai';
import { VERSION } from '../../../src/index.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { eventually } from '../../support/process.js';

/** Longer than any leadership transfer, so that no election is caused by a timeout. */
const STABLE_LEADER_FLAGS = ['--heartbeat-ms', '100', '--leader-timeout-ms', '1000'];

/** Starts clients that send requests continuously. `stop` rejects with the first error of any client. */
function load(all: Cluster, clients: number): { done: () => number; stop: () => Promise<void> } {
  let going = true;
  let done = 0;
  const each = async (client: ReturnType<Cluster['client']>, name: number): Promise<void> => {
    for (let no = 1; going; no++) {
      const value = `${name}/${no}`;
      expect((await client.request(value)).value).to.equal(value);
      done++;
    }
  };
  const all_done = Promise.all(Array.from({ length: clients }, (_, i) => each(all.client(), i)));
  // `stop` reports the error.
  all_done.catch(() => undefined);
  return {
    done: () => done,
    stop: async () => {
      going = false;
      await all_done;
    },
  };
}

/** Counts all elections, and those that a leadership transfer has triggered. */
function elections(nodes: readonly TestNode[]): { standing: number; called: number } {
  const count = (code: string): number =>
    nodes.reduce(
      (sum, { incarnations: incarnations }) =>
        sum + incarnations.reduce((of, incarnation) => of + incarnation.log(code).length, 0),
      0,
    );
  return { standing: count('standing'), called: count('called') };
}

describe('integration: leadership transfer', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('transfer-leader and SIGTERM move leadership without a timeout or a client error under load', async () => {
    const all = await cluster({ nodes: 3, flags: STABLE_LEADER_FLAGS });
    const first = await all.leader();
    const clients = load(all, 4);
    const other = all.nodes.find((node) => node !== first)!;
    const before = elections(all.nodes);
    for (const next of [other, first]) {
      const id = all.nodes.indexOf(next) + 1;
      const { code, stdout, stderr } = await all.command('transfer-leader', next.name);
      expect({ code, stdout, stderr }).to.eql({ code: 0, stdout: `member ${id} leads\n`, stderr: '' });
      expect((await all.leader()).name).to.equal(next.name);
    }

    expect(await first.process.end('SIGTERM')).to.eql({ code: 0, signal: null });
    const done = clients.done();
    await eventually('more responses', () => clients.done() > done + 40 || undefined);
    await clients.stop();

    // Every election was triggered by a transfer.
    const after = elections(all.nodes);
    expect(after).to.eql({ standing: before.standing + 3, called: before.called + 3 });
    expect(first.process.log('hands-over')).to.have.length(2);
    const successor = await all.leader();

    const { stdout } = await all.command('members', other.name);
    // Ignore the lines about an application whose responses are still being compared.
    const lines = stdout
      .trimEnd()
      .split('\n')
      .filter((line) => !line.startsWith('Member '));
    expect(lines).to.have.length(5);
    expect(lines[all.nodes.indexOf(successor) + 1])
      .to.match(/ leader +reachable/)
      .and.satisfy((line: string) => line.endsWith(` ${VERSION}`));
    expect(lines.at(-1)).to.match(/^[23] of 3 voters are reachable: /);
    const unknown = await all.command('transfer-leader', '7', '--ask', other.name);
    expect(unknown.code).to.equal(1);
    expect(unknown.stderr).to.equal(
      'paxosd: change-refused: there is no member 7; the members are 1, 2 and 3\n',
    );
  });
});
