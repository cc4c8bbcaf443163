import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { join as shellJoin } from 'shlex';
import { taggedFor } from '../../../src/process/process-tags.js';
import { isStopped, processInfo } from '../../../src/process/processes.js';
import { itSlow } from '../../support/depth.js';
import { programCommand } from '../operations/harness/services.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { eventually, gone, isOnPath, paxosd, runToEnd, type Program } from '../../support/process.js';
import { ProgramMachine, startAll } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { lacks, skipIf } from '../../support/skipping.js';

const HEALTH_CHECK = [
  '--health-url',
  '/',
  '--health-interval-ms',
  '100',
  '--health-timeout-ms',
  '1000',
  '--health-failures',
  '2',
];

/** Runs the program of the operations test. */
class SqliteMachine extends ProgramMachine {
  readonly database = join(this.path, 'data.db');

  get command(): string[] {
    return programCommand(this.database, 'serve', `${this.port}`);
  }
}

/** Starts that program and a helper process in the background, and exits. */
class DaemonMachine extends SqliteMachine {
  override get command(): string[] {
    return ['sh', '-c', `sleep 600 & setsid ${shellJoin(super.command)} &`];
  }
}

type Machine = Pick<SqliteMachine, 'node' | 'directory' | 'path' | 'database' | 'url'>;

async function startMachines(all: Cluster, ...flags: readonly string[]): Promise<Machine[]> {
  const machines = await SqliteMachine.on(all);
  await startAll(machines, ...flags);
  return machines;
}

/** Waits for a ready primary whose process is not `old_pid`. */
function primaryOf(machines: readonly Machine[], old_pid?: number): Promise<Machine & { pid: number }> {
  return eventually('a primary', async () => {
    for (const machine of machines) {
      const { kept, ready } = (await machine.node.status()) ?? {};
      if (
        ready === true &&
        kept?.runs_on === machine.node.name &&
        kept.pid !== undefined &&
        kept.pid !== old_pid
      ) {
        return { ...machine, pid: kept.pid };
      }
    }
    return undefined;
  });
}

const othersThan = (machines: readonly Machine[], { node }: Machine): Machine[] =>
  machines.filter((one) => one.node !== node);

const rows = ({ url }: Machine): Promise<string[]> =>
  eventually('a response', () =>
    fetch(url).then(
      (response) => response.json() as Promise<string[]>,
      () => undefined,
    ),
  );

const exec = ({ node }: Machine, ...words: readonly string[]): string[] =>
  paxosd('exec', '--data-dir', node.directory, ...words);

const insert = ({ database }: Machine, id: string): string[] => [
  '--',
  ...programCommand(database, 'insert', id),
];

/** Starts a command whose descendant in another session waits for the file `continue`, and returns its pid. */
async function startWaiting(all: Cluster, machine: Machine): Promise<{ client: Program; pid: number }> {
  const script = `echo $$; until test -e ${machine.directory}/continue; do sleep 0.05; done`;
  const client = all.run('exec', exec(machine, '--', 'setsid', 'sh', '-c', script));
  return { client, pid: Number(await client.until('its pid', () => /^\d+\n/.exec(client.stdout)?.[0])) };
}

