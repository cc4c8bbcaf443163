import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { useClusters } from '../../support/cluster-hooks.js';
import type { AgentStatus } from '../../../src/index.js';
import type { ClusterView } from '../../../src/server/monitoring/cluster-view.js';
import { codeSpans, readText, section, tableRows } from '../../project/docs/markdown.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { NotesMachine } from '../../support/notes-machine.js';
import { testToken } from '../../support/keyed.js';
import { eventually } from '../../support/process.js';
import { servingMachine, startAll } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { moveToSmallDisk, whyNoMounts } from '../faults/support/small-disk.js';
import { itUnless } from '../../support/skipping.js';

const TEST_TIMEOUT_MS = 120_000;

const LARGE_NOTE_BYTES = 7_000_000;

/** Makes the program write a note on SIGTERM. */
function writeOnSigterm({ database, script }: NotesMachine): void {
  const handler = `import signal, sqlite3, sys
def end(*_):
    with sqlite3.connect('${database}') as db:
        db.execute("insert into notes (written, text) values ('', 'last words')")
    sys.exit()
signal.signal(signal.SIGTERM, end)
`;
  writeFileSync(script, handler + readFileSync(script, 'utf8'));
}

async function getText({ node }: NotesMachine, path: string): Promise<string> {
  return (await node.request(path, { token: testToken() })).body;
}

