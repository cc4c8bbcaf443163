import { expect } from 'chai';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type TestNode } from '../../support/cluster.js';
import { NotesMachine } from '../../support/notes-machine.js';
import { substitute } from '../../support/patterns.js';
import { eventually, paxosd, runToEnd } from '../../support/process.js';
import { byRole } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';

class Machine extends NotesMachine {
  readonly environment_file = join(this.directory, 'variables');

  override get command(): string[] {
    return [...super.command.slice(0, -1), join(this.directory, 'data/notes.db')];
  }

  override flags(): string[] {
    return [...super.flags(`${this.directory}/data/`), ...STABLE_PRIMARY_FLAGS];
  }

  async untilReason(text: string): Promise<void> {
    await this.node.until(text, ({ reason }) => reason?.includes(text) === true);
  }
}

/** Creates the node's data directory again, as the first machine of a list. */
async function bootstrap({ directory, name }: TestNode, list: readonly string[]): Promise<void> {
  rmSync(directory, { recursive: true });
  const { code, stderr } = await runToEnd(
    paxosd('init', '--bootstrap', '--listen', name, ...list, '--data-dir', directory),
  );
  expect(code, stderr).to.equal(0);
}

describe('integration: a program whose writes would not be protected', function () {
  needsPython();
  this.timeout(120_000);
  const cluster = useClusters();

  it('does not run on an exposed port, unless that is declared to be blocked', async () => {
    const [one] = await Machine.on(await cluster({ nodes: 1, starting: [] }));
    writeFileSync(one.script, substitute(readFileSync(one.script, 'utf8'), ['"127.0.0.1"', '"0.0.0.0"']));
    await one.start();
    await one.untilReason(`was killed: it listens on 0.0.0.0:${one.port}`);
    expect(one.logged('keep-runs')).to.equal('');
    await one.node.process.end('SIGTERM');
    await one.start('--program-port-blocked');
    await one.write('behind a firewall');
  });

  it('is not promised a failover to a machine that lacks its environment file', async () => {
    const machines = await Machine.on(await cluster({ nodes: 3, starting: [] }));
    for (const one of machines) writeFileSync(one.environment_file, 'MODE=test\n');
    await Promise.all(machines.map((one) => one.start('--environment-file', one.environment_file)));
    const [primary, ...replicas] = await byRole(machines);
    const untilMayFail = (count: number): Promise<unknown> =>
      eventually(`a tolerance of ${count}`, async () => {
        const { body } = await primary.node.get('/cluster');
        return (body as { may_fail: number }).may_fail === count || undefined;
      });
    await untilMayFail(1);
    for (const one of replicas) rmSync(one.environment_file);
    await untilMayFail(0);
    await replicas[0].untilReason(`cannot read the environment file ${replicas[0].environment_file}`);
    for (const one of replicas) writeFileSync(one.environment_file, 'MODE=test\n');
    await untilMayFail(1);
  });

  it('is ineligible without an environment file that is inside its directory but ignored', async () => {
    const machines = await Machine.on(await cluster({ nodes: 3, starting: [] }));
    const pathOf = (one: Machine): string => join(one.directory, 'data/.env');
    for (const one of machines) {
      mkdirSync(join(one.directory, 'data'), { recursive: true });
      writeFileSync(pathOf(one), 'MODE=test\n');
    }
    await Promise.all(
      machines.map((one) => one.start('--keep-ignore', '.env', '--environment-file', pathOf(one))),
    );
    const [, replica] = await byRole(machines);
    rmSync(pathOf(replica), { force: true });
    await replica.untilReason(`cannot read the environment file ${pathOf(replica)}`);
  });

  it('gets no client on the first machine of --join until a second one votes', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [first] = await Machine.on(all);
    const [second] = await Machine.on(all, [await all.another()]);
    const list = ['--join', `${first.node.name},${second.node.name}`];
    await bootstrap(first.node, list);
    await first.start(...list, '--front-mode', 'http', '--front-wait-ms', '500');
    await first.untilReason('waiting for a second machine');
    await first.node.process.logged('keep-runs');
    const refused = await fetch(first.url, { method: 'POST', body: 'text=early' });
    expect([refused.status, refused.headers.get('paxosd-outcome')]).to.eql([503, 'not-executed']);

    await all.command('add', second.node.name, '--ask', first.node.name);
    await second.start(...list, '--listen', second.node.name, '--front-mode', 'http');
    await Promise.all([first, second].map((one) => one.untilReady()));
    await first.write('on two disks');
    expect(await second.read()).to.eql(['on two disks']);
  });
});

describe('integration: an application on the first machine of --join', function () {
  this.timeout(60_000);
  const cluster = useClusters();

  it('refuses writes while it is alone, unless it has --serve-alone', async () => {
    const all = await cluster({ nodes: 1, app: 'kvapp', starting: [] });
    const node = all.nodes[0]!;
    const list = ['--join', `${node.name},${(await all.another()).name}`];
    const put = JSON.stringify({ op: 'put', key: 'key', value: 'value' });
    await bootstrap(node, list);
    // The command that `init` prints has no --join.
    await node.start();
    await node.until('the wait', ({ reason }) => reason?.includes('waiting for a second machine') === true);
    const { raw } = await all.session();
    expect((await raw.request(1, put).next()).error).to.match(/^overloaded: waiting for a second machine/);
    await node.process.end('SIGTERM');
    await node.start('--serve-alone');
    await all.client({ servers: [node.name] }).request(put);
  });
});
