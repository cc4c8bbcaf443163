import { spawn, spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Program } from '../../../src/keep/program/process/supervisor.js';
import { inNamespace, inNewNamespace, needsPidNamespace } from '../../../src/process/pid-namespace.js';
import { allProcesses, isStopped, processInfo } from '../../../src/process/processes.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { eventually, gone, paxosd, PROJECT, runToEnd } from '../../support/process.js';
import { byRole, ProgramMachine, startAll } from '../../support/program-machine.js';
import { describeUnless, lacks, lacksPrograms, lacksRoot } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';

const SOURCES = `${PROJECT}test/keep/init`;
const INIT = `${SOURCES}/init`;

const NO_NAMESPACE =
  lacksRoot() ??
  lacks('a Python that any user can run', existsSync('/usr/bin/python3')) ??
  lacksPrograms('unshare', 'nsenter', 'setpriv') ??
  lacks('CAP_SYS_ADMIN', spawnSync('unshare', ['-pf', '--mount-proc', 'true']).status === 0);

class InitMachine extends ProgramMachine {
  override readonly path = join(this.directory, 'data');

  get command(): string[] {
    return [INIT, 'python3', join(this.directory, 'counter.py'), this.path, `${this.port}`];
  }

  override install(): void {
    copyFileSync(`${SOURCES}/counter.py`, join(this.directory, 'counter.py'));
    mkdirSync(this.path);
    chownSync(this.path, 1000, 1000);
  }

  /** Resolves to the new count. */
  increment(): Promise<number> {
    const post = async (): Promise<number> =>
      Number(await (await fetch(this.url, { method: 'POST' })).text());
    return eventually('a response', () => post().catch(() => undefined));
  }

  exec(...words: readonly string[]): ReturnType<typeof runToEnd> {
    return runToEnd(paxosd('exec', '--data-dir', this.node.directory, ...words));
  }
}

describe('recognizing s6-overlay', () => {
  const directory = useTempDirectory();

  for (const [title, script, expected] of [
    ['a script that ends in its /init', `#!/bin/sh\nmkdir /data/x\nexec ${INIT} "$@"\n`, true],
    [
      'a script that may avoid it',
      `#!/bin/sh\nif [ $$ = 1 ]; then\n  exec ${INIT}\nfi\nexec server\n`,
      false,
    ],
    ['a script that ends in another init', '#!/bin/sh\nexec /missing/init\n', false],
    ['the /init of version 2', '#!/bin/execlineb -S0\n/etc/s6/init/init-stage1 $@\n', false],
  ] as const) {
    it(`${expected ? 'creates a' : 'creates no'} namespace for ${title}`, () => {
      writeFileSync(join(directory(), 'entrypoint'), script);
      expect(needsPidNamespace(join(directory(), 'entrypoint'))).to.equal(expected);
    });
  }
});

