import { expect } from 'chai';
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { Socket } from 'node:net';
import { MAX_VALUE_COST } from '../../../clients/typescript/index.js';
import { MAX_VALUE_COST as SMALL_COST } from '../../../src/core/types/limits.js';
import { TEST_TIMEOUT_MS, useSharedCluster } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { withToken } from '../../support/keyed.js';
import { isOnPath, runToEnd } from '../../support/process.js';
import { errorCode, RawUdp, type RawClient } from '../../support/process-wire.js';
import { itUnless, lacks } from '../../support/skipping.js';

/** Whether nc supports -N, which half-closes the connection at the end of its input. */
const NC = isOnPath('nc') && /-\w*N/.test(spawnSync('nc', ['-h'], { encoding: 'utf8' }).stderr);

/** The state that rejected input must not change. */
async function consensusState(nodes: readonly TestNode[]): Promise<unknown> {
  return Promise.all(
    nodes.map(async (node) => {
      const { role, leader, promised_round, entries } = (await node.status())!;
      return { role, leader, promised_round, chosen: entries.chosen, accepted: entries.accepted };
    }),
  );
}

/** Prevents spurious elections on a busy machine. */
const STABLE_LEADER_FLAGS = ['--heartbeat-ms', '100', '--leader-timeout-ms', '1000'];

