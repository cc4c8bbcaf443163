/** The bank with tokens on real nodes: when it resumes from its database, and when it must load a snapshot. */
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { useClusters } from '../../../support/cluster-hooks.js';
import type { TestNode } from '../../../support/cluster.js';
import { FAULTS_TIMEOUT_MS } from '../../../support/depth.js';
import { substitute } from '../../../support/patterns.js';
import { eventually, PROJECT } from '../../../support/process.js';
import { backUp } from '../../../support/restoring.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../../support/skipping.js';
import { untilCutover } from '../../../support/versions.js';
import { backgroundProgram, bank, tokenProgram, firstEntryProgram } from './applications.js';
import { BANK_CLUSTER, BankSite } from './bank-site.js';

/** It counts its loads in a file. A deposit for bob sets an alarm, which gives ann 1 after two seconds. */
const OBSERVED = substitute(
  backgroundProgram(),
  ['def load(path):', 'def load(path):\n    with open("loads", "a") as loads: loads.write("x")'],
  ['365 * 86_400_000', '(2000 if name == "bob" else 86_400_000)'],
  [`"delete from balances where name = ?", (name,)`, `"update balances set amount = amount + 1"`],
);

const skip = lacksPrograms('python3');

function loadsOf(site: BankSite, node: TestNode): number {
  const path = join(site.directoryOf(node), 'loads');
  return existsSync(path) ? readFileSync(path).length : 0;
}

/** The node must be stopped. */
function copyDatabase(from: string, to: string): void {
  for (const name of ['bank.db', 'bank.db-wal', 'bank.db-shm']) {
    rmSync(join(to, name), { force: true });
    if (existsSync(join(from, name))) cpSync(join(from, name), join(to, name));
  }
}

async function killAll(site: BankSite): Promise<void> {
  await Promise.all(site.members.map((node) => node.kill()));
  await Promise.all(site.members.map((node) => site.start(node)));
}

async function expectAgreement(site: BankSite): Promise<void> {
  await site.deposit();
  await site.expectEqualDatabases();
}

