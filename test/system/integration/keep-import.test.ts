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
    return ['env', '-C', this.directory, ...super.command.slice(0, -1), 'data/notes.db'];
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

/** Asks the program directly, because the proxy withholds its responses. */
async function notesOf({ port }: Machine): Promise<string> {
  return (await fetch(`http://127.0.0.1:${port}/`, { headers: { connection: 'close' } })).text();
}

async function untilReason({ node }: Machine, text: string): Promise<void> {
  await node.until(text, ({ reason }) => reason?.includes(text) === true);
}

describe('integration: a mistyped --keep directory', function () {
  needsPython();
  this.timeout(240_000);
  const cluster = useClusters();

  it('acknowledges no write, is reported by a replica, and the documented import loses no write', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await Machine.on(all);
    await Promise.all(machines.map((one) => one.startWith('dta/')));
    const [primary, ...replicas] = await byRole(machines);
    const write = primary.write('before').then(
      () => 'acknowledged',
      () => 'failed',
    );
    await untilReason(primary, 'responses are withheld');
    for (const one of replicas) await untilReason(one, 'only node');
    await eventually('the write', async () => (await notesOf(primary)).includes('before') || undefined);
    await eventually('the problem', async () => {
      const { stdout } = await all.command('status', replicas[0].node.http_port);
      return stdout.includes('Nothing is replicated') || undefined;
    });

    // Neither the primary's stop nor a restart of the others moves the program away from its data.
    for (const { node } of [primary, ...replicas]) await node.process.end('SIGTERM');
    expect(await write).to.equal('failed');
    await Promise.all(replicas.map((one) => one.startWith('dta/')));
    for (const one of replicas) await untilReason(one, 'only node');
    await primary.startWith('dta/');
    await untilReason(primary, 'responses are withheld');
    expect((await all.command('status', primary.node.http_port)).stdout).to.include('Nothing is replicated');
    expect(replicas.map((one) => one.logged('keep-starts'))).to.eql(['', '']);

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
