import { expect } from 'chai';
import { suggesting } from '../../../src/cluster/conditions/condition.js';
import { newAgent } from '../../../src/core/agent.js';
import { formatAddress } from '../../../src/core/types/address.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import { NO_ALARMS } from '../../../src/app/time/format.js';
import type { MemberList, MemberStatus } from '../../../src/cluster/members/member-list.js';
import type { KeptStatus } from '../../../src/cluster/program/program-status.js';
import type { PeerState } from '../../../src/cluster/members/peer-state.js';
import type { ClusterView } from '../../../src/server/monitoring/cluster-view.js';
import type { SelfReport } from '../../../src/server/monitoring/self-report.js';
import { readReport } from '../../../src/server/monitoring/self-report.js';
import { StatusCollector } from '../../../src/server/monitoring/status-collector.js';
import { addresses, config } from '../../support/make.js';

const ADDRESSES = addresses(3);

function reportOf(member: number, changes: Partial<SelfReport> = {}): SelfReport {
  return {
    member,
    ready: true,
    reason: null,
    committed: 9,
    uptime_ms: 1_000,
    connections: 0,
    journal_bytes: 1,
    disk: null,
    flush_ms: 1,
    differs_at: null,
    kept: null,
    alarms: NO_ALARMS,
    calls: [],
    seconds: { answers: [0], median_ms: [null], p99_ms: [null], chosen: [0] },
    events: [],
    ...changes,
  };
}

const PRESENT: PeerState = {
  refusal: undefined,
  is_present: true,
  idle_ms: 1,
  behind: 0,
  release: '0.1.0',
  ineligible: undefined,
  version: undefined,
};

/** Returns the collector of member 1, whose peers respond with these texts. `undefined` means no response. */
function collectorWith(
  responses: Record<number, string | undefined>,
  list: Partial<MemberList> = {},
  has_key = false,
  own: Partial<SelfReport> = {},
): {
  collect: () => Promise<ClusterView>;
  queried: string[];
  pass: (ms: number) => void;
} {
  let now_ms = 1_000_000;
  const queried: string[] = [];
  const members = ADDRESSES.map((address, i) => ({
    id: i + 1,
    address: formatAddress(address),
    role: 'voter' as const,
    presence: 'here' as const,
    state: i === 1 ? 'leads' : 'follows',
    behind: 0,
    last_heard_ms_ago: 1,
    release: '0.1.0',
  }));
  const collector = new StatusCollector({
    state: newAgent(config(0)),
    list: () => ({
      ...{ self: 1, leader: 2, members, answering: 3, may_fail: 1, change: null, waits_for: null },
      ...list,
    }),
    peerState: () => PRESENT,
    routes: () => [1, 2].map((index) => ({ index: agentIndex(index), address: ADDRESSES[index]! })),
    self: () => reportOf(1, own),
    has_key,
    query: (peer, onAnswer) => {
      queried.push(formatAddress(peer));
      const member = ADDRESSES.indexOf(peer) + 1;
      queueMicrotask(() => onAnswer(responses[member]));
      return () => undefined;
    },
    now_ms: () => now_ms,
  });
  return {
    collect: async () => JSON.parse(await collector.collect()) as ClusterView,
    queried,
    pass: (ms) => (now_ms += ms),
  };
}

