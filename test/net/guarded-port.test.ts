import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { authorityCertificate, nodeCertificate } from '../../src/keys/certificate.js';
import { credentialsFile } from '../../src/keys/credentials-file.js';
import { CustomCertificate } from '../../src/keys/custom-certificate.js';
import { openClientListener } from '../../src/net/clients/client-listener.js';
import { altered, expectInTable, type Change } from '../support/altered.js';
import { newKey, newKeyring } from '../keys/support.js';
import { isOnPath } from '../support/process.js';
import { fromAfar, speaker, testGuard, tokenFor, useCallers } from './guarded-port.js';
import * as guards from './port-guards.js';
import { LOOPBACK, recordingLog } from './support.js';

const DAY_MS = 24 * 3_600_000;
const QUERY = { type: 7, request: { noset: true }, entry: 3 };

/** Opens ports by the function that is given, and closes them after each test. */
function usePorts(): (open?: typeof openClientListener) => guards.OpenPort {
  const opened: guards.Port[] = [];
  afterEach(async () => {
    for (const { listener } of opened.splice(0)) await listener.close(0);
  });
  return (open = openClientListener) =>
    async (changes, options) => {
      const [guard, heard] = [testGuard(changes), [] as guards.Port['heard']];
      const listener = await open({
        address: { address: LOOPBACK, port: '0' },
        guard,
        onMessage: (connection, { type }) => {
          heard.push(type);
          connection.send(guards.HEARD);
        },
        onEnded: (connection) => connection.close(),
        onClosed: () => undefined,
        onRefused: () => undefined,
        log: recordingLog().log,
        ...options,
      });
      const port = { listener, guard, heard };
      opened.push(port);
      return port;
    };
}

const PYTHON = `
import socket, ssl, sys
context = ssl.create_default_context(cafile="FILE")
with context.wrap_socket(socket.create_connection(("127.0.0.1", PORT)), server_hostname="paxosd") as node:
    node.sendall(sys.stdin.readline().encode())
    print(node.makefile().readline(), flush=True)
    sys.stdin.read()
`;

/** What speaks TLS by itself, as people would type it. */
const TOOLS: Readonly<Record<string, readonly string[]>> = {
  openssl:
    'openssl s_client -quiet -verify_return_error -verify_quiet -CAfile FILE -connect 127.0.0.1:PORT'.split(
      ' ',
    ),
  Python: ['python3', '-c', PYTHON],
};

