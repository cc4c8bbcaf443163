import { expect } from 'chai';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { servedPath } from '../../../src/keep/program/health/first-run.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { FilesMachine, type Listing } from '../../support/files-service.js';
import { eventually } from '../../support/process.js';
import { needsPython } from '../../support/python.js';

describe('integration: the first run of a program on an only voter', function () {
  needsPython();
  this.timeout(120_000);
  const cluster = useClusters();

  it('accepts no client until the node has recorded that it serves', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [machine] = await FilesMachine.on(all);
    const missing = join(all.directory, 'missing');
    symlinkSync(join(missing, 'record'), servedPath(machine.node.directory));
    mkdirSync(machine.path, { recursive: true });
    await machine.start();
    await eventually(
      'the error',
      () => machine.logged('keep-lost') || machine.logged('keep-runs') || undefined,
    );
    expect(machine.logged('keep-runs')).to.equal('');
    expect(machine.logged('keep-lost')).to.include('cannot record that the program accepts clients');

    mkdirSync(missing);
    await machine.untilReady();
    const acknowledged: Listing['uploads'] = {};
    await machine.upload(acknowledged);
    expect((await machine.list()).uploads).to.deep.equal(acknowledged);
  });
});
