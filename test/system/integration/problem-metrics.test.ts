import { expect } from 'chai';
import { connect } from 'node:net';
import { join } from 'node:path';
import { scrape } from '../monitoring/promtool.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { itSlow } from '../../support/depth.js';
import { eventually, PROJECT } from '../../support/process.js';
import { byRole, ProgramMachine, startAll } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';

class Machine extends ProgramMachine {
  get command(): string[] {
    return [
      'python3',
      '-S',
      join(PROJECT, 'test/keep/proxy/program.py'),
      join(this.path, 'data.db'),
      `${this.port}`,
    ];
  }

  async untilProblems(code: string, count: number): Promise<void> {
    const line = `paxosd_problems{code="${code}"} ${count}`;
    await eventually(line, async () => (await scrape(this.node))?.includes(line) || undefined);
  }
}

describe('integration: problems in the metrics', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  itSlow('reports a full proxy, a different setting and a member that does not respond', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await Machine.on(all);
    await startAll(machines, '--front-max-connections', '2');
    for (const machine of machines) await machine.untilReady();
    const [primary, replica] = await byRole(machines);
    expect(await scrape(primary.node)).to.include('paxosd_problems{code="settings-differ"} 0');

    const idle = [0, 1].map(() =>
      connect(replica.proxy_port, replica.node.address).on('error', () => undefined),
    );
    for (const { node } of machines) {
      await node.until('the limit', ({ reason }) => reason?.includes('limit on client connections') === true);
    }
    await primary.untilProblems('member-not-ready', 1);
    for (const socket of idle) socket.destroy();
    for (const machine of machines) await machine.untilReady();

    await replica.node.kill();
    await replica.start('--front-mode', 'http');
    await primary.untilProblems('settings-differ', 1);

    const { pid } = await replica.node.until('readiness', ({ ready }) => ready);
    process.kill(pid, 'SIGSTOP');
    try {
      await primary.untilProblems('member-absent', 1);
    } finally {
      process.kill(pid, 'SIGCONT');
    }
  });
});
