import { expect } from 'chai';
import type { ClusterView } from '../../../src/server/monitoring/cluster-view.js';
import { NO_STRACE, tamper } from '../faults/support/strace.js';
import { useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { itSlow } from '../../support/depth.js';
import { FilesMachine, underLoad, type Listing } from '../../support/files-service.js';
import { testToken } from '../../support/keyed.js';
import { eventually } from '../../support/process.js';
import { byRole, primaryAmong } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { itUnless } from '../../support/skipping.js';

function untilView(
  node: TestNode,
  what: string,
  holds: (view: ClusterView) => boolean,
): Promise<ClusterView> {
  return eventually(what, async () => {
    const view = JSON.parse((await node.request('/cluster', { token: testToken() })).body) as ClusterView;
    return holds(view) ? view : undefined;
  });
}

describe('integration: when and where a program fails over', function () {
  needsPython();
  this.timeout(120_000);
  const cluster = useClusters();

  it('replaces a killed primary without its grace period, avoids the last resort, and reports the cause', async () => {
    const all = await cluster({ nodes: 3, starting: [], default_times: true });
    const machines = await FilesMachine.on(all);
    const [first, second, last_resort] = machines;
    // A failover that waited for this grace period would outlast the test.
    const start = (machine: FilesMachine): Promise<void> =>
      machine.node.start(
        ...machine.flags(`${machine.path}/`),
        ...['--failover-grace-ms', '600000', ...(machine === last_resort ? ['--last-resort'] : [])],
      );
    await Promise.all(machines.map(start));
    await first.list();
    await first.upload({});
    await untilView(last_resort.node, 'a spare node', ({ may_fail }) => may_fail === 1);
    const [primary] = await byRole([first, second]);
    const successor = primary === first ? second : first;

    await primary.node.kill();
    await primaryAmong([successor.node], last_resort.node);
    await start(primary);
    const { kept } = await untilView(
      primary.node,
      'the failover in the status of the restarted node',
      (view) => /outage/.test(view.kept?.last_failover ?? ''),
    );
    expect(kept?.failovers?.map(({ cause }) => cause)).to.eql(['exited']);
    expect(successor.logged('keep-failover') + last_resort.logged('keep-failover')).to.include('exited');
  });

  it('prefers the restarted nodes to a last resort that has stayed up, and reports one that is the primary', async () => {
    const all = await cluster({ nodes: 3, starting: [], default_times: true });
    const machines = await FilesMachine.on(all);
    const [first, second, last_resort] = machines;
    const start = (machine: FilesMachine): Promise<void> =>
      machine.node.start(
        ...machine.flags(`${machine.path}/`),
        ...(machine === last_resort ? ['--last-resort'] : []),
      );
    await Promise.all(machines.map(start));
    await first.list();
    const acknowledged: Listing['uploads'] = {};
    await first.upload(acknowledged);
    await untilView(last_resort.node, 'a spare node', ({ may_fail }) => may_fail === 1);
    const [primary] = await byRole([first, second]);

    await Promise.all([first.node.kill(), second.node.kill()]);
    await untilView(last_resort.node, 'a lasting outage', ({ members }) =>
      members.every(
        ({ address, last_heard_ms_ago }) => address === last_resort.node.name || last_heard_ms_ago! > 2_000,
      ),
    );
    // The former primary is the harder case, because it must roll its directory back first.
    await start(primary);
    expect((await last_resort.list()).uploads).to.eql(acknowledged);
    expect(last_resort.logged('keep-starts')).to.equal('');

    const move = await all.command('move-program', last_resort.node.name, '--ask', primary.node.name);
    expect(move.code, move.stderr).to.equal(0);
    const before = await untilView(last_resort.node, 'the note on the last resort', ({ kept }) =>
      /is a last resort.*move-program/.test(kept?.placement ?? ''),
    );

    const forced = await all.command('move-program', primary.node.name, '--force');
    expect(forced.code, forced.stderr).to.equal(0);
    expect((await primary.list()).uploads).to.eql(acknowledged);
    const after = await untilView(
      primary.node,
      'the new primary',
      ({ kept }) => kept?.primary === primary.node.name,
    );
    expect(after.kept?.failovers).to.eql(before.kept?.failovers);
  });

  itUnless(NO_STRACE)(
    'moves the program away from the only slow disk once requests keep waiting',
    async () => {
      const all = await cluster({ nodes: 3, starting: [], default_times: true });
      const machines = await FilesMachine.on(all);
      await Promise.all(machines.map((one) => one.node.start(...one.flags(`${one.path}/`))));
      const [primary, replica] = await byRole(machines);
      await untilView(replica.node, 'a spare node', ({ may_fail }) => may_fail === 1);
      const acknowledged: Listing['uploads'] = {};
      const strace = await tamper(all, primary.node, 'fdatasync,fsync', 'delay_enter=3s');
      try {
        const expectMove = async (): Promise<void> => {
          await untilView(
            replica.node,
            'a move for slowness',
            ({ kept }) => kept?.failovers?.at(-1)?.cause === 'slow',
          );
        };
        await underLoad([replica], acknowledged, expectMove, 0, 200_000);
      } finally {
        await strace.end('SIGKILL');
      }
      expect((await replica.list()).uploads).to.include(acknowledged);
    },
  );

  itSlow('replaces a silent primary after 5 s, and does not count a switchover as a failover', async () => {
    const all = await cluster({ nodes: 3, starting: [], default_times: true });
    const machines = await FilesMachine.on(all);
    await Promise.all(machines.map((machine) => machine.node.start(...machine.flags(`${machine.path}/`))));
    const [first, second, third] = await byRole(machines);
    await untilView(first.node, 'a spare node', ({ may_fail }) => may_fail === 1);
    const { code, stderr } = await all.command('move-program', second.node.name, '--ask', first.node.name);
    expect(code, stderr).to.equal(0);

    second.node.process.signal('SIGSTOP');
    try {
      const { kept } = await untilView(
        third.node,
        'a failover',
        (view) => view.kept?.failovers !== undefined,
      );
      expect(kept?.failovers?.map(({ cause }) => cause)).to.eql(['silent']);
      expect(kept?.failovers?.[0]?.waited_ms).to.be.within(5_000, 5_100);
    } finally {
      second.node.process.signal('SIGCONT');
    }
  });

  it('names the address from which a node sends if that is not its own', async () => {
    // On loopback, a socket that listens on all addresses sends from 127.0.0.1.
    const hosts = ['127.0.0.1', '127.0.0.1', '127.0.0.2'].map((address) => ({ address, within: [] }));
    const all = await cluster({ nodes: 3, hosts, starting: [0, 1] });
    const wildcard = all.nodes.find(({ address }) => address === '127.0.0.2')!;
    await wildcard.start('--listen', `0.0.0.0:${wildcard.port}`, '--insecure');
    const { troubles } = await untilView(all.nodes[0]!, 'the wrong source address', (view) =>
      view.troubles.some(({ code }) => code === 'wrong-source-address'),
    );
    const { text, advice } = troubles.find(({ code }) => code === 'wrong-source-address')!;
    expect(text).to.include(`come from 127.0.0.1:${wildcard.port}`);
    expect(advice).to.include(`--listen ${wildcard.name}`);
    expect(troubles.map(({ code }) => code)).to.not.include('member-absent');
  });
});
