import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { expect } from 'chai';
import { isUsedByOther } from '../../../../src/keep/program/health/port-owner.js';
import { newProcessTag } from '../../../../src/process/process-tags.js';
import { needsPython } from '../../../support/python.js';

const PROGRAM = `
import os, signal, socket
if os.fork() == 0:
    server = socket.create_server(('127.0.0.1', 0))
    print(server.getsockname()[1], flush=True)
signal.pause()
`;

describe("keep, a listener on a replica's local port", () => {
  needsPython();
  const groups: number[] = [];
  afterEach(() => {
    for (const pid of groups.splice(0)) process.kill(-pid, 'SIGKILL');
  });

  async function start(tag = {}): Promise<{ host: string; pid: number; port: number }> {
    const program = spawn('python3', ['-c', PROGRAM], { detached: true, env: { ...process.env, ...tag } });
    groups.push(program.pid!);
    const [port] = (await once(createInterface(program.stdout), 'line')) as string[];
    return { host: '127.0.0.1', pid: program.pid!, port: Number(port) };
  }

  it("is no conflict if it is the primary's program, even without the tag", async () => {
    const primary = await start();
    expect(await isUsedByOther(primary.port, primary)).to.equal(false);
  });

  it("is no conflict if the primary's program has started it in another session", async () => {
    const { env } = newProcessTag('data');
    const [primary, daemon] = await Promise.all([start(env), start(env)]);
    expect(await isUsedByOther(daemon.port, primary)).to.equal(false);
  });

  it('is a conflict if it is the program of another cluster', async () => {
    const primary = await start(newProcessTag('data').env);
    const other = await start(newProcessTag('data').env);
    expect(await isUsedByOther(other.port, primary)).to.equal(true);
    expect(await isUsedByOther(other.port, other), 'for its own cluster').to.equal(false);
  });

  it('is a conflict despite its pid unless the primary is known to run on this machine', async () => {
    const { port, pid } = await start();
    expect(await isUsedByOther(port, { host: undefined, pid })).to.equal(true);
  });
});
