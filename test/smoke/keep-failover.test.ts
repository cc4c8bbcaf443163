import { expect } from 'chai';
import { useClusters } from '../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../support/cluster.js';
import { FAULTS_TIMEOUT_MS } from '../support/depth.js';
import { FilesMachine, progress, underLoad, type Listing } from '../support/files-service.js';
import { byRole, primaryAmong, startAll } from '../support/program-machine.js';
import { PROJECT } from '../support/project.js';

/** Runs `uploads-server.ts`, so that this file needs no Python and can be part of `npm test`. */
class UploadsMachine extends FilesMachine {
  override get command(): string[] {
    return [process.execPath, `${PROJECT}dist/test/support/uploads-server.js`, `${this.port}`, this.path];
  }
}

describe('integration: failover of a Node.js program with --keep DIR', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  it('preserves every acknowledged upload when the primary is killed under load, and then its successor', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await UploadsMachine.on(all);
    await startAll(machines);
    const { secret } = await machines[0].list();
    const acknowledged: Listing['uploads'] = {};

    const failOver = async (): Promise<void> => {
      await Promise.all(all.nodes.map((node) => primaryAmong(all.nodes, node)));
      await progress(acknowledged);
      const [primary, replica] = await byRole(machines);
      await primary.node.kill();
      await progress(acknowledged);
      const expected = { ...acknowledged };
      const listing = await replica.list();
      expect(listing.secret).to.equal(secret);
      expect(listing.uploads).to.include(expected);
      await primary.start();
    };

    await underLoad(machines, acknowledged, async () => {
      await failOver();
      // The second failover needs the vote of the node that was killed first.
      await failOver();
    });
    for (const machine of machines) expect((await machine.list()).uploads).to.include(acknowledged);
  });
});
