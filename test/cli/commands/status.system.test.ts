import { once } from 'node:events';
import { createServer as createHttpServer, type RequestListener } from 'node:http';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { expect } from 'chai';
import { fetchStatus, type StatusResponse } from '../../../src/cli/commands/http-status.js';
import { detailsText, type ShownView } from '../../../src/cli/terminal/status-details.js';
import { summaryText } from '../../../src/cli/terminal/status-summary.js';
import type { AgentStatus } from '../../../src/index.js';
import type { BackupStatus } from '../../../src/server/backup/status.js';
import type { MemberView } from '../../../src/server/monitoring/cluster-view.js';
import { run } from '../support.js';
import { programEndpoint } from '../../../src/keep/program/process/supervision.js';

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

const FOLLOWER: AgentStatus = {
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

const KEPT = {
  ...{ program: 'notes.py', file: 'notes/data.db', bytes: 1.2 * 2 ** 20, epoch: 2, starts: 1 },
  ...{ ports: ['8090'], problem: null, unkept: ['notes/uploads is not replicated'] },
  ...{ since_ms: 180_000, held_back: { p50_ms: 1.1, p99_ms: 4 }, connections: 12 },
  ...{ url: 'http://127.0.0.1:8090/', pid: 4711, health: 'healthy' },
};

const REPORT = { ready: true, connections: 0, journal_bytes: 0, disk: null, flush_ms: 0, uptime_ms: 0 };

function memberOf(id: number, changes: Partial<MemberView> = {}): MemberView {
  return {
    ...{ id, address: `127.0.0.1:700${id}`, role: 'voter', state: 'follows', presence: 'here' },
    ...{ keeps_up: true, leads: id === 1, behind: 0, last_heard_ms_ago: 0, release: '0.2.0', report: REPORT },
    ...changes,
  };
}

/** Has only the fields that release 0.2.0 reports. */
const VIEW: ShownView = {
  ...{ asked: 1, leader: 1, voters: 3, answering: 3, may_fail: 1, events: [], troubles: [] },
  members: [1, 2, 3].map((id) => memberOf(id)),
  plots: { answers: [], median_ms: [], p99_ms: [] },
};

const typed = (text: string): string => text.replaceAll('"paxosd ', '"npx paxosd ');
const summaryOf = (changes: Partial<ShownView>, nodes = [STATUS]): string =>
  summaryText({ ...VIEW, ...changes }, nodes, typed);
const cellsOf = (text: string): string[][] => text.split('\n').map((line) => line.split(/ {2,}/));

describe('the status summary', () => {
  it("claims only a program's saved changes in the replicated path", () => {
    expect(summaryOf({ kept: { ...KEPT, member: 1, unkept: [] } })).to.include(
      'Yes. Every change that the program saves in notes/data.db is on at least 2 of 3 nodes.',
    );
  });

  it('attributes the active version only to a command that runs it', () => {
    const active = { ...STATUS, deciding: 'old' };
    expect(summaryOf({}, [active])).to.include('Application: kvapp (version old)\n');
    const standby = { ...active, rollout: { state: 'blocked', reason: 'it diverges' } } as const;
    expect(summaryOf({}, [standby])).to.include(
      'Application: kvapp (not the active version, which is old)\n',
    );
  });

  it('shows a proxy port as a URL only in HTTP mode', () => {
    const listen = { address: '127.0.0.1', port: '1883' };
    const shown = (is_http: boolean, public_url?: string): string => {
      const endpoint = programEndpoint({ public_url }, { listen, is_http }, undefined);
      return summaryOf({ kept: { ...KEPT, member: 1, ...endpoint } });
    };
    expect(shown(false)).to.include('Address:     127.0.0.1:1883\n').and.not.include('http://');
    expect(shown(true)).to.include('URL:         http://127.0.0.1:1883/\n');
    expect(shown(false, 'https://notes.example/')).to.include('URL:         https://notes.example/\n');
  });

  it('shows the verdict, a row per member and the application', () => {
    expect(summaryOf({}).split('\n')).to.deep.equal([
      'Healthy',
      'Node 1 is the leader. 3 of 3 voters are reachable: the cluster tolerates 1 failure.',
      '',
      'Replicated:  Yes. Every acknowledged write is on at least 2 of 3 nodes.',
      'Failover:    Partly. The service survives the loss of any one node, but 3 share a machine.',
      'Backup:      None configured. Replicas cannot undo a deletion. Add --backup-to, or run',
      '             "npx paxosd backup DIR" for a local cluster.',
      'Latency:     Not measured. There were no recent requests.',
      '',
      'NODE  ADDRESS         ROLE      STATE  LAG (ENTRIES)  RELEASE',
      '1     127.0.0.1:7001  leader    ready  0              0.2.0',
      '2     127.0.0.1:7002  follower  ready  0              0.2.0',
      '3     127.0.0.1:7003  follower  ready  0              0.2.0',
      '',
      'Application: kvapp',
      '',
    ]);
  });

  it('confirms replication, failover and the backup only if nothing contradicts them', () => {
    const members = [1, 2, 3].map((id) => memberOf(id, { address: `10.0.0.${id}:7001` }));
    const kept = { ...KEPT, member: 1, unkept: [] };
    const backup_state = {
      url: '/b',
      lag_ms: 0,
      is_restorable: true,
      is_healthy: true,
      verified_ms_ago: null,
    };
    const cases: [Partial<ShownView>, string][] = [
      [{}, 'Yes|Yes|Yes'],
      [{ may_fail: 0 }, 'Yes|No|Yes'],
      [{ kept: { ...kept, member: null } }, 'Yes|Unknown|Yes'],
      [{ members: [memberOf(1, { report: { ...REPORT, ready: false } })] }, 'Yes|Unknown|Yes'],
      [{ voters: 1, may_fail: 0 }, 'No|No|Yes'],
      [{ kept: { ...kept, bytes: 0 } }, 'Nothing yet|Yes|Yes'],
      [{ kept: { ...KEPT, member: 1 } }, 'See the notes|Yes|Yes'],
      [{ troubles: [{ code: 'directory-empty', text: '', advice: '' }] }, 'No|No|Yes'],
      [{ troubles: [{ code: 'database-unreplicated', text: '', advice: '' }] }, 'No|No|Yes'],
      [{ troubles: [{ code: 'proxy-bypassed', text: '', advice: '' }] }, 'Not for all clients|Yes|Yes'],
      [{ backup_state: { ...backup_state, is_healthy: false } }, 'Yes|Yes|Unhealthy'],
      [
        { backup_state: { ...backup_state, placement: 'same-device' } },
        'Yes|Yes|On the same device as the data',
      ],
    ];
    for (const [changes, expected] of cases) {
      const text = summaryOf({ members, kept, backup_state, ...changes });
      expect(text.match(/(?<=^(Replicated|Failover|Backup): +)\w[^.]*/gm)?.join('|')).to.equal(expected);
    }
  });

  it("shows the clients' delay and its cause, but no old figure while the primary is blocked", () => {
    const kept = { ...KEPT, member: 1, response_time: { p50_ms: 6, p99_ms: 9 }, costly: ['big.aof is slow'] };
    expect(summaryOf({ kept }))
      .to.include('1.1 ms per response. Median wait for replication, out of 6 ms in total; p99 4 ms.')
      .and.include('- big.aof is slow');
    const members = [memberOf(1, { report: { ...REPORT, ready: false } })];
    expect(summaryOf({ kept, members })).to.match(/^Delay: +Unknown/m);
  });

  it('starts with the most severe outage', () => {
    const members = [memberOf(1, { report: { ...REPORT, ready: false } })];
    const kept = { ...KEPT, member: null };
    const headlines = [
      { may_fail: -1, leader: null },
      { leader: null, kept },
      { kept, members },
      { members },
    ].map((changes) => summaryOf(changes).split('\n')[0]);
    expect(headlines).to.deep.equal([
      'The cluster has no quorum',
      'A leader is being elected',
      'The program is not running',
      'The leader cannot serve requests',
    ]);
    for (const outage of [{ kept }, { members }]) {
      expect(summaryOf(outage)).to.include('3 of 3 voters are reachable.').and.not.include('tolerates');
    }
  });

  it('shows the role, state and lag of every kind of member', () => {
    const members = [
      memberOf(1, { report: { ...REPORT, ready: false } }),
      memberOf(2, { report: null }),
      memberOf(3, { witness: true, presence: 'silent', last_heard_ms_ago: 12_000 }),
      memberOf(4, { role: 'learner', keeps_up: false, behind: 5_000 }),
      memberOf(5, { role: 'joining', presence: 'unheard', last_heard_ms_ago: null, behind: null }),
      memberOf(6, { role: 'joining', demoted: true, presence: 'refused' }),
    ];
    const rows = cellsOf(summaryOf({ members, kept: { ...KEPT, member: 2 } })).filter(([id]) =>
      /^\d$/.test(id!),
    );
    expect(rows.map((row) => row.slice(2, 5))).to.deep.equal([
      ['replica, leader', 'not ready', '0'],
      ['primary', 'reachable', '0'],
      ['witness', 'unreachable for 12 s', '-'],
      ['learner', 'catching up', '5,000'],
      ['joining', 'never seen', '-'],
      ['demoted', 'rejected', '-'],
    ]);
  });

  it("shows the program, the alarms and the leader's state of the backup", () => {
    const backup = {
      ...{ url: 's3://b/notes', timeline: 'a', uploaded: 8, lag_ms: 4_000, problems: [] },
      ...{ restorable_from_at_ms: 0, verified_at_ms: Date.now() - 3 * 3_600_000 },
    } as unknown as BackupStatus;
    const nodes = [
      { ...FOLLOWER, backup: { ...backup, restorable_from_at_ms: null } },
      { ...STATUS, backup },
    ];
    expect(
      summaryOf({ kept: { ...KEPT, member: 1 }, alarms: '1 alarm' }, nodes)
        .split('\n')
        .slice(-8),
    ).to.deep.equal([
      'Program:     on node 1 for 3 min (healthy, pid 4711)',
      'URL:         http://127.0.0.1:8090/',
      'Data:        notes/data.db (1.2 MiB)',
      'Alarms:      1 alarm',
      '',
      'Notes:',
      '- notes/uploads is not replicated',
      '',
    ]);
    expect(summaryOf({}, nodes.slice(0, 1))).to.include('Not yet. s3://b/notes is not restorable yet.');
    expect(summaryOf({}, nodes)).to.include('Yes. s3://b/notes is 4 s behind, verified 3 h ago.');
  });

  it('wraps a problem and its remedy at 100 columns, and never splits a command', () => {
    const advice = `${'word '.repeat(17)}Run "paxosd backup --list" first:`;
    const problems = [{ text: 'It failed.', advice, command: `paxosd remove ${'x'.repeat(100)}` }];
    const lines = summaryOf({ troubles: problems }).split('\n');
    expect(lines[0]).to.equal('Serving, with a problem');
    expect(lines.slice(-6)).to.deep.equal([
      'Problems:',
      '- It failed.',
      `  ${'word '.repeat(17)}Run`,
      '  "npx paxosd backup --list" first:',
      `    npx paxosd remove ${'x'.repeat(100)}`,
      '',
    ]);
  });

  it('notes why a node is not ready or not eligible, if no problem reports it', () => {
    const note = '- 127.0.0.1:7002 is not ready: no leader is known\n';
    expect(summaryOf({}, [FOLLOWER])).not.to.include(note);
    expect(summaryOf({ leader: null }, [FOLLOWER])).to.include(note);
    expect(summaryOf({ members: [memberOf(2, { report: null })] }, [FOLLOWER])).to.include(note);
    expect(summaryOf({ members: [memberOf(2, { state: 'follows; not eligible as primary' })] })).to.include(
      '- 127.0.0.1:7002: not eligible as primary\n',
    );
  });

  it('escapes terminal control sequences', () => {
    const text = '\u001b[2Jx';
    const problems = [{ text, advice: text, command: text }];
    const members = [memberOf(1, { address: text, state: `leads; ${text}` })];
    expect(summaryOf({ troubles: problems, members, versions: [text], calls: text })).not.to.include(
      '\u001b',
    );
    expect(detailsText([{ ...STATUS, address: text, reason: text }], typed)).not.to.include('\u001b');
  });
});

describe('the status details', () => {
  /** Returns the rows, without the address, of the table that has this heading. */
  const rowsUnder = (heading: string, nodes: readonly AgentStatus[]): string[][] => {
    const tables = detailsText(nodes, typed).trimEnd().split('\n\n').map(cellsOf);
    const rows = tables.find(([headings]) => headings?.includes(heading)) ?? [];
    return rows.slice(1).map((row) => row.slice(1));
  };

  it('list problems below the tables, and omit the reason for a node of an earlier release', () => {
    const peer = { ...STATUS.peers[0]!, refused: '127.0.0.1:7002 has a different journal' };
    const lines = detailsText([{ ...STATUS, peers: [peer] }, FOLLOWER], typed)
      .trimEnd()
      .split('\n');
    expect(lines.slice(-2)).to.deep.equal([
      '127.0.0.1:7001 rejects a member: 127.0.0.1:7002 has a different journal',
      '127.0.0.1:7002 is not ready: no leader is known',
    ]);
    const earlier = { ...FOLLOWER, reason: undefined } as unknown as AgentStatus;
    expect(detailsText([earlier], typed)).to.not.contain('not ready');
  });

  it('show the replicated program as reported by each node', () => {
    const absent = { since_ms: null, held_back: null, connections: undefined, url: undefined };
    const nodes = [
      { ...STATUS, kept: { ...KEPT, runs_on: STATUS.address } },
      { ...FOLLOWER, kept: { ...KEPT, ...absent, runs_on: null } },
    ];
    expect(rowsUnder('PRIMARY', nodes)).to.deep.equal([
      ['127.0.0.1:7001', '2', '3 min', '1.2 MiB', 'notes/data.db'],
      ['none', '2', '-', '1.2 MiB', 'notes/data.db'],
    ]);
    expect(rowsUnder('DELAY P99', nodes)).to.deep.equal([
      ['8090', '12', '1.1 ms', '4 ms', 'http://127.0.0.1:8090/'],
      ['8090', '-', '-', '-', '-'],
    ]);
    expect(rowsUnder('PROGRAM', nodes)[0]).to.deep.equal(['42', 'primary: healthy, pid 4711']);
    expect(rowsUnder('PRIMARY', [STATUS])).to.deep.equal([]);
  });

  it('show each node and its lag behind the highest known commit index', () => {
    const nodes = [STATUS, FOLLOWER];
    expect(rowsUnder('ROLE', nodes)).to.deep.equal([
      ['leader', '127.0.0.1:7001', 'yes', '3'],
      ['follower', '-', 'no', '-'],
    ]);
    expect(rowsUnder('LAG', nodes)).to.deep.equal([
      ['9', '8', '8', '0'],
      ['0', '0', '-', '8'],
    ]);
    expect(rowsUnder('JOURNAL SIZE', nodes)[0]).to.deep.equal(['3 MiB', '1 of 2 used', '0', '-', '-']);
    expect(rowsUnder('APPLICATION', nodes)).to.deep.equal([
      ['42', 'connected, pid 77, restarted 2 times, hangs at entry 5'],
      ['42', 'none'],
    ]);
    expect(rowsUnder('PEER', nodes)).to.deep.equal([
      ['127.0.0.1:7002', '12 ms ago', 'Accepted'],
      ['127.0.0.1:7001', 'never', '-'],
    ]);
  });
});

describe('paxosd status', () => {
  const servers: Server[] = [];
  after(() => {
    for (const server of servers) server.close();
  });

  /** Serves a status and an optional view, and returns the port. */
  async function serve(status: AgentStatus, view?: object): Promise<string> {
    const server = createHttpServer(({ url }, response) => {
      const body = url === '/status' ? status : view;
      response.writeHead(body === undefined ? 404 : 200).end(JSON.stringify(body));
    });
    servers.push(server.listen(0, '127.0.0.1'));
    await once(server, 'listening');
    return String((server.address() as AddressInfo).port);
  }

  it("prints the leader's view once per cluster, and the details of a node without a valid view", async () => {
    const elsewhere = { ...VIEW, members: [memberOf(8)], leader: null };
    const ports = await Promise.all([
      serve(FOLLOWER, { ...VIEW, may_fail: -1 }),
      serve(STATUS, VIEW),
      serve({ ...FOLLOWER, address: '127.0.0.1:7008' }, elsewhere),
      serve({ ...STATUS, address: '127.0.0.1:7009' }),
      serve({ ...STATUS, address: '127.0.0.1:7010' }, { ...VIEW, members: [null] }),
    ]);
    const { code, stdout } = await run('status', ...ports, '--timeout-ms', '20000');
    expect(code).to.equal(0);
    expect(stdout.match(/^(Healthy|A leader is being elected|The cluster has no quorum)$/gm)).to.deep.equal([
      'Healthy',
      'A leader is being elected',
    ]);
    expect(stdout).to.include('No cluster summary from 127.0.0.1:7009: the node is starting');
    expect(stdout.match(/^\S+(?= +leader +\S+ +yes)/gm)).to.deep.equal(['127.0.0.1:7009', '127.0.0.1:7010']);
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
