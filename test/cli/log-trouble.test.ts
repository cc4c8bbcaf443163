import { execFileSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { expect } from 'chai';
import { Client } from '../../clients/typescript/index.js';
import { initialise } from '../../src/index.js';
import { itIfEvery } from '../faults/support/mode.js';
import { freePorts, LOOPBACK } from '../support/cluster-ports.js';
import { paxosd, Program } from '../support/process.js';
import { useWorkshop } from './support.js';

/** At level debug their lines are more than a pipe or a terminal holds. */
const REQUESTS = 150;

/** Runs a command whose standard error is a terminal that nobody reads; ends it on SIGTERM, and with its code. */
const STOPPED_TERMINAL = `
import os, signal, subprocess, sys
master, slave = os.openpty()
child = subprocess.Popen(sys.argv[1:], stderr=slave)
signal.signal(signal.SIGTERM, lambda *_: child.terminate())
sys.exit(child.wait())
`;

/** Runs a command on a terminal of its own, which goes away once the command has written a word; ends with its code. */
const CLOSED_TERMINAL = `
import os, pty, sys
pid, master = pty.fork()
if pid == 0:
    os.execvp(sys.argv[2], sys.argv[2:])
seen = b""
while sys.argv[1].encode() not in seen:
    seen += os.read(master, 4096)
os.close(master)
status = os.waitpid(pid, 0)[1]
sys.exit(os.WEXITSTATUS(status) if os.WIFEXITED(status) else 99)
`;

describe('a log that nobody takes', function () {
  this.timeout(60_000);
  const { path } = useWorkshop();
  const programs: Program[] = [];
  const files: number[] = [];
  let port = 0;

  beforeEach(async () => {
    [port = 0] = await freePorts(1);
    const self = { address: LOOPBACK, port: String(port) };
    await initialise(path('node'), { self, agents: [self] });
  });

  afterEach(async () => {
    await Promise.all(programs.splice(0).map((program) => program.end()));
    files.splice(0).forEach(closeSync);
  });

  function launch(command: readonly string[]): Program {
    const program = new Program('node', command, { env: { LOG_LEVEL: 'debug' } });
    programs.push(program);
    return program;
  }

  const start = (): string[] => paxosd('start', '--data-dir', path('node'));
  const into = (file: string, command: readonly string[]): string[] => [
    'sh',
    '-c',
    'exec "$@" 2>"$0"',
    file,
    ...command,
  ];

  /** A pipe with a name, held open by this process, which doesn't read it. */
  function unread(): { readonly file: string; readonly leave: () => void } {
    const file = path('log');
    execFileSync('mkfifo', [file]);
    const descriptor = openSync(file, 'r+');
    files.push(descriptor);
    return { file, leave: () => closeSync(files.splice(files.indexOf(descriptor), 1)[0]!) };
  }

  async function expectAnswers(): Promise<void> {
    const client = new Client({ servers: String(port) });
    try {
      for (let i = 0; i < REQUESTS; i++) expect((await client.request(`${i}`)).value).to.equal(`${i}`);
    } finally {
      client.close();
    }
  }

  async function expectLife(node: Program): Promise<void> {
    await expectAnswers();
    expect(await node.end('SIGTERM')).to.eql({ code: 0, signal: null });
  }

  it('leaves the node alone if its disk is full', async () => {
    await expectLife(launch(into('/dev/full', start())));
  });

  it('leaves the node alone if its reader hangs', async () => {
    await expectLife(launch(into(unread().file, start())));
  });

  it('leaves the node alone if its reader has gone', async () => {
    const { file, leave } = unread();
    const node = launch(into(file, start()));
    await expectAnswers();
    leave();
    await expectLife(node);
  });

  itIfEvery('leaves the node alone if its terminal is stopped', async () => {
    await expectLife(launch(['python3', '-c', STOPPED_TERMINAL, ...start()]));
  });

  /** The command that runs a cluster of one here. */
  async function cluster(): Promise<string[]> {
    const [base = 0, http = 0] = await freePorts(2);
    port = base;
    const words = ['--nodes', '1', '--base-port', `${base}`, '--http-base-port', `${http}`];
    return paxosd('cluster', ...words, '--data-dir', path('cluster'));
  }

  it('leaves a cluster alone', async () => {
    await expectLife(launch(into(unread().file, await cluster())));
  });

  itIfEvery('leaves a cluster alone that nohup keeps when its user logs out', async () => {
    const program = launch(['nohup', ...(await cluster())]);
    await program.until('a leader', () => /leads \(pid/.exec(program.stdout) ?? undefined);
    program.signal('SIGHUP');
    await expectLife(program);
  });

  it('stops a node properly if its terminal is closed', async () => {
    const { code } = await launch(['python3', '-c', CLOSED_TERMINAL, 'listening on', ...start()]).ended;
    expect(code).to.equal(0);
  });

  it('outlives the signals that others send to have a log opened anew', async () => {
    const node = launch(start());
    await node.logged('started');
    for (const signal of ['SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const) {
      node.signal(signal);
      await node.logged('signal', ({ msg }) => msg.startsWith(`${signal}: ignored`));
    }
    expect(node.stderr).not.to.include('Debugger');
    await expectLife(node);
  });
});