/** Every node reports the primary, whose metrics match docs/appendix/metrics-and-log-codes.md. */
async function expectStatusAndMetrics(machines: readonly NotesMachine[]): Promise<void> {
  for (const machine of machines) {
    await eventually('the primary in the status', async () => {
      const { kept, ready } = JSON.parse(await getText(machine, '/status')) as AgentStatus;
      const { node } = await servingMachine(machines);
      return ready && kept?.runs_on === node.name && kept.bytes > 0 ? true : undefined;
    });
  }
  const primary = await servingMachine(machines);
  const own = [...(await getText(primary, '/metrics')).matchAll(/^# TYPE (paxosd_kept_\w+) (\w+)/gm)];
  const table = tableRows(
    section(readText('docs/appendix/metrics-and-log-codes.md'), '### Replicated programs'),
  );
  expect(table.map(([name = '', type]) => [codeSpans(name)[0], type])).to.have.deep.members(
    own.map(([, name, type]) => [name, type]),
  );
}

async function expectSwitchover(all: Cluster, machines: readonly NotesMachine[]): Promise<void> {
  const before = await servingMachine(machines);
  const to = machines.find((machine) => machine !== before)!;
  const untried = async (): Promise<string> =>
    (JSON.parse(await getText(to, '/cluster')) as ClusterView).kept?.untried ?? '';
  const suggestion = `move-program ${all.nodes.indexOf(to.node) + 1} `;
  if (to.logged('keep-runs') === '') {
    await eventually(
      'the note on untried nodes',
      async () => (await untried()).includes(suggestion) || undefined,
    );
  }
  const moved = await all.command('move-program', to.node.name);
  expect(moved.stdout, moved.stderr).to.match(/^the program runs at member \d\n$/);
  await eventually('the program to run on the target', async () =>
    (await servingMachine(machines)) === to ? true : undefined,
  );
  expect(before.node.process.stderr, 'a planned stop').to.not.include('keep-ended');
  const { stdout } = await all.command('members', to.node.name);
  expect(stdout.match(/^\d.* primary\b.*$/gm)?.join()).to.include(to.node.name);
  await eventually('a shorter note', async () => !(await untried()).includes(suggestion) || undefined);
  const unknown = await all.command('move-program', '7', '--ask', before.node.name);
  expect(unknown).to.include({ code: 1 });
  expect(unknown.stderr).to.match(/7/);
}

/** Waits until `/cluster` lists the event, and no problem with the program. */
async function expectEvent(machine: NotesMachine, text: RegExp): Promise<void> {
  await eventually(`the event ${text}`, async () => {
    const { events, troubles } = JSON.parse(await getText(machine, '/cluster')) as ClusterView;
    const is_healthy = !troubles.some((problem) => problem.text.includes('program'));
    return is_healthy && events.some((event) => text.test(event.text)) ? true : undefined;
  });
}

/** The event that is listed after the primary has received each signal. */
const EVENTS = {
  SIGKILL: /failed over to node \d, \d+ ms after node \d became unreachable/,
  SIGTERM: /the program moved from node \d to node \d/,
} as const;

/** The size of the disk at first, and when it is nearly full. */
const PLENTY_KIB = 128 * 1024;
const LITTLE_KIB = 4 * 1024;

describe('integration: a program with SQLite', function () {
  needsPython();
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('keeps all acknowledged writes through a switchover, a crash and a stop of the primary', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await NotesMachine.on(all);
    await startAll(machines);
    const written: string[] = [];
    for (const machine of machines) {
      const text = `note ${written.length}`;
      await machine.write(text);
      written.push(text);
    }
    // A changeset of many chunks.
    const large = randomBytes(LARGE_NOTE_BYTES / 2).toString('hex');
    await (await servingMachine(machines)).write(large);
    written.push(large);
    await expectStatusAndMetrics(machines);
    await expectSwitchover(all, machines);
    expect(await machines[0].read()).to.deep.equal(written);
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      const dead = await servingMachine(machines);
      await dead.node.process.end(signal);
      const others = machines.filter((machine) => machine !== dead);
      for (const machine of others) expect(await machine.read(), `after ${signal}`).to.deep.equal(written);
      await others[0]!.write(signal);
      written.push(signal);
      await expectEvent(others[0]!, EVENTS[signal]);
      await dead.start();
      expect(await dead.read()).to.deep.equal(written);
    }
  });

  it('keeps every write when the primary moves to another address', async () => {
    // Rare heartbeats delay the new leader's quorum check, during which it must keep the leadership.
    const flags = [...STABLE_PRIMARY_FLAGS, '--heartbeat-ms', '500'];
    const all = await cluster({ nodes: 3, starting: [], flags });
    const machines = await NotesMachine.on(all);
    await startAll(machines);
    await machines[0].write('before');
    const primary = await servingMachine(machines);
    const replica = machines.find((machine) => machine !== primary)!;
    await eventually('the primary to become the leader', async () =>
      (await all.roles()).leader === primary.node ? true : undefined,
    );
    const { name: address } = await all.another();
    const moved = await all.command('move', primary.node.name, address, '--ask', replica.node.name);
    expect(moved.code, moved.stderr).to.equal(0);
    await primary.node.process.end('SIGTERM');
    primary.node.launch(...primary.flags(), '--listen', address);
    const { stdout } = await all.command('members', replica.node.name, '--wait');
    expect(stdout).to.include(address).and.include('3 of 3 voters are reachable');
    await primary.write('after');
    expect(await replica.read()).to.deep.equal(['before', 'after']);
  });

  const full = 'fails over when the disk of the primary is full';
  itUnless(whyNoMounts())(full, async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await NotesMachine.on(all);
    const [small, ...others] = machines;
    const disk = await moveToSmallDisk(all, { directory: small.directory }, PLENTY_KIB);
    await Promise.all([
      small.node.launchUnder(disk.prefix, ...small.flags()).logged('started'),
      startAll(others),
    ]);
    await small.write('before');
    if ((await servingMachine(machines)) !== small) await all.command('move-program', small.node.name);
    await eventually('the program to run there', async () =>
      (await servingMachine(machines)) === small ? true : undefined,
    );
    await small.write('there');
    await disk.remount(`size=${LITTLE_KIB}k`);
    await eventually('another machine to run it', async () =>
      (await servingMachine(machines)) === small ? undefined : true,
    );
    await small.write('after');
    expect(await small.read()).to.deep.equal(['before', 'there', 'after']);
    expect(small.node.process.stderr).to.include('"keep-full"');
  });

  it('starts from the only existing database or from a backup, and sets other databases aside', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await NotesMachine.on(all);
    const owner = machines[1];
    const insert = (cwd: string, text: string): void => {
      const table = 'create table if not exists notes (id integer primary key, written text, text text)';
      const code = `import sqlite3; db = sqlite3.connect('data.db'); db.execute('${table}'); db.execute("insert into notes (written, text) values ('', '${text}')"); db.commit()`;
      execFileSync('python3', ['-c', code], { cwd });
    };
    insert(owner.path, 'from before');
    await startAll(machines);
    expect(await machines[0].read()).to.deep.equal(['from before']);
    expect(await servingMachine(machines)).to.equal(owner);

    const others = machines.filter((machine) => machine !== owner);
    for (const other of others) {
      await other.untilReady();
      insert(other.path, 'not kept');
    }
    await owner.node.process.end('SIGKILL');
    expect(await others[0]!.read()).to.deep.equal(['from before']);
    const next = await servingMachine(others);
    expect(readdirSync(`${next.path}.paxosd/before-1`)).to.include('data.db');

    const backup = join(all.directory, 'backup');
    expect(await all.command('backup', backup, '--ask', next.node.name)).to.include({ code: 0 });
    await next.write('after the backup');
    for (const { node } of others) await node.kill();
    const node = await all.another();
    const place = ['--listen', node.name, '--data-dir', node.directory];
    expect(await all.command('restore', backup, ...place)).to.include({ code: 0 });
    writeOnSigterm(next);
    await node.start(...next.flags());
    expect(await next.read()).to.deep.equal(['from before']);
    expect(
      readdirSync(`${next.path}.paxosd/before-2`),
      'the database that is newer than the backup',
    ).to.include('data.db');
    await node.process.end('SIGTERM');
    await node.start(...next.flags());
    expect(await next.read(), 'a write during the stop of a single node').to.deep.equal([
      'from before',
      'last words',
    ]);
  });
});
