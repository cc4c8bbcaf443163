import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { attachmentsPath, isAttachmentName, newAttachmentName } from '../../../src/snapshots/attachments.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { FilesMachine } from '../../support/files-service.js';
import { eventually } from '../../support/process.js';
import { byRole, startAll } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';

/** A value that names an attachment which no node has. */
const IMITATION = `{"hold":1,"no":1,"part":"${newAttachmentName(Buffer.from('absent'))}"}`;

function attachmentsOf({ node }: FilesMachine): string[] {
  const directory = attachmentsPath(node.directory);
  return existsSync(directory) ? readdirSync(directory).filter(isAttachmentName) : [];
}

describe('integration: attachments', function () {
  needsPython();
  this.timeout(3 * TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow('are not recognized in the values of a cluster without --keep', async () => {
    const all = await cluster({ nodes: 3, flags: STABLE_PRIMARY_FLAGS });
    const { raw } = await all.session();
    for (let no = 1; no <= 3; no++) raw.request(no, IMITATION);
    expect((await raw.take(3)).map(({ value }) => value)).to.deep.equal([IMITATION, IMITATION, IMITATION]);
    expect(all.nodes.filter(({ directory }) => existsSync(attachmentsPath(directory)))).to.deep.equal([]);
  });

  itSlow('are refused if no member has them, and fetched again after damage', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await FilesMachine.on(all);
    await startAll(machines);
    const uploads = {};
    const [primary, replica, other] = await byRole(machines);
    await eventually('attachments on a replica', async () => {
      await primary.upload(uploads, 1_500_000);
      return attachmentsOf(replica).length > 1 || undefined;
    });

    const { raw } = await all.session();
    expect((await raw.request(1, IMITATION).next()).error).to.match(/^timeout: cannot obtain the attachment/);

    // Without its store, the replica must apply every entry again.
    await replica.node.kill();
    const [missing = '', corrupt = ''] = attachmentsOf(replica);
    rmSync(join(attachmentsPath(replica.node.directory), missing));
    writeFileSync(join(attachmentsPath(replica.node.directory), corrupt), 'damaged');
    rmSync(join(replica.node.directory, 'kept'), { recursive: true });
    await replica.start();
    await other.node.kill();
    await primary.upload(uploads, 1_500_000);
    await replica.untilReady();
    expect(replica.logged('attachment-damaged')).to.include(corrupt);
    await all.command('move-program', replica.node.name, '--ask', primary.node.name);
    await eventually(
      'the switchover',
      async () => (await replica.node.status())?.kept?.runs_on === replica.node.name || undefined,
    );
    expect((await replica.list()).uploads).to.deep.equal(uploads);
  });

  itSlow('are replaced by a snapshot for a lagging replica if every copy is lost', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await FilesMachine.on(all);
    await startAll(machines);
    const uploads = {};
    const [primary, replica, other] = await byRole(machines);
    await eventually('an attachment', async () => {
      await primary.upload(uploads, 1_500_000);
      return attachmentsOf(replica).length > 0 || undefined;
    });
    await replica.node.kill();
    await primary.upload(uploads, 1_500_000);
    await all.settled();
    for (const { node } of [primary, other]) rmSync(attachmentsPath(node.directory), { recursive: true });

    await replica.start();
    await replica.untilReady();
    await all.command('move-program', replica.node.name, '--ask', primary.node.name);
    await eventually(
      'the switchover',
      async () => (await replica.node.status())?.kept?.runs_on === replica.node.name || undefined,
    );
    expect((await replica.list()).uploads).to.deep.equal(uploads);
  });
});