describe('integration: supervision and administration', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  it('runs commands on the primary only, restarts a program that hangs, and then fails over', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await startMachines(all, ...HEALTH_CHECK);
    const first = await primaryOf(machines);
    const replica = othersThan(machines, first)[0]!;
    const [inserted, refused] = await Promise.all([
      runToEnd(exec(first, ...insert(first, 'by exec'))),
      runToEnd(exec(replica, '--', 'touch', join(replica.directory, 'ran'))),
    ]);
    expect(inserted, inserted.stderr).to.include({ code: 0 });
    expect(refused).to.include({ code: 125 });
    expect(refused.stderr).to.include(`Run it on the primary, ${first.node.name}`).and.include('--move');
    expect(existsSync(join(replica.directory, 'ran'))).to.equal(false);
    const as_user = await runToEnd(exec(first, '--user', '1234:5678', '--', 'sh', '-c', 'id -u; id -G'));
    expect(as_user).to.include(
      process.getuid?.() === 0 ? { code: 0, stdout: '1234\n5678\n' } : { code: 125 },
    );
    expect(readFileSync(`/proc/${first.pid}/cmdline`, 'utf8')).to.include('program.py');
    // On a busy machine the program is briefly paused now and then.
    const prints = async (words: string[], text: string): Promise<string> => {
      let stdout = '';
      const poll = async (): Promise<true | undefined> =>
        ({ stdout } = await all.command(...words)).stdout.includes(text) || undefined;
      await eventually(text, poll, { seen: () => stdout });
      return stdout;
    };
    const [status] = await Promise.all([
      prints(['status', `${first.node.address}:${first.node.http_port}`], `(healthy, pid ${first.pid})`),
      prints(['members', replica.node.name], `healthy, pid ${first.pid}.`),
    ]);
    expect(status).to.include(`Address:     ${new URL(first.url).host}\n`);

    const hang = (): void => void fetch(`${first.url}/hang`, { method: 'POST' }).catch(() => undefined);
    hang();
    const restarted = await primaryOf(machines, first.pid);
    expect(restarted.node).to.equal(first.node);
    expect(first.node.process.log('keep-unhealthy')[0]?.msg).to.include('did not finish within 1000 ms');
    hang();
    const next = await primaryOf(othersThan(machines, first));
    await gone(restarted.pid);
    expect(await rows(next)).to.deep.equal(['by exec']);
  });

  itSlow(
    'pauses a command without a quorum, withholds its exit code, and kills it at a failover',
    async () => {
      const all = await cluster({ nodes: 3, starting: [] });
      const machines = await startMachines(all);
      const first = await primaryOf(machines);
      const others = othersThan(machines, first);
      const { client, pid } = await startWaiting(all, first);
      for (const { node } of others) node.process.signal('SIGSTOP');
      await eventually('the pause', () => isStopped(pid) || undefined);
      // The command finishes regardless, as one does that exits just before the pause.
      writeFileSync(join(first.directory, 'continue'), '');
      await eventually('the command to exit', () => {
        if (first.node.process.log('keep-exec').some(({ msg }) => msg.includes('exited with code 0'))) {
          return true;
        }
        try {
          process.kill(-pid, 'SIGCONT');
        } catch {
          // It has exited.
        }
        return undefined;
      });
      await client.until('the notice', () => client.stderr.includes('cannot reach a majority') || undefined);
      expect(client.running).to.equal(true);
      for (const { node } of others) node.process.signal('SIGCONT');
      // The others may have elected a new primary first.
      expect((await client.over('the exit')).code).to.be.oneOf([0, 255]);

      await rows(first);
      const second = await primaryOf(machines);
      const waiting = await startWaiting(all, { ...second, directory: all.directory });
      second.node.process.signal('SIGSTOP');
      const third = await primaryOf(othersThan(machines, second));
      second.node.process.signal('SIGCONT');
      expect((await waiting.client.over('the abort')).code).to.equal(255);
      expect(waiting.client.stderr).to.include('no longer the primary');
      await gone(waiting.pid);

      const orphan = await startWaiting(all, { ...third, directory: all.directory });
      expect(await runToEnd(exec(third, ...insert(third, 'before the crash')))).to.include({ code: 0 });
      await third.node.kill();
      expect((await orphan.client.over('the abort')).code).to.equal(255);
      await gone(orphan.pid);
      expect(await rows(second)).to.deep.equal(['before the crash']);
    },
  );

  itSlow('aborts a command that keeps writing, so that a switchover completes', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await startMachines(all);
    const first = await primaryOf(machines);
    const script = `import sqlite3
db = sqlite3.connect('${first.database}', isolation_level=None)
db.execute('create table counter as select 0 as n')
print('started')
while True: db.execute('update counter set n = n + 1')`;
    const client = all.run('exec', exec(first, '--', 'python3', '-c', script));
    await client.until('its start', () => client.stdout || undefined);
    const moved = await all.command('move-program', othersThan(machines, first)[0]!.node.name);
    expect(moved, moved.stderr).to.include({ code: 0 });
    expect((await client.over('the abort')).code).to.equal(255);
  });

  it('does not report success if a signal ends a command in a terminal, or its input fails', async function () {
    skipIf(this, lacks('script', isOnPath('script')));
    const all = await cluster({ nodes: 1, starting: [] });
    const machine = await primaryOf(await startMachines(all));
    const line = shellJoin(exec(machine, '--', 'sh', '-c', 'echo "pids $$ $PPID."; exec sleep 600'));
    for (const [target, expected] of [
      ['client', 143],
      ['script', 255],
    ] as const) {
      const terminal = all.run('terminal', [
        'script',
        '-qec',
        `echo "client $$."; exec ${line}`,
        '/dev/null',
      ]);
      const [, client, script] = await terminal.until(
        'its start',
        () => /client (\d+)\.[^]*pids \d+ (\d+)\./.exec(terminal.stdout) ?? undefined,
      );
      process.kill(Number(target === 'client' ? client : script), 'SIGTERM');
      expect((await terminal.over('its exit')).code, target).to.equal(expected);
    }

    // A read from a socket pair fails once the other end is closed with unread data.
    const broken_input = `import socket, subprocess, sys
ours, theirs = socket.socketpair()
theirs.send(b"unread")
ours.close()
sys.exit(subprocess.run(sys.argv[1:], stdin=theirs).returncode)`;
    const { code, stderr } = await runToEnd(['python3', '-c', broken_input, ...exec(machine, '--', 'cat')]);
    expect([code, stderr]).to.match(/^255,.*cannot read its input/);
    const as_with_nohup = `${shellJoin(exec(machine, '--', 'cat'))} 0>/dev/null`;
    expect((await runToEnd(['sh', '-c', as_with_nohup])).code).to.equal(0);
  });

  itSlow('passes input, output, signals, terminals and exit codes', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const machines = await startMachines(all);
    const machine = await primaryOf(machines);
    const shell = (line: string): ReturnType<typeof runToEnd> =>
      runToEnd(['sh', '-c', line], { cwd: machine.directory });
    const line = (...words: string[]): string => shellJoin(exec(machine, '--', ...words));
    expect(statSync(join(machine.node.directory, 'exec')).mode & 0o777).to.equal(0o700);
    expect(
      await shell(`head -c 3000000 /dev/urandom >in && ${line('cat')} <in >out && cmp in out`),
    ).to.include({ code: 0 });
    expect(await shell(line('sh', '-c', 'echo out; echo err >/dev/stderr; exit 7'))).to.include({
      code: 7,
      stdout: 'out\n',
      stderr: 'err\n',
    });
    expect(await shell(`yes | ${line('head', '-n', '1')}`)).to.include({ code: 0, stdout: 'y\n' });
    expect(await shell(`${line('yes')} | head -n 1`)).to.include({ stdout: 'y\n' });
    const missing = await shell(line('no-such-program'));
    expect([missing.code, missing.stderr]).to.match(/^125,.*no such program/);
    if (isOnPath('script')) {
      const in_terminal = await shell(
        `${shellJoin(['script', '-qec', line('sh', '-c', 'test -t 0 && exit 9'), '/dev/null'])} </dev/null`,
      );
      expect(in_terminal, in_terminal.stdout).to.include({ code: 9 });
    }
    const interrupted = all.run('exec', exec(machine, '--', 'sh', '-c', 'echo started; exec sleep 600'));
    await interrupted.until('its start', () => interrupted.stdout || undefined);
    expect((await interrupted.end('SIGINT')).code).to.equal(130);
    const abandoned = await startWaiting(all, machine);
    await abandoned.client.end('SIGKILL');
    await gone(abandoned.pid);
    const survivor = await startWaiting(all, machine);
    process.kill(machine.pid, 'SIGKILL');
    await primaryOf(machines, machine.pid);
    writeFileSync(join(machine.directory, 'continue'), '');
    expect((await survivor.client.over('its exit')).code, 'after a restart of the program').to.equal(0);
    await machine.node.kill();
    expect((await shell(line('true'))).stderr).to.include('no node is running a program');
  });

  itSlow(
    'migrates with the pre-start command, avoids a node where it fails, and switches over for exec',
    async () => {
      const all = await cluster({ nodes: 3, starting: [] });
      const machines = await SqliteMachine.on(all);
      for (const { directory } of machines) writeFileSync(join(directory, 'migrate.sh'), 'true\n');
      await Promise.all(machines.map((one) => one.start('--pre-start', `sh ${one.directory}/migrate.sh`)));
      const [broken, upgraded] = othersThan(machines, await primaryOf(machines)) as [Machine, Machine];
      writeFileSync(join(broken.directory, 'migrate.sh'), 'exit 4\n');
      const failed = await all.command('move-program', broken.node.name);
      expect(failed).to.include({ code: 1 });
      expect(broken.node.process.log('keep-ended')[0]?.msg).to.match(
        /pre-start command .* exited with code 4/,
      );
      // The failover may still start the program there, so the command can run twice.
      const migration = shellJoin(programCommand(upgraded.database, 'insert', 'migrated'));
      writeFileSync(join(upgraded.directory, 'migrate.sh'), `if mkdir "$0.done"; then ${migration}; fi`);
      const current = await primaryOf(othersThan(machines, broken));
      // It may have become the primary before its upgrade.
      if (current.node === upgraded.node) process.kill(current.pid, 'SIGKILL');
      if (current.node === upgraded.node) await primaryOf(machines, current.pid);
      const moved = await runToEnd(exec(upgraded, '--move', ...insert(upgraded, 'by exec')));
      expect(moved, moved.stderr).to.include({ code: 0 });
      await upgraded.node.kill();
      expect(await rows(broken)).to.deep.equal(['migrated', 'by exec']);
    },
  );

  itSlow('is not ready until the health command passes, and restarts a daemon that has exited', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const machines = await DaemonMachine.on(all);
    const { node, directory } = machines[0];
    await startAll(machines, '--health-command', `ls ${directory}/healthy`, '--health-interval-ms', '100');
    await eventually(
      'the reason',
      async () =>
        /health check fails: ls .*No such file/.test((await node.status())?.reason ?? '') || undefined,
    );
    expect((await node.get('/readyz')).status).to.equal(503);
    writeFileSync(join(directory, 'healthy'), '');
    expect(await rows(machines[0])).to.deep.equal([]);
    const before = await primaryOf(machines);
    const helpers = taggedFor(before.path).filter((pid) => processInfo(pid)?.command === 'sleep');
    expect(helpers).to.have.length(1);
    process.kill(before.pid, 'SIGKILL');
    await gone(helpers[0]!);
    await primaryOf(machines, before.pid);
    expect(await rows(before)).to.deep.equal([]);
  });
});
