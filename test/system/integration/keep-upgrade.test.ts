import { expect } from 'chai';
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { FilesMachine } from '../../support/files-service.js';
import { eventually, PAXOSD, PROJECT } from '../../support/process.js';
import { byRole } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { describeWithReleases, releasedScript } from '../../support/releases.js';

function start(machine: FilesMachine, ...flags: readonly string[]): Promise<void> {
  const run = `python3 ${PROJECT}test/system/integration/overwriting_server.py ${machine.port} ${machine.path}`;
  return machine.node.start(...machine.flags(`${machine.path}/`).with(1, run), ...flags);
}

/** Stores `value` unless it is empty, and returns the stored value. */
function request({ url }: FilesMachine, value = ''): Promise<string> {
  const get = async (): Promise<string> => (await fetch(`${url}/${value}`)).text();
  return eventually('a response', () => get().catch(() => undefined));
}

describeWithReleases('integration: the upgrade of --keep DIR from 0.4.0', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  /** Returns the primary and the replicas, stopped in the documented order after a write that only the primary has. */
  async function stoppedAfterMissedWrite(): Promise<[FilesMachine, FilesMachine, FilesMachine]> {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await FilesMachine.on(all);
    const script = await releasedScript('0.4.0');
    for (const { node } of machines) node.script = script;
    await Promise.all(machines.map((machine) => start(machine)));
    await request(machines[0]);
    const [primary, first, second] = await byRole(machines);
    writeFileSync(join(primary.path, 'other'), 'replicated');
    // Release 0.4.0 misses the overwrite once it has listed the program's processes.
    let count = 100;
    const value = await eventually('a missed write', async () => {
      // It compares a file in full after it has seen one overwrite, so each attempt needs a new file.
      await request(primary, 'rotate');
      const written = await request(primary, `${count++}`);
      const { size } = statSync(join(primary.path, 'log'));
      const copy = await eventually('the checkout', () => {
        const bytes = existsSync(join(first.path, 'log')) && readFileSync(join(first.path, 'log'));
        return bytes && bytes.length === size ? bytes : undefined;
      });
      return copy.toString('latin1', 0, 3) === written ? undefined : written;
    });
    expect(await request(primary, 'new'), `after ${value}`).to.equal('new');
    for (const { node } of [first, second, primary]) {
      await node.process.end('SIGTERM');
      node.script = PAXOSD;
    }
    return [primary, first, second];
  }

  it('replicates a write that only the former primary has, if it starts first with --keep-adopt', async () => {
    const [primary, ...replicas] = await stoppedAfterMissedWrite();
    await start(primary, '--keep-adopt');
    await Promise.all(replicas.map((machine) => start(machine)));
    expect(await request(replicas[0])).to.equal('new');
    await eventually(
      'the confirmation',
      () => primary.logged('keep-sends').includes('now have every write') || undefined,
    );
    await primary.node.kill();
    expect(await request(replicas[0])).to.equal('new');
  });

  it('sets the former primary’s files aside if they have changed since it stopped', async () => {
    const [primary, ...replicas] = await stoppedAfterMissedWrite();
    rmSync(join(primary.path, 'other'));
    await start(primary, '--keep-adopt');
    await Promise.all(replicas.map((machine) => start(machine)));
    // The periodic comparison of 0.4.0 sometimes finds the write before the node stops.
    const holder = (await request(replicas[0])) === 'new' ? primary.path : `${primary.path}.paxosd/before-1`;
    expect(primary.logged('keep-aside')).to.include('it has changed since the node stopped');
    expect(readFileSync(join(primary.path, 'other'), 'utf8')).to.equal('replicated');
    expect(readFileSync(join(holder, 'log'), 'latin1')).to.match(/^new/);
  });
});