describe('a port with a key', () => {
  const portBy = usePorts();
  const open = portBy();
  const call = useCallers();

  it('hears of each role what it may say, over TLS and in plain text', () =>
    guards.everyTypeByEveryRole(open, call));

  it('answers web pages with one Error', () => guards.webPage(open, call));

  it('has places for clients, however many strangers come', () => guards.silentStrangers(open, call));

  it('ends the connections of those whose tokens were revoked', () => guards.revokedMeanwhile(open, call));

  it('hears agents that prove themselves, and knows their names', async () => {
    const { listener, guard } = await open();
    const agent = await call.agent(listener.address, guard);
    expect(await agent.ask({ type: 15 })).to.include({ value: 'heard' });
    agent.socket.end();
    await agent.closed;
  });

  it('hears a hello that comes byte by byte, and answers whoever has closed his sending side', async () => {
    const { listener, guard } = await open();
    const asked = `${JSON.stringify({ ...QUERY, token: tokenFor(guard, 'read') })}\n`;
    const below = await call.tcp(listener.address);
    below.setNoDelay();
    const slowly = new Duplex({
      read: () => undefined,
      write(chunk: Buffer, _encoding, done) {
        for (const byte of chunk) below.write(Buffer.from([byte]));
        done();
      },
      final: (done) => void below.end(done),
    });
    below.on('data', (chunk) => slowly.push(chunk)).on('end', () => slowly.push(null));
    const ca = authorityCertificate(guard.keyring.keys[0]);
    const client = speaker(connect({ socket: slowly, ca, servername: 'paxosd' }));
    client.socket.end(asked);
    expect(await client.lines.next()).to.include({ value: 'heard' });
    const plain = await call.plain(listener.address);
    plain.socket.end(` \n${asked}`);
    expect(await plain.lines.next()).to.include({ value: 'heard' });
    await Promise.all([client.closed, plain.closed]);
  });

  it('speaks no TLS older than 1.3, and none to who trusts others', async () => {
    const { listener, guard, heard } = await open();
    for (const options of [{ maxVersion: 'TLSv1.2' }, { ca: authorityCertificate(newKey()) }] as const) {
      const error: unknown = await call
        .tls(listener.address, guard, options)
        .catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(Error);
    }
    expect(heard).to.eql([]);
  });

  it('makes another certificate after a month, for another name, and when the last key changes', async () => {
    const { listener, guard } = await open();
    const shown = async (): Promise<string> => {
      const { socket } = await call.tls(listener.address, guard, { rejectUnauthorized: false });
      return socket.getPeerX509Certificate()?.fingerprint256 ?? '';
    };
    const first = await shown();
    guard.time_ms += 25 * DAY_MS;
    expect(await shown()).to.equal(first);
    const seen = new Set([first]);
    for (const change of [
      () => (guard.time_ms += 6 * DAY_MS),
      () => (guard.names = ['db.example']),
      () => (guard.keyring = { ...guard.keyring, keys: [...guard.keyring.keys, newKey()] }),
    ]) {
      change();
      seen.add(await shown());
    }
    expect(seen.size).to.equal(4);
    expect(await shown()).to.equal([...seen].at(-1));
  });

  it('shows a certificate that it was given to those who ask for a name in it, and its own to all others', async () => {
    const company = newKey();
    const { cert, key } = nodeCertificate(company, ['db.example'], Date.now());
    const given = new CustomCertificate(cert + key, { cert: 'db.pem', key: 'db.key' });
    const { listener, guard } = await open({ given, time_ms: Date.now() });
    const ca = authorityCertificate(company);
    const asked = { ...QUERY, token: tokenFor(guard, 'read') };
    for (const options of [{ servername: 'db.example', ca }, { servername: '', ca }, {}]) {
      const client = await call.tls(listener.address, guard, options);
      expect(await client.ask(asked)).to.include({ value: 'heard' });
    }
  });

  it('hands on who has called for a seal, and sends away who calls for anything else', async () => {
    const { listener, guard, heard } = await open();
    const agent = await call.agent(listener.address, guard, 'seal');
    const { call: called, socket } = await guard.seals.next();
    expect(called).to.eql({ from: '2', to: '1', purpose: 'seal' });
    socket.end('{}\n');
    expect(await agent.lines.next()).to.eql({});
    const other = await call.agent(listener.address, guard, 'nothing');
    await other.closed;
    expect(heard).to.eql([]);
  });

  it('lets only agents greet and show tickets, and keeps places for them', async () => {
    const greeted: (string | undefined)[] = [];
    const { listener, guard } = await open(
      {},
      {
        limits: { max_connections: 2 },
        reserved: { places: 1, addresses: [] },
        redeem: (connection) => greeted.push(connection.agent) > 0,
      },
    );
    const client = await call.plain(listener.address);
    expect(await client.ask({ ...QUERY, token: tokenFor(guard, 'operate') })).to.include({ value: 'heard' });
    expect(await client.ask({ ticket: 'x' }))
      .to.have.property('error')
      .that.matches(/^not-allowed: only authenticated agents/);
    const late = await call.tls(listener.address, guard);
    expect(await late.ask({ ...QUERY, token: tokenFor(guard, 'read') }))
      .to.have.property('error')
      .that.matches(/^too-many-connections/);
    const agent = await call.agent(listener.address, guard);
    agent.say({ ticket: 'x' });
    expect(await agent.ask(QUERY)).to.include({ value: 'heard' });
    expect(greeted).to.eql(['2']);
    guard.keyring = newKeyring();
    guard.look();
    expect(await agent.lines.next())
      .to.have.property('error')
      .that.matches(/is no longer valid$/);
    await agent.closed;
  });

  it('hears agents without a key from where peers are, as long as everybody may speak plain text', async () => {
    const reserved = { places: 1, addresses: [LOOPBACK] };
    const log = { type: 13, request: { noset: true } };
    const { listener, guard } = await open({ plain: 'all' }, { limits: { max_connections: 1 }, reserved });
    const peer = await call.plain(listener.address);
    expect(await peer.ask(log)).to.include({ value: 'heard' });
    expect(await peer.ask(QUERY))
      .to.have.property('error')
      .that.matches(/requires a token/);
    const secure = await call.tls(listener.address, guard);
    expect(await secure.ask(log))
      .to.have.property('error')
      .that.matches(/requires a token/);
    const other = await open({}, { reserved });
    const early = await call.plain(other.listener.address);
    expect(await early.ask(log))
      .to.have.property('error')
      .that.matches(/requires a token/);
  });

  it('lets strangers say little before they show a token, and a long first message with one', async () => {
    const { listener, guard } = await open({}, { limits: { max_line_bytes: 2 ** 20 } });
    const long = { type: 7, request: { no: 1 }, value: 'x'.repeat(2 ** 19), read: true };
    const known = await call.tls(listener.address, guard);
    expect(await known.ask({ ...long, token: tokenFor(guard, 'read') })).to.include({ value: 'heard' });
    const stranger = await call.tls(listener.address, guard);
    expect(await stranger.ask(long))
      .to.have.property('error')
      .that.matches(/requires a token/);
    expect(await stranger.ask(QUERY))
      .to.have.property('error')
      .that.matches(/^not-allowed: no token in the first/);
    await stranger.closed;
  });

  it('serves a client within seconds while strangers keep coming by the hundred', async () => {
    const { listener, guard } = await open({}, { limits: { max_connections: 200 } });
    let isOver = false;
    const flood = async (): Promise<void> => {
      while (!isOver) {
        const socket = await call.tcp(listener.address);
        socket.write(Buffer.from([0x16, 3, 1]));
      }
    };
    const floods = Array.from({ length: 4 }, flood);
    await Promise.all(Array.from({ length: 500 }, () => call.tcp(listener.address)));
    const client = await call.tls(listener.address, guard);
    const answer = await client.ask({ ...QUERY, token: tokenFor(guard, 'read') });
    isOver = true;
    await Promise.all(floods);
    expect(answer).to.include({ value: 'heard' });
    expect(listener.speakers?.strangers).to.be.within(1, 200);
    expect(listener.connections).to.equal(1);
  });

  it('outlives whatever somebody begins with, and those who leave in the middle', async () => {
    const { listener, guard, heard } = await open();
    const hello = Buffer.from('16030100050100000100', 'hex');
    const beginnings = [
      hello,
      Buffer.concat([hello, Buffer.alloc(9_000, 0xff)]),
      Buffer.from([1]),
      Buffer.concat([Buffer.from([1]), hello, Buffer.alloc(9_000, 1)]),
      Buffer.concat([Buffer.from([1]), Buffer.from('{"type":15}\n')]),
      Buffer.from([0]),
      Buffer.from('{'),
      Buffer.alloc(0),
    ];
    for (const beginning of beginnings) {
      for (const leave of ['end', 'resetAndDestroy'] as const) {
        const socket = await call.tcp(listener.address);
        await new Promise((sent) => socket.write(beginning, sent));
        const closed = once(socket.resume(), 'close');
        socket[leave]();
        await closed;
      }
    }
    const client = await call.tls(listener.address, guard);
    expect(await client.ask({ ...QUERY, token: tokenFor(guard, 'read') })).to.include({ value: 'heard' });
    expect(heard).to.have.length(1);
    expect(listener.speakers?.strangers).to.equal(0);
  });

  it('gives a role to who shows no token, if it is told to', async () => {
    const { listener, guard } = await open({ anonymous: 'read' });
    const client = await call.plain(listener.address);
    expect(await client.ask(QUERY)).to.include({ value: 'heard' });
    expect(await client.ask({ type: 11 }))
      .to.have.property('error')
      .that.matches(/^not-allowed: clients without a token may read; this request requires role write/);
    expect(await client.ask({ type: 11, token: tokenFor(guard, 'write') })).to.include({ value: 'heard' });
  });

  it('has only members and operators log values, where the log belongs to a program that is kept', async () => {
    const { listener, guard } = await open({ members_write: true });
    const client = await call.tls(listener.address, guard);
    expect(await client.ask({ ...QUERY, token: tokenFor(guard, 'write') })).to.include({ value: 'heard' });
    expect(await client.ask({ type: 11 }))
      .to.have.property('error')
      .that.matches(/^not-allowed: this cluster replicates a program/);
    const operator = await call.tls(listener.address, guard);
    expect(await operator.ask({ type: 11, token: tokenFor(guard, 'operate') })).to.include({
      value: 'heard',
    });
  });

  for (const [tool, words] of Object.entries(TOOLS)) {
    const isThere = isOnPath(words[0] ?? '');
    it(`serves ${tool}, which has nothing but the client's file${isThere ? '' : ' (left out)'}`, async function () {
      if (!isThere) return this.skip();
      const { listener, guard } = await open({ time_ms: Date.now() });
      const folder = await mkdtemp(join(tmpdir(), 'paxosd-port-'));
      try {
        const file = join(folder, 'billing.client');
        await writeFile(file, credentialsFile(guard.keyring, { name: 'billing', role: 'read', ends_s: 0 }));
        const [command = '', ...rest] = words.map((word) =>
          word.replace('FILE', file).replace('PORT', listener.address.port),
        );
        const running = spawn(command, rest, { stdio: ['pipe', 'pipe', 'ignore'] });
        const ended = once(running, 'close');
        running.stdin.write(`${JSON.stringify({ ...QUERY, token: tokenFor(guard, 'read') })}\n`);
        const [answer] = (await once(running.stdout, 'data')) as [Buffer];
        expect(JSON.parse(String(answer))).to.include({ value: 'heard' });
        running.kill();
        await ended;
      } finally {
        await rm(folder, { recursive: true });
      }
    });
  }

  it('takes plain text from its own machine only, unless it is told otherwise', async () => {
    const { listener, guard, heard } = await open();
    const callBack = fromAfar();
    try {
      const far = await call.plain(listener.address);
      const asked = { ...QUERY, token: tokenFor(guard, 'read') };
      expect(await far.ask(asked))
        .to.have.property('error')
        .that.matches(/^not-allowed: this node requires TLS .* other machines$/);
      await far.closed;
      expect(heard).to.eql([]);
      const secure = await call.tls(listener.address, guard);
      expect(await secure.ask(asked)).to.include({ value: 'heard' });
      guard.plain = 'all';
      const plain = await call.plain(listener.address);
      expect(await plain.ask(asked)).to.include({ value: 'heard' });
      expect(listener.speakers).to.eql({
        strangers: 0,
        keys: { [guard.keyring.keys[0].name]: 2 },
        plain: ['10.0.0.9'],
        anonymous: [],
      });
    } finally {
      callBack();
    }
  });
});

