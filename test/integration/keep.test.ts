import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { useClusters } from '../support/cluster-hooks.js';
import type { AgentStatus } from '../../src/index.js';
import type { ClusterView } from '../../src/server/monitoring/cluster-view.js';
import { codeSpans, readText, section, tableRows } from '../docs/markdown.js';
import { freePorts } from '../support/cluster-ports.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../support/cluster.js';
import { eventually, PROJECT } from '../support/process.js';
import { needsPython } from '../support/python.js';
import { moveToSmallDisk, whyNoMounts } from '../faults/support/small-disk.js';
import { itSlow } from '../faults/support/mode.js';

const TEST_TIMEOUT_MS = 120_000;

const LARGE_NOTE_BYTES = 7_000_000;

/** A member with a folder of its own, as on a machine of its own. */
interface Machine {
  readonly node: TestNode;
  readonly folder: string;
  /** Where clients of the program come in. */
  readonly url: string;
  readonly flags: readonly string[];
  readonly start: () => Promise<void>;
}

/** Machines with the notes program of `examples/notes`. */
async function machinesOf(all: Cluster): Promise<Machine[]> {
  const ports = await freePorts(2 * all.nodes.length);
  return all.nodes.map((node, i) => {
    const folder = join(all.directory, `machine-${i}`);
    mkdirSync(folder);
    copyFileSync(join(PROJECT, 'examples/notes/notes.py'), join(folder, 'notes.py'));
    const [port, front] = [ports[2 * i], ports[2 * i + 1]];
    const run = `python3 ${folder}/notes.py ${port}`;
    const flags = ['--run', run, '--keep', join(folder, 'data.db'), '--front', `127.0.0.1:${front}=${port}`];
    return { node, folder, url: `http://127.0.0.1:${front}/`, flags, start: () => node.start(...flags) };
  });
}

async function write({ url }: Machine, text: string): Promise<void> {
  const { status } = await fetch(url, {
    method: 'POST',
    body: new URLSearchParams({ text }),
    redirect: 'manual',
  });
  expect(status).to.equal(303);
}

/** Has the program write a note when it is told to end. */
function hasLastWords({ folder }: Machine): void {
  const program = join(folder, 'notes.py');
  const handler = `import signal, sqlite3, sys
def end(*_):
    with sqlite3.connect('${folder}/data.db') as db:
        db.execute("insert into notes (written, text) values ('', 'last words')")
    sys.exit()
signal.signal(signal.SIGTERM, end)
`;
  writeFileSync(program, handler + readFileSync(program, 'utf8'));
}

/** The notes that the page shows, the oldest first. */
async function notes({ url }: Machine): Promise<string[]> {
  const page = await (await fetch(url)).text();
  return [...page.matchAll(/<\/small> (.*)<\/li>/g)].map(([, text = '']) => text).toReversed();
}

/** The machine on which the program runs. */
const holder = (machines: readonly Machine[]): Promise<Machine> =>
  eventually('the program to run', async () => {
    await Promise.resolve();
    return machines.find(({ node }) => {
      const last = node.process.stderr.match(/"keep-(runs|follows)"/g)?.at(-1);
      return node.running && last === '"keep-runs"';
    });
  });

async function saidAt({ node }: Machine, path: string): Promise<string> {
  return (await fetch(`http://${node.address}:${node.http_port}${path}`)).text();
}

