import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readdir, symlink, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { expect } from 'chai';
import { Client } from '../../../clients/typescript/index.js';
import { splitWords } from '../../../src/process/shell-words.js';
import { freePorts, LOOPBACK } from '../../support/cluster-ports.js';
import { eventually, gone, isAlive, paxosd, Program, PROJECT, runToEnd } from '../../support/process.js';
import { itSlow } from '../../support/depth.js';
import { run, useSandbox } from '../support.js';

const QUICK = ['--heartbeat-ms', '50', '--leader-timeout-ms', '300', '--segment-bytes', '65536'];

interface NodeLine {
  readonly port: number;
  readonly pid: number;
}

/** The spawned nodes, in the order of the output. */
function nodesOf(cluster: Program): NodeLine[] {
  const lines = cluster.stdout.matchAll(/^node 127\.0\.0\.1:(\d+) {2}pid (\d+) {2}status http/gm);
  return [...lines].map(([, port, pid]) => ({ port: Number(port), pid: Number(pid) }));
}

/** The pids of the reported leaders, in order. */
function leadersOf(cluster: Program): number[] {
  return [...cluster.stdout.matchAll(/^127\.0\.0\.1:\d+ leads \(pid (\d+)\)\.$/gm)].map(([, pid]) =>
    Number(pid),
  );
}

function waitForOutput(cluster: Program, pattern: RegExp): Promise<RegExpExecArray> {
  return cluster.until(String(pattern), () => pattern.exec(cluster.stdout) ?? undefined);
}

