import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { ProcessTree } from '../../../../src/process/process-tree.js';
import { PortOwner, listeningIn } from '../../../../src/keep/program/health/port-owner.js';
import { needsPython } from '../../../support/python.js';

/** Listens in the main process or in a child. */
const PROGRAM = `
import os, socket, sys, time
if sys.argv[1] == 'child' and os.fork() > 0: time.sleep(60)
server = socket.create_server((sys.argv[2], 0), family=socket.AF_INET6 if ':' in sys.argv[2] else socket.AF_INET)
server.listen()
print(server.getsockname()[1], flush=True)
time.sleep(60)
`;

function listensOn(root: number, port: number): boolean | undefined {
  const tree = new ProcessTree({ roots: [root] });
  return new PortOwner(port, () => tree.scan().map(({ pid }) => pid)).isProgram();
}

describe('keep, the owner of a port', () => {
  needsPython();
  const programs: ChildProcess[] = [];
  afterEach(() => {
    for (const { pid } of programs.splice(0)) if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  });

  async function start(listener: 'itself' | 'child', host: string): Promise<{ pid: number; port: number }> {
    const program = spawn('python3', ['-c', PROGRAM, listener, host], {
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    programs.push(program);
    const [port] = (await once(createInterface(program.stdout), 'line')) as string[];
    return { pid: program.pid ?? 0, port: Number(port) };
  }

  it('is recognized as the program if it or a child listens, and not otherwise', async () => {
    const programs = await Promise.all([
      start('itself', '127.0.0.1'),
      start('child', '0.0.0.0'),
      start('itself', '::'),
    ]);
    const found = programs.map(({ port }) => programs.map(({ pid }) => listensOn(pid, port)));
    expect(found).to.deep.equal([
      [true, false, false],
      [false, true, false],
      [false, false, true],
    ]);
  });

  it('is confirmed without a scan of the processes while it has the socket, and lost when it exits', async () => {
    const { pid, port } = await start('itself', '127.0.0.1');
    let scans = 0;
    const listProcesses = (): number[] => {
      scans++;
      return [pid];
    };
    const owner = new PortOwner(port, listProcesses, 0);
    const found = [owner.isProgram(), owner.isProgram()];
    expect([...found, scans]).to.deep.equal([true, true, 1]);
    const program = programs.pop() as ChildProcess;
    program.kill('SIGKILL');
    await once(program, 'exit');
    expect(owner.isProgram()).to.equal(false);
  });

  it('is found without reading the connection entries of the socket table', () => {
    function* table(): Generator<string> {
      yield '  sl  local_address rem_address   st tx_queue rx_queue';
      yield '   0: 0100007F:1F40 00000000:0000 0A 00000000:00000000';
      yield '   1: 00000000:1F9A 00000000:0000 0A 00000000:00000000';
      yield '   2: 0100007F:1F40 0100007F:C350 06 00000000:00000000';
      expect.fail('read past the listening sockets');
    }
    expect([...listeningIn(table())].map(([, local]) => local)).to.deep.equal([
      '0100007F:1F40',
      '00000000:1F9A',
    ]);
  });

  it('is not the program if this process or no process listens', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as { port: number };
    const { pid } = await start('itself', '127.0.0.1');
    expect(listensOn(pid, port)).to.equal(false);
    server.close();
    await once(server, 'close');
    expect(listensOn(pid, port)).to.equal(false);
  });
});
