import { expect } from 'chai';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, closeSync, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { taggedFor, newProcessTag } from '../../../../src/process/process-tags.js';
import { ProcessTree } from '../../../../src/process/process-tree.js';
import { isStopped, openFilesOf } from '../../../../src/process/processes.js';
import { ProgramHealth } from '../../../../src/keep/program/health/health.js';
import { PortOwner } from '../../../../src/keep/program/health/port-owner.js';
import type { Supervision } from '../../../../src/keep/program/process/supervision.js';
import { Program } from '../../../../src/keep/program/process/supervisor.js';
import { AppPipes } from '../../../../src/process/app-pipes.js';
import { freePorts } from '../../../support/cluster-ports.js';
import { eventually, findOnPath, gone, isAlive } from '../../../support/process.js';
import { needsPython } from '../../../support/python.js';
import { describeUnless, itUnless, lacksPrograms, lacksRoot } from '../../../support/skipping.js';
import { useTempDirectory } from '../../../support/temp-directory.js';

/** Listens, and records its pid and port. On SIGTERM it exits once the file `may-exit` exists. */
const SERVER = `
import os, signal, socket, sys, time
os.chdir(os.path.dirname(__file__))
def stop(*_):
    open('stopping', 'w').close()
    while not os.path.exists('may-exit'): time.sleep(0.01)
    open('stopped', 'w').close()
    sys.exit()
signal.signal(signal.SIGTERM, stop)
server = socket.create_server(('127.0.0.1', 0))
with open('listening', 'w') as file: print(os.getpid(), server.getsockname()[1], file=file)
# Python handles a signal that arrives just before a sleep only after it.
for _ in range(2400): time.sleep(0.05)
`;

const NO_SU = lacksRoot() ?? lacksPrograms('su');

/** Each wrapper removes different traits by which a descendant could be recognized. */
const WRAPPERS: Readonly<Record<string, (server: string) => string>> = {
  'a script': (server) => `sh -c '${server}; true'`,
  setsid: (server) => `setsid ${server}`,
  'setsid, without output': (server) => `sh -c 'setsid ${server} >/dev/null 2>&1 &'`,
  'setsid, without environment': (server) => `env -i ${findOnPath('setsid')} ${server}`,
  'su -': (server) => `su - nobody -s /bin/sh -c '${server} >/dev/null 2>&1'`,
};