describe('an application whose commits the node chooses', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  async function open(program: string): Promise<BankSite> {
    const site = new BankSite(await cluster(BANK_CLUSTER), bank(program));
    await site.open();
    await expectAgreement(site);
    for (const node of site.members) {
      await node.until('the first snapshot', ({ snapshots }) => (snapshots?.kept.length ?? 0) > 0);
    }
    return site;
  }

  itUnless(skip)(
    'resumes after crashes with its alarms and responses, but not from another database',
    async () => {
      const site = await open(OBSERVED);
      const { raw, id } = await site.cluster.session();
      const request = { type: 7, request: { id, no: 1 }, value: 'bob 5' };
      raw.send(request);
      expect(await raw.next()).to.include({ value: 'bob has 5' });
      await site.deposit(1);
      // The alarm is then only in the checkpoints, unless the machine is so slow that it has fired.
      const isCommitted = async (node: TestNode): Promise<boolean> =>
        (await site.storedBalance(node)) >= site.balance;
      for (const node of site.members) {
        await eventually('a commit', async () => (await isCommitted(node)) || undefined);
      }
      await killAll(site);
      site.balance += 1;
      await site.expectEqualDatabases();
      const retry = await site.cluster.session(id);
      retry.raw.send(request);
      expect(await retry.raw.next()).to.include({ value: 'bob has 5' });

      await site.underLoad(() => killAll(site));
      await expectAgreement(site);
      expect(site.members.map((node) => loadsOf(site, node))).to.deep.equal([0, 0, 0]);

      const [one, other] = site.members as [TestNode, TestNode];
      await Promise.all([site.stop(one), site.stop(other)]);
      copyDatabase(site.directoryOf(other), site.directoryOf(one));
      await Promise.all([site.start(one), site.start(other)]);
      await expectAgreement(site);
      expect(site.members.map((node) => loadsOf(site, node))).to.deep.equal([1, 0, 0]);
    },
  );

  itSlowUnless(skip)('stays correct if its handler commits by itself', async () => {
    const site = await open(
      substitute(OBSERVED, ['    request.later(', '    db.commit()\n    request.later(']),
    );
    await site.underLoad(async () => {
      for (let round = 0; round < 3; round++) {
        await killAll(site);
        for (const node of site.members) await site.untilReady(node);
      }
    });
    await expectAgreement(site);
  });

  const ROLLOUTS = {
    'one node at a time': async (site: BankSite, program: string): Promise<void> => {
      await site.underLoad(async () => {
        const { leader, followers } = await site.cluster.roles();
        const old = (await leader.status())?.deciding;
        for (const node of followers) await site.restart(node, { 'app.py': program });
        await untilCutover([leader, ...followers], old);
        await site.restart(leader, { 'app.py': program });
      });
    },
    'all nodes at once': async (site: BankSite, program: string): Promise<void> => {
      await Promise.all(site.members.map((node) => site.stop(node)));
      await Promise.all(site.members.map((node) => site.start(node, { 'app.py': program })));
    },
  };

  for (const [how, rollOut] of Object.entries(ROLLOUTS)) {
    const declare = how === 'all nodes at once' ? itUnless(skip) : itSlowUnless(skip);
    // The existing database has no token.
    declare(`can replace a version that passes first, and be rolled back, on ${how}`, async () => {
      const site = await open(firstEntryProgram());
      for (const program of [tokenProgram(), firstEntryProgram()]) {
        await rollOut(site, program);
        await expectAgreement(site);
      }
    });
  }

  itUnless(skip)('does not replay the log into the database of a version without snapshots', async () => {
    const old = substitute(firstEntryProgram(), ['save=save, load=load, ', '']);
    // A replay must reproduce the old version's actions, and that version sets no alarm.
    const next = { 'app.py': substitute(tokenProgram(), [/ *request\.later\(.*\n/, '']) };
    const site = new BankSite(await cluster(BANK_CLUSTER), bank(old));
    await site.open();
    await expectAgreement(site);
    const { follower } = await site.cluster.roles();
    await site.stop(follower);
    await site.start(follower, next);
    const isDecided = async (): Promise<true | undefined> =>
      (await site.storedBalance(follower)) > site.balance ||
      JSON.stringify((await follower.status()) ?? {}).includes('database away') ||
      undefined;
    await eventually('a refusal or a replay', isDecided);
    expect(await site.storedBalance(follower)).to.equal(site.balance);

    // The remedy that the status prints. A standby commits nothing, so the upgrade must finish before the comparison.
    for (const node of new Set([follower, ...site.members])) {
      await site.stop(node);
      rmSync(site.directoryOf(node), { recursive: true });
      await site.start(node, next);
      await site.untilReady(node);
    }
    await expectAgreement(site);
  });

  itUnless(skip)('is rehearsed on a backup, unless its database would be replayed into', async () => {
    const site = await open(tokenProgram());
    const backup = await backUp(site.cluster, await site.cluster.leader());
    const [current, next] = Object.entries({ current: site.app.files, next: site.app.with_fee }).map(
      ([name, files]) => {
        const directory = join(site.cluster.directory, name);
        mkdirSync(directory);
        writeFileSync(join(directory, 'app.py'), files['app.py'] ?? '');
        return `env -C ${directory} PYTHONPATH=${PROJECT}clients/python python3 -B app.py`;
      },
    ) as [string, string];
    const rehearse = async (): Promise<string> => {
      const { stdout, stderr } = await site.cluster.command(
        'rehearse',
        backup,
        '--app',
        next,
        '--against',
        current,
      );
      return stdout + stderr;
    };
    expect(await rehearse()).to.include('ann has -1');
    expect(await rehearse()).to.include('database is not empty');

    const check = async (name: string, source: string): Promise<{ code: number | null; stdout: string }> => {
      const directory = join(site.cluster.directory, name);
      mkdirSync(directory);
      writeFileSync(join(directory, 'app.py'), source);
      const app = `env -C ${directory} PYTHONPATH=${PROJECT}clients/python python3 -B app.py`;
      return site.cluster.command('backup', '--check', backup, '--app', app);
    };
    const correct = await check('correct', tokenProgram());
    expect([correct.code, correct.stdout.includes('end in the same state')]).to.deep.equal([0, true]);
    const note = '    db.execute("create table if not exists notes as select random()")\n';
    const faulty = await check(
      'faulty',
      substitute(tokenProgram(), ['    request.later(', `${note}    request.later(`]),
    );
    expect([faulty.code, faulty.stdout.includes('differ in table notes')]).to.deep.equal([1, true]);
  });
});
