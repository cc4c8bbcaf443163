/** The procedures of docs/appendix/upgrade-notes.md for the nodes that release 1.0.0 has let diverge. */
import { expect } from 'chai';
import { useClusters } from '../../../support/cluster-hooks.js';
import type { TestNode } from '../../../support/cluster.js';
import { FAULTS_TIMEOUT_MS } from '../../../support/depth.js';
import { itWith } from '../../../support/it-with.js';
import { substitute } from '../../../support/patterns.js';
import { eventually, PAXOSD } from '../../../support/process.js';
import {
  describeWithReleases,
  initializeWithRelease,
  releasedScript,
  upgradeStopped,
} from '../../../support/releases.js';
import { succeed } from '../../../support/restoring.js';
import { bank, firstEntryProgram } from './applications.js';
import { BANK_CLUSTER, BankSite } from './bank-site.js';
import { SEGMENT_BYTES } from '../../../support/cluster.js';

/** The bank that passes `first`, but its responses hide the state. It resumes at its last entry, as after 5,000 requests. */
const OPAQUE = substitute(
  firstEntryProgram(),
  [/return f"\{name\} has .*/, 'return "ok"'],
  ['last - 5000', 'last'],
);

describeWithReleases('a cluster whose nodes have diverged under release 1.0.0', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  async function oldSite(): Promise<BankSite> {
    const all = await cluster({ ...BANK_CLUSTER, nodes: 0 });
    const nodes = [await all.another(), await all.another(), await all.another()];
    for (const node of nodes) node.script = await releasedScript('1.0.0');
    await initializeWithRelease(nodes, SEGMENT_BYTES);
    return new BankSite(all, bank(OPAQUE));
  }

  async function deposit(site: BankSite): Promise<void> {
    const client = site.newClient();
    expect((await client.request(site.app.deposit)).value).to.equal('ok');
    client.close();
    site.balance += 10;
  }

  async function untilStored(
    site: BankSite,
    node: TestNode,
    test: (balance: number) => boolean,
  ): Promise<void> {
    const isStored = async (): Promise<true | undefined> => test(await site.storedBalance(node)) || undefined;
    await eventually(`the expected balance at ${node.name}`, isStored, { poll_ms: 100 });
  }

  async function upgradePaxosd(site: BankSite, node: TestNode): Promise<void> {
    node.script = await releasedScript('1.1.0');
    await site.restart(node);
  }

  /** The repair has used release 1.1.0, from which the upgrade continues. */
  async function finishUpgrade(site: BankSite): Promise<void> {
    for (const node of site.members) {
      node.script = PAXOSD;
      await site.restart(node);
    }
    await deposit(site);
    await site.expectEqualDatabases();
  }

  async function makeLeader(site: BankSite, node: TestNode): Promise<void> {
    const leader = await site.cluster.leader();
    if (leader !== node) await succeed(node, 'transfer-leader', node.name, '--ask', leader.name);
  }

  itWith('python3')('is repaired by a cutover from the correct node', async () => {
    const site = await oldSite();
    await site.open();
    await deposit(site);
    const { leader: correct, followers } = await site.cluster.roles();
    await site.expectEqualDatabases();
    for (const node of followers) {
      await site.stop(node);
      await site.start(node, site.app.broken);
      await untilStored(site, node, (balance) => balance > site.balance);
      await site.restart(node, site.app.files);
    }
    await upgradePaxosd(site, correct);
    await makeLeader(site, correct);
    for (const node of followers) await upgradePaxosd(site, node);
    for (const node of followers) expect(await site.storedBalance(node)).to.be.above(site.balance);

    for (const node of [...followers, correct]) {
      await site.stop(node);
      if (node !== correct) await deposit(site);
      node.own_flags = ['--app-version', 'repaired'];
      await site.start(node);
      await site.untilReady(node);
      if (node === followers[1]) {
        await correct.until('the cutover', ({ deciding }) => deciding === 'repaired');
      }
    }
    await finishUpgrade(site);
  });

  itWith('python3')('gets a version name after a full stop, if its nodes are equal', async () => {
    const site = await oldSite();
    site.install(site.members[2]!, { 'try_client.py': 'print("a stray script")' });
    await site.open();
    await deposit(site);
    await site.expectEqualDatabases();
    await upgradeStopped(site.members);
    await Promise.all(site.members.map((node) => site.start(node)));
    await deposit(site);
    await site.members[0]!.until('a version name', ({ deciding }) => typeof deciding === 'string');
    await site.expectEqualDatabases();
  });

  itWith('python3')('gets the state of its first upgraded leader, if its log names no version', async () => {
    const site = await oldSite();
    const [correct, wrong, third] = site.members as [TestNode, TestNode, TestNode];
    site.install(third, { 'try_client.py': 'print("a stray script")' });
    await site.open();
    await site.expectEqualDatabases();
    await site.restart(wrong, site.app.with_fee);
    await deposit(site);
    await untilStored(site, wrong, (balance) => balance === site.balance - 1);
    await site.restart(wrong, site.app.files);
    await deposit(site);
    await untilStored(site, wrong, (balance) => balance === site.balance - 1);

    await makeLeader(site, third);
    await upgradePaxosd(site, correct);
    await makeLeader(site, correct);
    await correct.process.logged('version');
    for (const node of [wrong, third]) await upgradePaxosd(site, node);
    await finishUpgrade(site);
  });
});
