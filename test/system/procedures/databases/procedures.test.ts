/**
 * Every published application with a database, under every procedure that restarts or rebuilds it. Each ends by
 * comparing the nodes' databases with the last response.
 */
import { join } from 'node:path';
import { expect } from 'chai';
import { useClusters } from '../../../support/cluster-hooks.js';
import type { TestNode } from '../../../support/cluster.js';
import { FAULTS_TIMEOUT_MS } from '../../../support/depth.js';
import { eventually } from '../../../support/process.js';
import { backUp, succeed } from '../../../support/restoring.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../../support/skipping.js';
import { untilCutover } from '../../../support/versions.js';
import { adopting, nodeAdapterBank, pythonAdapterBank } from './adapter-banks.js';
import { bank, firstEntryProgram, store, type PublishedApp } from './applications.js';
import { BANK_CLUSTER, BankSite } from './bank-site.js';

type Procedure = (site: BankSite) => Promise<void>;

const WITH_FEE = [10, 9];

/** The old version keeps running on the last node while the new one serves. */
async function upgrade(site: BankSite): Promise<void> {
  const { leader, followers } = await site.cluster.roles();
  const old = (await leader.status())?.deciding;
  site.increments = WITH_FEE;
  await site.underLoad(async () => {
    for (const node of followers) await site.restart(node, site.app.with_fee);
    await untilCutover([leader, ...followers], old);
  });
  await site.deposit();
  await site.underLoad(() => site.restart(leader, site.app.with_fee));
  expect(site.increments, 'the new version is active').to.eql([9]);
}

async function rollBackStandby(
  site: BankSite,
  active = site.app.files,
  tried = site.app.with_fee,
): Promise<void> {
  const { follower } = await site.cluster.roles();
  await site.underLoad(() => site.restart(follower, tried));
  await site.deposit();
  await untilDifferent(site, follower);
  await site.underLoad(() => site.restart(follower, active));
}

async function rollBackFailedMigration(site: BankSite): Promise<void> {
  const { follower } = await site.cluster.roles();
  await site.expectEqualDatabases();
  await site.stop(follower);
  await site.start(follower, site.app.broken);
  await untilDifferent(site, follower);
  await site.restart(follower, site.app.files);
}

async function untilDifferent(site: BankSite, node: TestNode): Promise<void> {
  const differs = async (): Promise<true | undefined> => {
    const stored = await site.storedBalance(node);
    return (stored > 0 && stored !== site.balance) || undefined;
  };
  await eventually(`another balance at ${node.name}`, differs, { poll_ms: 100 });
}

async function upgradeAtOnce(site: BankSite): Promise<void> {
  await Promise.all(site.members.map((node) => site.stop(node)));
  await Promise.all(site.members.map((node) => site.start(node, site.app.with_fee)));
  site.increments = [9];
}

async function crashAll(site: BankSite): Promise<void> {
  await Promise.all(site.members.map((node) => node.kill()));
  await Promise.all(site.members.map((node) => site.start(node)));
}

/** The new member finds the database of the one that it replaces. */
async function replaceMember(site: BankSite, files = site.app.files): Promise<void> {
  const { leader, follower } = await site.cluster.roles();
  const node = await site.successorOf(follower);
  await follower.kill();
  site.members = site.members.filter((member) => member !== follower);
  await site.underLoad(async () => {
    await succeed(leader, 'replace', follower.name, node.name, '--ask', leader.name);
    await site.join(node, files);
  });
}

async function addMember(site: BankSite): Promise<void> {
  const node = await site.cluster.another();
  const leader = await site.cluster.leader();
  await site.underLoad(async () => {
    await succeed(leader, 'add', node.name, '--ask', leader.name);
    await site.join(node, site.app.with_fee);
  });
}

/** Rebuilds a cluster of three nodes with a command. Every machine keeps its database, which has later deposits. */
async function rebuild(site: BankSite, balance: number, words: readonly string[]): Promise<void> {
  const [first, ...others] = await Promise.all(site.members.slice(0, 3).map((old) => site.successorOf(old)));
  const node = first!;
  const output = await succeed(node, ...words, '--listen', node.name, '--data-dir', node.directory);
  expect(output).not.to.include('database');
  site.members = [node];
  site.balance = balance;
  await site.start(node);
  await site.deposit();
  for (const other of others) {
    await succeed(node, 'add', other.name, '--ask', node.name);
    await site.join(other, {});
  }
}

