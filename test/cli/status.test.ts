import { once } from 'node:events';
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { expect } from 'chai';
import { fetchStatus, type StatusResponse } from '../../src/cli/commands/http-status.js';
import { statusText } from '../../src/cli/terminal/status-table.js';
import type { AgentStatus } from '../../src/index.js';

const STATUS: AgentStatus = {
  address: '127.0.0.1:7001',
  role: 'leader',
  leader: '127.0.0.1:7001',
  ready: true,
  reason: null,
  promised_round: 3,
  entries: { accepted: 9, chosen: 8, applied: 8, known_chosen_elsewhere: 8 },
  peers: [
    {
      address: '127.0.0.1:7002',
      last_message: 'Accepted',
      last_heard_ms_ago: 12,
      committed: 7,
      refused: null,
    },
  ],
  journal: { segments: 2, begun: 1, bytes: 3 * 1024 * 1024, unflushed: 0 },
  app: {
    state: 'connected',
    command: 'kvapp',
    pid: 77,
    restarts: 2,
    next: 8,
    done: 8,
    unanswered: 0,
    failing_entry: null,
    hanging_entry: 5,
    last_end: '',
    obstacle: null,
  },
  clients: { connections: 0, sessions: 0, waiting: 0, watches: 0 },
  refused: {},
  uptime_ms: 1,
  pid: 42,
  version: '0.1.0',
};

describe('the status tables', () => {
  const follower: AgentStatus = {
    ...STATUS,
    address: '127.0.0.1:7002',
    role: 'follower',
    leader: null,
    ready: false,
    reason: 'no leader is known',
    promised_round: -1,
    entries: { accepted: 0, chosen: 0, applied: null, known_chosen_elsewhere: 0 },
    peers: [
      { address: '127.0.0.1:7001', last_message: null, last_heard_ms_ago: null, committed: 0, refused: null },
    ],
    app: { state: 'none' },
  };

  it('list problems below the table, and omit the reason for a node of an earlier release', () => {
    const peer = { ...STATUS.peers[0]!, refused: '127.0.0.1:7002 has a different journal' };
    const [first, second] = statusText([{ ...STATUS, peers: [peer] }, follower])
      .trimEnd()
      .split('\n')
      .slice(-2);
    expect(first).to.equal('127.0.0.1:7001 rejects a member: 127.0.0.1:7002 has a different journal');
    expect(second).to.equal('127.0.0.1:7002 is not ready: no leader is known');
    const earlier = { ...follower, reason: undefined } as unknown as AgentStatus;
    expect(statusText([earlier])).to.not.contain('not ready');
  });

  it('show the next alarm as reported by the leader', () => {
    const next_ms = Date.now() + 60_000;
    const alarms = { open: 1, next_ms, late_ms: 0, is_heard: true };
    const text = statusText([
      { ...STATUS, alarms },
      { ...follower, alarms: { ...alarms, open: 0, next_ms: null } },
    ]);
    const [, time = ''] = new Date(next_ms).toISOString().slice(0, -5).split('T');
    expect(text.trimEnd().split('\n').at(-1)).to.equal(`1 alarm, next at ${time} UTC`);
  });

  it('show the replicated program as reported by each node', () => {
    const kept = {
      ...{ program: 'notes.py', file: 'notes/data.db', bytes: 1.2 * 2 ** 20, epoch: 2, starts: 1 },
      ...{ ports: ['8090'], problem: null, unkept: [] },
    };
    const here = {
      ...kept,
      runs_on: STATUS.address,
      unkept: ["notes/uploads isn't kept"],
      since_ms: 180_000,
      held_back: { p50_ms: 1.1, p99_ms: 4 },
      connections: 12,
      url: 'http://127.0.0.1:8090/',
      pid: 4711,
      health: 'healthy',
    };
    const nowhere = { ...kept, runs_on: null, since_ms: null, held_back: null };
    const text = statusText([
      { ...STATUS, kept: here },
      { ...follower, kept: nowhere },
    ]);
    const row = (start: string): string[] =>
      text
        .split('\n\n')[1]
        ?.split('\n')
        .find((line) => line.startsWith(start))
        ?.split(/ {2,}/) ?? [];
    expect(row('NODE')).to.include.members(['KEPT', 'RUNS ON', 'HELD BACK, P50, P99']);
    expect(row('127.0.0.1:7001').slice(1)).to.eql([
      ...['8090', 'notes/data.db', '1.2 MiB', '127.0.0.1:7001', '2', '3 min', '1.1 ms, 4 ms'],
      ...['12', 'http://127.0.0.1:8090/'],
    ]);
    expect(row('127.0.0.1:7002').slice(1)).to.eql([
      '8090',
      'notes/data.db',
      '1.2 MiB',
      'nowhere',
      '2',
      '-',
      '-',
      '-',
      '-',
    ]);
    expect(text).to.include('primary: healthy, pid 4711');
    expect(text.trimEnd().split('\n')).to.include("127.0.0.1:7001: notes/uploads isn't kept");
    expect(statusText([STATUS])).to.not.include('KEPT');
  });

  it('show each node and its lag behind the highest known commit index', () => {
    const rows = statusText([STATUS, follower]).split('\n');
    expect(rows[0]!.split(/ {2,}/)).to.include.members(['NODE', 'ROLE', 'BEHIND', 'JOURNAL']);
    expect(rows[1]!.split(/ {2,}/)).to.deep.equal([
      ...[
        '127.0.0.1:7001',
        'leader',
        '127.0.0.1:7001',
        'yes',
        '3',
        '9',
        '8',
        '0',
        '8',
        '3 MiB in 2, 1 begun',
      ],
      ...['connected, pid 77, restarted 2 times, hangs at entry 5', '42'],
    ]);
    expect(rows[2]!.split(/ {2,}/)).to.deep.equal([
      ...[
        '127.0.0.1:7002',
        'follower',
        '-',
        'no',
        '-',
        '0',
        '0',
        '8',
        '-',
        '3 MiB in 2, 1 begun',
        'none',
        '42',
      ],
    ]);
    expect(rows).to.include('127.0.0.1:7001  127.0.0.1:7002  12 ms ago  Accepted');
    expect(rows).to.include('127.0.0.1:7002  127.0.0.1:7001  never      -');
  });

  it('escape terminal control sequences', () => {
    expect(statusText([{ ...STATUS, address: '\u001b[2Jx' }])).not.to.include('\u001b');
  });
});

