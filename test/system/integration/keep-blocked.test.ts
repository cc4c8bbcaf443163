import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { MAX_FILE_BYTES } from '../../../src/keep/store/records.js';
import { itSlow } from '../../support/depth.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { FilesMachine } from '../../support/files-service.js';
import { eventually } from '../../support/process.js';
import { byRole, startAll } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';

function createHugeFile(directory: string): void {
  writeFileSync(join(directory, 'obstacle'), 'x');
  truncateSync(join(directory, 'obstacle'), MAX_FILE_BYTES + 1);
}

/** The tree is moved in whole, because a cut would otherwise replicate its upper part. */
function createDeepTree(directory: string): void {
  const code = `import os\nfor name in ['obstacle'] + ['d' * 200] * 25: os.mkdir(name); os.chdir(name)`;
  execFileSync('python3', ['-c', code], { cwd: dirname(directory) });
  renameSync(join(dirname(directory), 'obstacle'), join(directory, 'obstacle'));
}

describe('integration: a blocked capture of --keep DIR', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  for (const [test, cause, create, reason] of [
    [it, 'a file above the size limit', createHugeFile, 'it is larger than 8 TiB'],
    [itSlow, 'a path longer than PATH_MAX', createDeepTree, 'ENAMETOOLONG'],
  ] as const) {
    test(`fails over because of ${cause}, which the former primary sets aside`, async () => {
      const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
      const machines = await FilesMachine.on(all);
      await startAll(machines);
      await machines[0].list();
      const acknowledged = {};
      await machines[0].upload(acknowledged);
      const [primary, replica] = await byRole(machines);
      create(primary.path);
      expect((await replica.list()).uploads).to.deep.equal(acknowledged);
      expect((await byRole(machines))[0]).to.not.equal(primary);
      expect(primary.logged('keep-waits'))
        .to.include('failing over')
        .and.include('/obstacle')
        .and.include(reason);
      await primary.node.until('readiness', ({ ready }) => ready);
      const aside = `${primary.path}.paxosd/before-1`;
      await eventually(
        'the set-aside',
        () => (existsSync(aside) && readdirSync(aside).join().includes('obstacle')) || undefined,
      );
      // Node.js cannot remove a path of this length.
      execFileSync('rm', ['-rf', aside]);
    });
  }

  itSlow('names the file in /readyz of a single node, and serves again once it is gone', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [machine] = await FilesMachine.on(all);
    await machine.node.start(...machine.flags(`${machine.path}/`));
    await machine.list();
    createHugeFile(machine.path);
    await eventually('the fault', () => machine.logged('keep-waits').includes('failing over') || undefined);
    const { status, body } = await machine.node.get('/readyz');
    expect(status).to.equal(503);
    expect(JSON.stringify(body)).to.include('obstacle: it is larger than 8 TiB');
    truncateSync(join(machine.path, 'obstacle'), 1);
    await machine.upload({});
    await machine.node.until('readiness', ({ ready }) => ready);
  });
});