async function restoreBackup(site: BankSite): Promise<void> {
  const { balance } = site;
  const backup = await backUp(site.cluster, await site.cluster.leader());
  await site.deposit(20);
  await site.expectEqualDatabases();
  await Promise.all(site.members.map((node) => node.kill()));
  await rebuild(site, balance, ['restore', backup]);
}

async function restoreContinuousBackup(site: BankSite): Promise<void> {
  const url = join(site.cluster.directory, 'continuous');
  for (const node of site.members) {
    node.own_flags = ['--backup-to', `file://${url}`];
    await site.restart(node);
  }
  await site.deposit();
  await Promise.all(site.members.map((node) => site.stop(node)));
  const { balance } = site;
  // These deposits miss the backup.
  for (const node of site.members) node.own_flags = ['--backup-off'];
  await Promise.all(site.members.map((node) => site.start(node)));
  await site.deposit(20);
  await site.expectEqualDatabases();
  await Promise.all(site.members.map((node) => node.kill()));
  await rebuild(site, balance, ['restore', `file://${url}`]);
}

/** The surviving member lacks the last deposits, which the databases of the other machines have. */
async function recover(site: BankSite): Promise<void> {
  const { balance } = site;
  const { follower } = await site.cluster.roles();
  const entries = await site.cluster.settled();
  await site.stop(follower);
  await site.deposit(20);
  await Promise.all(site.cluster.running.map((node) => node.kill()));
  await rebuild(site, balance, ['recover', follower.directory, '--accept-loss', String(entries)]);
}

/** The procedures that a cluster goes through in its life, one after the other. */
async function lifeCycle(site: BankSite): Promise<void> {
  const { files, with_fee } = site.app;
  for (const step of [
    () => upgrade(site),
    () => rollBackStandby(site, with_fee, files),
    () => replaceMember(site, with_fee),
  ]) {
    await step();
    await site.expectEqualDatabases();
  }
  await restoreBackup(site);
}

const PROCEDURES: Readonly<Record<string, Procedure>> = {
  'a rolling upgrade': upgrade,
  'an upgrade of all nodes at once': upgradeAtOnce,
  'the rollback of a standby': rollBackStandby,
  'the rollback of a version that migrates and fails': rollBackFailedMigration,
  'a crash of all nodes': crashAll,
  'the replacement of a member': replaceMember,
  'a new member after an upgrade': (site) => upgrade(site).then(() => addMember(site)),
  'the restore of a one-off backup': restoreBackup,
  'the restore of a continuous backup': restoreContinuousBackup,
  'a recovery': recover,
};

describe('procedures with an application that has its own database', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();
  const skip = lacksPrograms('python3');

  async function perform(procedure: Procedure, app: PublishedApp): Promise<void> {
    const site = new BankSite(
      await cluster({ ...BANK_CLUSTER, ...(app.command && { app: app.command }) }),
      app,
    );
    await site.open();
    await site.deposit();
    for (const node of site.members) {
      await node.until('the first snapshot', ({ snapshots }) => (snapshots?.kept.length ?? 0) > 0);
    }
    await procedure(site);
    await site.deposit();
    await site.expectEqualDatabases();
  }

  itUnless(skip)('the bank with tokens: an upgrade, a rollback, a new member and a restore', () =>
    perform(lifeCycle, bank()),
  );

  itUnless(skip)('a bank with its own tokens adopts the SQLite adapter in a rolling upgrade', () =>
    perform(upgrade, adopting(bank())),
  );

  const applications = {
    'the bank with tokens': bank,
    'the bank that passes first': () => bank(firstEntryProgram()),
    'examples/sqlite': store,
    'the adapter in Python': pythonAdapterBank,
    'the adapter in TypeScript': nodeAdapterBank,
  };

  for (const [name, app] of Object.entries(applications)) {
    for (const [title, procedure] of Object.entries(PROCEDURES)) {
      itSlowUnless(skip)(`${name}: ${title}`, () => perform(procedure, app()));
    }
  }
});