describe('fetchStatus', () => {
  let servers: Server[] = [];
  afterEach(() => {
    for (const server of servers) server.close();
    servers = [];
  });

  async function fetchFrom(listening: Server, timeout_ms = 5_000): Promise<StatusResponse> {
    servers.push(listening.listen(0, '127.0.0.1'));
    await once(listening, 'listening');
    const { port } = listening.address() as AddressInfo;
    return fetchStatus({ address: '127.0.0.1', port: String(port) }, timeout_ms);
  }

  const respondWith =
    (body: string): RequestListener =>
    (_request, response) =>
      response.end(body);
  const serverSending = (text: string): Server =>
    createServer((socket) => {
      socket.on('error', () => undefined).resume();
      socket.end(text);
    });
  const errorOf = (response: StatusResponse): string => (response.ok ? 'none' : response.error);

  it('returns the status of a node', async () => {
    const response = await fetchFrom(createHttpServer(respondWith(JSON.stringify(STATUS))));
    expect(response).to.deep.equal({ ok: true, status: STATUS });
  });

  it('rejects the response of a server that is not a node', async () => {
    const bodies = [
      '<html>',
      '[]',
      'null',
      '{}',
      JSON.stringify({ ...STATUS, peers: [null] }),
      'x'.repeat(2 ** 21),
    ];
    for (const body of bodies) {
      const error = errorOf(await fetchFrom(createHttpServer(respondWith(body))));
      expect(error, body.slice(0, 20)).to.include('not a paxosd node');
    }
    expect(errorOf(await fetchFrom(serverSending('SSH-2.0-x\r\n')))).to.include('not a paxosd node');
  });

  it("recognizes a node's client port", async () => {
    expect(errorOf(await fetchFrom(serverSending('{"type":16,"error":"malformed: x"}\n')))).to.include(
      'client port',
    );
  });

  it('reports a timeout and a refused connection', async () => {
    const unresponsive = createServer((socket) => socket.on('error', () => undefined).resume());
    expect(errorOf(await fetchFrom(unresponsive, 50))).to.include('no response within 50 ms');
    const { port } = unresponsive.address() as AddressInfo;
    unresponsive.close();
    await once(unresponsive, 'close');
    const gone = await fetchStatus({ address: '127.0.0.1', port: String(port) }, 1_000);
    expect(errorOf(gone)).to.include('cannot connect').and.include('ECONNREFUSED');
  });
});
