import { expect } from 'chai';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClusterView } from '../../../src/server/monitoring/cluster-view.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { itSlow } from '../../support/depth.js';
import { eventually, PROJECT } from '../../support/process.js';
import { errorCode } from '../../support/process-wire.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/** The real rows of `test/system/simulator/app-steps.test.ts`, and overload. */
describe('integration: slow applications', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const directory = useTempDirectory();
  const start = useClusters();

  const setFault = (step: string, fault: string): Promise<void> => writeFile(join(directory(), step), fault);

  function startFaulty(nodes: number, ...flags: string[]): Promise<Cluster> {
    const app = `'${process.execPath}' '${PROJECT}dist/test/support/faulty-app.js' '${directory()}'`;
    return start({ nodes, app, flags: ['--app-on', 'all', ...flags], default_times: true });
  }

  async function awaitProblem(node: TestNode, wanted: string, act?: () => Promise<unknown>): Promise<string> {
    const find = async (): Promise<string | undefined> => {
      await act?.();
      const { troubles = [] } = (await node.get('/cluster')).body as Partial<ClusterView>;
      return troubles.find(({ code }) => code === wanted)?.text;
    };
    return eventually(`the problem ${wanted}`, find, { timeout_ms: 60_000 });
  }

  async function pipe(cluster: Cluster, count: number): Promise<void> {
    const raw = await cluster.connect(await cluster.leader());
    raw.send({ type: 11 });
    for (let no = 1; no <= count; no++) raw.request(no, 'add');
    raw.socket.end();
    await raw.ended('the responses to all requests', 100_000);
    const responses = raw.all.slice(1).map((response) => errorCode(response) ?? Number(response.value));
    expect(responses).to.have.length(count);
    expect(responses.find((value, i) => value !== i + 1)).to.equal(undefined);
  }

  it('executes a piped file of requests completely and in order', async () => {
    await pipe(await startFaulty(1), 20_000);
  });

  itSlow('does so for 100,000 requests on three nodes', async () => {
    await pipe(await startFaulty(3), 100_000);
  });

  itSlow(
    'does so if 128 requests take longer than the request timeout, and reports the backlog',
    async () => {
      await setFault('write', '60');
      const cluster = await startFaulty(1);
      const [, text] = await Promise.all([
        pipe(cluster, 400),
        awaitProblem(cluster.nodes[0]!, 'app-backlog'),
      ]);
      expect(text).to.include('cannot keep up, so requests wait');
    },
  );

  it('refuses the excess of a burst, and never executes it', async () => {
    await setFault('write', '200');
    const cluster = await startFaulty(1);
    const sessions = [];
    for (let i = 0; i < 80; i++) sessions.push((await cluster.session()).raw);
    const responses = await Promise.all(sessions.map((raw) => raw.request(1, 'add').next()));
    const refused = responses.filter((response) => errorCode(response) === 'overloaded').length;
    expect(refused).to.be.within(1, 79);
    await setFault('write', '0');
    expect((await cluster.client({ timeout_ms: 60_000 }).request('add')).value).to.equal(
      String(81 - refused),
    );
  });

  it('reports and restarts an application that hangs in a save, and loses no write', async () => {
    const cluster = await startFaulty(1, '--start-timeout-ms', '4000', '--snapshot-log-bytes', '1024');
    const node = cluster.nodes[0]!;
    const client = cluster.client({ timeout_ms: 100_000 });
    await client.request('add');
    await setFault('save', 'hang');
    const writing = Promise.all(Array.from({ length: 10 }, () => client.request('x'.repeat(1000))));
    await node.until('a save', ({ app }) => 'busy' in app && app.busy === 'saving');
    expect((await node.process.logged('app-stalled')).msg).to.include('has not finished saving a snapshot');
    await setFault('save', '0');
    await writing;
    expect((await client.request('add')).value).to.equal('12');
    const exits = node.process.log('app-exited').map(({ msg }) => msg);
    expect(exits.at(-1)).to.match(/has not finished saving a snapshot within \d+ s; restarting it/);
  });

  it('attributes an exit to the save or the read, and reports repeated failures to save', async () => {
    await setFault('save', 'kill');
    const cluster = await startFaulty(1, '--snapshot-log-bytes', '1024');
    const node = cluster.nodes[0]!;
    const client = cluster.client({ timeout_ms: 100_000 });
    const text = await awaitProblem(node, 'app-save-failed', () => client.request('x'.repeat(1000)));
    expect(text).to.include('fails repeatedly to save a snapshot: it was killed by SIGKILL');
    await eventually('an exit in a save', async () => {
      await client.request('x'.repeat(1000));
      return node.process.log('app-exited').find(({ msg }) => msg.includes('while saving a snapshot'));
    });
    await setFault('save', '0');
    await setFault('read', 'kill');
    const reading = client.read('count');
    await node.until(
      'an exit in a read',
      ({ app }) => 'last_end' in app && app.last_end.includes('while serving a read'),
    );
    await setFault('read', '0');
    await reading;
    expect(node.process.log('app-failing')).to.deep.equal([]);
  });

  itSlow('waits for an application that needs 20 s to start', async () => {
    await setFault('connect', '20000');
    const cluster = await startFaulty(1);
    expect((await cluster.client({ timeout_ms: 60_000 }).request('add')).value).to.equal('1');
    expect(cluster.nodes[0]!.process.log('app-exited')).to.deep.equal([]);
  });
});