describe('monitoring: StatusCollector', () => {
  it('queries the peers only on demand, and once for concurrent requests', async () => {
    const { collect, queried, pass } = collectorWith({});
    expect(queried).to.eql([]);
    await Promise.all(Array.from({ length: 100 }, collect));
    await collect();
    expect(queried).to.have.length(2);
    pass(1_000);
    await collect();
    expect(queried).to.have.length(4);
  });

  it("combines the members' reports into plots and event texts", async () => {
    const event = { kind: 'took-over', from: 3, after_ms: 410, ago_ms: 2_000 } as const;
    const seconds = { answers: [5, 7], median_ms: [1, 2], p99_ms: [3, 4], chosen: [5, 7] };
    const { collect } = collectorWith({ 2: JSON.stringify(reportOf(2, { seconds, events: [event] })) });
    const { members, plots, events, troubles } = await collect();
    expect(members.map(({ report }) => report !== null)).to.eql([true, true, false]);
    expect(plots.answers.slice(-2)).to.eql([5, 7]);
    expect(plots.p99_ms.slice(-2)).to.eql([3, 4]);
    expect(events.map(({ text }) => text)).to.eql(['node 2 took over as leader from node 3 after 410 ms']);
    expect(troubles).to.eql([]);
  });

  it('reports a program without an eligible replica, although every node is ready', async () => {
    const members = ADDRESSES.map((address, i): MemberStatus => ({
      ...{ id: i + 1, address: formatAddress(address), role: 'voter', presence: 'here', state: 'follows' },
      ...{ behind: 0, last_heard_ms_ago: 1, release: '0.5.0', ...(i === 0 && { runs_program: true }) },
    }));
    const problemsWith = async (may_fail: number): Promise<string[]> =>
      (await collectorWith({}, { members, may_fail }).collect()).troubles.map(({ text }) => text);
    expect(await problemsWith(1)).to.deep.equal([]);
    expect(await problemsWith(0)).to.deep.equal([
      'Too few nodes are eligible as primary, so one failure could stop the service.',
    ]);
  });

  it('names a paused primary, and still reports that it has no eligible replica', async () => {
    const members = ADDRESSES.map((address, i): MemberStatus => ({
      ...{ id: i + 1, address: formatAddress(address), role: 'voter', presence: 'here', state: 'follows' },
      ...{ behind: 0, last_heard_ms_ago: 1, release: '0.5.0' },
      ...(i === 1 && { program: { health: 'paused', pid: 7 } }),
    }));
    const kept = { program: 'notes', file: 'data.db', runs_on: null };
    const report = JSON.stringify({ ...reportOf(2), kept });
    const { troubles } = await collectorWith({ 2: report }, { members, may_fail: 0 }).collect();
    expect(troubles.map(({ code }) => code)).to.eql(['program-stopped', 'no-failover']);
    expect(troubles[0]?.advice).to.include('Node 2 has paused it');
  });

  it('shows the next alarm, and reports overdue or undeliverable alarms', async () => {
    const next_ms = Date.now() + 60_000;
    const [, time = ''] = new Date(next_ms).toISOString().slice(0, -5).split('T');
    const alarms = { open: 2, next_ms, late_ms: 0, is_heard: true };
    const viewWith = async (changes: Partial<SelfReport['alarms']>): Promise<ClusterView> =>
      collectorWith({ 2: JSON.stringify(reportOf(2, { alarms: { ...alarms, ...changes } })) }).collect();
    expect(await viewWith({})).to.deep.include({ alarms: `2 alarms, next at ${time} UTC`, troubles: [] });
    const far = await viewWith({ open: 1, next_ms: Date.UTC(2100, 0, 2, 3) });
    expect(far.alarms).to.equal('1 alarm, next at 2100-01-02 03:00:00 UTC');
    const [late] = (await viewWith({ late_ms: 7_500 })).troubles;
    expect(late?.text).to.equal('An alarm is overdue by 7 seconds.');
    const [undeliverable] = (await viewWith({ is_heard: false })).troubles;
    expect(undeliverable?.text).to.equal('2 alarms are waiting for another version of the application.');
    const { collect } = collectorWith({ 2: JSON.stringify({ ...reportOf(2), alarms: undefined }) });
    expect((await collect()).alarms, 'a report from an older release').to.equal('');
  });

  it('keeps the history of a member that no longer responds', async () => {
    const seconds = { answers: [50], median_ms: [1], p99_ms: [3], chosen: [50] };
    const responses: Record<number, string | undefined> = {
      2: JSON.stringify(reportOf(2, { seconds, events: [{ kind: 'started', ago_ms: 0 }] })),
    };
    const { collect, pass } = collectorWith(responses);
    await collect();
    responses[2] = undefined;
    pass(10_000);
    const { plots, events, members } = await collect();
    expect(plots.answers.at(-11)).to.equal(50);
    expect(events).to.deep.include({ kind: 'started', ago_ms: 10_000, text: 'node 2 started' });
    expect(members[1]?.report).to.equal(null);
  });

  it('ignores invalid fields in a report, and a report with the wrong member id', async () => {
    expect(readReport('{')).to.equal(undefined);
    expect(readReport('[]')).to.equal(undefined);
    const odd = {
      member: 2,
      ready: 1,
      events: [{ kind: 'later' }, { kind: 'silent', ago_ms: 1 }, 7],
      seconds: 5,
    };
    expect(readReport(JSON.stringify(odd))).to.deep.include({ ready: false, events: [], disk: null });
    const { collect } = collectorWith({ 2: JSON.stringify(reportOf(3)) });
    expect((await collect()).members[1]?.report).to.equal(null);
  });

  it("shows the program's status from the primary, or the reasons that it runs nowhere", async () => {
    const kept = {
      ...{ program: 'notes.py', file: 'data.db', bytes: 1, epoch: 2, starts: 0, unkept: [], ports: ['8090'] },
      ...{ runs_on: formatAddress(ADDRESSES[1]!), since_ms: null, held_back: null, problem: null },
    };
    const there = {
      ...kept,
      starts: 1,
      unkept: ['a'],
      since_ms: 5_000,
      held_back: { p50_ms: 1, p99_ms: 2 },
      ports: ['8091'],
    };
    const events = [{ kind: 'program-runs', from: 3, after_ms: 640, ago_ms: 0 } as const];
    const well = collectorWith({ 2: JSON.stringify(reportOf(2, { kept: there, events })) }, {}, false, {
      kept,
    });
    const view = await well.collect();
    expect(view.kept).to.deep.include({
      member: 2,
      since_ms: 5_000,
      starts: 1,
      unkept: ['a'],
      ports: ['8090'],
    });
    expect(view.kept?.held_back).to.eql(there.held_back);
    expect(view.troubles).to.eql([]);
    expect(view.events[0]?.text).to.equal(
      'the program failed over to node 2, 640 ms after node 3 became unreachable',
    );

    const nowhere = (problem: string): Partial<SelfReport> => {
      const reason = `the program is not running: ${problem}`;
      return {
        ready: false,
        reason,
        reason_code: 'program-failed',
        kept: { ...kept, runs_on: null, problem },
      };
    };
    const responses = {
      2: JSON.stringify(reportOf(2, nowhere('a'))),
      3: JSON.stringify(reportOf(3, nowhere('b'))),
    };
    const stuck = await collectorWith(responses, {}, false, nowhere('a')).collect();
    expect(stuck.kept?.member).to.equal(null);
    expect(stuck.troubles).to.eql([
      {
        code: 'program-stopped',
        text: 'The program is not running on any node, so its clients are waiting.',
        advice: 'Reported reasons: nodes 1 and 2: a; node 3: b.',
      },
    ]);
    expect((await collectorWith({}).collect()).kept).to.equal(null);
  });

  it('reports first that the quorum depends on a full disk', async () => {
    const full = (member: number): string =>
      JSON.stringify(reportOf(member, { disk: { free_bytes: 0, size_bytes: 2 ** 30 } }));
    const first = async (...args: Parameters<typeof collectorWith>): Promise<string | undefined> =>
      (await collectorWith(...args).collect()).troubles[0]?.text;
    expect(await first({ 2: full(2), 3: full(3) }, { may_fail: 0 })).to.equal(
      'The disks of nodes 2 and 3 are full and the other voters are no quorum, so requests can block.',
    );
    expect(await first({ 2: full(2) }, { answering: 2, may_fail: 0 })).to.include('node 2 is full');
    expect(await first({ 2: full(2) }, { may_fail: 0 })).to.not.include('quorum');
    const alone = await collectorWith({ 2: full(2) }, { answering: 1, may_fail: -1 }).collect();
    expect(JSON.stringify(alone.troubles), 'space cannot restore a quorum').to.not.include('then resume');
  });

  it('reports each problem with a command to resolve it', async () => {
    const slow = { flush_ms: 300, differs_at: 7, disk: { free_bytes: 2 ** 20, size_bytes: 2 ** 30 } };
    const wrong = collectorWith({ 2: JSON.stringify(reportOf(2, slow)) });
    expect((await wrong.collect()).troubles.map(({ text }) => text)).to.eql([
      'The application on node 2 diverged at entry 7: its response differs from the one that clients received.',
      'The disk of node 2 is nearly full: 1 MiB are left.',
      'The disk of node 2 took 300 ms for a write within the last minute.',
    ]);
    const others = {
      2: JSON.stringify(reportOf(2, slow)),
      3: JSON.stringify(reportOf(3, { ...slow, flush_ms: 500 })),
    };
    const matching = (await collectorWith(others).collect()).troubles.slice(-2);
    expect(matching.map(({ text, command }) => [text, command])).to.eql([
      ['The disks of nodes 2 and 3 are nearly full: 1 MiB are left on the fullest.', undefined],
      ['The disks of nodes 2 and 3 took up to 500 ms for a write within the last minute.', undefined],
    ]);
    expect(matching[1]?.advice).to.include('use faster disks').and.not.include('--leader-timeout-ms');
    const members = (['here', 'silent', 'unheard'] as const).map((presence, i) => ({
      ...{
        id: i + 2,
        address: `10.0.0.${i + 2}:7001`,
        presence,
        state: presence,
        behind: null,
        last_heard_ms_ago: null,
        release: null,
      },
      role: i < 2 ? ('voter' as const) : ('joining' as const),
    }));
    const lacking = collectorWith(
      { 2: JSON.stringify(reportOf(2, { flush_ms: 300 })) },
      { members, leader: 1 },
    );
    expect((await lacking.collect()).troubles.map(({ text }) => text)).to.eql([
      'Node 3 at 10.0.0.3:7001 is unreachable.',
      'The disk of node 2 took 300 ms for a write within the last minute.',
    ]);
    const halted = collectorWith({}, { leader: null, answering: 1, may_fail: -1 });
    const [first] = (await halted.collect()).troubles;
    expect(first?.text).to.equal('No quorum, so no requests are served: 1 more node is needed.');
    expect(first?.command).to.match(/^paxosd recover/);
  });

  it('shows a standby version without a problem, and reports a version that blocks all requests', async () => {
    const members = ADDRESSES.map((address, i) => ({
      ...{ id: i + 1, address: formatAddress(address), role: 'voter' as const, presence: 'here' as const },
      ...{ state: 'follows', behind: 0, last_heard_ms_ago: 1, release: '0.3.0' },
      ...(i === 2 ? { version: 'new', standby: 'matches 8 of 8 responses' } : { version: 'old' }),
    }));
    const { versions, troubles } = await collectorWith({}, { members, deciding: 'old' }).collect();
    expect(versions).to.eql([
      'Version old of the application is active.',
      'Version new matches 8 of 8 responses',
      'Version new on member 3 is on standby',
    ]);
    expect(troubles).to.eql([]);
    const { text: reason, suggestion } = suggesting(
      'new answers entry 7 otherwise. Start one member with the old program',
      'rewrite 7',
    );
    const report = reportOf(2, { ready: false, reason, reason_code: 'unknown', suggestion });
    const hindered = collectorWith({ 2: JSON.stringify(report) }, { members });
    const [first] = (await hindered.collect()).troubles;
    expect(first?.text).to.match(
      /^Node 2 cannot serve requests: .* Start one member with the old program\.$/,
    );
    expect(first?.advice).to.match(/only for the last one, and can change results/);
    expect(first?.command).to.equal(`paxosd rewrite 7 --ask ${formatAddress(ADDRESSES[1]!)}`);
  });

  it("advises a transfer of the leadership if the leader's application fails, and not for a follower's", async () => {
    const failure = { ready: false, reason: 'the application exited', reason_code: 'app-starting' } as const;
    const adviceFor = async (id: number): Promise<string | undefined> =>
      (await collectorWith({ [id]: JSON.stringify(reportOf(id, failure)) }).collect()).troubles[0]?.advice;
    expect(await adviceFor(2)).to.include(`"paxosd transfer-leader --ask ${formatAddress(ADDRESSES[1]!)}"`);
    expect(await adviceFor(3))
      .to.match(/^Clients use the other nodes/)
      .and.not.include('transfer-leader');
  });

  it('advises that transfer before the skip of an entry', async () => {
    const { text: reason, suggestion } = suggesting('the application crashes at entry 7. Fix it', 'skip 7');
    const report = reportOf(2, { ready: false, reason, reason_code: 'app-crashing', suggestion });
    const [first] = (await collectorWith({ 2: JSON.stringify(report) }).collect()).troubles;
    expect(first?.advice).to.match(/transfer-leader.* As a last resort, the command below discards/);
  });

  it('reports clocks that differ from the majority', async () => {
    const clocks = [300, 86_400_000, -5_400_000];
    const members = ADDRESSES.map((address, i) => ({
      ...{ id: i + 1, address: formatAddress(address), role: 'voter' as const, presence: 'here' as const },
      ...{ state: 'follows', behind: 0, last_heard_ms_ago: 1, release: '0.3.0' },
      clock_ahead_ms: clocks[i]!,
    }));
    const { troubles } = await collectorWith({}, { members }).collect();
    expect(troubles.map(({ text }) => text)).to.eql([
      'The clock of node 2 is 24 h ahead.',
      'The clock of node 3 is 90 min behind.',
    ]);
  });

  it("shows the leader's calls and their problems", async () => {
    const call = { name: 'pay', open: 2, is_named: true, tries: 9, next_in_ms: 3000, reason: '503 x' };
    const calls = [{ ...call, failing_ms: 90_000 }];
    const view = await collectorWith({ 2: JSON.stringify(reportOf(2, { calls })) }).collect();
    expect(view.calls).to.equal('2 calls: 2 × pay, tried 9 times, retry in 3 s (503 x)');
    expect(view.troubles.map(({ text }) => text)).to.eql([
      'Calls to pay have been failing for a minute: 503 x.',
    ]);
    const odd = { ...reportOf(2), calls: [{ open: 1 }, 7, { name: 'mail' }] };
    expect(readReport(JSON.stringify(odd))?.calls.map(({ name }) => name)).to.eql(['mail']);
  });

  it('reports nodes of another cluster, and adds --as to commands if the cluster has a key', async () => {
    const foreign_nodes = ['10.0.0.9:7001', '10.0.0.8:7001'].map((address) => ({
      address,
      belongs_to: 'another cluster',
    }));
    const [change, waits_for] = ['member 4 is joining', 'it copies the log'];
    const { troubles } = await collectorWith(
      {},
      { neighbours: foreign_nodes, change, waits_for },
      true,
    ).collect();
    expect(troubles[0]?.text).to.equal(
      '10.0.0.8:7001 and 10.0.0.9:7001 treat node 1 as a member of another cluster.',
    );
    expect(troubles.map(({ command }) => command)).to.eql([
      `paxosd remove ${formatAddress(ADDRESSES[0]!)} --ask 10.0.0.8:7001 --as FILE`,
      `paxosd members --wait ${formatAddress(ADDRESSES[1]!)} --as FILE`,
    ]);
  });
});