describe('paxosd cluster', function () {
  this.timeout(90_000);
  const { path, launch } = useSandbox();
  let base = 0;
  let args: string[] = [];

  beforeEach(async () => {
    [base = 0] = await freePorts(6);
    args = clusterArgs(3);
  });

  function clusterArgs(nodes: number): string[] {
    const ports = ['--base-port', String(base), '--http-base-port', String(base + 3)];
    return ['cluster', '--nodes', String(nodes), ...ports, '--data-dir', path('data'), ...QUICK];
  }

  /** Launches the cluster and waits for the end of its startup output. */
  async function running(...flags: readonly string[]): Promise<Program> {
    const cluster = launch([...args, ...flags]);
    await waitForOutput(cluster, /Ctrl-C stops all nodes\./);
    return cluster;
  }

  const kvclient = (...parts: readonly string[]) =>
    runToEnd([process.execPath, `${PROJECT}dist/clients/typescript/kvclient.js`, ...parts]);

  /** Kills the cluster command and waits until all its nodes have exited. */
  async function expectNodesExitOnKill(cluster: Program): Promise<void> {
    const nodes = nodesOf(cluster);
    const connecting = nodes.map(async ({ port }) => {
      const socket = connect(port, LOOPBACK).resume();
      await once(socket, 'connect');
      return { gone: once(socket, 'close') };
    });
    const connections = await Promise.all(connecting);
    cluster.signal('SIGKILL');
    await Promise.all(connections.map((connection) => connection.gone));
    for (const { pid } of nodes) await gone(pid);
  }

  it('starts three nodes, prints the leader and working example commands, and stops all nodes on SIGINT or SIGKILL', async () => {
    const cluster = await running('--app', 'kvapp');
    const nodes = nodesOf(cluster);
    expect(nodes.map(({ port }) => port)).to.deep.equal([base, base + 1, base + 2]);
    expect(await readdir(path('data'))).to.deep.equal(nodes.map(({ port }) => `node-${port}`));
    const [leader] = leadersOf(cluster);
    expect(nodes.map(({ pid }) => pid)).to.include(leader);
    expect(cluster.stdout).to.include(`kill -9 ${leader!} `);

    const [, put = ''] = await waitForOutput(cluster, /npx kvclient (.* put .*)$/m);
    const [, get = ''] = await waitForOutput(cluster, /npx kvclient (.* get .*)$/m);
    expect((await kvclient(...put.split(' '))).stdout).to.equal('hello world\n');
    expect((await kvclient(...get.split(' '))).stdout).to.equal('hello world\n');
    const [, status = ''] = await waitForOutput(cluster, / (status \d.*)$/m);
    // The headline need not be "Healthy": with this leader timeout, one flush of 150 ms is a problem for a minute.
    await eventually('a status with all voters', async () => {
      const { stdout } = await run(...status.split(' '));
      return /^Node \d is the leader\. 3 of 3/m.exec(stdout) ?? undefined;
    });

    cluster.signal('SIGINT');
    expect(await cluster.ended).to.deep.equal({ code: 0, signal: null });
    expect(nodes.filter(({ pid }) => isAlive(pid))).to.deep.equal([]);
    expect(cluster.stderr).to.match(new RegExp(`^${base} \\| .*"code":"stopped"`, 'm'));

    const again = await running('--app', 'kvapp');
    expect(again.stdout).to.include('Found the data directories of 3 nodes');
    expect((await kvclient(...get.split(' '))).stdout).to.equal('hello world\n');
    await expectNodesExitOnKill(again);
  });

  it('runs a single node and exits when that node receives Done', async () => {
    args = clusterArgs(1);
    const cluster = await running();
    expect((await run('done', String(base))).code).to.equal(0);
    expect(await cluster.ended).to.deep.equal({ code: 0, signal: null });
    expect(cluster.stdout)
      .to.include(' stopped.')
      .and.include('All nodes that this command started have exited.');
  });

  describe('after a crash and a change of the application', () => {
    const ledger = (limit: number): string[] => [
      '--app',
      `'${process.execPath}' '${PROJECT}dist/test/support/deposits-app.js' ${limit} saves`,
    ];

    async function request(value: string): Promise<string> {
      const client = new Client({ servers: [`${LOOPBACK}:${base}`] });
      return (await client.request(value).finally(() => client.close())).value;
    }

    /** Returns the blocked cluster, and the arguments of the commands that it prints. */
    async function blocked(): Promise<{ cluster: Program; commands: string[][] }> {
      args = clusterArgs(1);
      const first = await running(...ledger(9999));
      await request('ann 900');
      await eventually('a version', async () => {
        const response = await fetch(`http://${LOOPBACK}:${base + 3}/status`);
        return ((await response.json()) as { deciding?: string | null }).deciding ?? undefined;
      });
      await request('ann 1');
      process.kill(nodesOf(first)[0]!.pid, 'SIGKILL');
      await first.ended;
      const cluster = launch([...args, ...ledger(5000)]);
      await waitForOutput(cluster, / --reset\n/);
      expect(cluster.stdout)
        .to.include('The cluster cannot serve requests')
        .and.not.include('Try in another');
      return {
        cluster,
        commands: [...cluster.stdout.matchAll(/^ {7}(\S.*)$/gm)].map(([, line]) => splitWords(line!)),
      };
    }

    /** The words that follow the script's path. */
    const argumentsOf = (words: readonly string[]): string[] =>
      words.slice(words.findIndex((word) => word.endsWith('paxosd.js')) + 1);

    it('prints the remedies instead of the examples, and serves after the printed rewrite', async () => {
      const { cluster, commands } = await blocked();
      expect((await run(...argumentsOf(commands[2]!))).code).to.equal(0);
      await waitForOutput(cluster, /Try in another terminal/);
      expect(await request('ann 0')).to.equal('ann has 901');
    });

    for (const [title, step, balance] of [
      ["under the old version's name", 1, 901],
      ['without its data', 3, 0],
    ] as const) {
      itSlow(`serves after the printed command that restarts it ${title}`, async () => {
        const { cluster, commands } = await blocked();
        const words = commands[step]!;
        await cluster.end('SIGINT');
        await waitForOutput(launch(argumentsOf(words)), /Try in another terminal/);
        expect(await request('ann 0')).to.equal(`ann has ${balance}`);
      });
    }
  });

  itSlow('lets a node wait for a slow call on Ctrl-C', async () => {
    args = clusterArgs(1);
    const app = `'${process.execPath}' '${PROJECT}dist/test/support/orders-app.js'`;
    // Longer than the grace period without calls, and shorter than the drain timeout.
    const flags = ['--app', app, '--call-once', `pay=sh -c 'touch "$0"; sleep 14' '${path('started')}'`];
    const cluster = await running(...flags);
    const send = async (method: 'request' | 'read'): Promise<string> => {
      const client = new Client({ servers: [`${LOOPBACK}:${base}`] });
      return (await client[method]('17').finally(() => client.close())).value;
    };
    await send('request');
    await eventually('the call', () => (existsSync(path('started')) ? true : undefined));
    cluster.signal('SIGINT');
    expect(await cluster.ended, cluster.stdout).to.deep.equal({ code: 0, signal: null });
    await running(...flags);
    expect(await send('read')).to.equal('done');
  });

  itSlow('reports a killed leader, its successor and the command that restarts the killed node', async () => {
    const cluster = await running('--app', 'kvapp');
    const [leader = 0] = leadersOf(cluster);
    const { port = 0 } = nodesOf(cluster).find(({ pid }) => pid === leader) ?? {};
    process.kill(leader, 'SIGKILL');
    await waitForOutput(
      cluster,
      new RegExp(`^node 127\\.0\\.0\\.1:${port} \\(pid ${leader}\\) was killed by SIGKILL`, 'm'),
    );
    const second = await cluster.until('a second leader', () => leadersOf(cluster)[1]);
    expect(second).not.to.equal(leader);

    const [, command = ''] = await waitForOutput(cluster, /run in another terminal:\n {2}(.* start .*)$/m);
    expect(command)
      .to.include(`--http 127.0.0.1:`)
      .and.include('--app kvapp')
      .and.include('--heartbeat-ms 50');
    const [, ...flags] = command.split(' start ').at(1)!.split(' ');
    const back = launch(['start', '--data-dir', ...flags]);
    await back.logged('started', ({ msg }) => msg.includes(`127.0.0.1:${port}`));
    await back.logged('follow', ({ msg }) => msg.includes('following leader 127.0.0.1:'));
  });

  itSlow('with --restart restarts a killed node, but not one that was stopped by Done', async () => {
    const cluster = await running('--restart');
    const [first, second] = nodesOf(cluster);
    process.kill(first!.pid, 'SIGKILL');
    await waitForOutput(cluster, /^Restarting 127\.0\.0\.1:\d+ in \d+ ms\.$/m);
    const restarted = await cluster.until('a fourth process', () => nodesOf(cluster)[3]);
    expect(restarted.port).to.equal(first!.port);
    expect(restarted.pid).not.to.equal(first!.pid);
    await cluster.until('its start', () =>
      cluster.stderr.split(`listening on 127.0.0.1:${first!.port} (`).length > 2 ? true : undefined,
    );

    expect((await run('done', String(second!.port))).code).to.equal(0);
    await waitForOutput(
      cluster,
      new RegExp(`^node 127\\.0\\.0\\.1:${second!.port} .* stopped\\.\nTo restart it`, 'm'),
    );
    cluster.signal('SIGTERM');
    expect(await cluster.ended).to.deep.equal({ code: 0, signal: null });
    expect(nodesOf(cluster)).to.have.length(4);
  });

  itSlow(
    'prints commands for a restart and a new member that leave a shared directory to the primary',
    async () => {
      // Each range has room for a fourth node.
      [base = 0] = await freePorts(13);
      const [front, port] = [base + 8, base + 12];
      args = [...clusterArgs(3), '--http-base-port', String(base + 4)];
      const notes = `python3 ${PROJECT}examples/notes/notes.py ${port} ${path('files/notes.db')}`;
      const program = ['--keep', `${path('files')}/`, '--front', `${front}=${port}`, '--run', notes];
      const cluster = await running(...program, '--leader-timeout-ms', '3000');
      const url = `http://${LOOPBACK}:${front}/`;
      const write = (text: string) => fetch(url, { method: 'POST', body: new URLSearchParams({ text }) });
      await write('before');
      process.kill(nodesOf(cluster)[0]!.pid, 'SIGKILL');
      const [, printed = ''] = await waitForOutput(cluster, /To restart it.*\n.*? (start .*)\n/);
      const words = splitWords(printed);

      expect(words).to.include('--keep-shared');

      const restarted = launch(words);
      await restarted.until('its role', () => /keep-(follows|runs)/.exec(restarted.stderr) ?? undefined);
      const { stdout } = await run('add', `${LOOPBACK}:${base + 3}`, '--ask', `${LOOPBACK}:${base + 1}`);
      const added = launch(splitWords(stdout.slice(stdout.lastIndexOf('start --join ')).trim()));
      await added.until('its role', () => /keep-follows/.exec(added.stderr) ?? undefined);
      expect(await (await write('after')).text())
        .to.include('before')
        .and.include('after');
    },
  );

  it('exits with an error instead of retrying when a port of an existing cluster is in use', async () => {
    await (await running()).end('SIGTERM');
    const server = createServer().listen(base + 1, LOOPBACK);
    await once(server, 'listening');
    const { code, stdout, stderr } = await run(...args, '--restart');
    server.close();
    expect(code).to.equal(1);
    expect(stderr).to.include(`${base + 1} | paxosd: cannot listen on TCP 127.0.0.1:${base + 1}`);
    expect(stdout)
      .to.include(`node 127.0.0.1:${base + 1} `)
      .and.include('could not start (exit code 1)');
    expect(stdout).to.include('stopping the other nodes. Fix the error above');
  });

  describe('without a command or a directory', () => {
    const ports = (): string[] => ['--base-port', String(base), '--http-base-port', String(base + 3)];
    const command = (): string[] => paxosd('--app', './kvapp', ...ports());
    const runHere = () => runToEnd(command(), { cwd: path() });

    beforeEach(() => symlink(`${PROJECT}kvapp`, path('kvapp')));

    async function whileRunning(work: () => Promise<void>): Promise<void> {
      const cluster = new Program('cluster', command(), { cwd: path() });
      try {
        await waitForOutput(cluster, /Ctrl-C stops all nodes\./);
        await work();
      } finally {
        await cluster.end('SIGTERM');
      }
    }

    it('runs three nodes in data, refuses a second copy, and resumes at the next run', async () => {
      await whileRunning(async () => {
        expect((await kvclient(String(base), 'put', 'greeting', 'hello')).stdout).to.equal('hello\n');
        const { code, stdout, stderr } = await runHere();
        expect([code, stdout]).to.deep.equal([1, '']);
        expect(stderr)
          .to.include('If this cluster is running already')
          .and.include('--base-port and --data-dir');
      });
      expect(await readdir(path('data'))).to.deep.equal([0, 1, 2].map((i) => `node-${base + i}`));
      await whileRunning(async () => {
        expect((await kvclient(String(base + 2), 'get', 'greeting')).stdout).to.equal('hello\n');
      });
    });

    for (const [title, offset, flag, occupy] of [
      ['TCP', 1, '--base-port', (port: number) => createServer().listen(port, LOOPBACK)],
      ['UDP', 2, '--base-port', (port: number) => createSocket('udp4').bind(port, LOOPBACK)],
      ['HTTP', 5, '--http-base-port', (port: number) => createServer().listen(port, LOOPBACK)],
    ] as const) {
      it(`names the flag for an occupied ${title} port, and creates nothing`, async () => {
        const occupant = occupy(base + offset);
        await once(occupant, 'listening');
        const { code, stderr } = await runHere().finally(() => occupant.close());
        expect(code).to.equal(1);
        expect(stderr)
          .to.include(`another process uses 127.0.0.1:${base + offset}.`)
          .and.include(`with ${flag}`);
        expect(await readdir(path())).to.deep.equal(['kvapp']);
      });
    }

    it('opens no port before a node does, for scripts that wait for the port', async () => {
      const preload = `require('node:net').Server.prototype.listen = () => process.exit(99);`;
      await writeFile(path('no-listen.cjs'), preload);
      // The nodes do not inherit this option.
      const [node = '', ...words] = command();
      const cluster = new Program('cluster', [node, '--require', './no-listen.cjs', ...words], {
        cwd: path(),
      });
      await waitForOutput(cluster, /^Created the data directories/m).finally(() => cluster.end('SIGTERM'));
    });

    it("leaves a directory data alone that is not a cluster's", async () => {
      await mkdir(path('data/photos'), { recursive: true });
      const { code, stderr } = await runHere();
      expect(code).to.equal(2);
      expect(stderr).to.include('contains photos, but no cluster').and.include('--data-dir');
      expect(await readdir(path('data'))).to.deep.equal(['photos']);
    });
  });

  itSlow('exits with an error when the application does not exist', async () => {
    const { code, stderr } = await run(...args, '--app', 'no-such-app');
    expect(code).to.equal(1);
    expect(stderr).to.include('| paxosd: --app: no such program "no-such-app"');
  });

  it('rejects the data directory of a cluster of another size', async () => {
    args = clusterArgs(1);
    const cluster = await running();
    await cluster.end('SIGTERM');
    args = clusterArgs(3);
    const { code, stdout, stderr } = await run(...args);
    expect(code).to.equal(2);
    expect(stdout).to.equal('');
    expect(stderr)
      .to.match(/^paxosd: --data-dir: .*but not .*\n$/)
      .and.include(`node-${base + 2}`);
  });
});