describeUnless(NO_NAMESPACE)('a program under s6-overlay', function () {
  this.timeout(180_000);
  const directory = useTempDirectory();
  const cluster = useClusters();

  it('is paused with its services, and stops although SIGTERM arrives during its boot', async () => {
    const delay_file = join(directory(), 'booting');
    writeFileSync(delay_file, '');
    const wrapper = join(directory(), 'entrypoint');
    writeFileSync(wrapper, `#!/bin/sh\nexport BOOT_DELAY_FILE=${delay_file}\nexec ${INIT} sleep 600\n`, {
      mode: 0o755,
    });
    const program = new Program(wrapper, join(directory(), 'data.db'), () => {});
    const lock = openSync(join(directory(), 'held'), 'w');
    let reason: string | undefined;
    try {
      await program.start(lock, (text) => (reason = text));
      await eventually('process 1', () => program.pids()[1]);
      program.suspend();
      await eventually('the pause', () => program.pids().every(isStopped) || undefined);
      program.resume();
      program.stop(this.timeout());
      rmSync(delay_file);
      expect(await eventually('the exit', () => reason)).to.equal('exited with code 0');
    } finally {
      program.endEpoch();
      closeSync(lock);
    }
  });

  it('runs a command under the root directory of a node in a chroot', async () => {
    const init = inNewNamespace({ file: 'sleep', args: ['600'] });
    const script = 'mount --rbind / "$0" && exec chroot "$0" "$@"';
    const words = ['-m', 'sh', '-c', script, directory(), init.file, ...init.args];
    const parent_pid = spawn('unshare', words, { detached: true, stdio: 'ignore' }).pid!;
    try {
      const { pid } = await eventually('process 1', () =>
        allProcesses()
          .map(processInfo)
          .find((info) => info?.parent === parent_pid && info.command === 'sleep'),
      );
      const { file, args } = inNamespace(
        { parent_pid, init_pid: pid },
        { file: 'cat', args: ['/proc/1/comm'] },
      );
      expect((await runToEnd([file, ...args])).stdout).to.equal('sleep\n');
    } finally {
      process.kill(-parent_pid, 'SIGKILL');
      await gone(parent_pid);
    }
  });

  it('names the capability that the node lacks', async () => {
    const [machine] = await InitMachine.on(await cluster({ nodes: 1, starting: [] }));
    const start = paxosd('start', '--data-dir', machine.node.directory, ...machine.flags());
    const { code, stderr } = await runToEnd(['setpriv', '--bounding-set=-sys_admin', ...start]);
    expect(code).to.not.equal(0);
    expect(stderr).to.include('lacks CAP_SYS_ADMIN').and.include('cap_add: [SYS_ADMIN]');
  });

  for (const [title, target, reason] of [
    ['below', 'sub', 'is a mount point inside'],
    ['over', '.', 'has mounted a file system over'],
  ] as const) {
    it(`does not acknowledge a write to a file system that it has mounted ${title} its directory`, async () => {
      const all = await cluster({ nodes: 1, starting: [] });
      chmodSync(all.directory, 0o755);
      const [machine] = await InitMachine.on(all);
      await machine.start();
      await machine.increment();
      const script = 'mkdir -p "$0" && mount -t tmpfs tmpfs "$0" && echo hidden > "$0/file"';
      let is_acknowledged = false;
      const command = machine.exec('--', 'sh', '-c', script, join(machine.path, target)).then(({ code }) => {
        is_acknowledged = code === 0;
      });
      const isDecided = (): true | undefined =>
        is_acknowledged || machine.node.process.stderr.includes(reason) || undefined;
      await eventually('the report of the mount', isDecided);
      // The mount and the file vanish with the program's namespace.
      process.kill((await machine.node.status())!.kept!.pid!, 'SIGKILL');
      await machine.node.process.logged('keep-lost');
      await command;
      expect(is_acknowledged).to.equal(false);
    });
  }

  it('retains a mapped file through a restart, a switchover and a failover, and runs commands', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    chmodSync(all.directory, 0o755);
    const machines = await InitMachine.on(all);
    await startAll(machines);
    const [first, second, third] = await byRole(machines);
    expect(await third.increment()).to.equal(1);

    const as_user = await first.exec('--user', '1000:1000', '--', 'sh', '-c', 'id -u; id -G; pwd; exit 7');
    expect(as_user).to.include({ code: 7, stdout: `1000\n1000\n${(await first.exec('pwd')).stdout}` });

    // The pid in the program's file is valid only inside its namespace. It is verified before it is used.
    const pid = readFileSync(join(first.path, 'pid'), 'utf8').trim();
    expect((await first.exec('cat', `/proc/${pid}/cmdline`)).stdout).to.include('counter.py');
    await first.exec('--', 'sh', '-c', `kill -KILL ${pid}`);
    await eventually('the restart', () => first.node.process.log('keep-runs')[1]);
    expect(await third.increment()).to.equal(2);

    const move = async (): Promise<true | undefined> =>
      (await all.command('move-program', second.node.name)).code === 0 || undefined;
    await eventually('the switchover', move);
    expect(readFileSync(join(second.path, 'stops'), 'utf8')).to.equal('SIGUSR1\n');
    expect(await third.increment()).to.equal(3);

    const listener = (await second.node.status())!.kept!.pid!;
    await second.node.kill();
    await gone(listener);
    await byRole([first, third]);
    expect(await third.increment()).to.equal(4);
  });
});
