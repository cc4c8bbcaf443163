import { expect } from 'chai';
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually, paxosd, PROJECT, runToEnd } from '../../support/process.js';
import { addMember, backUp, succeed } from '../../support/restoring.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { firstGroup } from '../../support/patterns.js';
import { acceptDifferences } from '../../support/versions.js';

/** Responds with WORD and the number of requests. The second argument lists its features and defects. */
const APP = `import { readFileSync, writeFileSync } from 'node:fs';
import { runApp } from '${PROJECT}dist/clients/typescript/app.js';
const [word, traits] = process.argv.slice(2);
let count = 0;
function handle(value) {
  if (value === 'poison' && traits.includes('crashes')) process.exit(1);
  return value === 'export' ? 'x'.repeat(1_100_000) : word + ' ' + ++count;
}
function save(path) {
  if (traits.includes('cannot-save')) throw new Error('not serializable');
  writeFileSync(path, String(count));
}
const state = { save, load: (path) => void (count = Number(readFileSync(path, 'utf8'))) };
await runApp(handle, { ...(traits.includes('time') && { later() {} }), ...(traits.includes('state') && { state }), ...(traits.includes('reads') && { read: () => String(count) }) });`;

describe('integration: rollouts that go wrong', function () {
  this.timeout(2 * TEST_TIMEOUT_MS);
  const cluster = useClusters();
  const directory = useTempDirectory('suite');
  before(() => {
    mkdirSync(join(directory(), 'app'));
    writeFileSync(join(directory(), 'app/app.mjs'), APP);
  });

  const app = (word: string, traits = 'none'): string =>
    `'${process.execPath}' '${directory()}/app/app.mjs' ${word} ${traits}`;

  async function request(all: Cluster, value = 'next'): Promise<string> {
    const client = all.client();
    return (await client.request(value).finally(() => client.close())).value;
  }

  /** Starts a cluster and waits until the log names its version. */
  async function start(nodes: number, command: string, ...flags: string[]): Promise<Cluster> {
    const all = await cluster({ nodes, app: command, flags: ['--app-on', 'all', ...flags] });
    await request(all);
    await Promise.all(
      all.nodes.map((node) => node.until('a version', ({ deciding: active }) => Boolean(active))),
    );
    return all;
  }

  async function restart(node: TestNode, command: string, ...flags: string[]): Promise<void> {
    await node.process.end('SIGTERM');
    await node.start('--app', command, ...flags);
  }

  /** Waits until `/readyz` reports that the rollout is blocked for this reason, and returns the text. */
  function blocked(node: TestNode, reason: RegExp): Promise<string> {
    return eventually(`${node.name} to be blocked by ${reason.source}`, async () => {
      const { status, body } = await node.get('/readyz');
      const text = String(body['reason']);
      return status === 503 && text.includes('is blocked: ') && reason.test(text) ? text : undefined;
    });
  }

  const ready = (node: TestNode): Promise<unknown> => node.until('readiness', (status) => status.ready);

  it('block a version that responds differently on every node, until it is accepted', async () => {
    const all = await start(3, app('seat', 'state'), '--app-version', 'one');
    const { leader, followers } = await all.roles();
    await restart(followers[0]!, app('place', 'state'), '--app-version', 'two');
    await request(all);
    await blocked(followers[0]!, /paxosd accept-version two/);
    // This standby has compared nothing, and completes a majority.
    await restart(followers[1]!, app('place', 'state'), '--app-version', 'two');
    await blocked(followers[1]!, /paxosd accept-version two/);
    expect(await request(all)).to.equal('seat 3');
    const mistyped = await all.command('accept-version', 'tow', '--ask', leader.name);
    expect(mistyped.stderr).to.include('no member runs version tow');
    expect(mistyped.code).to.equal(1);
    await succeed(leader, 'accept-version', 'two', '--ask', followers[0]!.name);
    await leader.until('the cutover', ({ deciding }) => deciding === 'two');
    expect(await request(all)).to.equal('place 4');
  });

  it('keep such a version blocked after a crash of all nodes, and after a recovery', async () => {
    const all = await start(3, app('seat', 'state'), '--app-version', 'one');
    const { leader, followers } = await all.roles();
    const next = ['--app', app('place', 'state'), '--app-version', 'two'];
    for (const node of [...followers, leader]) {
      await node.process.end('SIGTERM');
      await node.start(...next);
      if (node === followers[0]) await request(all);
      await blocked(node, /paxosd accept-version two/);
    }
    await Promise.all(all.nodes.map((node) => node.kill()));
    const sources = all.nodes.map((node) => node.directory);
    await all.nodes[0]!.start(...next);
    await all.nodes[1]!.start(...next);
    for (const node of all.nodes.slice(0, 2)) await blocked(node, /paxosd accept-version two/);
    await Promise.all(all.nodes.slice(0, 2).map((node) => node.kill()));

    const node = await all.another();
    await succeed(node, 'recover', ...sources, '--listen', node.name, '--data-dir', node.directory);
    await node.start(...next);
    await blocked(node, /paxosd accept-version two/);
    await succeed(node, 'accept-version', 'two', '--ask', node.name);
    await node.until('the cutover', ({ deciding }) => deciding === 'two');
  });

  it('skip a crashing entry after a power failure only with --accept-loss', async () => {
    const all = await start(1, app('seat', 'crashes'));
    const node = all.nodes[0]!;
    (await all.session()).raw.request(1, 'poison');
    const { reason } = await node.until('a suggestion', (status) => /paxosd skip/.test(status.reason ?? ''));
    const entry = firstGroup(/The entry is request 1 of session .* skip (\d+)$/, reason ?? '');
    await node.kill();
    await node.start();
    const after = await node.until('the crashes', (status) => /crashes repeatedly/.test(status.reason ?? ''));
    expect(after.reason).to.not.include('skip');
    expect((await all.command('skip', entry, '--ask', node.name)).stderr).to.include('--accept-loss');
    const output = await succeed(node, 'skip', entry, '--accept-loss', entry, '--ask', node.name);
    expect(output).to.include('never receives request 1 of session');
    expect(await request(all)).to.equal('seat 2');
  });

  it('continue from just before a crashing entry with another version', async () => {
    const all = await start(1, app('seat', 'state,crashes'));
    const node = all.nodes[0]!;
    const poison = all.client().request('poison', { timeout_ms: TEST_TIMEOUT_MS });
    await node.until(
      'a crash loop',
      (status) => 'failing_entry' in status.app && status.app.failing_entry !== null,
    );
    await restart(node, app('place', 'state'));
    expect((await poison).value).to.equal('place 2');
  });

  itSlow('continue from before a crashing entry if only the leader runs the application', async () => {
    const all = await cluster({ nodes: 3, app: app('seat', 'state,crashes') });
    await request(all);
    await (await all.leader()).until('a version', ({ deciding }) => Boolean(deciding));
    const poison = all.client().request('poison', { timeout_ms: TEST_TIMEOUT_MS });
    const saver = await eventually('the crash snapshot', () =>
      all.nodes.find(({ output }) => output.includes('snapshot saved')),
    );
    for (const { name, output } of all.nodes) {
      const events = output.match(/(?<="code":")(leading|abdicated|app-started)(?=")/g) ?? [];
      expect(events.join(), `${name} starts no application as a follower`).not.to.include(
        'abdicated,app-started',
      );
    }
    await saver.process.end('SIGTERM');
    await Promise.all(all.running.map((node) => node.process.end('SIGTERM')));
    await Promise.all(all.nodes.map((node) => node.start('--app', app('place', 'state'))));
    expect((await poison).value).to.equal('place 2');
  });

  itSlow('continue from before a crashing entry also after a voter has been removed', async () => {
    const all = await start(2, app('seat', 'state,crashes'));
    const { leader, followers } = await all.roles();
    await succeed(leader, 'remove', followers[0]!.name, '--ask', leader.name);
    await followers[0]!.kill();
    expect(await request(all)).to.equal('seat 2');
    const poison = all.client().request('poison', { timeout_ms: TEST_TIMEOUT_MS });
    await leader.until('a crash loop', ({ app }) => 'failing_entry' in app && app.failing_entry !== null);
    await restart(leader, app('place', 'state'));
    expect((await poison).value).to.equal('place 3');
  });

  for (const [declare, title, traits] of [
    [it, 'activate a new version while a member is down', 'state'],
    [itSlow, 'activate the first version that uses the time while a member is down', 'state,time'],
  ] as const) {
    declare(title, async () => {
      const all = await start(3, app('seat', 'state'));
      const { leader, followers } = await all.roles();
      await followers[0]!.kill();
      expect(await request(all)).to.equal('seat 2');
      // After their restarts, neither node has received a greeting from that member.
      for (const node of [followers[1]!, leader]) await restart(node, app('place', traits));
      expect(await request(all)).to.equal('place 3');
      await followers[0]!.start('--app', app('place', traits));
      await ready(followers[0]!);
    });
  }

  it('activate the first version that uses the time after all surviving nodes restart at once', async () => {
    const all = await start(3, app('seat', 'state'));
    const { leader, followers } = await all.roles();
    await followers[0]!.kill();
    expect(await request(all)).to.equal('seat 2');
    const survivors = [followers[1]!, leader];
    for (const node of survivors) await node.process.end('SIGTERM');
    await Promise.all(survivors.map((node) => node.start('--app', app('place', 'state,time'))));
    expect(await request(all)).to.equal('place 3');
    await followers[0]!.start('--app', app('place', 'state,time'));
    await ready(followers[0]!);
  });

  describe('and then a restore', () => {
    /** Upgrades a single node, and returns a backup whose log starts at entry 0. */
    async function upgradeAndBackUp(): Promise<{ all: Cluster; backup: string }> {
      const all = await start(1, app('seat', 'state'));
      const node = all.nodes[0]!;
      await restart(node, app('place', 'state'));
      expect(await request(all)).to.equal('place 2');
      const backup = await backUp(all, node);
      await node.kill();
      return { all, backup };
    }

    async function restore(all: Cluster, backup: string): Promise<TestNode> {
      const node = await all.another();
      await succeed(node, 'restore', backup, '--listen', node.name, '--data-dir', node.directory);
      await node.start('--app', app('place', 'state'));
      return node;
    }

    it('continue with the new version', async () => {
      const { all, backup } = await upgradeAndBackUp();
      await restore(all, backup);
      expect(await request(all)).to.equal('place 3');
    });

    itSlow('warn in recover if the other directory predates the upgrade', async () => {
      const all = await start(1, app('seat', 'state'));
      const old = all.nodes[0]!;
      const backup = await backUp(all, old);
      // Otherwise the backup would have the very state from which the new version starts.
      await request(all);
      await restart(old, app('place', 'state'));
      await request(all);
      await old.kill();
      rmSync(join(old.directory, 'snapshots'), { recursive: true });
      const { name, directory } = await all.another();
      const ended = await runToEnd(
        paxosd('recover', old.directory, backup, '--listen', name, '--data-dir', directory),
      );
      expect(ended.code, ended.stderr).to.equal(0);
      expect(ended.stderr).to.include('needs a snapshot of entry');
    });

    itSlow('recover with the snapshot of another directory', async () => {
      const { all, backup } = await upgradeAndBackUp();
      const old = all.nodes[0]!;
      rmSync(join(old.directory, 'snapshots'), { recursive: true });
      const node = await all.another();
      await succeed(
        node,
        'recover',
        old.directory,
        backup,
        '--listen',
        node.name,
        '--data-dir',
        node.directory,
      );
      await node.start('--app', app('place', 'state'));
      expect(await request(all)).to.equal('place 3');
    });

    itSlow('report a continuous backup without the snapshot', async () => {
      const all = await start(1, app('seat', 'state'));
      const [node, store] = [all.nodes[0]!, join(all.directory, 'store')];
      const manifests = (): string[] =>
        (existsSync(store) ? readdirSync(store, { recursive: true, encoding: 'utf8' }) : [])
          .filter((name) => /\/snapshots\/\d[^/]*$/.test(name))
          .toSorted();
      await restart(node, app('seat', 'state'), '--backup-to', store);
      await request(all);
      await eventually('the first snapshot', () => manifests()[0]);
      await restart(node, app('place', 'state'), '--backup-to', store);
      expect(await request(all)).to.equal('place 3');
      const newest = await eventually('the second snapshot', () => manifests()[1]);
      await node.process.end('SIGTERM');
      await succeed(node, 'backup', '--check', store);
      rmSync(join(store, newest));
      const { code, stderr } = await all.command('backup', '--check', store);
      expect([code, stderr]).to.match(/^1,.*needs a snapshot/s);
      const restored = await restore(all, store);
      await restored.until('the cause', ({ reason }) => reason?.includes('needs a snapshot') === true);
    });

    itSlow('report a backup without the snapshot, and replay it on request', async () => {
      const { all, backup } = await upgradeAndBackUp();
      rmSync(join(backup, 'snapshots'), { recursive: true, force: true });
      expect((await all.command('backup', '--check', backup)).stderr).to.include('needs a snapshot');
      const node = await restore(all, backup);
      await node.until('the cause', ({ reason }) => reason?.includes('needs a snapshot') === true);
      await restart(node, app('place', 'state'), '--app-version', 'replayed');
      const [, entry = ''] = /paxosd rewrite (\d+)/.exec(await blocked(node, /paxosd rewrite/)) ?? [];
      await succeed(node, 'rewrite', entry, '--ask', node.name);
      expect(await request(all)).to.equal('place 3');
    });
  });

  describe('and leave an obsolete snapshot', () => {
    /** Shorter than the minute after which a node saves a follow-up snapshot. */
    const SUPERSEDE_MS = 20_000;
    const upgraded = (): string => app('seat', 'state,upgraded');

    /** Hides the last snapshot of a single node while the new version is activated from the one before it. */
    async function interruptCutover(): Promise<{ all: Cluster; node: TestNode }> {
      const all = await start(1, app('seat', 'state'));
      const node = all.nodes[0]!;
      const [snapshots, hidden] = [join(node.directory, 'snapshots'), join(all.directory, 'hidden')];
      await restart(node, app('seat', 'state'));
      const earlier = readdirSync(snapshots);
      expect(await request(all)).to.equal('seat 2');
      await node.process.end('SIGTERM');
      cpSync(snapshots, hidden, { recursive: true });
      for (const name of readdirSync(snapshots)) {
        if (!earlier.includes(name)) rmSync(join(snapshots, name));
      }
      await node.start('--app', upgraded());
      expect(await request(all)).to.equal('seat 3');
      // A clean shutdown would save a snapshot of the new version.
      await node.kill();
      cpSync(hidden, snapshots, { recursive: true });
      await node.start('--app', upgraded());
      expect(await request(all)).to.equal('seat 4');
      await node.until(
        'a later snapshot',
        () => node.process.stderr.includes('snapshot saved'),
        SUPERSEDE_MS,
      );
      return { all, node };
    }

    itSlow('start the application of a new member', async () => {
      const { all, node } = await interruptCutover();
      await ready(await addMember(node, await all.another(), '--app', upgraded()));
      expect(await request(all)).to.equal('seat 5');
    });

    itSlow('restore a backup', async () => {
      const { all, node } = await interruptCutover();
      const backup = await backUp(all, node);
      await node.kill();
      const restored = await all.another();
      await succeed(restored, 'restore', backup, '--listen', restored.name, '--data-dir', restored.directory);
      await restored.start('--app', upgraded());
      await ready(restored);
      expect(await request(all)).to.equal('seat 5');
    });
  });

  itSlow('show a failed cutover in /readyz, the log and the member list', async () => {
    const all = await start(3, app('seat', 'state,cannot-save'));
    const { leader, followers } = await all.roles();
    for (const node of followers) await restart(node, app('place', 'state'));
    for (const node of followers) {
      const text = await blocked(node, /cannot save a snapshot: .*not serializable/);
      await eventually('the log line', () => node.process.stderr.includes(text) || undefined);
    }
    await eventually('the member list to show it', async () => {
      const { stdout } = await all.command('members', leader.name);
      return /on members \d and \d is blocked: .*not serializable/.test(stdout) || undefined;
    });
    expect(await request(all)).to.equal('seat 2');
  });

  itSlow('remember a crash of the standby after the next snapshot', async () => {
    const all = await start(3, app('seat', 'state'), '--snapshot-log-bytes', '65536');
    const { follower } = await all.roles();
    await restart(follower, app('seat', 'state,crashes'));
    await ready(follower);
    await request(all, 'poison');
    await blocked(follower, /crashed at entry/);
    await eventually('a run from a later snapshot', async () => {
      await request(all, 'x'.repeat(20_000));
      return (await follower.status())?.app.state === 'connected' || undefined;
    });
    await blocked(follower, /crashed at entry/);
    expect(follower.process.stderr).not.to.include('paxosd skip');
  });

  itSlow('do not take different responses under the same name for a new version', async () => {
    const all = await start(3, app('seat', 'state'), '--app-version', 'one');
    const { leader, followers } = await all.roles();
    for (const node of followers) await restart(node, app('place', 'state'));
    await eventually('the doubt of both followers', async () => {
      expect(await request(all)).to.match(/^seat /);
      const statuses = await Promise.all(followers.map((node) => node.status()));
      return statuses.every((status) => status?.audit?.doubt?.is_response === true) || undefined;
    });
    expect(await leader.status()).to.include({ deciding: 'one', role: 'leader' });

    for (const node of followers) await restart(node, app('place', 'state'), '--app-version', 'two');
    await eventually('a cutover', async () => {
      await request(all);
      await acceptDifferences(followers);
      return (await leader.status())?.deciding === 'two' || undefined;
    });
    await restart(leader, app('place', 'state'), '--app-version', 'two');
    await Promise.all(all.nodes.map((node) => ready(node)));
    await (await all.leader()).kill();
    expect(await request(all)).to.match(/^place /);
  });

  itSlow('replay a log with an oversized response and lost digests', async () => {
    const all = await start(3, app('seat'));
    const client = all.client();
    expect(await client.request('export').catch((error: unknown) => error)).to.include({
      code: 'answer-too-large',
    });
    // More requests than the session table remembers for one client.
    for (let batch = 0; batch < 4; batch++) {
      await Promise.all(Array.from({ length: 100 }, () => client.request('x')));
    }
    await Promise.all(all.nodes.map((node) => node.kill()));
    for (const node of all.nodes) rmSync(join(node.directory, 'answers'));
    await Promise.all(all.nodes.map((node) => node.start()));
    expect(await request(all)).to.equal('seat 402');
    for (const node of all.nodes) {
      await restart(node, app('seat', 'state'));
      await ready(node);
    }
    expect(await request(all)).to.equal('seat 403');
  });

  itSlow('block a replay that could change reads, unless the version is declared equal', async () => {
    const all = await start(3, app('seat', 'reads'));
    const { follower } = await all.roles();
    await restart(follower, app('seat', 'reads,state'));
    const [, version = ''] = /--app-version (\w+)$/.exec(await blocked(follower, /results of reads/)) ?? [];
    for (const node of all.nodes) {
      await restart(node, app('seat', 'reads,state'), '--app-version', version);
      await ready(node);
    }
    expect(await request(all)).to.equal('seat 2');
  });
});