describe('integration: invalid input', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useSharedCluster(() => ({
    nodes: 3,
    flags: [
      ...STABLE_LEADER_FLAGS,
      '--max-connections',
      '40',
      '--idle-ms',
      '1500',
      '--max-buffered-bytes',
      '300000',
    ],
  }));

  let before_pids: number[];
  before(() => {
    before_pids = cluster().nodes.map((node) => node.process.pid);
  });

  // After each test, all nodes must still run and serve requests.
  afterEach(async () => {
    expect(cluster().nodes.map((node) => node.running && node.process.pid)).to.eql(before_pids);
    const client = cluster().client();
    expect((await client.request('well?')).value).to.equal('well?');
    client.close();
  });

  /** Sends the lines sequentially on one connection, and returns the error code for each. */
  async function refusals(raw: RawClient, lines: readonly string[]): Promise<(string | undefined)[]> {
    const codes: (string | undefined)[] = [];
    for (const line of lines) {
      raw.write(`${line}\n`);
      codes.push(errorCode(await raw.next(`the response to ${line.slice(0, 80)}`)));
    }
    return codes;
  }

  it('row 68: an invalid message gets a malformed error that names the field, and the connection stays usable', async () => {
    const { raw, leader } = await cluster().session();
    const before = (await leader.status())!.refused['malformed'] ?? 0;
    const lines = [
      'hello',
      'null',
      '7',
      '"text"',
      '[1,2]',
      '{"type":7',
      '{"type":"7","request":{}}',
      '{"type":1.5}',
      '{"type":-1}',
      '{"type":17}',
      '{"type":7,"request":7}',
      '{"type":7,"request":{"no":"1","value":"x"}}',
      '{"type":7,"request":{"no":-1,"value":"x"}}',
      '{"type":7,"request":{"no":9007199254740992,"value":"x"}}',
      '{"type":7,"request":{"no":1,"value":5}}',
      '{"type":7,"request":{"no":1,"value":null}}',
      '{"type":7,"entry":1,"request":{"no":1,"entry":2,"noset":true}}',
    ];
    expect(await refusals(raw, lines)).to.eql(lines.map(() => 'malformed'));
    raw.write('{"type":7,"request":{"no":"one","value":"x"}}\n');
    expect((await raw.next()).error).to.contain('request.no');
    raw.request(1, 'after all that');
    expect((await raw.next()).value).to.equal('after all that');
    await leader.until(
      'a count of the errors',
      ({ refused }) => (refused['malformed'] ?? 0) >= before + lines.length + 1,
    );
  });

  it('an HTTP POST to the client port is rejected, and the messages in its body are not executed', async () => {
    const leader = await cluster().leader();
    const count = await cluster().settled();
    const raw = await cluster().connect(leader);
    const body = '{"type":11}\n{"type":7,"request":{"no":1,"value":"written by a page"}}\n{"type":15}\n';
    const head = [
      'POST / HTTP/1.1',
      `Host: 127.0.0.1:${leader.port}`,
      'Content-Type: text/plain;charset=UTF-8',
    ];
    raw.write([...head, `Content-Length: ${body.length}`, '', body].join('\r\n'));
    const refusal = await raw.next();
    expect(errorCode(refusal)).to.equal('malformed');
    expect(refusal.error).to.contain('HTTP');
    await raw.ended();
    expect(raw.all).to.have.length(1);
    const client = cluster().client();
    expect((await client.request('still there')).value).to.equal('still there');
    client.close();
    expect(await cluster().settled()).to.equal(count + 1);
  });

  it('a stream that starts with a byte-order mark is accepted', async () => {
    const raw = await cluster().connect(await cluster().leader());
    raw.write(withToken('\ufeff{"type":11}\r\n{"type":7,"request":{"no":1,"value":"from a file"}}\r\n'));
    const [hello, answer] = await raw.take(2);
    expect([hello!.type, answer!.value]).to.eql([10, 'from a file']);
  });

  it('row 63: message types reserved for nodes are rejected with not-allowed on a client connection', async () => {
    const leader = await cluster().leader();
    const raw = await cluster().connect(leader);
    await cluster().settled();
    const before = await consensusState(cluster().nodes);
    const here = { fromaddress: '127.0.0.1', fromport: cluster().nodes[0]!.port };
    const place = { leaderaddress: '127.0.0.1', leaderport: '1' };
    const agents = [1, 2, 3, 4, 5].map((type) => ({
      ...{ type, ...here, request: {}, round: 2 ** 20 },
      ...([2, 3].includes(type) && { roundvalue: { round: -1 } }),
    }));
    const messages = [
      ...agents,
      { type: 6, ...here, ...place, round: 2 ** 20 },
      ...[8, 10, 12].map((type) => ({ type, request: { id: 1, no: 1 } })),
      { type: 9, ...place },
      { type: 16, error: 'timeout: x' },
    ];
    const lines = messages.map((message) => JSON.stringify(message));
    expect(await refusals(raw, lines)).to.eql(lines.map(() => 'not-allowed'));
    expect(await consensusState(cluster().nodes)).to.eql(before);
  });

  it('row 59: a request is rejected before the hello, with a foreign session id, or with an oversized value', async () => {
    const leader = await cluster().leader();
    const raw = await cluster().connect(leader);
    expect(errorCode(await raw.request(1, 'x').next())).to.equal('not-connected');
    const { request } = await raw.hello();
    raw.request(1, 'x', request!.id! + 1);
    expect(errorCode(await raw.next())).to.equal('foreign-id');
    raw.request(1, 'x'.repeat(MAX_VALUE_COST + 1));
    expect(errorCode(await raw.next())).to.equal('value-too-large');
    const largest = 'x'.repeat(SMALL_COST);
    raw.request(2, largest);
    expect((await raw.next()).value).to.equal(largest);
    await cluster().settled();
  });

  it('row 74: an overlong line is rejected, and the line after it is processed', async () => {
    const { raw } = await cluster().session();
    raw.write(`{"type":7,"request":{"no":1,"value":"${'x'.repeat(1_400_000)}`);
    expect(errorCode(await raw.next())).to.equal('line-too-long');
    raw.write(`${'y'.repeat(400_000)}"}}\n`).request(2, 'behind it');
    expect((await raw.next()).value).to.equal('behind it');
  });

  it('row 67: deeply nested JSON is rejected as malformed', async () => {
    const { raw } = await cluster().session();
    const deep = '{"a":'.repeat(30_000) + '1' + '}'.repeat(30_000);
    expect(await refusals(raw, ['['.repeat(100_000), deep])).to.eql(['malformed', 'malformed']);
  });

  it('a message with thousands of items is rejected as malformed, and the connection stays usable', async () => {
    const { raw } = await cluster().session();
    raw.send({ type: 7, request: { no: 1, value: 'x' }, unknown: Array.from({ length: 5000 }, () => ({})) });
    expect((await raw.next()).error).to.match(/^malformed: more than 4096 fields/);
    expect((await raw.request(1, ','.repeat(5000)).next()).value).to.have.length(5000);
  });

  it('row 71: unusual characters are echoed unchanged, and lone surrogates and invalid UTF-8 are rejected', async () => {
    const { raw } = await cluster().session();
    const values = ['', '\0', '\u2028\u2029', '😀 ß', '{"type":15}', '\u001b[2J', '__proto__'];
    for (const [i, value] of values.entries()) {
      raw.request(i + 1, value);
      expect((await raw.next()).value ?? '').to.equal(value);
    }
    // Short, long and large values take different paths through the decoder.
    for (const [i, length] of [0, 1_000, 100_000].entries()) {
      raw.request(100 + i, `${'x'.repeat(length)}\ud800`);
      expect((await raw.next()).error).to.match(/^malformed: .*lone surrogate/);
    }
    raw.write(Buffer.from([0x7b, 0x22, 0xff, 0xfe, 0x22, 0x3a, 0x31, 0x7d, 0x0a]));
    expect(errorCode(await raw.next())).to.equal('malformed');
  });

  it('row 74: messages are parsed byte by byte, several per line, with CRLF and without a final newline', async () => {
    const leader = await cluster().leader();
    const raw = await cluster().connect(leader);
    for (const byte of withToken('{"type":11}\r\n\r\n  \n{"type":7,"request":{"no":1,"value":"a"}}')) {
      raw.write(byte);
      await new Promise((resolve) => setImmediate(resolve));
    }
    const [hello, a] = await raw.take(2);
    expect([hello!.type, a!.value]).to.eql([10, 'a']);
    raw.write('{"type":7,"request":{"no":2,"value":"b"}}{"type":7,"request":{"no":3,"value":"c"}} ');
    expect((await raw.take(2)).map(({ value }) => value)).to.eql(['b', 'c']);
  });

  it('row 28: a half-closed connection receives all its responses and is then closed', async () => {
    const raw = await cluster().connect(await cluster().leader());
    raw.send({ type: 11 }).request(1, 'a').request(2, 'b');
    raw.socket.end('{"type":7,"request":{"no":3,"value":"no newline"}}');
    await raw.ended();
    expect(raw.all.map(({ type, value }) => value ?? type)).to.eql([10, 'a', 'b', 'no newline']);
  });

  itUnless(lacks('nc -N', NC))(
    'Visher: printf … | nc works as a client and receives all responses',
    async () => {
      const { address, port } = await cluster().leader();
      const lines = withToken('{"type":11}\\n{"type":7,"request":{"no":1,"value":"by hand"}}\\n');
      const { stdout } = await runToEnd(['sh', '-c', `printf '${lines}' | nc -N ${address} ${port}`]);
      const answers = stdout.trim().split('\n');
      expect(answers).to.have.length(2);
      expect(JSON.parse(answers[1]!)).to.deep.include({ type: 8, value: 'by hand' });
    },
  );

  it('row 28: connections that are reset during a request are released', async () => {
    const { leader } = await cluster().session();
    for (let i = 0; i < 20; i++) {
      const raw = await cluster().connect(leader);
      raw.write('{"type":11}\n{"type":7,"request":{"no":1,"value":"half');
      raw.socket.resetAndDestroy();
    }
    await leader.until('the release of the connections', ({ clients }) => clients.connections < 20);
  });

  it('row 27: a client that never reads is disconnected while other clients are served', async () => {
    const leader = await cluster().leader();
    const value = 'z'.repeat(60_000);
    const { entry } = await cluster().client().request(value);
    const slow = await cluster().connect(leader, { reading: false });
    const query = { type: 7, request: { noset: true, entry } };
    slow.send(query);
    const flood = `${JSON.stringify(query)}\n`.repeat(100);
    const others = cluster().client();
    while (!slow.socket.destroyed && leader.process.log('slow-reader').length === 0) {
      slow.write(flood);
      expect((await others.request('meanwhile')).value).to.equal('meanwhile');
    }
    await leader.process.logged('slow-reader');
    expect((await leader.status())!.refused['slow-reader']).to.be.above(0);
  });

  it('row 75: idle connections and connections above the limit get an error and are closed', async () => {
    const leader = await cluster().leader();
    await leader.until('no other connections', ({ clients }) => clients.connections < 3);
    const idle = await Promise.all(Array.from({ length: 45 }, () => cluster().connect(leader)));
    await leader.until('rejected connections', ({ refused }) => (refused['too-many-connections'] ?? 0) > 0);
    await Promise.all(idle.map((raw) => raw.ended()));
    const codes = idle.map((raw) => errorCode(raw.all[0] ?? {}));
    expect(codes.filter((code) => code === 'idle')).to.have.length.within(30, 40);
    expect(codes.filter((code) => code === 'too-many-connections')).to.have.length.above(0);
    expect((await leader.status())!.refused['idle']).to.be.at.least(30);
  });

  it('rows 73, 76 and 77: forged and malformed datagrams from an unknown sender are counted and have no effect', async () => {
    await cluster().settled();
    const before = await consensusState(cluster().nodes);
    const target = await cluster().leader();
    const peer = cluster().nodes.find((node) => node !== target)!;
    const unknown_sender = await RawUdp.bind({ address: '127.0.0.1', port: '0' });
    const forged = { fromaddress: peer.address, fromport: peer.port, request: {} };
    const garbage = ['', '{', 'null', '\u0000'.repeat(100), 'x'.repeat(65_000)];
    for (let i = 0; i < 20; i++) {
      await unknown_sender.send(target, { type: 1, ...forged, round: 1_000 + i });
      await unknown_sender.send(target, { type: 4, ...forged, round: 1_000 + i, value: 'forged' });
      await unknown_sender.send(target, {
        type: 6,
        ...forged,
        leaderaddress: peer.address,
        leaderport: peer.port,
        round: 2_000,
      });
      await unknown_sender.send(target, { type: 15 }, { type: 15, ...forged });
      for (const bytes of garbage) await unknown_sender.send(target, bytes);
    }
    await target.until(
      'a count of the rejected datagrams',
      ({ refused }) => (refused['datagram-stranger'] ?? 0) >= 100,
    );
    expect(await consensusState(cluster().nodes)).to.eql(before);
    expect(unknown_sender.received, 'datagrams sent to the unknown sender').to.eql([]);
    await unknown_sender.close();
    expect(target.process.log('datagram-stranger')).to.have.length.below(20);
  });

  it('row 79: terminal escape sequences in input do not reach the error response or the log', async () => {
    const leader = await cluster().leader();
    const raw = await cluster().connect(leader);
    raw.write('{"type":"\\u001b[2J\u001b[31m"}\n');
    expect((await raw.next()).error).to.not.contain('\u001b');
    expect(leader.process.stderr).to.not.contain('\u001b');
  });

  it('row 65: many connections that send garbage leak no file descriptors', async () => {
    const leader = await cluster().leader();
    await leader.until('no other connections', ({ clients }) => clients.connections < 3);
    const descriptors = (): number => readdirSync(`/proc/${leader.process.pid}/fd`).length;
    const before = descriptors();
    for (let wave = 0; wave < 5; wave++) {
      const sockets = await Promise.all(
        Array.from({ length: 20 }, () => {
          const socket = new Socket();
          socket.on('error', () => undefined);
          return new Promise<Socket>((resolve) => {
            socket.connect(Number(leader.port), leader.address, () => resolve(socket));
          });
        }),
      );
      for (const socket of sockets) {
        socket.write('\u0000\u0001garbage\n'.repeat(50));
        socket.destroy();
      }
    }
    await leader.until('the release of the connections', ({ clients }) => clients.connections < 3);
    // Allow for a status connection and a journal segment.
    expect(descriptors()).to.be.within(before - 4, before + 4);
  });
});
