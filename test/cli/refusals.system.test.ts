import { once } from 'node:events';
import {
  appendFile,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rm,
  symlink,
  truncate,
  writeFile,
} from 'node:fs/promises';
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect } from 'chai';
import { initialise } from '../../src/index.js';
import { freePorts, LOOPBACK } from '../support/cluster-ports.js';
import { paxosd, runToEnd } from '../support/process.js';
import { run, runWith, useSandbox, type Outcome } from './support.js';

/** Asserts the exit code, empty standard output, and one line on standard error that contains every part. */
function expectRefusal(outcome: Outcome, code: number, ...parts: readonly string[]): void {
  const { stdout, stderr } = outcome;
  expect(outcome.code, stderr).to.equal(code);
  expect(outcome.signal).to.equal(null);
  expect(stdout).to.equal('');
  expect(stderr).to.match(/^paxosd: [^\n]+\n$/);
  for (const part of parts) expect(stderr).to.include(part);
}

describe('paxosd rejects', function () {
  this.timeout(60_000);
  const { path } = useSandbox();

  it('unknown commands and invalid flags, with a suggestion', async () => {
    const outcome = await run('strat');
    expect(outcome.code).to.equal(2);
    expect(outcome.stdout).to.equal('');
    expect(outcome.stderr).to.match(/^paxosd: unknown command 'strat'\n\(Did you mean start\?\)\n/);
    expect((await run('start', '--data-dir', path('x'), '--heartbeat-ms', 'x')).code).to.equal(2);
    expect((await run()).code).to.equal(2);
  });

  it('cluster ports above 65535', async () => {
    const args = ['cluster', '--nodes', '3', '--base-port', '65535', '--data-dir', path('c')];
    expectRefusal(await run(...args), 2, '--base-port: 3 ports starting at 65535 exceed 65535');
  });

  it('a missing backup or data directory, with the remedy', async () => {
    const flags = ['--listen', '127.0.0.1:7001', '--data-dir', path('x')];
    expectRefusal(
      await run('restore', path('nope'), ...flags),
      1,
      'does not exist',
      'create one with "paxosd backup"',
    );
    const rehearsal = await run('rehearse', path('nope'), '--app', 'kvapp', '--against', 'kvapp');
    expectRefusal(rehearsal, 1, 'does not exist', 'create one with "paxosd backup"');
    expectRefusal(await run('recover', path(), ...flags), 1, 'is not a data directory; pass the --data-dir');
  });

  it('an unknown log level', async () => {
    const outcome = await runWith({ LOG_LEVEL: 'loud' }, 'start', '--data-dir', path('x'));
    expectRefusal(outcome, 2, 'LOG_LEVEL: "loud" is not a log level', 'trace, debug, info');
    const args = ['cluster', '--nodes', '1', '--base-port', '7001', '--data-dir', path('x')];
    expectRefusal(await runWith({ LOG_LEVEL: 'loud' }, ...args), 2, 'LOG_LEVEL: "loud" is not a log level');
  });

  it('addresses that are not HOST:PORT or that other nodes cannot connect to', async () => {
    const init = (listen: string, ...peers: string[]) =>
      run('init', '--listen', listen, ...peers, '--data-dir', path('x'));
    const good = '127.0.0.1:7001';
    expectRefusal(
      await init('0.0.0.0:7001'),
      2,
      '--listen: 0.0.0.0 is not an address that other nodes can connect to',
      'set the advertised address with --address',
    );
    expectRefusal(
      await init(good, '--peers', '10.0.0.256:7001'),
      2,
      '--peers: "10.0.0.256:7001"',
      'such as 10.0.0.1:7001',
    );
    const start = await run('start', '--data-dir', path('x'), '--http', '8001');
    expectRefusal(start, 2, '--http: "8001" is not HOST:PORT');
  });

  it('a peer list with the node itself, a duplicate, too many peers or an unreachable peer', async () => {
    const init = (peers: string) =>
      run('init', '--listen', '127.0.0.1:7001', '--peers', peers, '--data-dir', path('x'));
    const many = Array.from({ length: 31 }, (_, i) => `127.0.0.1:${8001 + i}`).join(',');
    expectRefusal(
      await init('127.0.0.1:7002,127.0.0.1:7001'),
      2,
      '--peers: 127.0.0.1:7001 is this node itself',
    );
    expectRefusal(await init('127.0.0.1:7002,127.0.0.1:7002'), 2, '--peers: 127.0.0.1:7002 is listed twice');
    expectRefusal(await init(many), 2, '--peers: a cluster has at most 31 members, not 32');
    expectRefusal(await init('10.0.0.1:7001'), 2, 'loopback');
  });

  it('a leader timeout that does not exceed the heartbeat interval', async () => {
    const self = { address: LOOPBACK, port: '7001' };
    await initialise(path('a'), { self, agents: [self], segment_bytes: 64 * 1024 });
    const outcome = await run('start', '--data-dir', path('a'), '--heartbeat-ms', '400');
    expectRefusal(outcome, 2, '--leader-timeout-ms: 400 must be more than --heartbeat-ms (400)');
  });
});