describe('keep, the supervisor', () => {
  needsPython();
  const directory = useTempDirectory();
  let lock = 0;
  let program: Program;
  let ended: string[] = [];
  let codes: string[] = [];
  const database = (): string => join(directory(), 'data.db');
  const server = (): string => `/usr/bin/env python3 ${directory()}/server.py`;

  beforeEach(() => {
    chmodSync(directory(), 0o777);
    writeFileSync(join(directory(), 'server.py'), SERVER, { mode: 0o644 });
    lock = openSync(join(directory(), 'held'), 'w');
    program = new Program('true', database(), () => {});
    [ended, codes] = [[], []];
  });
  afterEach(() => {
    program.endEpoch();
    program.clear(true);
    closeSync(lock);
  });

  async function start(command: string, supervision?: Supervision): Promise<void> {
    const [own_codes, own_ended] = [codes, ended];
    program = new Program(command, database(), (_, code) => own_codes.push(code), supervision);
    await program.start(lock, (reason) => own_ended.push(reason));
  }

  it('reads the environment files again after the pre-start command, and starts nothing without one', async () => {
    const file = join(directory(), 'env');
    const supervision = {
      stop_timeout_ms: 1_000,
      pre_start: `sh -c 'echo CODE=$((CODE + 1)) > ${file}'`,
      variables: { CODE: '1' },
      environment_files: [file],
    };
    await start('sh -c "exit $CODE"', supervision);
    expect(await eventually('the refusal', () => ended[0])).to.include(
      `cannot read the environment file ${file}`,
    );
    writeFileSync(file, 'CODE=6\n');
    await start(`sh -c 'exit $CODE'`, supervision);
    expect(await eventually('the exit', () => ended[1])).to.match(/\b7\b/);
  });

  const has = (name: string): boolean => readdirSync(directory()).includes(name);
  const until = (description: string, isTrue: () => boolean): Promise<true> =>
    eventually(description, () => isTrue() || undefined);
  const end = (): Promise<string> => eventually('the run to end', () => ended[0]);

  function listening(): Promise<{ pid: number; port: number }> {
    return eventually('the server to listen', () => {
      const text = has('listening') ? readFileSync(join(directory(), 'listening'), 'utf8') : '';
      const [, pid, port] = /^(\d+) (\d+)\n/.exec(text) ?? [];
      return port === undefined ? undefined : { pid: Number(pid), port: Number(port) };
    });
  }

  it('quotes the last error of a program that exits, in preference to its other output', async () => {
    await start(`sh -c 'echo starting >&2; echo no such file >&2; echo >&2; echo goodbye; exit 100'`);
    expect(await end()).to.equal('exited with code 100 after the output "no such file"');
  });

  it('does not quote the progress that s6 reports during its shutdown', async () => {
    await start(`sh -c 'echo no such file >&2; echo s6-rc: info: service fix-attrs: stopping >&2; exit 1'`);
    expect(await end()).to.equal('exited with code 1 after the output "no such file"');
  });

  it('suggests correcting --front only if the program listens on another port', async () => {
    const [wanted = 0] = await freePorts(1);
    await start(server());
    const options = { program, run: 'server', ports: [wanted], timeout_ms: 60_000 };
    const health = new ProgramHealth({ ...options, log: () => {}, onChange: () => {} });
    try {
      expect(health.problem).to.equal(`server does not accept connections on 127.0.0.1:${wanted}`);
      const { port } = await listening();
      await until('the remedy', () => health.problem?.includes(`but listens on ${port}. If it`) === true);
    } finally {
      health.end();
    }
  });

  it('quotes no output of a program that was killed', async () => {
    await start(`sh -c 'echo request served; kill -9 $$'`);
    expect(await end()).to.equal('was killed by SIGKILL');
  });

  itUnless(lacksPrograms('setsid'))('finds a daemon that is in an exec when its parent exits', async () => {
    const script = join(directory(), 'daemon');
    writeFileSync(script, '[ -n "$1" ] || { echo; exec >/dev/null; }\nexec /bin/sh "$0" again\n');
    for (let run = 0; run < 20; run++) {
      await start(`sh -c '(setsid sh ${script} 2>/dev/null &) | read line'`);
      await until('the daemon', () => ended.length > 0 || (program.is_detached && program.pids().length > 0));
      expect(ended).to.deep.equal([]);
      program.kill();
      await end();
      ended = [];
    }
  });

  itUnless(lacksPrograms('setsid'))('limits only consecutive scans that miss a daemon', async () => {
    await start(`sh -c 'setsid sleep 600 >/dev/null 2>&1 &'`);
    await until('the daemon', () => program.is_detached && program.pids().length > 0);
    const scan = Reflect.get(ProcessTree.prototype, 'scan');
    let scans = 0;
    ProcessTree.prototype.scan = function () {
      if (++scans % 30 === 0) return scan.call(this);
      this.is_inconclusive = true;
      return [];
    };
    try {
      await until('the scans', () => ended.length > 0 || scans >= 60);
    } finally {
      ProcessTree.prototype.scan = scan;
    }
    expect(ended).to.deep.equal([]);
  });

  for (const [name, wrap] of Object.entries(WRAPPERS)) {
    const missing = lacksPrograms('setsid') ?? (name.startsWith('su') ? NO_SU : undefined);
    describeUnless(missing)(`a program started through ${name}`, () => {
      it('is recognized, paused and stopped gracefully', async () => {
        await start(wrap(server()));
        const { pid, port } = await listening();
        expect(program.pids()).to.include(pid).and.not.include(process.pid);
        const owner = new PortOwner(port, () => program.serverPids());
        expect(owner.isProgram()).to.equal(true);
        // The descriptors of another user may be hidden.
        if (openFilesOf(pid) !== undefined) expect(owner.pid).to.equal(pid);
        program.suspend();
        await until('the pause', () => program.pids().every(isStopped));
        program.resume();
        await until('the end of the pause', () => !program.pids().some(isStopped));
        program.stop();
        await until('SIGTERM', () => has('stopping'));
        expect(ended).to.deep.equal([]);
        writeFileSync(join(directory(), 'may-exit'), '');
        await end();
        expect(has('stopped')).to.equal(true);
        expect(isAlive(pid)).to.equal(false);
      });

      it('ends when its node is killed', async () => {
        const script = `
          import { Program } from '${import.meta.resolve('../../../../src/keep/program/process/supervisor.js')}';
          const [command, database] = process.argv.slice(1);
          const program = new Program(command, database, () => {});
          await program.start(1, () => {});
          process.on('message', () => process.send(program.pids()));
          process.send('started');
        `;
        const args = ['--input-type=module', '--eval', script, wrap(server()), database()];
        const node = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
        // The guard has the program's pid only when the start has completed.
        await once(node, 'message');
        const { pid } = await listening();
        // Only a scan by the node finds a process that has neither a parent nor the tag.
        if (name.includes('environment')) {
          await new Promise((resolve) => node.once('message', resolve).send(''));
        }
        node.kill('SIGKILL');
        await gone(pid);
      });
    });
  }

  it('kills the remaining processes when the first one fails', async () => {
    await start(`sh -c 'setsid ${server()} & wait'`);
    const { pid } = await listening();
    process.kill(program.pid!, 'SIGKILL');
    expect(await end()).to.equal('was killed by SIGKILL');
    expect(isAlive(pid)).to.equal(false);
  });

  it('kills a program that exceeds the stop timeout', async () => {
    await start(server(), { stop_timeout_ms: 50 });
    await listening();
    program.stop();
    expect(await end()).to.equal('was killed by SIGKILL');
    expect(codes).to.include('keep-killed');
  });

  it('starts the program only after the pre-start command has succeeded', async () => {
    const pre_start = `sh -c 'until test -e ${directory()}/code; do sleep 0.01; done; exit $(cat ${directory()}/code)'`;
    await start(server(), { stop_timeout_ms: 50, pre_start });
    expect(program.is_pre_start).to.equal(true);
    expect(program.pids()).to.include(program.pid);
    execFileSync('sh', ['-c', 'echo 3 >next && mv next code'], { cwd: directory() });
    expect(await end()).to.match(/^was not started: the pre-start command .* exited with code 3$/);
    expect(has('listening')).to.equal(false);
    writeFileSync(join(directory(), 'code'), '0');
    await start(server(), { stop_timeout_ms: 50, pre_start });
    expect((await listening()).pid).to.equal(program.pid);
  });

  it('pauses a command, spares it at a restart of the program, and kills it with the epoch', async () => {
    program.suspend();
    const pipes = await AppPipes.open(() => {});
    const command = program.startCommand({ file: findOnPath('sleep')!, args: ['120'], pipes });
    await until('the pause', () => isStopped(command.pid!));
    program.resume();
    await until('the tag', () => taggedFor(database()).length > 0);
    program.kill();
    expect(program.clear(true)).to.equal(true);
    expect(program.pids()).to.deep.equal([command.pid]);
    program.endEpoch();
    expect((await command.exited).signal).to.equal('SIGKILL');
  });

  it("hides the node's credentials from its children", async () => {
    process.env['PAXOSD_S3_SECRET_ACCESS_KEY'] = 'made-up';
    try {
      await start(`sh -c 'env >${directory()}/env'`);
    } finally {
      delete process.env['PAXOSD_S3_SECRET_ACCESS_KEY'];
    }
    await end();
    expect(readFileSync(join(directory(), 'env'), 'utf8'))
      .to.include('PAXOSD_KEPT=')
      .and.not.include('PAXOSD_S3_');
  });

  it('kills the processes of an earlier node before the next start', async () => {
    const { pid = 0 } = spawn('sleep', ['60'], { env: { ...process.env, ...newProcessTag(database()).env } });
    // A process has no readable environment until its exec has finished.
    await until('the tag', () => taggedFor(database()).includes(pid));
    expect(program.clear(false), 'they may belong to another node').to.equal(true);
    expect(program.clear(true)).to.equal(false);
    await gone(pid);
    expect(program.clear(true)).to.equal(true);
  });

  itUnless(lacksPrograms('prlimit'))(
    'draws no conclusion while the node has no free descriptor',
    async () => {
      await start(server());
      const { pid, port } = await listening();
      const listener = new PortOwner(port, () => program.serverPids());
      const other: string[] = [];
      await withoutDescriptors(async () => {
        expect(listener.isProgram()).to.equal(undefined);
        expect(program.clear(true)).to.equal(false);
        expect(program.pids()).to.deep.equal([pid]);
        await new Program('true', join(directory(), 'other.db'), () => {}).start(lock, (why) =>
          other.push(why),
        );
      });
      expect(await eventually('the failed start', () => other[0])).to.be.a('string');
      expect(listener.isProgram()).to.equal(true);
    },
  );
});

/** Runs `act` while this process cannot open another file. */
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
