import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { useClusters } from '../../support/cluster-hooks.js';
import { FilesMachine } from '../../support/files-service.js';
import { eventually } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { succeed } from '../../support/restoring.js';
import { expectFewReads, expectSparse, MIB, writeSparseFile } from '../../support/sparse-files.js';

describe('integration: a sparse file under --keep DIR', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  it('is sent to a backup without reading its holes, and is restored with them', async () => {
    const all = await cluster({ nodes: 1, starting: [], flags: ['--snapshot-log-bytes', `${MIB}`] });
    const [machine] = await FilesMachine.on(all);
    const { node } = machine;
    mkdirSync(machine.path);
    const file = await writeSparseFile(join(machine.path, 'image'));
    await node.start(...machine.flags());
    await machine.list();
    await machine.upload({}, 2 * MIB);
    await eventually('a snapshot', async () => {
      await machine.upload({}, MIB / 2);
      return node.process.log('snapshot').length > 1 || undefined;
    });
    const [backup, restored] = [join(all.directory, 'backup'), join(all.directory, 'restored')];
    await expectFewReads(
      () => succeed(node, 'backup', backup, '--ask', node.name),
      64 * MIB,
      node.process.pid,
    );
    await succeed(node, 'restore', backup, '--directory', restored);
    await expectSparse(join(restored, 'image'), file);
  });
});
