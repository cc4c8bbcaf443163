import { closeSync, openSync, readdirSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { expect } from 'chai';
import type { DemandedAudit } from '../../../src/server/monitoring/audit/demand.js';
import type { ClusterView } from '../../../src/server/monitoring/cluster-view.js';
import type { Problem } from '../../../src/server/monitoring/problem.js';
import { snapshotsPath } from '../../../src/snapshots/files.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../../support/cluster.js';
import { firstGroup } from '../../support/patterns.js';
import { eventually, PAXOSD, PROJECT } from '../../support/process.js';
import { describeWithReleases, releasedScript } from '../../support/releases.js';
import { scrape } from '../monitoring/promtool.js';

const APP = `'${process.execPath}' '${PROJECT}dist/test/support/sqlite-app.js'`;

const PAGE_BYTES = 4096;

type Balances = Record<string, number>;

const databaseOf = (node: TestNode): string => `${node.directory}.db`;

function balancesIn(path: string): Balances {
  using database = new DatabaseSync(path, { timeout: 5_000 });
  expect(database.prepare('pragma integrity_check').get()).to.deep.include({ integrity_check: 'ok' });
  const rows = database.prepare('select name, amount from balances').all();
  return Object.fromEntries(rows.map(({ name, amount }) => [String(name), Number(amount)]));
}

function execute(node: TestNode, sql: string): void {
  using database = new DatabaseSync(databaseOf(node), { timeout: 5_000 });
  database.exec(sql);
}

const edit = (node: TestNode): void => execute(node, "update balances set amount = 900 where name = 'ann'");

function draftsOf(node: TestNode): string[] {
  const directory = snapshotsPath(node.directory);
  const files = readdirSync(directory);
  const drafts = files.filter(
    (file) => file.endsWith('.app') && !files.includes(file.replace(/app$/, 'node')),
  );
  return drafts.map((file) => join(directory, file));
}

async function viewAt(node: TestNode): Promise<ClusterView> {
  return (await node.get('/cluster')).body as unknown as ClusterView;
}

async function problemAt(node: TestNode, test: (problem: Problem) => boolean): Promise<Problem> {
  let troubles: readonly Problem[] = [];
  const poll = async (): Promise<Problem | undefined> => {
    troubles = (await viewAt(node)).troubles;
    return troubles.find(test);
  };
  return eventually('a problem', poll, { poll_ms: 200, seen: () => troubles });
}

async function audit(all: Cluster): Promise<{ code: number | null } & DemandedAudit> {
  const { code, stdout, stderr } = await all.command('audit', '--json', '--ask', all.running[0]!.name);
  expect(stdout, stderr).to.not.equal('');
  return { code, ...(JSON.parse(stdout) as DemandedAudit) };
}

async function statusText(node: TestNode, all: Cluster): Promise<string> {
  const { stdout } = await all.command('status', `${node.address}:${node.http_port}`);
  return stdout.replaceAll(/\s+/g, ' ');
}

/** Waits for the repairs. The audit then makes every application commit. */
async function expectDatabases(all: Cluster, expected: Balances): Promise<void> {
  await all.settled();
  for (const node of all.running) {
    await node.until('a state without doubt', ({ ready, audit }) => ready && audit?.doubt === null);
  }
  expect(await audit(all)).to.include({ code: 0, result: 'equal' });
  for (const node of all.running) expect(balancesIn(databaseOf(node)), node.name).to.deep.equal(expected);
}

/**
 * An adoption ends with an audit after a write, so this adds to the balance of `bob` until no node is in doubt. Routine
 * audits have backed off by then.
 */
async function expectEqualAfterWrites(all: Cluster, before: Balances & { bob: number }): Promise<void> {
  const client = all.client();
  let { bob } = before;
  await eventually('the end of all doubts', async () => {
    await client.request('touch bob');
    bob++;
    const { result } = await audit(all);
    const statuses = await Promise.all(all.nodes.map((node) => node.status()));
    return (result === 'equal' && statuses.every((status) => status?.audit?.doubt === null)) || undefined;
  });
  await expectDatabases(all, { ...before, bob });
}

describe('integration: audits', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  /** Returns a cluster whose processes have passed an audit, with the balances `ann: 1` and `bob: 1`. */
  async function audited(...flags: string[]): Promise<Cluster> {
    const all = await withBalances(flags);
    expect(await audit(all)).to.include({ code: 0, result: 'equal' });
    return all;
  }

  async function withBalances(flags: string[], script = PAXOSD): Promise<Cluster> {
    const all = await cluster({
      nodes: 3,
      starting: [],
      flags: ['--app-on', 'all', ...STABLE_PRIMARY_FLAGS, ...flags],
    });
    for (const node of all.nodes) {
      node.own_flags = ['--app', `${APP} '${databaseOf(node)}'`, '--app-version', 'v1'];
      node.script = script;
    }
    await all.start();
    const client = all.client();
    await client.request('add ann');
    await client.request('add bob');
    return all;
  }

  it('shows that the states of a correct application are equal, and names a node that is missing', async () => {
    const all = await audited();
    const { leader, follower } = await all.roles();
    const { entry } = (await leader.until('a result', ({ audit }) => Boolean(audit?.equal))).audit!.equal!;
    expect(await statusText(follower, all)).to.match(
      /^Healthy .* States: Equal on all 3 nodes at entry \d+, /,
    );
    const metrics = await scrape(leader);
    expect(metrics).to.include(`\npaxosd_audit_equal_entry ${entry}\n`);
    const seconds = Number(firstGroup(/^paxosd_audit_equal_timestamp_seconds (\d+)/m, metrics ?? ''));
    expect(seconds).to.be.closeTo(Date.now() / 1000, 60);

    await follower.kill();
    await problemAt(leader, ({ code }) => code === 'member-absent');
    await all.client().request('add ann');
    const { code, stdout } = await all.command('audit', '--ask', leader.name);
    const id = all.nodes.indexOf(follower) + 1;
    expect(code, stdout).to.equal(3);
    expect(stdout).to.include(`Not compared on node ${id}`);
    expect((await viewAt(leader)).audit?.text).to.include(`Not compared on node ${id}`);
    await follower.start();
    await expectDatabases(all, { ann: 2, bob: 1 });
    for (const node of all.nodes) expect((await node.status())?.audit?.set_aside).to.deep.equal([]);
  });

  it('retains its file as a snapshot once half of --snapshot-log-bytes is written, so that a repair replays less', async () => {
    const all = await audited('--snapshot-log-bytes', '1000000');
    const client = all.client();
    const auditAfter = async (writes: number): Promise<number> => {
      for (let i = 0; i < writes; i++) await client.request(`add ${'x'.repeat(10_000)}`);
      const outcome = await audit(all);
      expect(outcome.result).to.equal('equal');
      return outcome.entry!;
    };
    const early = await auditAfter(30);
    const due = await auditAfter(40);
    for (const node of all.nodes) {
      const status = await node.until(
        'a snapshot',
        ({ snapshots }) => (snapshots?.kept.at(-1)?.entry ?? 0) > early,
      );
      expect(status.snapshots!.kept.at(-1)!.entry).to.be.at.most(due);
      expect(status.snapshots!.kept.map(({ entry }) => entry)).to.not.include(early);
    }
  });

  it('repairs from the last audit, which was no snapshot, and leaves no draft at a stop', async () => {
    const all = await audited('--snapshot-log-bytes', '1000000');
    const { leader, follower } = await all.roles();
    const client = all.client();
    const name = 'x'.repeat(10_000);
    for (let i = 0; i < 10; i++) await client.request(`add ${name}`);
    const { entry, result } = await audit(all);
    expect(result).to.equal('equal');
    await follower.until('the verdict', ({ audit }) => audit?.equal?.entry === entry);

    await client.request('add bob');
    edit(follower);
    await audit(all);
    await follower.until('a repair', ({ audit }) => audit?.repairs === 1);
    expect(follower.process.log('app-attached').at(-1)?.['msg']).to.match(new RegExp(` entry ${entry}$`));
    await expectDatabases(all, { ann: 1, bob: 2, [name]: 10 });

    for (let i = 0; i < 10; i++) await client.request(`add ${name}`);
    expect((await audit(all)).result).to.equal('equal');
    await leader.process.end('SIGTERM');
    expect(draftsOf(leader)).to.deep.equal([]);
  });

  it('repairs from a snapshot if the draft of the last audit has changed since', async () => {
    const all = await audited('--snapshot-log-bytes', '1000000');
    const { leader, follower } = await all.roles();
    const client = all.client();
    const name = 'x'.repeat(10_000);
    for (let i = 0; i < 10; i++) await client.request(`add ${name}`);
    const { entry } = await audit(all);
    await leader.until('the verdict', ({ audit }) => audit?.equal?.entry === entry);
    await follower.kill();

    const draft = await eventually('one draft', () => {
      const drafts = draftsOf(leader);
      return drafts.length === 1 ? drafts[0] : undefined;
    });
    {
      using database = new DatabaseSync(draft);
      database.exec("update balances set amount = 700 where name = 'bob'");
    }
    edit(leader);
    await audit(all);
    await leader.until('a repair', ({ audit }) => audit?.repairs === 1);
    await follower.start();
    await expectDatabases(all, { ann: 1, bob: 1, [name]: 10 });
  });

  it('repairs an edited follower, and then a zeroed page, without a problem', async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    const [edited, damaged] = followers as [TestNode, TestNode];
    const resultAt = ({ members }: DemandedAudit, node: TestNode): string | undefined =>
      members.find(({ address }) => address === node.name)?.result;
    edit(edited);
    const first = await audit(all);
    expect([first.code, resultAt(first, edited), resultAt(first, leader)]).to.eql([1, 'different', 'equal']);
    const status = await edited.until('a repair', ({ audit }) => audit?.repairs === 1);
    expect(balancesIn(status.audit!.set_aside[0]!.path)).to.include({ ann: 900 });
    await expectDatabases(all, { ann: 1, bob: 1 });

    execute(damaged, 'pragma wal_checkpoint(truncate)');
    const file = openSync(databaseOf(damaged), 'r+');
    writeSync(file, Buffer.alloc(PAGE_BYTES), 0, PAGE_BYTES, PAGE_BYTES);
    closeSync(file);
    const second = await audit(all);
    expect([second.code, resultAt(second, damaged)]).to.eql([1, 'damaged']);
    await damaged.until('a repair', ({ audit }) => audit?.repairs === 1);
    await expectDatabases(all, { ann: 1, bob: 1 });
    const { troubles, audit: view } = await viewAt(leader);
    expect(troubles.filter(({ code }) => code === 'app-diverged' || code === 'state-set-aside')).to.eql([]);
    expect(view?.notes).to.have.length(2);
  });

  it('repairs an edited leader, and reports its state until the file is deleted', async () => {
    const all = await audited();
    const { leader, follower } = await all.roles();
    edit(leader);
    await all.client().request('touch ann');
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    await expectDatabases(all, { ann: 2, bob: 1 });
    const { advice } = await problemAt(follower, ({ code }) => code === 'state-set-aside');
    const path = firstGroup(/ is in (\S+) /, advice);
    expect(balancesIn(path)).to.include({ ann: 901 });
    rmSync(path);
    const isOver = async (): Promise<true | undefined> =>
      (await viewAt(follower)).troubles.every(({ code }) => code !== 'state-set-aside') || undefined;
    await eventually('the acknowledgement', isOver, { poll_ms: 200 });
  });

  it("postpones the check of an edited leader until its program's files are restored", async () => {
    const all = await cluster({
      nodes: 3,
      starting: [],
      flags: ['--app-on', 'all', ...STABLE_PRIMARY_FLAGS],
    });
    const scriptOf = (node: TestNode): string => `${node.directory}-app.mjs`;
    const source = `import '${PROJECT}dist/test/support/sqlite-app.js';\n`;
    for (const node of all.nodes) {
      writeFileSync(scriptOf(node), source);
      const command = `'${process.execPath}' '${scriptOf(node)}' '${databaseOf(node)}'`;
      node.own_flags = ['--app', command, '--app-version', 'v1'];
    }
    await all.start();
    await all.client().request('add ann');
    expect(await audit(all)).to.include({ result: 'equal' });
    const { leader } = await all.roles();
    writeFileSync(scriptOf(leader), `${source}// changed\n`);
    edit(leader);
    expect(await audit(all)).to.include({ result: 'different' });
    const { text } = await problemAt(leader, ({ advice }) => advice.startsWith('Restore the files'));
    expect(text).to.include(`node ${all.nodes.indexOf(leader) + 1} differs`);
    writeFileSync(scriptOf(leader), source);
    await leader.until('a repair', ({ audit }) => audit?.repairs === 1);
    await expectDatabases(all, { ann: 1 });
  });

  it('repairs an edited leader whose followers have once adopted its state', async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    for (const node of all.nodes) writeFileSync(`${databaseOf(node)}.clock`, node === leader ? '1' : '2 3');
    await all.client().request('stamp cy');
    await audit(all);
    for (const node of followers) await node.process.logged('state-adopted');
    await expectEqualAfterWrites(all, { ann: 1, bob: 1, cy: 1 });
    const balances = balancesIn(databaseOf(leader));
    edit(leader);
    await audit(all);
    await leader.until('a repair', ({ audit }) => audit?.repairs === 1);
    await expectDatabases(all, balances);
  });

  describeWithReleases('during an upgrade from 1.1.0', () => {
    it('repairs an edited leader whose followers are upgraded one after the other', async () => {
      const all = await withBalances([], await releasedScript('1.1.0'));
      const { leader, followers } = await all.roles();
      const [second, third] = followers as [TestNode, TestNode];
      const upgrade = async (node: TestNode): Promise<void> => {
        await node.process.end('SIGTERM');
        node.script = PAXOSD;
        await node.start();
      };
      edit(leader);
      await upgrade(leader);
      await eventually('the transfer', async () => {
        const { code } = await all.command('transfer-leader', leader.name, '--ask', second.name);
        return code === 0 || undefined;
      });
      await all.client().request('touch bob');
      await upgrade(second);
      await second.until('its rebuild', ({ audit }) => audit?.doubt?.stage === 'reproduced');
      await audit(all);
      await upgrade(third);
      await leader.until('its set-aside state', ({ audit }) => audit?.set_aside[0]?.kind === 'leader');
      await expectEqualAfterWrites(all, { ann: 1, bob: 2 });
    });
  });

  it('repairs an edited leader whose response has revealed the edit', async () => {
    const all = await audited();
    const { leader, follower } = await all.roles();
    edit(leader);
    expect((await all.client().request('add ann')).value).to.equal('901');
    const { advice } = await problemAt(follower, ({ code }) => code === 'state-set-aside');
    await leader.until('a rewrite', ({ ready, audit }) => ready && audit?.doubt === null);
    await expectDatabases(all, { ann: 2, bob: 1 });
    expect(balancesIn(firstGroup(/ is in (\S+) /, advice))).to.include({ ann: 901 });
  });

  it('repairs an idle leader that was edited after its last audit, while a follower is down', async () => {
    const all = await audited();
    const { leader, follower } = await all.roles();
    await follower.kill();
    edit(leader);
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    await leader.until('a repair', ({ audit }) => audit?.repairs === 1);
    await follower.start();
    await expectDatabases(all, { ann: 1, bob: 1 });
  });

  it('does not blame a correct former leader that has differed from an edited one', async () => {
    const all = await audited();
    const { leader: former, followers } = await all.roles();
    const [edited, absent] = followers as [TestNode, TestNode];
    await absent.kill();
    expect((await all.command('transfer-leader', edited.name, '--ask', former.name)).code).to.equal(0);
    edit(edited);
    const first = await audit(all);
    await edited.until('a repair', ({ audit }) => audit?.repairs === 1);
    await absent.start();
    await expectDatabases(all, { ann: 1, bob: 1 });
    await former.until('the removal of its correct state', ({ audit }) => audit?.set_aside.length === 0);
    const [wrong] = (await edited.status())!.audit!.set_aside;
    expect([wrong?.kind, balancesIn(wrong!.path)]).to.eql(['leader', { ann: 900, bob: 1 }]);
    expect(first.code).to.equal(1);
    expect(first.members.map(({ result }) => result)).to.not.include('different');
  });

  it('repairs an edited leader whose followers have executed nothing since their restart', async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    for (const node of followers) {
      await node.process.end('SIGTERM');
      await node.start();
      await node.until('readiness', ({ ready }) => ready);
    }
    edit(leader);
    expect((await all.client().request('add ann')).value).to.equal('901');
    await problemAt(followers[0]!, ({ code }) => code === 'state-set-aside');
    await leader.until('a rewrite', ({ ready, audit }) => ready && audit?.doubt === null);
    await expectDatabases(all, { ann: 2, bob: 1 });
  });

  it('replaces the final snapshot of an edited leader on the nodes that have fetched it', async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    await all.client().request('touch ann');
    await eventually('a commit', () => balancesIn(databaseOf(leader))['ann'] === 2 || undefined);
    edit(leader);
    for (const node of [...followers, leader]) await node.process.end('SIGTERM');
    await Promise.all(followers.map((node) => node.start()));
    for (const node of followers) await node.until('an audit', ({ audit }) => Boolean(audit?.equal));
    for (const node of followers) {
      const snapshots = snapshotsPath(node.directory);
      await eventually('a correct snapshot', () => {
        const newest = readdirSync(snapshots)
          .filter((name) => name.endsWith('.app'))
          .sort()
          .at(-1)!;
        return balancesIn(join(snapshots, newest))['ann'] === 2 || undefined;
      });
    }
    await leader.start();
    await leader.until('an audit', ({ audit }) => Boolean(audit?.set_aside.length));
    await all.client().request('touch bob');
    await eventually('equal states', async () => (await audit(all)).result === 'equal' || undefined);
    for (const node of all.nodes) expect(balancesIn(databaseOf(node))).to.deep.equal({ ann: 2, bob: 2 });
  });

  it('repairs an edited leader although a follower was edited in another way', async () => {
    const all = await audited();
    const { leader, follower } = await all.roles();
    edit(leader);
    execute(follower, "update balances set amount = 700 where name = 'bob'");
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    await leader.until('a repair', ({ audit }) => audit?.repairs === 1);
    await expectDatabases(all, { ann: 1, bob: 1 });
    // The followers have had the right state since their rebuilds, so they neither request nor load the leader's.
    const codes = all.nodes.flatMap((node) => node.process.log().map(({ code }) => code));
    expect(codes).to.not.include('repair-waits').and.not.include('state-adopted');
  });

  it('repairs an edited leader although a follower was edited too, and responses have revealed both', async () => {
    const all = await audited();
    const { leader, follower } = await all.roles();
    edit(leader);
    execute(follower, "update balances set amount = 700 where name = 'ann'");
    expect((await all.client().request('add ann')).value).to.equal('901');
    await problemAt(follower, ({ code }) => code === 'state-set-aside');
    await leader.until('a rewrite', ({ ready, audit }) => ready && audit?.doubt === null);
    await expectDatabases(all, { ann: 2, bob: 1 });
  });

  it('repairs an edited leader although a follower computes another state', async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    edit(leader);
    await all.client().request(`on ${databaseOf(followers[0]!)} touch cy`);
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    await leader.until('a repair', ({ audit }) => audit?.repairs === 1);
    await expectEqualAfterWrites(all, { ann: 1, bob: 1 });
  });

  for (const challenge of ['response', 'state']) {
    it(`returns a leader to its random state after one check of a challenged ${challenge}`, async () => {
      const all = await audited();
      const { leader, followers } = await all.roles();
      const client = all.client();
      const on_leader = `on ${databaseOf(leader)}`;
      await client.request('local di');
      await client.request(`${on_leader} random cy`);
      const cy = await eventually('a commit', () => balancesIn(databaseOf(leader))['cy']);
      await (challenge === 'state' ? audit(all) : client.request(`${on_leader} add ann`));
      await leader.process.logged('state-repaired');
      for (const node of followers) {
        await node.until('an adoption', ({ audit }) => audit?.doubt?.stage === 'adopted');
      }
      const ann = challenge === 'state' ? 1 : 2;
      await expectEqualAfterWrites(all, { ann, bob: 1, cy, di: crc32(databaseOf(leader)) });
      expect(leader.process.log('state-differs')).to.have.length(1);
      expect((await leader.status())?.audit?.set_aside).to.deep.equal([]);
    });
  }

  describe('if a response is a coarse clock reading', () => {
    /** Each text has the readings of the successive runs of one node. The leader's is the first, and begins with 1. */
    async function afterReadings(...readings: string[]): Promise<Cluster> {
      const all = await audited();
      const { leader, followers } = await all.roles();
      for (const [i, node] of [leader, ...followers].entries()) {
        writeFileSync(`${databaseOf(node)}.clock`, readings[i]!);
      }
      expect((await all.client().request('clock cy')).value).to.equal('1');
      return all;
    }

    for (const [title, readings] of Object.entries({
      "the leader's replay gives yet another": ['1 4', '2', '3'],
      'only one follower repeats its own': ['1 5', '2', '3 4'],
    })) {
      it(`gives every node the one that the client has received if ${title}`, async () => {
        const all = await afterReadings(...readings);
        const count = async (): Promise<number> => {
          const statuses = await Promise.all(all.nodes.map((node) => node.status()));
          return statuses.filter((status) => status?.audit?.doubt?.stage === 'adopted').length;
        };
        await eventually('two adoptions', async () => {
          await audit(all);
          return (await count()) === 2 || undefined;
        });
        await expectEqualAfterWrites(all, { ann: 1, bob: 1, cy: 1 });
      });
    }

    it('is not outvoted by the followers after a replay that differs before their challenge', async () => {
      const all = await afterReadings('1 2', '1', '1');
      const client = all.client();
      expect((await client.request('clock cy')).value).to.equal('3');
      await eventually('the end of the challenge', () =>
        all.nodes.find((node) => node.process.log('repair-waits').length > 0),
      );
      await audit(all);
      expect((await client.request('add cy')).value).to.equal('4');
    });

    it("keeps the one that the client has received if the leader's replay matches one follower", async () => {
      const all = await afterReadings('1 3', '2', '3');
      await eventually('the end of the challenge', () =>
        all.nodes.find((node) => node.process.log('repair-waits').length > 0),
      );
      expect((await all.client().request('add cy')).value).to.equal('2');
    });
  });

  it("does not challenge the leader with a reading in seconds, although the followers' clocks are ahead", async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    for (const node of all.nodes) writeFileSync(`${databaseOf(node)}.clock`, node === leader ? '0' : '1');
    const cy = Number((await all.client().request('second cy')).value);
    for (const node of followers) {
      await node.until(
        'the end of its replay',
        ({ audit }) => (audit?.doubt?.stage ?? 'rebuilding') !== 'rebuilding',
      );
      expect(node.process.log('app-changed')).to.deep.equal([]);
    }
    await expectEqualAfterWrites(all, { ann: 1, bob: 1, cy });
  });

  it('keeps a stored clock reading if the tick has ended before both followers have executed it', async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    for (const node of all.nodes) writeFileSync(`${databaseOf(node)}.clock`, node === leader ? '1 3' : '2 3');
    await all.client().request('stamp cy');
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    for (const node of followers) {
      await node.until('an adoption', ({ audit }) => audit?.doubt?.stage === 'adopted');
    }
    await expectEqualAfterWrites(all, { ann: 1, bob: 1, cy: 1 });
  });

  it("keeps the leader's state if both followers reproduce another, as after a change of their code", async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    await all.client().request(`on ${databaseOf(leader)} touch cy`);
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    for (const node of followers) {
      await node.until('an adoption', ({ audit }) => audit?.doubt?.stage === 'adopted');
    }
    await expectEqualAfterWrites(all, { ann: 1, bob: 1, cy: 1 });
    expect((await leader.status())?.audit?.set_aside).to.deep.equal([]);
  });

  describe('if the only follower has replayed a stored date on a later day', () => {
    /** The leader has stored day 1, and every replay now stores day 2. Returns the command that the status prints. */
    async function afterLateReplay(
      request: string,
    ): Promise<{ all: Cluster; leader: TestNode; command: string }> {
      const all = await audited();
      const { leader, followers } = await all.roles();
      const [late, absent] = followers as [TestNode, TestNode];
      const setDay = (day: number): void => {
        for (const node of all.nodes) writeFileSync(`${databaseOf(node)}.clock`, String(day));
      };
      setDay(1);
      await all.client().request('stamp cy');
      expect(await audit(all)).to.include({ result: 'equal' });
      await absent.kill();
      setDay(2);
      // Without its database, the application replays the log, as one that has none always does.
      const { pid } = (await late.status())!.app as { pid: number };
      process.kill(pid, 'SIGSTOP');
      for (const suffix of ['', '-wal', '-shm']) rmSync(databaseOf(late) + suffix, { force: true });
      await all.client().request(request);
      process.kill(pid, 'SIGKILL');
      const { command } = await problemAt(late, (problem) => problem.command?.includes('rewrite') === true);
      return { all, leader, command: command! };
    }

    it('keeps the date that clients saw, also after a restart of the leader', async () => {
      const { all, leader } = await afterLateReplay('touch bob');
      expect((await all.client().request('add cy')).value).to.equal('2');
      await leader.process.end('SIGTERM');
      await leader.start();
      await leader.process.logged('repair-waits');
      expect((await all.client().request('add cy')).value).to.equal('3');
    });

    it('keeps a response that has shown the date', async () => {
      const { all } = await afterLateReplay('add cy');
      expect((await all.client().request('add cy')).value).to.equal('3');
    });

    for (const [request, balances] of Object.entries({
      'touch bob': { ann: 1, bob: 2, cy: 2 },
      'add cy': { ann: 1, bob: 1, cy: 3 },
    })) {
      it(`accepts the result of the log on the printed command, after "${request}"`, async () => {
        const { all, leader, command } = await afterLateReplay(request);
        const { code, stdout } = await all.command(...command.split(' ').slice(1));
        expect(code).to.equal(0);
        expect(stdout).to.include('rebuilding');
        const { advice } = await problemAt(leader, (problem) => problem.code === 'state-set-aside');
        await leader.until('the end of its rebuild', ({ ready, audit }) => ready && audit?.doubt === null);
        await eventually('the end of all doubts', async () => {
          await audit(all);
          const statuses = await Promise.all(all.running.map((node) => node.status()));
          return statuses.every((status) => status?.audit?.doubt === null) || undefined;
        });
        await audit(all);
        for (const node of all.running) expect(balancesIn(databaseOf(node))).to.deep.equal(balances);
        expect(balancesIn(firstGroup(/ is in (\S+) /, advice))).to.include({ cy: balances.cy - 1 });
      });
    }
  });

  it("gives the followers the leader's state if each node reproduces its own", async () => {
    const all = await audited();
    const { leader, followers } = await all.roles();
    await all.client().request('local cy');
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    for (const node of followers) {
      await node.until('an adoption', ({ audit }) => audit?.doubt?.stage === 'adopted');
    }
    expect((await leader.status())?.audit).to.deep.include({ doubt: null, set_aside: [] });
    await expectEqualAfterWrites(all, { ann: 1, bob: 1, cy: crc32(databaseOf(leader)) });
  });

  it('reports a stored random number, and fails over only after "paxosd rewrite"', async () => {
    const all = await audited();
    const { leader } = await all.roles();
    const client = all.client();
    await client.request('random cy');
    expect(await audit(all)).to.include({ code: 1, result: 'different' });
    const problem = await problemAt(
      leader,
      ({ code, advice }) => code === 'app-diverged' && advice.includes('conform app'),
    );
    expect(problem.text).to.include('(table balances)');
    for (const node of all.nodes.filter((one) => one !== leader)) {
      await node.until('an adoption', ({ audit }) => audit?.doubt?.stage === 'adopted');
    }
    await client.request('random cy');
    await all.settled();

    await leader.kill();
    const { command = '', advice } = await problemAt(
      all.running[0]!,
      (one) => one.command?.includes('rewrite') === true,
    );
    expect(advice).to.include('Start the node that led last').and.include('can change results');
    const rewrite = await all.command(...command.split(' ').slice(1));
    expect(rewrite.code, rewrite.stderr).to.equal(0);
    const { leader: heir } = await all.roles();
    expect((await client.request('add ann')).value).to.equal('2');

    // Each node has executed the second random request again.
    await leader.start();
    await expectEqualAfterWrites(all, { ...balancesIn(databaseOf(heir)), ann: 2, bob: 1 });
  });
});
