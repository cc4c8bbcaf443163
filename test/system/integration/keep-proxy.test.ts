import { expect } from 'chai';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { get as httpGet, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { basename, join } from 'node:path';
import { finished } from 'node:stream/promises';
import { errorCode } from '../../../src/common/errors.js';
import { newKeyLine } from '../../../src/keys/cluster-key.js';
import { itSlow } from '../../support/depth.js';
import { balancedRequest, requestAt } from '../../keep/proxy/balancer.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { testKey } from '../../support/keyed.js';
import { eventually, Program, PROJECT } from '../../support/process.js';
import { ProgramMachine, servingMachine, startAll, type Machines } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';

class Machine extends ProgramMachine {
  get command(): string[] {
    return [
      'python3',
      '-S',
      join(PROJECT, 'test/keep/proxy/program.py'),
      join(this.path, 'data.db'),
      `${this.port}`,
    ];
  }

  async isReady(): Promise<boolean> {
    const response = await requestAt(Number(this.node.http_port), { path: '/readyz' }).catch(() => undefined);
    return response?.status === 200;
  }
}

async function startMachines(all: Cluster, ...flags: readonly string[]): Promise<Machine[]> {
  const machines = await Machine.on(all);
  await startAll(machines, '--front-mode', 'http', ...flags);
  for (const machine of machines) {
    await eventually('a node to be ready', async () => (await machine.isReady()) || undefined);
  }
  return machines;
}

/** Returns the primary, followed by the other running machines. */
async function roles(machines: readonly Machine[]): Promise<Machines<Machine>> {
  const primary = await servingMachine(machines);
  return [primary, ...machines.filter((one) => one !== primary && one.node.running)] as Machines<Machine>;
}

/** Sends a request on which the program waits. Resolves once the program has it. */
async function blocked(
  all: Cluster,
  { proxy_port: port }: Machine,
  method: string,
  name: string,
  body?: string,
) {
  const file = join(all.directory, basename(name));
  const result = requestAt(port, { method, path: `/${name}`, headers: { 'X-Wait-For': file } }, body);
  await eventually('the program to receive the request', () => existsSync(`${file}.waiting`) || undefined);
  return { result, unblock: () => writeFileSync(file, '') };
}

function keyFlags(all: Cluster): string[] {
  if (testKey().key !== undefined) return [];
  const file = join(all.directory, 'cluster.key');
  writeFileSync(file, `${newKeyLine()}\n`, { mode: 0o600 });
  return ['--key', file];
}

describe('integration: the proxy in HTTP mode', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  it('fails no request when the primary of a cluster with a key stops', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await startMachines(all, ...keyFlags(all));
    const [primary, replica] = await roles(machines);
    for (const { proxy_port: port } of machines) {
      expect((await requestAt(port, { path: '/address', localAddress: '127.0.0.5' })).body).to.equal(
        '127.0.0.5',
      );
    }

    const tunnel = connect(Number(primary.node.port), primary.node.address).end(Buffer.from([2]));
    expect(String((await once(tunnel, 'data'))[0]), 'a tunnel without the key').to.contain('"error"');
    tunnel.destroy();

    const backends = machines.map((one) => ({ port: one.proxy_port, isReady: () => one.isReady() }));
    const written: string[] = [];
    const writer = async (name: string): Promise<void> => {
      for (let turn = 0; primary.node.running || turn % 10 !== 0; turn++) {
        const result = await balancedRequest(backends, turn, { method: 'POST', path: `/${name}${turn}` });
        expect(result).to.deep.equal({ status: 200, body: '' });
        written.push(`${name}${turn}`);
      }
    };
    const slow = await blocked(all, replica, 'POST', 'slow');
    const writers = Promise.all(['a', 'b', 'c'].map(writer));
    await eventually('some writes', () => written.length > 10 || undefined);
    primary.node.process.signal('SIGTERM');
    await eventually('the node to report that it stops', async () => !(await primary.isReady()) || undefined);
    slow.unblock();
    expect((await slow.result).status).to.equal(200);
    await writers;
    expect((await requestAt(replica.proxy_port, {})).body.split(' ')).to.have.members([...written, 'slow']);
    expect(await primary.node.process.ended).to.include({ code: 0 });
    expect(all.output).not.to.match(/keep-proxy-(?!retry)/);
  });

  it('retries a GET after a crash of the primary, and reports an unknown outcome for a POST', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const [primary, replica] = await roles(await startMachines(all));
    const [get, post] = [
      await blocked(all, replica, 'GET', 'read'),
      await blocked(all, replica, 'POST', 'write'),
    ];
    primary.node.process.signal('SIGKILL');
    const { status, body } = await post.result;
    expect([status, body]).to.match(/^502,.*outcome is unknown/);
    get.unblock();
    post.unblock();
    expect((await get.result).status).to.equal(200);
  });

  it("undoes no other client's write after a crash of the program or the node", async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await startMachines(all);
    for (const victim of ['program', 'node']) {
      const [primary, replica, other] = await roles(machines);
      const request = async (method: string, name: string, body?: string): Promise<string> => {
        const result = await requestAt(other.proxy_port, { method, path: `/${name}` }, body);
        expect(result.status, result.body).to.equal(200);
        return result.body;
      };
      const [page, lock] = [`values/page-${victim}`, `values/lock-${victim}`];
      const values = async (): Promise<string[]> => [await request('GET', page), await request('GET', lock)];
      await request('PUT', lock, 'held');
      const writes = [
        await blocked(all, replica, 'PUT', page, 'first'),
        await blocked(all, replica, 'DELETE', lock),
      ];
      const get = await blocked(all, replica, 'GET', `read-${victim}`);
      expect(await values()).to.deep.equal(['first', '']);
      for (const name of [page, lock]) await request('PUT', name, 'second');

      if (victim === 'node') primary.node.process.signal('SIGKILL');
      else process.kill(Number(await request('GET', 'pid')), 'SIGKILL');
      for (const { result } of writes) expect((await result).body).to.include('outcome is unknown');
      get.unblock();
      expect((await get.result).status).to.equal(200);
      expect(await values(), victim).to.deep.equal(['second', 'second']);
    }
  });

  it('resets a response without a length when the program is killed or moved', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await startMachines(all, '--front-drain-ms', '100');
    const endings = async (interrupt: (pid: number) => unknown): Promise<string[]> => {
      let pid = 0;
      const results: Promise<string>[] = [];
      for (const { proxy_port: port } of machines) {
        const request = httpGet({ host: '127.0.0.1', port, path: '/stream', agent: false });
        const [response] = (await once(
          request.on('error', () => undefined),
          'response',
        )) as [IncomingMessage];
        results.push(finished(response).then(() => 'end', errorCode));
        pid = Number(String((await once(response, 'data'))[0]));
      }
      await interrupt(pid);
      return Promise.all(results);
    };
    const killed = await endings((pid) => process.kill(pid, 'SIGKILL'));
    const moved = await endings(async () =>
      all.command('move-program', (await roles(machines))[1].node.name),
    );
    expect([...killed, ...moved]).to.deep.equal(Array(6).fill('ECONNRESET'));
  });

  itSlow('resets a response without a length whose client reads it only after a restart', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [{ proxy_port: port }] = await roles(await startMachines(all));
    const request = httpGet({ host: '127.0.0.1', port, path: '/crash', agent: false });
    request.on('error', () => undefined);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const ending = finished(response).then(() => 'end', errorCode);
    await eventually('the program to exit', () => all.output.includes('keep-ended') || undefined);
    expect(await requestAt(port, { path: '/whole' })).to.deep.equal({ status: 200, body: 'whole' });
    response.resume();
    expect(await ending).to.equal('ECONNRESET');
  });

  it('fails no request when the primary is removed, or the node of a client', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await startMachines(all);
    const [first, entry] = await roles(machines);
    const remove = async ({ node }: Machine): Promise<void> => {
      const { code, stderr } = await all.command('remove', node.name, '--ask', entry.node.name);
      expect(code, stderr).to.equal(0);
    };
    const write = async (): Promise<void> => {
      for (let turn = 0; first.node.running; turn++) {
        expect((await requestAt(entry.proxy_port, { method: 'POST', path: `/${turn}` })).status).to.equal(
          200,
        );
      }
    };
    await Promise.all([write(), remove(first)]);
    expect(await first.node.process.ended).to.include({ code: 3 });

    const [, replica] = await roles(machines);
    const slow = await blocked(all, replica, 'POST', 'slow');
    await remove(replica);
    await eventually('the removal', () => replica.node.process.stderr.includes('"removed"') || undefined);
    slow.unblock();
    expect((await slow.result).status).to.equal(200);
    expect(await replica.node.process.ended).to.include({ code: 3 });
    expect(all.output).not.to.match(/keep-proxy-(?!retry)|keep-lost/);
  });

  itSlow('stays ready while it holds requests during move-program', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await startMachines(all);
    const [primary, target] = await roles(machines);
    const moved = all.command('move-program', target.node.name);
    const holding = await eventually('a status without a primary', async () => {
      const status = await primary.node.status();
      return status?.kept?.runs_on === null ? status : undefined;
    });
    expect([holding.ready, holding.kept?.holds_requests]).to.deep.equal([true, true]);
    expect((await requestAt(primary.proxy_port, { method: 'POST', path: '/held' })).status).to.equal(200);
    expect(await moved).to.include({ code: 0 });
  });

  itSlow('does not make an ineligible replica ready during move-program', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const [, target, replica] = await roles(await startMachines(all, '--pre-start', 'sleep 1'));
    replica.node.process.signal('SIGTERM');
    await replica.node.process.ended;
    await replica.start('--front-mode', 'http', '--environment-file', join(replica.directory, 'missing.env'));
    await replica.node.until(
      'the missing file',
      ({ kept, reason }) => kept?.runs_on !== null && reason?.includes('missing.env') === true,
    );
    const moved = all.command('move-program', target.node.name);
    const { ready } = await replica.node.until('the switchover', ({ kept }) => kept?.runs_on === null);
    expect(await moved).to.include({ code: 0 });
    expect(ready).to.equal(false);
  });

  for (const has_key of [true, false]) {
    itSlow(`forwards requests ${has_key ? 'encrypted with' : 'in plain text without'} a key`, async () => {
      const all = await cluster({ nodes: 3, starting: [] });
      const [, replica] = await roles(await startMachines(all, ...(has_key ? keyFlags(all) : [])));
      const trace = join(all.directory, 'trace');
      const pid = String(replica.node.process.pid);
      const strace = new Program('strace', [
        'strace',
        '-e',
        'write,writev',
        '-s',
        '4096',
        '-o',
        trace,
        '-p',
        pid,
      ]);
      try {
        await eventually('strace to attach', () => strace.stderr.includes('attached') || undefined);
        const { body } = await requestAt(replica.proxy_port, {
          path: '/address',
          headers: { Cookie: 'confidential' },
        });
        expect(body).to.equal('127.0.0.1');
      } finally {
        strace.signal('SIGTERM');
        await strace.ended;
      }
      const written = readFileSync(trace, 'latin1');
      expect(written).to.contain('HTTP/1.1 200');
      expect(written.includes('confidential')).to.equal(!has_key && testKey().key === undefined);
    });
  }
});
