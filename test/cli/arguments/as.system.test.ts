import { writeFile } from 'node:fs/promises';
import { itSlow } from '../../support/depth.js';
import { createServer as createHttpServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { once } from 'node:events';
import { expect } from 'chai';
import { Client } from '../../../clients/typescript/index.js';
import { FakeNode } from '../../project/clients/fake-node.js';
import { useLanguages } from '../../project/clients/languages.js';
import { RunningProgram } from '../../project/clients/programs.js';
import { freePorts } from '../../support/cluster-ports.js';
import type { Program } from '../../support/process.js';
import { run, runWith, useSandbox, type Outcome } from '../support.js';

/** On busy cores, the TLS handshakes of many clients would outlast a short leader timeout. */
const NODE_FLAGS = ['--leader-timeout-ms', '2000', '--segment-bytes', '65536'];

/** The error that a node with a cluster key returns to an unauthenticated client. */
const TOKEN_REQUIRED =
  'not-allowed: this node requires a token: {"type":11,"token":"pxt1…"}; "paxosd key client" creates one';

describe('paxosd --as', function () {
  this.timeout(90_000);
  const { path, launch } = useSandbox();
  const languages = useLanguages();
  let base = 0;
  let cluster: Program;
  /** The combined output of all commands. */
  let output = '';

  const record = async (command: Promise<Outcome>): Promise<Outcome> => {
    const outcome = await command;
    output += outcome.stdout + outcome.stderr;
    return outcome;
  };
  /** Runs a command and asserts that it succeeds. */
  const succeed = async (...args: readonly (string | number)[]): Promise<string> => {
    const { code, stdout, stderr } = await record(run(...args.map(String)));
    expect({ code, stderr }, args.join(' ')).to.deep.equal({ code: 0, stderr: '' });
    return stdout;
  };
  const fileOf = async (role: string): Promise<string> => {
    const args = ['key', 'client', role, '--role', role, '--key', path('cluster.key')];
    const { code, stdout, stderr } = await run(...args);
    expect({ code, stderr }).to.deep.equal({ code: 0, stderr: '' });
    await writeFile(path(role), stdout, { mode: 0o600 });
    return path(role);
  };
  const leaders = (): RegExpMatchArray[] => [
    ...cluster.stdout.matchAll(/^127\.0\.0\.1:(\d+) leads \(pid (\d+)\)\.$/gm),
  ];

  async function start(nodes: number): Promise<void> {
    [base = 0] = await freePorts(6);
    const ports = ['--base-port', String(base), '--http-base-port', String(base + 3)];
    const where = ['--data-dir', path('data'), '--key', path('cluster.key')];
    cluster = launch([
      'cluster',
      '--nodes',
      String(nodes),
      ...ports,
      ...where,
      ...NODE_FLAGS,
      '--app',
      'kvapp',
    ]);
    const isReady = (): true | undefined => cluster.stdout.includes('Ctrl-C stops all nodes.') || undefined;
    await cluster.until('the startup message', isReady);
  }

  beforeEach(() => {
    output = '';
  });
  afterEach(() => {
    output += cluster.stdout + cluster.stderr;
    expect(output).to.not.match(/px[kt]1\.[a-z0-9]/);
  });

  it('authenticates members, status, bench, backup, add, remove and done on a cluster with a key', async () => {
    await start(1);
    const as = ['--as', await fileOf('operate')];
    expect(await succeed('members', base, ...as)).to.include('1 of 1 voters is reachable');
    expect(await succeed('status', base + 3, ...as)).to.include('leader');
    expect(await succeed('bench', base, '--seconds', 1, '--reads', ...as)).to.match(/^answers +[1-9]/m);
    expect(await succeed('backup', path('copy'), '--ask', base, ...as)).to.include(
      'contains all entries below',
    );
    const next = `127.0.0.1:${base + 1}`;
    const [key, config] = [path('cluster.key'), path('node.yaml')];
    await writeFile(config, `data-dir: ${path('new')}\nkey: ${key}\nbackup-key: ${path('unused')}\n`);
    expect(await succeed('restore', path('copy'), '--listen', next, '--config', config)).to.include(
      ` start --config ${config} --data-dir ${path('new')} --key ${key}\n`,
    );
    const printed = await succeed('add', next, '--learner', '--ask', base, ...as);
    expect(printed)
      .to.include(` start --join 127.0.0.1:${base} `)
      .and.include(`--key ${path('cluster.key')}`);
    const where = ['--listen', next, '--join', base, '--data-dir', path('next')];
    // --key takes precedence over PAXOSD_CLIENT, which may belong to another cluster.
    await succeed('key', 'new', path('other.key'));
    const foreign = await run('key', 'client', 'other', '--role', 'operate', '--key', path('other.key'));
    await writeFile(path('other'), foreign.stdout, { mode: 0o600 });
    const init = ['init', ...where.map(String), '--key', path('cluster.key')];
    const made = await record(runWith({ PAXOSD_CLIENT: path('other') }, ...init));
    expect(made).to.deep.include({ code: 0, stderr: '' });
    await succeed('remove', next, '--ask', base, ...as);

    const reader = ['--as', await fileOf('read')];
    const refused = await record(run('done', String(base), ...reader));
    expect(refused.code).to.equal(1);
    expect(refused.stderr).to.include('this request requires role operate');
    expect((await record(run('members', String(base)))).stderr).to.include(
      'specify a credentials file: --as FILE',
    );
    expect((await record(run('status', String(base + 3)))).stderr).to.include(
      'specify a credentials file: --as FILE',
    );
    const env = { PAXOSD_CLIENT: path('operate') };
    expect((await record(runWith(env, 'done', String(base)))).stdout).to.include('stops');
    expect((await cluster.ended).code).to.equal(0);
  });

  itSlow('authenticates clients and commands at the new leader after a failover', async () => {
    await start(3);
    const [servers, credentials] = [`${base},${base + 1},${base + 2}`, await fileOf('write')];
    const clients = Array.from(
      { length: 20 },
      () => new Client({ servers, credentials, timeout_ms: 60_000 }),
    );
    try {
      const put = (value: string): Promise<unknown> =>
        Promise.all(
          clients.map((client, i) => client.request(`{"op":"put","key":"${i}","value":"${value}"}`)),
        );
      await put('one');
      process.kill(Number(leaders()[0]![2]), 'SIGKILL');
      await put('two');
      for (const language of languages) {
        const args = ['--as', await fileOf('read'), servers, 'get', '7'];
        const end = await new RunningProgram(language, 'kvclient', args).ended();
        expect(end, language.name).to.deep.equal({ code: 0, stdout: 'two\n', stderr: '' });
      }
      await cluster.until('another leader', () => leaders()[1]);
      const survivor = leaders()[0]![1] === String(base) ? base + 1 : base;
      const as = ['--as', await fileOf('operate')];
      expect(await succeed('transfer-leader', '--ask', survivor, ...as)).to.match(/^member \d leads/);
    } finally {
      for (const client of clients) client.close();
    }
  });
});

describe('paxosd without --as', () => {
  it('does not print a token that is passed in place of an address or a file', async () => {
    const [free = 0] = await freePorts(1);
    const token = 'pxt1.operate.ops.0.4f1c2a9e.q83vEjRWeJCrze8SNFZ4kA';
    for (const args of [
      ['members', token],
      ['done', `${token}:7001:`],
      ['status', '--as', token, String(free)],
    ]) {
      const { code, stdout, stderr } = await run(...args);
      expect({ code, stdout }, args[0]).to.not.include({ code: 0 });
      expect(stdout + stderr, args[0])
        .to.match(/^paxosd: ./)
        .and.not.include('ops');
    }
  });

  it('suggests --as when the node requires a token', async () => {
    const node = await FakeNode.start();
    node.onConnection = (connection) => connection.send({ type: 16, error: TOKEN_REQUIRED });
    const http = createHttpServer((_, response) =>
      response.writeHead(401).end('{"error":"it wants a token"}'),
    );
    http.listen(0, '127.0.0.1');
    await once(http, 'listening');
    try {
      for (const args of [
        ['members', node.port],
        ['done', node.port],
        ['status', (http.address() as AddressInfo).port],
      ]) {
        const { code, stderr } = await run(...args.map(String));
        expect({ code, stderr }).to.deep.include({ code: 1 });
        expect(stderr).to.include('a token').and.include('specify a credentials file: --as FILE');
      }
    } finally {
      http.close();
      await node.stop();
    }
  });
});