interface Mistake {
  readonly guard: guards.PortGuard;
  readonly changes: readonly Change[];
}

/** Each guard of the port is gone once, and is missed (docs/reference/mutants.md has the table). */
const MISTAKES: Readonly<Record<string, Mistake>> = {
  any_first_byte: {
    guard: guards.webPage,
    changes: [['return { text: refusalOf(chunk.subarray(i)) };', "return 'object';"]],
  },
  role_unchecked: {
    guard: guards.everyTypeByEveryRole,
    changes: [['if (holds(role, needed)) return undefined;', 'if (role !== undefined) return undefined;']],
  },
  strangers_take_places: {
    guard: guards.silentStrangers,
    changes: [
      ['    this.#unauthenticated.add(connection);\n', '    know();\n    seat(connection, false);\n'],
    ],
  },
  revoked_stays: {
    guard: guards.revokedMeanwhile,
    changes: [['if (revoked.has(name)) return `the token of "${name}" was revoked`;', '']],
  },
};

describe('a port with a key, deliberate mistakes', () => {
  const portBy = usePorts();
  const call = useCallers();

  for (const [name, { guard, changes }] of Object.entries(MISTAKES)) {
    it(`${name} is seen`, async () => {
      type Listening = typeof import('../../src/net/clients/client-listener.js');
      const mistaken = await altered<Listening>(['net/clients/client-listener'], changes);
      const error: unknown = await guard(portBy(mistaken.openClientListener), call).catch(
        (reason: unknown) => reason,
      );
      expect(error).to.be.instanceOf(Error).with.property('name', 'AssertionError');
    });
  }

  it('stand in the table of docs/reference/mutants.md', () => expectInTable(Object.keys(MISTAKES)));
});
