import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { joinWords } from '../../../src/process/shell-words.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { FilesMachine, type Listing } from '../../support/files-service.js';
import { eventually, paxosd, type Program } from '../../support/process.js';
import { needsPython } from '../../support/python.js';

/** The node runs in `current`, a link to the release. The program opens `files` in its own release. */
class Machine extends FilesMachine {
  override install(): void {
    mkdirSync(join(this.directory, 'v1'));
    symlinkSync('v1', join(this.directory, 'current'));
    const script = `#!/bin/sh\n[ "$0" -ef start ] && exec ${joinWords(this.command.with(-1, 'files'))}\n`;
    writeFileSync(join(this.directory, 'v1/start'), script, { mode: 0o755 });
  }

  startIn(all: Cluster, keep = 'current/files/'): Program {
    const flags = ['--run', './start', '--keep', join(this.directory, keep), ...STABLE_PRIMARY_FLAGS];
    const front = ['--front', `${this.proxy_port}=${this.port}`];
    const words = paxosd('start', '--data-dir', this.node.directory, ...flags, ...front);
    return all.run(this.node.name, words, {}, join(this.directory, 'current'));
  }

  shell(script: string): void {
    execFileSync('sh', ['-ec', script], { cwd: this.directory });
  }
}

const UPGRADE = 'mkdir v2; cp v1/start v2; ln -sfn v2 current';

const logged = (node: Program, code: string, text: string): Promise<unknown> =>
  eventually(`${code} with "${text}"`, () => node.log(code).find(({ msg }) => msg.includes(text)));

describe('integration: a working directory that is a link to the release', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  it('loses no write in an upgrade without a restart of the nodes', async () => {
    const all = await cluster({ nodes: 2, starting: [] });
    const [one, two] = await Machine.on(all);
    const nodes = [one.startIn(all), two.startIn(all)];
    const acknowledged: Listing['uploads'] = {};
    await one.list();
    const [primary, replica] = nodes[0]?.log('keep-starts').length === 0 ? [two, one] : [one, two];
    for (const [to, from] of [
      [replica, primary],
      [primary, replica],
    ] as const) {
      await one.upload(acknowledged);
      to.shell(UPGRADE);
      await one.upload(acknowledged);
      await eventually('the switchover', async () => {
        const { code } = await all.command('move-program', to.node.name, '--ask', from.node.name);
        return code === 0 || undefined;
      });
      expect((await one.list()).uploads).to.deep.equal(acknowledged);
    }
    await one.upload(acknowledged);
    const names = readdirSync(join(primary.directory, 'v2/files'), { recursive: true }).join();
    for (const name of Object.keys(acknowledged)) expect(names).to.include(name);
  });

  it('acknowledges no write outside --keep, and serves again once the paths agree', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [machine] = await Machine.on(all);
    machine.shell('mkdir shared; ln -s ../shared v1/files');
    const node = machine.startIn(all);
    const acknowledged: Listing['uploads'] = {};
    await machine.list();
    machine.shell('mkdir v2; ln -s ../shared v2/files; ln -sfn v2 current');
    await machine.upload(acknowledged);
    expect(node.log('keep-lost'), 'with a shared directory').to.eql([]);

    // The new release cannot run yet, and the program's directory gets its own copy of the data.
    machine.shell('cp -a shared copy; ln -sfn ../copy v1/files');
    const stray = machine.upload(acknowledged).catch(() => undefined);
    await logged(node, 'keep-lost', 'no longer leads to');
    machine.shell('cp v1/start v2');
    await stray;
    expect((await machine.list()).uploads).to.deep.equal(acknowledged);
  });

  it('does not run the program while it would open other files than those of --keep', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [machine] = await Machine.on(all);
    machine.shell('mkdir v1/files; ln -s v1/files kept');
    const node = machine.startIn(all, 'kept/');
    await machine.list();
    const starts = node.log('keep-starts').length;
    machine.shell(`${UPGRADE}; mkdir v2/files; ln -sfn v2/files kept`);
    await logged(node, 'keep-failed', 'restart this node');
    expect(node.log('keep-starts')).to.have.lengthOf(starts);
    await node.end('SIGTERM');
    machine.startIn(all, 'kept/');
    await machine.list();
  });
});