describe("monitoring: the primary's report on another node", () => {
  const directory = {
    path: '/srv/dta',
    files: 0,
    watches: 1,
    max_watches: null,
    costly: ['slow'],
    set_aside: [],
  };
  const kept: KeptStatus = {
    ...{
      program: 'notes.py',
      file: '/srv/dta',
      bytes: 0,
      epoch: 1,
      starts: 0,
      unkept: [],
      ports: [],
      directory,
    },
    ...{ runs_on: formatAddress(ADDRESSES[1]!), since_ms: null, held_back: null, problem: null },
  };
  /** The collecting node has no program and no backup, like a witness. */
  const viewWith = (changes: Partial<KeptStatus>, more: object = {}): Promise<ClusterView> =>
    collectorWith({
      2: JSON.stringify({ ...reportOf(2, { kept: { ...kept, ...changes } }), ...more }),
    }).collect();
  const codesWith = async (changes: Partial<KeptStatus>): Promise<unknown[]> =>
    (await viewWith(changes)).troubles.map(({ code }) => code);

  it('is a problem with any outside file, by its kind and by whether the directory is empty', async () => {
    const file = { unreplicated: { databases: [], files: ['/srv/data/a.txt'] } };
    const database = { unreplicated: { databases: ['/srv/data/a.db'], files: [] } };
    expect(await codesWith({})).to.eql([]);
    expect(await codesWith(file)).to.eql(['directory-empty']);
    expect(await codesWith(database)).to.eql(['directory-empty']);
    expect(await codesWith({ ...file, bytes: 1 })).to.eql(['files-unreplicated']);
    expect(await codesWith({ ...database, bytes: 1 })).to.eql(['database-unreplicated']);
    expect(await codesWith({ ...database, directory: undefined })).to.eql(['database-unreplicated']);
  });

  it('is a problem with an exposed port only once a remote client uses it', async () => {
    const addresses = ['0.0.0.0:5222'];
    expect(await codesWith({ exposed: { addresses, clients: [] } })).to.eql([]);
    expect(await codesWith({ exposed: { addresses, clients: ['10.0.0.9'] } })).to.eql(['proxy-bypassed']);
  });

  it('shows the progress of the first copy', async () => {
    const { troubles } = await viewWith({
      runs_on: null,
      copy: { kind: 'adoption', done_bytes: 1, total_bytes: 4 },
    });
    expect(troubles[0]?.advice).to.include('Node 2 is replicating its files for the first time: 25% done.');
  });

  it("supplies the clients' plots, the expensive files and the backup", async () => {
    const client_seconds = { answers: [null, 0, 3], median_ms: [null, null, 500], p99_ms: [null, null, 600] };
    const view = await viewWith({}, { client_seconds, backup: { url: '/srv/s3', placement: 'same-device' } });
    expect(view.client_plots?.answers.slice(-3)).to.eql([null, 0, 3]);
    expect(view.client_plots?.median_ms.at(-1)).to.equal(500);
    expect(view.kept?.costly).to.eql(['slow']);
    expect(view.backup_state).to.include({ url: '/srv/s3', placement: 'same-device', is_restorable: false });
  });

  it("leaves the clients' plots empty if the primary runs 0.5.0", async () => {
    expect(new Set((await viewWith({})).client_plots?.answers)).to.eql(new Set([null]));
  });
});
