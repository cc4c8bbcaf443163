import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PortOwner } from '../../src/keep/program/port-owner.js';
import { taggedFor, newProcessTag } from '../../src/keep/common/process-tags.js';
import { Program } from '../../src/keep/program/supervisor.js';
import { eventually, isAlive, isOnPath } from '../support/process.js';
import { needsPython } from '../support/python.js';

/** Has a child listen that has a session of its own, and none of its files: as JupyterHub does. */
const PROGRAM = `
import subprocess, sys, time
code = "import os, socket, time; s = socket.create_server(('127.0.0.1', 0)); print(os.getpid(), s.getsockname()[1], flush=True); time.sleep(60)"
subprocess.Popen([sys.executable, '-c', code], start_new_session=True, stdout=open(sys.argv[1], 'w'))
time.sleep(60)
`;

describe('keep, what a program has started', () => {
  needsPython();
  let folder = '';
  let lock = 0;
  let program: Program | undefined;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'paxosd-program-'));
    lock = openSync(join(folder, 'held'), 'w');
  });
  afterEach(() => {
    program?.kill();
    program?.clear(true);
    closeSync(lock);
    rmSync(folder, { recursive: true, force: true });
  });

  const command = (): string => `python3 -c '${PROGRAM.replaceAll("'", `'"'"'`)}' ${join(folder, 'told')}`;

  async function start(): Promise<{ main: number; pid: number; port: number }> {
    program = new Program(command(), join(folder, 'data.db'), () => {});
    await program.start(lock, () => {});
    return listening();
  }

  function listening(): Promise<{ main: number; pid: number; port: number }> {
    return eventually('its child to listen', () => {
      const [, pid, port] = /^(\d+) (\d+)\n/.exec(readOr(join(folder, 'told'))) ?? [];
      return port === undefined
        ? undefined
        : { main: program?.pid ?? 0, pid: Number(pid), port: Number(port) };
    });
  }

  const gone = (pid: number): Promise<true> =>
    eventually('the end of the child', () => (isAlive(pid) ? undefined : true));

  it('is its own, and ends with it', async () => {
    const { main, pid, port } = await start();
    expect(new PortOwner(port, join(folder, 'data.db')).belongsTo(main)).to.equal(true);
    expect(new PortOwner(port, join(folder, 'other.db')).belongsTo(main)).to.equal(false);
    program?.kill();
    await gone(pid);
  });

  it('ends with it, too, when that ends by itself', async () => {
    const { main, pid } = await start();
    process.kill(main, 'SIGKILL');
    await gone(pid);
  });

  it('ends when its node is killed, also what has a session of its own', async () => {
    const script = `
      import { Program } from '${import.meta.resolve('../../src/keep/program/supervisor.js')}';
      const [command, database] = process.argv.slice(1);
      await new Program(command, database, () => {}).start(1, () => {});
      setInterval(() => {}, 1000);
    `;
    const args = ['--input-type=module', '--eval', script, command(), join(folder, 'data.db')];
    const node = spawn(process.execPath, args, { stdio: 'ignore' });
    const { pid } = await listening();
    node.kill('SIGKILL');
    await gone(pid);
  });

  it('ends before the next one starts, if its node could not end it', async () => {
    const database = join(folder, 'data.db');
    const { pid = 0 } = spawn('sleep', ['60'], { env: { ...process.env, ...newProcessTag(database).env } });
    // A process has no readable environment until its exec has finished.
    await eventually('the tag to be visible', () => taggedFor(database).includes(pid) || undefined);
    const next = new Program('true', database, () => {});
    expect(next.clear(false), 'another node may have it').to.equal(true);
    expect(next.clear(true)).to.equal(false);
    await gone(pid);
    expect(next.clear(true)).to.equal(true);
  });

  const limited = isOnPath('prlimit') ? it : it.skip;
  limited(
    'is taken for nobody else, and for there, while its node has no descriptor left to look',
    async () => {
      const { main, port } = await start();
      const listener = new PortOwner(port, join(folder, 'data.db'));
      const ended: string[] = [];
      await withoutDescriptors(async () => {
        expect(listener.belongsTo(main)).to.equal(undefined);
        expect(program?.clear(true)).to.equal(false);
        await new Program('true', join(folder, 'other.db'), () => {}).start(lock, (why) => ended.push(why));
      });
      expect(await eventually('its end', () => ended[0])).to.be.a('string');
      expect(listener.belongsTo(main)).to.equal(true);
    },
  );
});

/** This process may open no more files while that is done. */
async function withoutDescriptors(act: () => Promise<void>): Promise<void> {
  const limits = (): string => readFileSync('/proc/self/limits', 'utf8');
  const [, limit = ''] = /^Max open files +(\d+)/m.exec(limits()) ?? [];
  const allow = (files: string): void => {
    execFileSync('prlimit', ['--pid', String(process.pid), `--nofile=${files}:`]);
  };
  const most = Math.max(...readdirSync('/proc/self/fd').map(Number)) + 16;
  allow(String(most));
  const open: number[] = [];
  try {
    for (;;) open.push(openSync('/dev/null', 'r'));
  } catch {
    await act();
  } finally {
    for (const file of open) closeSync(file);
    allow(limit);
  }
}

function readOr(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