/** Every node says where the program runs, and tells Prometheus what docs/reference/metrics-and-log-codes.md says. */
async function showsProgram(machines: readonly Machine[]): Promise<void> {
  for (const machine of machines) {
    await eventually('the node to know where the program runs', async () => {
      const { kept, ready } = JSON.parse(await saidAt(machine, '/status')) as AgentStatus;
      const { node } = await holder(machines);
      return ready && kept?.runs_on === node.name && kept.bytes > 0 ? true : undefined;
    });
  }
  const there = await holder(machines);
  const own = [...(await saidAt(there, '/metrics')).matchAll(/^# TYPE (paxosd_kept_\w+) (\w+)/gm)];
  const table = tableRows(
    section(readText('docs/reference/metrics-and-log-codes.md'), '### SQLite replication'),
  );
  expect(table.map(([name = '', type]) => [codeSpans(name)[0], type])).to.have.deep.members(
    own.map(([, name, type]) => [name, type]),
  );
}

async function moves(all: Cluster, machines: readonly Machine[]): Promise<void> {
  const before = await holder(machines);
  const to = machines.find((machine) => machine !== before) as Machine;
  const moved = await all.command('move-program', to.node.name);
  expect(moved.stdout, moved.stderr).to.match(/^the program runs at member \d\n$/);
  await eventually('the other machine to say so', async () =>
    (await holder(machines)) === to ? true : undefined,
  );
  expect(before.node.process.stderr, 'an end that was wanted').to.not.include('keep-ended');
  const { stdout } = await all.command('members', to.node.name);
  expect(stdout.match(/^.*runs the program.*$/gm)?.join()).to.include(to.node.name);
  const unknown = await all.command('move-program', '7', '--ask', before.node.name);
  expect(unknown).to.include({ code: 1 });
  expect(unknown.stderr).to.match(/7/);
}

/** The page of a node tells how the program came to where it runs, and of no trouble with it. */
async function tells(machine: Machine, text: RegExp): Promise<void> {
  await eventually(`the page to say ${text}`, async () => {
    const { events, troubles } = JSON.parse(await saidAt(machine, '/cluster')) as ClusterView;
    const is_well = !troubles.some((trouble) => trouble.text.includes('program'));
    return is_well && events.some((event) => text.test(event.text)) ? true : undefined;
  });
}

/** What is told of the program when its machine was stopped in this way. */
const TOLD = {
  SIGKILL: /failed over to node \d, \d+ ms after node \d became unreachable/,
  SIGTERM: /the program moved from node \d to node \d/,
} as const;

/** A disk on which a database has room, and the same when it is nearly full. */
const PLENTY_KIB = 128 * 1024;
const LITTLE_KIB = 4 * 1024;

const NO_MOUNTS = whyNoMounts();
const itIfMounts = NO_MOUNTS === undefined ? itSlow : it.skip;

describe('integration: a program that is kept', function () {
  needsPython();
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('goes on at another machine when its own dies, or is stopped, with all that clients have seen', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await machinesOf(all);
    await Promise.all(machines.map(({ start }) => start()));
    const written: string[] = [];
    for (const machine of machines) {
      const text = `note ${written.length}`;
      await write(machine, text);
      written.push(text);
    }
    // A change of many parts.
    const large = randomBytes(LARGE_NOTE_BYTES / 2).toString('hex');
    await write(await holder(machines), large);
    written.push(large);
    await showsProgram(machines);
    await moves(all, machines);
    expect(await notes(machines[0] as Machine)).to.deep.equal(written);
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      const dead = await holder(machines);
      await dead.node.process.end(signal);
      const others = machines.filter((machine) => machine !== dead);
      for (const machine of others) expect(await notes(machine), `after ${signal}`).to.deep.equal(written);
      await write(others[0] as Machine, signal);
      written.push(signal);
      await tells(others[0] as Machine, TOLD[signal]);
      await dead.start();
      expect(await notes(dead)).to.deep.equal(written);
    }
  });

  itSlow('keeps every write when the primary moves to another address', async () => {
    // Rare heartbeats delay the new leader's quorum check, during which it must keep the leadership.
    const flags = [...STABLE_PRIMARY_FLAGS, '--heartbeat-ms', '500'];
    const all = await cluster({ nodes: 3, starting: [], flags });
    const machines = await machinesOf(all);
    await Promise.all(machines.map(({ start }) => start()));
    await write(machines[0] as Machine, 'before');
    const primary = await holder(machines);
    const replica = machines.find((machine) => machine !== primary) as Machine;
    await eventually('the primary to become the leader', async () =>
      (await all.roles()).leader === primary.node ? true : undefined,
    );
    const { name: address } = await all.another();
    const moved = await all.command('move', primary.node.name, address, '--ask', replica.node.name);
    expect(moved.code, moved.stderr).to.equal(0);
    await primary.node.process.end('SIGTERM');
    primary.node.launch(...primary.flags, '--listen', address);
    const { stdout } = await all.command('members', replica.node.name, '--wait');
    expect(stdout).to.include(address).and.include('3 of 3 voters are reachable');
    await write(primary, 'after');
    expect(await notes(replica)).to.deep.equal(['before', 'after']);
  });

  const full = 'leaves a machine whose disk is full, as others have room';
  itIfMounts(NO_MOUNTS === undefined ? full : `${full} (skipped: ${NO_MOUNTS})`, async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await machinesOf(all);
    const [small, ...others] = machines as [Machine, ...Machine[]];
    const disk = await moveToSmallDisk(all, { directory: small.folder }, PLENTY_KIB);
    await Promise.all([
      small.node.launchUnder(disk.prefix, ...small.flags).logged('started'),
      ...others.map(({ start }) => start()),
    ]);
    await write(small, 'before');
    if ((await holder(machines)) !== small) await all.command('move-program', small.node.name);
    await eventually('the program to run there', async () =>
      (await holder(machines)) === small ? true : undefined,
    );
    await write(small, 'there');
    await disk.remount(`size=${LITTLE_KIB}k`);
    await eventually('another machine to run it', async () =>
      (await holder(machines)) === small ? undefined : true,
    );
    await write(small, 'after');
    expect(await notes(small)).to.deep.equal(['before', 'there', 'after']);
    expect(small.node.process.stderr).to.include('"keep-full"');
  });

  itSlow(
    'begins with the database that one machine has, or with that of a backup, and moves others aside',
    async () => {
      const all = await cluster({ nodes: 3, starting: [] });
      const machines = await machinesOf(all);
      const owner = machines[1] as Machine;
      const insert = (folder: string, text: string): void => {
        const table = 'create table notes (id integer primary key, written text, text text)';
        const code = `import sqlite3; db = sqlite3.connect('data.db'); db.execute('${table}'); db.execute("insert into notes (written, text) values ('', '${text}')"); db.commit()`;
        execFileSync('python3', ['-c', code], { cwd: folder });
      };
      insert(owner.folder, 'from before');
      await Promise.all(machines.map(({ start }) => start()));
      expect(await notes(machines[0] as Machine)).to.deep.equal(['from before']);
      expect(await holder(machines)).to.equal(owner);

      const others = machines.filter((machine) => machine !== owner);
      for (const { folder } of others) insert(folder, 'not kept');
      await owner.node.process.end('SIGKILL');
      expect(await notes(others[0] as Machine)).to.deep.equal(['from before']);
      const next = await holder(others);
      expect(readdirSync(next.folder)).to.include('data.db.before-1');

      const backup = join(all.directory, 'backup');
      expect(await all.command('backup', backup, '--ask', next.node.name)).to.include({ code: 0 });
      await write(next, 'after the backup');
      for (const { node } of others) await node.kill();
      const node = await all.another();
      const place = ['--listen', node.name, '--data-dir', node.directory];
      expect(await all.command('restore', backup, ...place)).to.include({ code: 0 });
      hasLastWords(next);
      await node.start(...next.flags);
      expect(await notes(next)).to.deep.equal(['from before']);
      expect(readdirSync(next.folder), 'what is newer than the backup').to.include('data.db.before-2');
      await node.process.end('SIGTERM');
      await node.start(...next.flags);
      expect(await notes(next), 'though nobody else is there').to.deep.equal(['from before', 'last words']);
    },
  );
});
