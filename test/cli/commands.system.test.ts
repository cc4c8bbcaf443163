import { once } from 'node:events';
import { appendFile, open, readdir } from 'node:fs/promises';
import { createServer as createHttpServer } from 'node:http';
import { createServer, type AddressInfo } from 'node:net';
import { networkInterfaces } from 'node:os';
import { expect } from 'chai';
import { initialise, VERSION, type AgentStatus } from '../../src/index.js';
import { writeKeyMarker } from '../../src/cluster/endpoint/security.js';
import { freePorts, LOOPBACK } from '../support/cluster-ports.js';
import { paxosd, Program, runToEnd } from '../support/process.js';
import { lacks, skipIf } from '../support/skipping.js';
import { run, useSandbox } from './support.js';

const QUICK = ['--heartbeat-ms', '50', '--leader-timeout-ms', '200', '--segment-bytes', '65536'];

/** Causes an unhandled promise rejection on SIGUSR2. */
const SABOTAGE = "process.on('SIGUSR2', () => void Promise.reject(new Error('sabotage')))";

describe('paxosd', function () {
  this.timeout(60_000);
  const { path, launch } = useSandbox();
  let address = '';
  let port = '';
  let http = '';

  beforeEach(async () => {
    [port = '', http = ''] = (await freePorts(2)).map(String);
    address = `${LOOPBACK}:${port}`;
  });

  /** Starts a single-node cluster and waits until the node is the leader. */
  async function leading(flags: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Promise<Program> {
    const self = { address: LOOPBACK, port };
    await initialise(path('a'), { self, agents: [self] });
    const args = ['start', '--data-dir', path('a'), '--http', `${LOOPBACK}:${http}`, ...QUICK, ...flags];
    const node = launch(args, env);
    await node.logged('leading');
    return node;
  }

  it('prints its help and its version', async () => {
    const help = await run('--help');
    expect(help).to.include({ code: 0, stderr: '' });
    expect(help.stdout).to.include('Examples:');
    expect((await run('--version')).stdout).to.equal(`${VERSION}\n`);
  });

  it('init warns that a two-node cluster tolerates no failure', async () => {
    const two = ['init', '--listen', address, '--peers', '127.0.0.1:1', '--data-dir', path('two')];
    expect((await run(...two)).stdout).to.include('A two-node cluster tolerates no failure');
  });

  it('init prints a start command that works', async () => {
    const args = ['init', '--listen', address, '--data-dir', path('a b')];
    const { code, stdout } = await run(...args);
    expect(code).to.equal(0);
    expect(stdout).to.include(`data directory of node ${address} in a single-node cluster`);
    const command = stdout.trimEnd().split('\n').at(-1)!.trim();
    const node = new Program(command, ['sh', '-c', `exec ${command}`]);
    try {
      expect((await node.logged('started')).msg).to.include(address);
    } finally {
      await node.end('SIGTERM');
    }
  });

  it('recover prints a start command with --key if the node had a key, and start fails without it', async () => {
    await run('init', '--listen', address, '--data-dir', path('a'));
    await writeKeyMarker(path('a'));
    const recovered = await run('recover', path('a'), '--listen', address, '--data-dir', path('b'));
    expect(recovered.stderr).to.equal('');
    expect(recovered.stdout).to.match(/ start --data-dir \S+ --key KEY\n$/);
    const open = await run('start', '--data-dir', path('b'));
    expect(open).to.deep.include({ code: 2, stdout: '' });
    expect(open.stderr).to.include('was used with a key');
  });

  it('start exits cleanly on SIGINT, SIGTERM and SIGQUIT, and the node can be restarted', async () => {
    let node = await leading();
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGQUIT'] as const) {
      node.signal(signal);
      expect(await node.ended, signal).to.deep.equal({ code: 0, signal: null });
      expect(node.log('stopped'), signal).to.have.length(1);
      node = launch(['start', '--data-dir', path('a'), ...QUICK]);
      await node.logged('leading');
    }
  });

  it('start logs JSON or plain text according to --log-format', async () => {
    const node = await leading(['--log-format', 'json']);
    node.signal('SIGTERM');
    await node.ended;
    expect(node.stdout).to.equal('');
    const pretty = launch(['start', '--data-dir', path('a'), '--log-format', 'pretty', ...QUICK]);
    await pretty.until('a readable line', () => /INFO.*: listening on /.exec(pretty.stderr) ?? undefined);
    expect(pretty.log()).to.deep.equal([]);
  });

  it('start logs an unhandled rejection and exits with code 1', async () => {
    const node = await leading([], {
      NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(SABOTAGE)}`,
    });
    node.signal('SIGUSR2');
    expect(await node.ended).to.deep.equal({ code: 1, signal: null });
    const [line] = node.log('uncaught');
    expect(line).to.include({ level: 60 });
    expect(JSON.stringify(line)).to.include('sabotage');
  });

  it('status prints a node as a table or as JSON, and reports why other addresses fail', async () => {
    const node = await leading();
    const text = await run('status', http, '--verbose');
    expect(text).to.include({ code: 0, stderr: '' });
    expect(text.stdout)
      .to.match(new RegExp(`^NODE +ADDRESS +ROLE.*\n1 +${address} +leader `, 'm'))
      .and.match(new RegExp(`${address} +leader +${address} +yes`));
    const json = await run('status', `${LOOPBACK}:${http}`, '--json');
    expect(json.code).to.equal(0);
    const [status] = JSON.parse(json.stdout) as AgentStatus[];
    expect(status).to.deep.include({ http: `${LOOPBACK}:${http}`, address, role: 'leader', pid: node.pid });

    // Each failing address is reported with its cause.
    const [unused = 0] = await freePorts(1);
    const outcome = await run('status', http, port, String(unused), '--timeout-ms', '20000');
    expect(outcome.code).to.equal(1);
    expect(outcome.stdout).to.include(`${address} `);
    expect(outcome.stderr).to.include(`paxosd: ${address}: this is a node's client port`);
    expect(outcome.stderr).to.include(`paxosd: ${LOOPBACK}:${unused}: cannot connect`);
    const some = await run('status', String(unused), http, '--json');
    expect(some.code).to.equal(1);
    const items = JSON.parse(some.stdout) as { http: string; error?: string }[];
    expect(items[0]!.error).to.include('ECONNREFUSED');
    expect(items[1])
      .to.include({ http: `${LOOPBACK}:${http}` })
      .and.not.have.property('error');
  });

  it('done stops a node, which exits with code 0', async () => {
    const node = await leading();
    expect(await run('done', port)).to.include({ code: 0, stdout: `${address} stops\n`, stderr: '' });
    expect(await node.ended).to.deep.equal({ code: 0, signal: null });
    const again = await run('done', port);
    expect(again.code).to.equal(1);
    expect(again.stderr).to.include(`paxosd: ${address}: cannot connect`).and.include('ECONNREFUSED');
  });

  it('done stops a local node that does not listen on a loopback address', async function () {
    const own = Object.values(networkInterfaces())
      .flatMap((all) => all ?? [])
      .find(({ family, internal }) => family === 'IPv4' && !internal);
    skipIf(this, lacks('a network interface with an IPv4 address', own !== undefined));
    const external = `${own!.address}:${port}`;
    await run('init', '--listen', external, '--data-dir', path('b'), '--insecure');
    const node = launch(['start', '--data-dir', path('b'), '--insecure']);
    await node.logged('started');
    expect(await run('done', external)).to.include({ code: 0, stdout: `${external} stops\n` });
    expect(await node.ended).to.deep.equal({ code: 0, signal: null });
  });

  it('done reports a refusal, a timeout and a port that does not belong to a node', async () => {
    const refusing = createServer((socket) => {
      socket.on('error', () => undefined).resume();
      socket.write('{"type":16,"error":"not-allowed: Done is obeyed from the loopback only"}\n');
    }).listen(0, LOOPBACK);
    const unresponsive = createServer((socket) => socket.on('error', () => undefined).resume()).listen(
      0,
      LOOPBACK,
    );
    const web = createHttpServer((_request, response) => response.end()).listen(0, LOOPBACK);
    const servers = [refusing, unresponsive, web];
    await Promise.all(servers.map((server) => once(server, 'listening')));
    const ports = servers.map((server) => String((server.address() as AddressInfo).port));
    const { code, stdout, stderr } = await run('done', ...ports, '--timeout-ms', '3000');
    for (const server of servers) server.close();
    expect(code).to.equal(1);
    expect(stdout).to.equal('');
    expect(stderr).to.include(`${ports[0]!}: refused: not-allowed: Done is obeyed from the loopback only\n`);
    expect(stderr).to.include(`${ports[1]!}: did not stop within 3000 ms\n`);
    expect(stderr).to.include(`${ports[2]!}: this is not a node's client port`);
  });

  it('journal prints the journal of a running node and verifies that of a stopped node', async () => {
    const node = await leading();
    const running = await run('journal', path('a'));
    expect(running).to.include({ code: 0, stderr: '' });
    expect(running.stdout)
      .to.include(`journal of ${address}`)
      .and.match(/used .*round 0/);
    // A closed output pipe is not an error.
    const command = paxosd('journal', path('a')).join(' ');
    const unread = await runToEnd(['bash', '-c', `set -o pipefail; ${command} | true`]);
    expect(unread).to.deep.include({ code: 0, stderr: '' });
    await node.end('SIGTERM');
    const verified = await run('journal', path('a'), '--verify');
    expect(verified).to.include({ code: 0, stderr: '' });
    expect(verified.stdout).to.match(/^whole: 1 segments, .*promised round 0 to .*\n$/);
  });

  it('journal reports the file and offset of corruption', async () => {
    const node = await leading();
    await node.end('SIGTERM');
    const file = path('a', 'journal', (await readdir(path('a', 'journal'))).sort()[0]!);
    const handle = await open(file, 'r+');
    await handle.write(Buffer.from('!'), 0, 1, 3);
    await handle.close();
    for (const flags of [[], ['--verify']]) {
      const { code, stdout } = await run('journal', path('a'), ...flags);
      expect(code).to.equal(1);
      expect(stdout)
        .to.match(/^DAMAGED: .*/m)
        .and.include(`${file}, offset 0`);
    }
    const absent = await run('journal', path('absent'));
    expect(absent).to.include({ code: 1, stdout: '' });
    expect(absent.stderr).to.match(/^paxosd: .*absent.*\n$/);
    await appendFile(path('a', 'identity.json'), 'x');
    expect((await run('journal', path('a'))).stderr).to.include('identity.json is damaged');
  });
});
