import { expect } from 'chai';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readIdentity } from '../../../src/journal/identity.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { FilesMachine } from '../../support/files-service.js';
import { eventually, PAXOSD, PROJECT } from '../../support/process.js';
import { byRole } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { describeWithReleases, releasedScript, upgradeStopped } from '../../support/releases.js';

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

  it('replicates a write that only the former primary has, if release 1.1.0 adopts it first', async () => {
    const [primary, ...replicas] = await stoppedAfterMissedWrite();
    for (const { node } of [primary, ...replicas]) node.script = await releasedScript('1.1.0');
    await start(primary, '--keep-adopt');
    await Promise.all(replicas.map((machine) => start(machine)));
    expect(await request(replicas[0])).to.equal('new');
    await eventually(
      'the confirmation',
      () => primary.logged('keep-sends').includes('now have every write') || undefined,
    );
    await upgradeStopped([primary, ...replicas].map(({ node }) => node));
    await Promise.all(replicas.map((machine) => start(machine)));
    expect(await request(replicas[0])).to.equal('new');
  });

  it('sets a write that only the former primary has aside, without that step', async () => {
    const [primary, ...replicas] = await stoppedAfterMissedWrite();
    // The third member stays down, which must not keep the log at format 4.
    await Promise.all([primary, replicas[0]].map((machine) => start(machine)));
    // The periodic comparison of 0.4.0 sometimes finds the write before the node stops.
    const holder = (await request(replicas[0])) === 'new' ? primary.path : `${primary.path}.paxosd/before-1`;
    await eventually('the copy', () => existsSync(join(holder, 'log')) || undefined);
    expect(readFileSync(join(holder, 'log'), 'latin1')).to.match(/^new/);
    expect(readFileSync(join(primary.path, 'other'), 'utf8')).to.equal('replicated');
    expect(await readIdentity(primary.node.directory)).to.include({ format: 6 });
  });
});
