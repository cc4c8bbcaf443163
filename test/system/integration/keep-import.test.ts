import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { readText, section } from '../../project/docs/markdown.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { NotesMachine } from '../../support/notes-machine.js';
import { eventually } from '../../support/process.js';
import { byRole } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';

/** Runs in its own directory, as in docs/guides/deploy.md. */
class Machine extends NotesMachine {
  override get command(): string[] {
    return ['env', '-C', this.directory, ...super.command, 'data/notes.db'];
  }

  startWith(keep: string, ...flags: readonly string[]): Promise<void> {
    mkdirSync(join(this.directory, 'data'), { recursive: true });
    return this.node.start(...this.flags(join(this.directory, keep)), ...STABLE_PRIMARY_FLAGS, ...flags);
  }

  /** Returns a line of the documented procedure, with this machine's paths. */
  documented(pattern: RegExp): string {
    const procedure = section(readText('docs/guides/troubleshoot.md'), '## Importing unreplicated data');
    return pattern.exec(procedure)![0].replaceAll('/srv/notes', this.directory);
  }
}

describe('integration: a mistyped --keep directory', function () {
  needsPython();
  this.timeout(240_000);
  const cluster = useClusters();

  it('is reported by a replica, and the documented import loses no write', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await Machine.on(all);
    await Promise.all(machines.map((one) => one.startWith('dta/')));
    const [primary, ...replicas] = await byRole(machines);
    await primary.write('before');
    await eventually('the problem', async () => {
      const { stdout } = await all.command('status', replicas[0].node.http_port);
      return stdout.includes('Nothing is replicated') || undefined;
    });

    for (const { node } of [...replicas, primary]) await node.process.end('SIGTERM');
    execFileSync('sh', ['-c', primary.documented(/cp -a \/srv.*/)]);
    await Promise.all(
      machines.map((one) =>
        one.startWith('data/', '--pre-start', parse(one.documented(/(?<=pre-start: ).*/)) as string),
      ),
    );
    await Promise.all(machines.map((one) => one.untilReady()));
    await primary.write('after');

    // The import has failed on a replica that was promoted first, which makes it ineligible until this restart.
    for (const replica of replicas) {
      await replica.node.process.end('SIGTERM');
      await replica.startWith('data/');
      await replica.untilReady();
    }
    await primary.node.kill();
    const [successor] = await byRole(replicas);
    expect(await successor.read()).to.deep.equal(['before', 'after']);
  });
});
