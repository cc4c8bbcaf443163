import { expect } from 'chai';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { authorityCertificate, nodeCertificate } from '../../../src/keys/certificate.js';
import { credentialsFile } from '../../../src/keys/credentials-file.js';
import { CustomCertificate } from '../../../src/keys/custom-certificate.js';
import { openClientListener } from '../../../src/net/clients/client-listener.js';
import { buildMutant, expectInTable, type SourcePatch } from '../../support/build-mutant.js';
import { newKey, newKeyring } from '../../keys/support.js';
import { itWith } from '../../support/it-with.js';
import {} from '../../support/process.js';
import { fakeRemoteAddress, lineClient, testGuard, tokenFor, useCallers } from '../guarded-port.js';
import * as guards from '../port-guards.js';
import { LOOPBACK, recordingLog } from '../support.js';

const DAY_MS = 24 * 3_600_000;
const READ = { type: 7, request: { no: 1, value: 'x' }, read: true };

/** Opens ports with the given listener function, and closes them after each test. */
function usePorts(): (open?: typeof openClientListener) => guards.OpenPort {
  const opened: guards.Port[] = [];
  afterEach(async () => {
    for (const { listener } of opened.splice(0)) await listener.close(0);
  });
  return (open = openClientListener) =>
    async (changes, options) => {
      const [guard, received] = [testGuard(changes), [] as guards.Port['received']];
      const listener = await open({
        address: { address: LOOPBACK, port: '0' },
        guard,
        onMessage: (connection, { type }) => {
          received.push(type);
          connection.send(guards.ACKNOWLEDGEMENT);
        },
        onEnded: (connection) => connection.close(),
        onClosed: () => undefined,
        onRefused: () => undefined,
        log: recordingLog().log,
        ...options,
      });
      const port = { listener, guard, received };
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

/** Third-party TLS clients, with their command lines. */
const TOOLS: Readonly<Record<string, readonly string[]>> = {
  openssl:
    'openssl s_client -quiet -verify_return_error -verify_quiet -CAfile FILE -connect 127.0.0.1:PORT'.split(
      ' ',
    ),
  Python: ['python3', '-c', PYTHON],
};

describe('a port with a cluster key', () => {
  const portBy = usePorts();
  const open = portBy();
  const call = useCallers();

  it('accepts only the message types that each role permits, over TLS and plain text', () =>
    guards.everyTypeByEveryRole(open, call));

  it('responds to an HTTP request with one Error', () => guards.webPage(open, call));

  it('keeps client slots available regardless of unauthenticated connections', () =>
    guards.idleUnauthenticated(open, call));

  it('closes connections whose token is revoked', () => guards.revokedMeanwhile(open, call));

  it('accepts messages from an authenticated agent', async () => {
    const { listener, guard } = await open();
    const agent = await call.agent(listener.address, guard);
    expect(await agent.request({ type: 15 })).to.include({ value: 'received' });
    agent.socket.end();
    await agent.closed;
  });

  it('accepts a ClientHello that arrives byte by byte, and responds on a half-closed connection', async () => {
    const { listener, guard } = await open();
    const query = `${JSON.stringify({ ...READ, token: tokenFor(guard, 'read') })}\n`;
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
    const client = lineClient(connect({ socket: slowly, ca, servername: 'paxosd' }));
    client.socket.end(query);
    expect(await client.lines.next()).to.include({ value: 'received' });
    const plain = await call.plain(listener.address);
    plain.socket.end(` \n${query}`);
    expect(await plain.lines.next()).to.include({ value: 'received' });
    await Promise.all([client.closed, plain.closed]);
  });

  it('fails the handshake below TLS 1.3, or if the client trusts another authority', async () => {
    const { listener, guard, received } = await open();
    for (const options of [{ maxVersion: 'TLSv1.2' }, { ca: authorityCertificate(newKey()) }] as const) {
      const error: unknown = await call
        .tls(listener.address, guard, options)
        .catch((reason: unknown) => reason);
      expect(error).to.be.instanceOf(Error);
    }
    expect(received).to.eql([]);
  });

  it('renews its certificate after a month, on a name change and on a key change', async () => {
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

  it('presents a custom certificate for the names in it, and its own certificate otherwise', async () => {
    const company = newKey();
    const { cert, key } = nodeCertificate(company, ['db.example'], Date.now());
    const given = new CustomCertificate(cert + key, { cert: 'db.pem', key: 'db.key' });
    const { listener, guard } = await open({ given, time_ms: Date.now() });
    const ca = authorityCertificate(company);
    const query = { ...READ, token: tokenFor(guard, 'read') };
    for (const options of [{ servername: 'db.example', ca }, { servername: '', ca }, {}]) {
      const client = await call.tls(listener.address, guard, options);
      expect(await client.request(query)).to.include({ value: 'received' });
    }
  });

  it('passes on an agent connection for a seal, and closes one with an unknown purpose', async () => {
    const { listener, guard, received } = await open();
    const agent = await call.agent(listener.address, guard, 'seal');
    const { call: called, socket } = await guard.seals.next();
    expect(called).to.eql({ from: '2', to: '1', purpose: 'seal' });
    socket.end('{}\n');
    expect(await agent.lines.next()).to.eql({});
    const other = await call.agent(listener.address, guard, 'nothing');
    await other.closed;
    expect(received).to.eql([]);
  });

  it('accepts tickets only from agents, and reserves slots for them', async () => {
    const greeted: (string | undefined)[] = [];
    const { listener, guard } = await open(
      {},
      {
        limits: { max_connections: 2 },
        reserved: { slots: 1, addresses: [] },
        redeem: (connection) => greeted.push(connection.agent) > 0,
      },
    );
    const client = await call.plain(listener.address);
    expect(await client.request({ ...READ, token: tokenFor(guard, 'operate') })).to.include({
      value: 'received',
    });
    expect(await client.request({ ticket: 'x' }))
      .to.have.property('error')
      .that.matches(/^not-allowed: only authenticated agents/);
    const late = await call.tls(listener.address, guard);
    expect(await late.request({ ...READ, token: tokenFor(guard, 'read') }))
      .to.have.property('error')
      .that.matches(/^too-many-connections/);
    const agent = await call.agent(listener.address, guard);
    agent.send({ ticket: 'x' });
    expect(await agent.request(READ)).to.include({ value: 'received' });
    expect(greeted).to.eql(['2']);
    guard.keyring = newKeyring();
    guard.poll();
    expect(await agent.lines.next())
      .to.have.property('error')
      .that.matches(/is no longer valid$/);
    await agent.closed;
  });

  it('accepts keyless agents from peer addresses only while plain text is allowed from everywhere', async () => {
    const reserved = { slots: 1, addresses: [LOOPBACK] };
    const log = { type: 13, request: { noset: true } };
    const { listener, guard } = await open({ plain: 'all' }, { limits: { max_connections: 1 }, reserved });
    const peer = await call.plain(listener.address);
    expect(await peer.request(log)).to.include({ value: 'received' });
    expect(await peer.request(READ))
      .to.have.property('error')
      .that.matches(/requires a token/);
    const secure = await call.tls(listener.address, guard);
    expect(await secure.request(log))
      .to.have.property('error')
      .that.matches(/requires a token/);
    const other = await open({}, { reserved });
    const early = await call.plain(other.listener.address);
    expect(await early.request(log))
      .to.have.property('error')
      .that.matches(/requires a token/);
  });

  it('limits input without a token, but accepts a long first message that has one', async () => {
    const { listener, guard } = await open({}, { limits: { max_line_bytes: 2 ** 20 } });
    const long = { type: 7, request: { no: 1 }, value: 'x'.repeat(2 ** 19), read: true };
    const known = await call.tls(listener.address, guard);
    expect(await known.request({ ...long, token: tokenFor(guard, 'read') })).to.include({
      value: 'received',
    });
    const unauthenticated = await call.tls(listener.address, guard);
    expect(await unauthenticated.request(long))
      .to.have.property('error')
      .that.matches(/requires a token/);
    expect(await unauthenticated.request(READ))
      .to.have.property('error')
      .that.matches(/^not-allowed: no token in the first/);
    await unauthenticated.closed;
  });

  it('serves a client during a flood of unauthenticated connections', async () => {
    const { listener, guard } = await open({}, { limits: { max_connections: 200 } });
    let is_over = false;
    const flood = async (): Promise<void> => {
      while (!is_over) {
        const socket = await call.tcp(listener.address);
        socket.write(Buffer.from([0x16, 3, 1]));
      }
    };
    const floods = Array.from({ length: 4 }, flood);
    await Promise.all(Array.from({ length: 500 }, () => call.tcp(listener.address)));
    const client = await call.tls(listener.address, guard);
    const response = await client.request({ ...READ, token: tokenFor(guard, 'read') });
    is_over = true;
    await Promise.all(floods);
    expect(response).to.include({ value: 'received' });
    expect(listener.connection_counts?.unauthenticated).to.be.within(1, 200);
    expect(listener.connections).to.equal(1);
  });

  it('keeps serving after malformed handshakes and aborted connections', async () => {
    const { listener, guard, received } = await open();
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
    expect(await client.request({ ...READ, token: tokenFor(guard, 'read') })).to.include({
      value: 'received',
    });
    expect(received).to.have.length(1);
    expect(listener.connection_counts?.unauthenticated).to.equal(0);
  });

  it('grants the configured anonymous role to a client without a token', async () => {
    const { listener, guard } = await open({ anonymous: 'read' });
    const client = await call.plain(listener.address);
    expect(await client.request(READ)).to.include({ value: 'received' });
    expect(await client.request({ type: 11 }))
      .to.have.property('error')
      .that.matches(/^not-allowed: clients without a token may read; this request requires role write/);
    expect(await client.request({ type: 11, token: tokenFor(guard, 'write') })).to.include({
      value: 'received',
    });
  });

  it('allows only members and operators to write when the cluster replicates a program', async () => {
    const { listener, guard } = await open({ members_write: true });
    const client = await call.tls(listener.address, guard);
    expect(await client.request({ ...READ, token: tokenFor(guard, 'write') })).to.include({
      value: 'received',
    });
    expect(await client.request({ type: 11 }))
      .to.have.property('error')
      .that.matches(/^not-allowed: this cluster replicates a program/);
    const operator = await call.tls(listener.address, guard);
    expect(await operator.request({ type: 11, token: tokenFor(guard, 'operate') })).to.include({
      value: 'received',
    });
  });

  for (const [tool, words] of Object.entries(TOOLS)) {
    itWith(words[0] ?? '')(`serves ${tool} using only the credentials file`, async () => {
      const { listener, guard } = await open({ time_ms: Date.now() });
      const directory = await mkdtemp(join(tmpdir(), 'paxosd-port-'));
      try {
        const file = join(directory, 'billing.client');
        await writeFile(file, credentialsFile(guard.keyring, { name: 'billing', role: 'read', ends_s: 0 }));
        const [command = '', ...rest] = words.map((word) =>
          word.replace('FILE', file).replace('PORT', listener.address.port),
        );
        const running = spawn(command, rest, { stdio: ['pipe', 'pipe', 'ignore'] });
        const ended = once(running, 'close');
        running.stdin.write(`${JSON.stringify({ ...READ, token: tokenFor(guard, 'read') })}\n`);
        const [response] = (await once(running.stdout, 'data')) as [Buffer];
        expect(JSON.parse(String(response))).to.include({ value: 'received' });
        running.kill();
        await ended;
      } finally {
        await rm(directory, { recursive: true });
      }
    });
  }

  it('accepts plain text only from the local machine by default', async () => {
    const { listener, guard, received } = await open();
    const restore = fakeRemoteAddress();
    try {
      const far = await call.plain(listener.address);
      const query = { ...READ, token: tokenFor(guard, 'read') };
      expect(await far.request(query))
        .to.have.property('error')
        .that.matches(/^not-allowed: this node requires TLS .* other machines$/);
      await far.closed;
      expect(received).to.eql([]);
      const secure = await call.tls(listener.address, guard);
      expect(await secure.request(query)).to.include({ value: 'received' });
      guard.plain = 'all';
      const plain = await call.plain(listener.address);
      expect(await plain.request(query)).to.include({ value: 'received' });
      expect(listener.connection_counts).to.eql({
        unauthenticated: 0,
        keys: { [guard.keyring.keys[0].name]: 2 },
        plain: ['10.0.0.9'],
        anonymous: [],
      });
    } finally {
      restore();
    }
  });
});

interface Mutant {
  readonly guard: guards.PortGuard;
  readonly changes: readonly SourcePatch[];
}

/** Each mutant removes one check of the port. tools/mutants/README.md lists them. */
const MUTANTS: Readonly<Record<string, Mutant>> = {
  any_first_byte: {
    guard: guards.webPage,
    changes: [['return { text: refusalOf(chunk.subarray(i)) };', "return 'object';"]],
  },
  role_unchecked: {
    guard: guards.everyTypeByEveryRole,
    changes: [['if (holds(role, needed)) return undefined;', 'if (role !== undefined) return undefined;']],
  },
  strangers_take_places: {
    guard: guards.idleUnauthenticated,
    changes: [
      ['    this.#unauthenticated.add(connection);\n', '    know();\n    claimSlot(connection, false);\n'],
    ],
  },
  revoked_stays: {
    guard: guards.revokedMeanwhile,
    changes: [['if (revoked.has(name)) return `the token of "${name}" was revoked`;', '']],
  },
};

describe('a port with a cluster key, mutants', () => {
  const portBy = usePorts();
  const call = useCallers();

  for (const [name, { guard, changes }] of Object.entries(MUTANTS)) {
    it(`detects ${name}`, async () => {
      type Listening = typeof import('../../../src/net/clients/client-listener.js');
      const mutated = await buildMutant<Listening>(['net/clients/client-listener'], changes);
      const error: unknown = await guard(portBy(mutated.openClientListener), call).catch(
        (reason: unknown) => reason,
      );
      expect(error).to.be.instanceOf(Error).with.property('name', 'AssertionError');
    });
  }

  it('lists its mutants in tools/mutants/README.md', () => expectInTable(Object.keys(MUTANTS)));
});
