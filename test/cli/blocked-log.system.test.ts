import { execFileSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { expect } from 'chai';
import { Client } from '../../clients/typescript/index.js';
import { initialise } from '../../src/index.js';
import { itSlow } from '../support/depth.js';
import { freePorts, LOOPBACK } from '../support/cluster-ports.js';
import { paxosd, Program } from '../support/process.js';
import { useSandbox } from './support.js';

/** At debug level, this many requests log more than a pipe or terminal can buffer. */
const REQUESTS = 150;

/** Runs a command with standard error on an unread terminal. Forwards SIGTERM and the exit code. */
const STOPPED_TERMINAL = `
import os, signal, subprocess, sys
master, slave = os.openpty()
child = subprocess.Popen(sys.argv[1:], stderr=slave)
signal.signal(signal.SIGTERM, lambda *_: child.terminate())
sys.exit(child.wait())
`;

/** Runs a command on a terminal that is closed once a given text appears. Forwards the exit code. */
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

describe('log output that cannot be written', function () {
  this.timeout(60_000);
  const { path } = useSandbox();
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

  /** Creates a named pipe that this process holds open but never reads. */
  function unread(): { readonly file: string; readonly close: () => void } {
    const file = path('log');
    execFileSync('mkfifo', [file]);
    const descriptor = openSync(file, 'r+');
    files.push(descriptor);
    return { file, close: () => closeSync(files.splice(files.indexOf(descriptor), 1)[0]!) };
  }

  async function expectResponses(): Promise<void> {
    const client = new Client({ servers: String(port) });
    try {
      for (let i = 0; i < REQUESTS; i++) expect((await client.request(`${i}`)).value).to.equal(`${i}`);
    } finally {
      client.close();
    }
  }

  async function expectServesAndStops(node: Program): Promise<void> {
    await expectResponses();
    expect(await node.end('SIGTERM')).to.eql({ code: 0, signal: null });
  }

  it('does not affect the node when the disk is full', async () => {
    await expectServesAndStops(launch(into('/dev/full', start())));
  });

  it('does not affect the node when the reader is blocked', async () => {
    await expectServesAndStops(launch(into(unread().file, start())));
  });

  it('does not affect the node when the reader has exited', async () => {
    const { file, close } = unread();
    const node = launch(into(file, start()));
    await expectResponses();
    close();
    await expectServesAndStops(node);
  });

  itSlow('does not affect the node when the terminal is not read', async () => {
    await expectServesAndStops(launch(['python3', '-c', STOPPED_TERMINAL, ...start()]));
  });

  /** Returns the command that runs a single-node cluster. */
  async function cluster(): Promise<string[]> {
    const [base = 0, http = 0] = await freePorts(2);
    port = base;
    const args = ['--nodes', '1', '--base-port', `${base}`, '--http-base-port', `${http}`];
    return paxosd('cluster', ...args, '--data-dir', path('cluster'));
  }

  it('does not affect the cluster command when the reader is blocked', async () => {
    await expectServesAndStops(launch(into(unread().file, await cluster())));
  });

  itSlow('does not stop the cluster command on SIGHUP under nohup', async () => {
    const program = launch(['nohup', ...(await cluster())]);
    await program.until('a leader', () => /leads \(pid/.exec(program.stdout) ?? undefined);
    program.signal('SIGHUP');
    await expectServesAndStops(program);
  });

  it('stops the node cleanly when its terminal is closed', async () => {
    const { code } = await launch(['python3', '-c', CLOSED_TERMINAL, 'listening on', ...start()]).ended;
    expect(code).to.equal(0);
  });

  it('ignores the log rotation signals SIGHUP, SIGUSR1 and SIGUSR2', async () => {
    const node = launch(start());
    await node.logged('started');
    for (const signal of ['SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const) {
      node.signal(signal);
      await node.logged('signal', ({ msg }) => msg.startsWith(`${signal}: ignored`));
    }
    expect(node.stderr).not.to.include('Debugger');
    await expectServesAndStops(node);
  });
});
