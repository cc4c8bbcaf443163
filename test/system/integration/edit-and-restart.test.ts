import { expect } from 'chai';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster } from '../../support/cluster.js';
import { itSlow } from '../../support/depth.js';
import { eventually, PROJECT } from '../../support/process.js';
import { useTempDirectory } from '../../support/temp-directory.js';

/**
 * Responds with a word and the number of requests. Its `save` outlasts the leader timeout.
 *
 * A follower may try a new version as a standby before it stops, and a different response would block that version.
 * So each request has its own word, and the last one serves all later requests. It is used only after a `load`, which
 * shows that the version has continued from the final snapshot.
 */
const program = (words: readonly string[]): string => `import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
const words = ${JSON.stringify(words)};
let count = 0;
let loaded = 0;
const save = (path) => setTimeout(1_500).then(() => writeFileSync(path, String(count)));
const load = (path) => void (count = loaded = Number(readFileSync(path, 'utf8')));
const word = () => (count < words.length - 1 ? words[count] : loaded >= words.length - 1 ? words.at(-1) : 'replayed');
await runApp(() => word() + ' ' + ++count, { state: { save, load }, read: () => String(count) });`;

describe('integration: editing an application and restarting it', function () {
  this.timeout(2 * TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const directory = useTempDirectory();
  const edit = (words: readonly string[], comment = ''): void =>
    writeFileSync(join(directory(), 'app.mjs'), program(words) + comment);

  async function request(all: Cluster): Promise<string> {
    const client = all.client();
    return (await client.request('next').finally(() => client.close())).value;
  }

  async function start(nodes: number): Promise<Cluster> {
    edit(['seat']);
    const all = await cluster({ nodes, app: `'${process.execPath}' '${directory()}/app.mjs'` });
    expect(await request(all)).to.equal('seat 1');
    await Promise.all(all.nodes.map((node) => node.until('a version', ({ deciding }) => Boolean(deciding))));
    return all;
  }

  it('continues after SIGTERM and after Done, with files that were replaced beforehand', async () => {
    const all = await start(3);
    edit(['seat', 'place']);
    for (const node of all.nodes) node.process.signal('SIGTERM');
    await Promise.all(all.nodes.map((node) => node.process.over('the exit')));
    await Promise.all(all.nodes.map((node) => node.start()));
    expect(await request(all)).to.equal('place 2');
    edit(['seat', 'place', 'row']);
    expect((await all.command('done', ...all.nodes.map(({ name }) => name))).code).to.equal(0);
    await Promise.all(all.nodes.map((node) => node.process.over('the exit')));
    // Any majority has the final snapshot.
    await Promise.all(all.nodes.slice(1).map((node) => node.start()));
    expect(await request(all)).to.equal('row 3');
  });

  itSlow('continues if the leader alone stops after all files were replaced', async () => {
    const all = await start(3);
    const leader = await all.leader();
    edit(['seat', 'place']);
    leader.process.signal('SIGTERM');
    await leader.process.over('the exit');
    expect(await request(all)).to.equal('place 2');
  });

  it('continues if a follower restarts with replaced files while a member is down', async () => {
    const all = await start(3);
    const { leader, followers } = await all.roles();
    await followers[0]!.kill();
    edit(['place']);
    followers[1]!.process.signal('SIGTERM');
    await followers[1]!.process.over('the exit');
    await leader.process.logged('abdicated');
    // The request waits for the next leader, which must not admit it without a process that can respond.
    const response = all.client().request('next', { timeout_ms: TEST_TIMEOUT_MS });
    await followers[1]!.start();
    expect((await response).value).to.equal('seat 2');
  });

  itSlow('continues if the leader is deposed while the cluster stops', async () => {
    const all = await start(3);
    const { leader, followers } = await all.roles();
    edit(['seat', 'place']);
    leader.process.signal('SIGTERM');
    await leader.process.logged('stop');
    await followers[0]!.until('the scan', ({ rollout }) => rollout !== undefined);
    leader.process.signal('SIGSTOP');
    for (const node of followers) node.process.signal('SIGTERM');
    await Promise.all(followers.map((node) => node.process.over('the exit')));
    leader.process.signal('SIGCONT');
    await leader.process.over('the exit');
    await Promise.all(all.nodes.map((node) => node.start()));
    expect(await request(all)).to.equal('place 2');
  });

  /** Kills a node, and restarts it with a comment added. Returns the reason in `/readyz`. */
  async function blockAfterCrash(): Promise<{ all: Cluster; reason: string }> {
    const all = await start(1);
    const node = all.nodes[0]!;
    await node.kill();
    edit(['seat'], '// a comment');
    await node.start();
    const reason = await eventually('the remedies', async () => {
      const text = String((await node.get('/readyz')).body['reason']);
      return text.includes('Choose one remedy') ? text : undefined;
    });
    expect(reason).to.include('most recently changed file is app.mjs');
    return { all, reason };
  }

  itSlow('serves again with the old version after a crash', async () => {
    const { all, reason } = await blockAfterCrash();
    expect(reason).to.include('(1) Start one member with version');
    await all.nodes[0]!.process.end('SIGTERM');
    edit(['seat']);
    await all.nodes[0]!.start();
    expect(await request(all)).to.equal('seat 2');
  });

  it('serves again under the printed name after a crash', async () => {
    const { all, reason } = await blockAfterCrash();
    await all.nodes[0]!.process.end('SIGTERM');
    await all.nodes[0]!.start('--app-version', /--app-version (\w+)/.exec(reason)![1]!);
    expect(await request(all)).to.equal('seat 2');
  });

  it('serves again after the printed rewrite command', async () => {
    const { all, reason } = await blockAfterCrash();
    const { code, stderr } = await all.command(.../paxosd (rewrite .*)$/.exec(reason)![1]!.split(' '));
    expect(code, stderr).to.equal(0);
    expect(await request(all)).to.equal('seat 2');
  });
});