describe('paxosd start refuses', function () {
  this.timeout(60_000);
  const { path, launch } = useSandbox();
  let port = 0;
  const start = (...flags: string[]) => run('start', '--data-dir', path('a'), ...flags);

  beforeEach(async () => {
    [port = 0] = await freePorts(1);
    const self = { address: LOOPBACK, port: String(port) };
    await initialise(path('a'), { self, agents: [self], segment_bytes: 64 * 1024 });
  });

  it('a data directory that is missing or was never initialised', async () => {
    const absent = await run('start', '--data-dir', path('b'));
    expectRefusal(absent, 1, `${path('b')} doesn't exist`, 'paxosd init');
    await mkdir(path('b'));
    expectRefusal(await run('start', '--data-dir', path('b')), 1, 'identity.json is missing', 'paxosd init');
  });

  it('a data directory that cannot be read, or is a file', async () => {
    await rm(path('a', 'identity.json'));
    await symlink('identity.json', path('a', 'identity.json'));
    expectRefusal(await start(), 1, path('a', 'identity.json'));
    await writeFile(path('file'), '');
    expectRefusal(await run('start', '--data-dir', path('file')), 1, path('file'));
  });

  it('a data directory with the journal of another node', async () => {
    const other = { address: LOOPBACK, port: '1' };
    await initialise(path('other'), { self: other, agents: [other] });
    await rename(path('other', 'journal'), path('journal'));
    await rm(path('a', 'journal'), { recursive: true });
    await rename(path('journal'), path('a', 'journal'));
    expectRefusal(
      await start(),
      1,
      path('a', 'journal'),
      "doesn't belong here",
      "Restore this node's own file",
    );
  });

  it('an identity file that was edited or emptied', async () => {
    const file = path('a', 'identity.json');
    const text = await readFile(file, 'utf8');
    await writeFile(file, text.replaceAll(String(port), '1'));
    expectRefusal(await start(), 1, `${file} is damaged: its checksum is wrong`, 'backup');
    await writeFile(file, '');
    expectRefusal(await start(), 1, `${file} is damaged`);
  });

  it('a journal that is missing, empty or corrupt, and names the file and offset', async () => {
    const [segment = ''] = await segmentsOf(path('a'));
    const file = path('a', 'journal', segment);
    const original = await readFile(file);
    const handle = await open(file, 'r+');
    await handle.write(Buffer.from('!'), 0, 1, 3);
    await handle.close();
    expectRefusal(await start(), 1, file, 'offset 0');
    await writeFile(file, original);
    await truncate(file);
    expectRefusal(await start(), 1, file);
    await rm(path('a', 'journal'), { recursive: true });
    expectRefusal(await start(), 1, path('a', 'journal'), 'backup');
  });

  it('a data directory that is in use, and names the process', async () => {
    const first = launch(['start', '--data-dir', path('a')]);
    await first.logged('started');
    expectRefusal(await start(), 1, `${path('a')} is in use by process ${first.pid}`, 'stop the other one');
  });

  it('a TCP or UDP port that is in use', async () => {
    const server = createServer().listen(port, LOOPBACK);
    await once(server, 'listening');
    const tcp = await start();
    server.close();
    expectRefusal(tcp, 1, `127.0.0.1:${port}`, 'EADDRINUSE', 'free the port');
    const socket = createSocket('udp4').bind(port, LOOPBACK);
    await once(socket, 'listening');
    const udp = await start();
    socket.close();
    expectRefusal(udp, 1, `UDP 127.0.0.1:${port}`, 'EADDRINUSE', 'free the port');
  });

  it('an HTTP port that is in use', async () => {
    const server = createServer().listen(0, LOOPBACK);
    await once(server, 'listening');
    const address = server.address();
    const http = typeof address === 'object' ? `127.0.0.1:${address?.port ?? 0}` : '';
    const outcome = await start('--http', http);
    server.close();
    expect(outcome.code, 'the error is retryable').to.equal(1);
    expect(outcome.stderr).to.include(`paxosd: --http: cannot listen on ${http}`).and.include('EADDRINUSE');
  });

  it('an --app or --run command that is missing, not executable or invalid', async () => {
    expectRefusal(
      await start('--app', 'no-such-app'),
      2,
      '--app: no such program "no-such-app" on PATH',
      './',
    );
    expectRefusal(await start('--app', './no/such'), 2, '--app: no such program', '/no/such');
    expectRefusal(await start('--app', ''), 2, '--app: the command is empty', '--app kvapp');
    expectRefusal(await start('--app', "kvapp 'x"), 2, '--app: unterminated quote');
    await writeFile(path('plain'), '#!/bin/sh\n', { mode: 0o644 });
    expectRefusal(await start('--app', path('plain')), 2, '--app:', 'chmod +x');
    const kept = ['--keep', path('files'), '--front', '38090=38000', '--run'];
    expectRefusal(await start(...kept, 'python3', ...kept.slice(0, 2)), 2, '--keep:', 'given 2 times');
    expectRefusal(
      await start(...kept, 'python3', '--call', 'pay=true'),
      2,
      '--call:',
      'cannot be combined with --run',
    );
    expectRefusal(
      await start(...kept, 'no-such-program 38000'),
      2,
      '--run: no such program',
      'no-such-program',
    );
    expectRefusal(await start(...kept, 'python3 no/notes.py 38000'), 2, '--run: no/notes.py does not exist');
    expectRefusal(
      await start(...kept, 'cat a | cat'),
      2,
      '--run: the command is not run by a shell',
      `--run "sh -c 'cat …'"`,
    );
  });

  it('to initialise a directory that is not empty', async () => {
    const init = (directory: string) => run('init', '--listen', '127.0.0.1:7001', '--data-dir', directory);
    expectRefusal(await init(path('a')), 1, `${path('a')} is not empty`, 'paxosd start');
    await mkdir(path('b'));
    await appendFile(path('b', 'notes.txt'), 'x');
    expectRefusal(await init(path('b')), 1, 'it contains notes.txt', 'empty or new directory');
    expectRefusal(await init(path('b', 'notes.txt')), 1, 'is not a directory');
  });

  it('with a stack trace if LOG_LEVEL is debug', async () => {
    const { stderr } = await runWith({ LOG_LEVEL: 'debug' }, 'start', '--data-dir', path('absent'));
    expect(stderr)
      .to.match(/^paxosd: JournalError: .*doesn't exist/m)
      .and.match(/\n +at /);
  });
});

async function segmentsOf(directory: string): Promise<string[]> {
  return (await readdir(join(directory, 'journal'))).sort();
}

describe('paxosd on a full disk', function () {
  this.timeout(60_000);
  const { path } = useSandbox();

  /** Runs a command with a small file size limit, which simulates a full disk. */
  const runWithSizeLimit = (...args: string[]): Promise<Outcome> =>
    runToEnd(['sh', '-c', 'ulimit -f 64; exec "$@"', 'sh', ...paxosd(...args)]);

  it('init removes the partial data directory and succeeds when retried', async () => {
    const init = ['init', '--listen', '127.0.0.1:7001', '--data-dir', path('a')];
    expectRefusal(
      await runWithSizeLimit(...init),
      1,
      `${path('a')} could not be initialised as a data directory: EFBIG`,
      'try again',
    );
    expect(await readdir(path())).to.not.include('a');
    expect((await run(...init)).code).to.equal(0);
  });

  it('cluster removes the partial data directories', async () => {
    const [port = 0] = await freePorts(1);
    const cluster = ['cluster', '--nodes', '2', '--base-port', `${port}`, '--data-dir', path('c')];
    expectRefusal(
      await runWithSizeLimit(...cluster),
      1,
      'could not be initialised as a data directory: EFBIG',
    );
    expect(await readdir(path())).to.not.include('c');
  });
});
