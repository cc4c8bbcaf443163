import { expect } from 'chai';
import { Candidates } from '../../../src/keep/primary/candidates.js';
import { NO_EPOCH } from '../../../src/keep/common/log-entries.js';
import { clientId } from '../../../src/core/types/ids.js';
import type { ReplicationPeers } from '../../../src/cluster/program/node/replication-peers.js';
import type { ReplicationMember } from '../../../src/cluster/program/program-status.js';

/** Member 2 is the primary. The tests run as member 1. */
const PRIMARY: Omit<ReplicationMember, 'idle_ms'> = {
  ...{ node: 2, role: 'voter', address: { address: '10.0.0.2', port: '7001' }, behind: 0, is_present: true },
  ...{ session: clientId(9), runs: 3, fronts: '8090', directory: 'empty', is_failing: false },
};

/** The fields of `ReplicationPeers` once the log has the format that a primary writes. */
const UPGRADED = { raiseFormat: () => undefined };

describe('keep, candidates for primary', () => {
  it('transfers the leadership to the primary once that has sent a message 2 s after the election', () => {
    const given: number[] = [];
    const view = {
      self: 1,
      leads: true,
      leader_timeout_ms: 5_000,
      committed: 0,
      voters: 2,
      members: [] as ReplicationMember[],
    };
    const handLeadTo = (node: number): Promise<void> => Promise.resolve(void given.push(node));
    const replication = Object.assign(view, { handLeadTo }) as unknown as ReplicationPeers;
    const candidates = new Candidates(replication, () => undefined);
    const poll = (now_ms: number, idle_ms: number): void => {
      view.members = [{ ...PRIMARY, idle_ms }];
      performance.now = () => now_ms;
      try {
        candidates.followPrimary({ ...NO_EPOCH, epoch: PRIMARY.runs, node: PRIMARY.node });
      } finally {
        Reflect.deleteProperty(performance, 'now');
      }
    };
    poll(10_000, 0);
    poll(11_900, 0);
    expect(given, 'the primary may have transferred it for "paxosd move"').to.deep.equal([]);
    poll(12_000, 2_100);
    expect(given, 'it may have died').to.deep.equal([]);
    poll(12_500, 1_500);
    expect(given, 'its address may have changed').to.deep.equal([]);
    poll(13_000, 500);
    expect(given).to.deep.equal([2]);
  });

  for (const [title, runs, epoch] of [
    ['its successor serves, and the local replica lags', 4, 3],
    ['its successor is still starting', 0, 4],
  ] as const) {
    it(`ignores a former primary that resumes and reports its epoch while ${title}`, () => {
      const events: unknown[] = [];
      const members = [PRIMARY, { ...PRIMARY, node: 3, runs }].map((one) => ({ ...one, idle_ms: 0 }));
      const handLeadTo = (node: number): Promise<void> => Promise.resolve(void events.push(node));
      const peers = { self: 3, leads: true, leader_timeout_ms: 250, committed: 0, members, handLeadTo };
      const candidates = new Candidates(
        peers as unknown as ReplicationPeers,
        (_, code) => void events.push(code),
      );
      try {
        for (const now_ms of [0, 3_000]) {
          performance.now = () => now_ms;
          candidates.followPrimary({ ...NO_EPOCH, epoch, node: epoch === PRIMARY.runs ? 2 : 3 });
        }
      } finally {
        Reflect.deleteProperty(performance, 'now');
      }
      expect(events).to.deep.equal([]);
    });
  }

  it('transfers the leadership to a primary that cannot reach the log, once the log is idle', () => {
    const transfers = (
      health: ReplicationMember['health'],
      growth: number,
      more = {},
      report = {},
    ): number[] => {
      const given: number[] = [];
      const members = [{ ...PRIMARY, runs: 0, idle_ms: 0, health, ...report }];
      const handLeadTo = (node: number): Promise<void> => Promise.resolve(void given.push(node));
      const peers = { self: 1, leads: true, leader_timeout_ms: 250, committed: 0, members, handLeadTo };
      const candidates = new Candidates(peers as unknown as ReplicationPeers, () => undefined);
      try {
        for (const now_ms of [0, 1_000, 2_000, 3_000]) {
          performance.now = () => now_ms;
          peers.committed += growth;
          candidates.followPrimary({ ...NO_EPOCH, node: 2, session: 9, has_files: true, ...more });
        }
      } finally {
        Reflect.deleteProperty(performance, 'now');
      }
      return given;
    };
    expect(transfers('starting', 0)).to.deep.equal([2]);
    expect(transfers('paused', 0)).to.deep.equal([2]);
    expect(transfers('starting', 1), 'it is sending its data').to.deep.equal([]);
    expect(transfers('stopping', 0), 'it is switching over').to.deep.equal([]);
    expect(transfers('paused', 0, { node: 3 }), 'its epoch has ended').to.deep.equal([]);
  });

  it('routes a proxy port to the primary with the latest epoch, but never to this node', () => {
    const epochOfRoute = (...runs: number[]): number | undefined => {
      const members = runs.map((one, i) => ({ ...PRIMARY, node: i + 1, runs: one }));
      const peers = { self: 1, members } as unknown as ReplicationPeers;
      return new Candidates(peers, () => undefined).proxyOfPrimary()?.epoch;
    };
    expect(epochOfRoute(0, 3, 4)).to.equal(4);
    expect(epochOfRoute(0, 4, 3)).to.equal(4);
    expect(epochOfRoute(3, 0, 0), 'its program has just stopped').to.equal(undefined);
  });

  it('keeps an unresponsive member eligible for the leader timeout, and for at least 400 ms', () => {
    for (const [leader_timeout_ms, failover_ms] of [
      [250, 400],
      [2_000, 2_000],
    ] as const) {
      const member = (node: number, idle_ms: number): ReplicationMember => ({
        ...PRIMARY,
        node,
        idle_ms,
      });
      const members = [member(1, 0), member(2, failover_ms), member(3, failover_ms + 1)];
      const replication = {
        self: 1,
        leads: true,
        leader_timeout_ms,
        voters: 3,
        members,
        ...UPGRADED,
      } as unknown as ReplicationPeers;
      const eligible = new Candidates(replication, () => undefined).eligible({
        ...NO_EPOCH,
        has_files: true,
      });
      expect(eligible.map(({ node }) => node)).to.deep.equal([1, 2]);
    }
  });

  it('logs why the first start waits, unless this replica is merely behind the log', () => {
    const members = [
      { ...PRIMARY, node: 1, runs: 0, idle_ms: 0, directory: 'empty' },
      { ...PRIMARY, idle_ms: 0, directory: undefined },
    ];
    const loggedWith = (state: object): string[] => {
      const peers = { self: 1, leader_timeout_ms: 400, voters: 2, members, ...UPGRADED, ...state };
      const logged: string[] = [];
      const now = performance.now.bind(performance);
      const candidates = new Candidates(peers as unknown as ReplicationPeers, (_, code) => logged.push(code));
      performance.now = () => now() + 600_000;
      try {
        expect(candidates.eligible(NO_EPOCH)).to.deep.equal([]);
      } finally {
        Reflect.deleteProperty(performance, 'now');
      }
      return logged;
    };
    expect(loggedWith({ primary: members[1] }), 'joining a running cluster').to.deep.equal([]);
    expect(loggedWith({ is_replaying: true }), 'after a restart of all nodes').to.deep.equal([]);
    expect(loggedWith({})).to.deep.equal(['keep-waits']);
  });

  it('prefers any working member to a last resort, and that to one with a problem', () => {
    const reports = [{ is_last_resort: true }, { problem: 'its port is in use' }, { behind: 5 }];
    const members = reports.map((report, i) => ({ ...PRIMARY, node: i + 1, idle_ms: 0, ...report }));
    const peers = {
      self: 1,
      leader_timeout_ms: 400,
      voters: 3,
      members,
      ...UPGRADED,
    } as unknown as ReplicationPeers;
    const epochs = { ...NO_EPOCH, node: 4, has_files: true, is_directory: true } as const;
    expect(new Candidates(peers, () => undefined).eligible(epochs).map(({ node }) => node)).to.eql([3, 1, 2]);
  });

  it('gives the other members 10 s to become ready after a restart of all nodes or of a majority, before it promotes a last resort', () => {
    const member = (node: number, report: object) => ({ ...PRIMARY, node, idle_ms: 0, runs: 0, ...report });
    const members = [member(1, { is_last_resort: true }), member(2, { is_failing: true })];
    const peers = {
      self: 1,
      leads: true,
      leader_timeout_ms: 400,
      voters: 3,
      members,
      witnesses: [],
      ...UPGRADED,
      is_pair: false,
    };
    const epochs = { ...NO_EPOCH, node: 2, has_files: true, is_directory: true } as const;
    const newCandidates = () => new Candidates(peers as unknown as ReplicationPeers, () => undefined);
    const waitsAt = (candidates: Candidates, now_ms: number) => {
      performance.now = () => now_ms;
      try {
        return candidates.membersEvent(epochs, true).awaits_primary;
      } finally {
        Reflect.deleteProperty(performance, 'now');
      }
    };

    const restarted = newCandidates();
    expect([0, 9_900, 10_000].map((now_ms) => waitsAt(restarted, now_ms))).to.eql([true, true, false]);

    members[1] = member(2, { runs: 3 });
    const running = newCandidates();
    running.followPrimary(epochs);
    members[1] = member(2, { is_failing: true });
    expect(waitsAt(running, 0), 'an ordinary failover').to.equal(false);

    members[1] = member(2, { runs: 3 });
    const alone = newCandidates();
    alone.followPrimary(epochs);
    members[1] = member(2, { runs: 3, is_failing: true, idle_ms: 150 });
    expect(waitsAt(alone, 0), 'the majority may have ended with the primary').to.equal(true);
    members[1] = member(2, { is_failing: true, idle_ms: 50 });
    expect(waitsAt(alone, 100), 'a majority has been seen since').to.equal(false);

    members[1] = member(2, { idle_ms: 2_000 });
    peers.is_pair = true;
    expect(waitsAt(running, 1_000), 'the survivor of a pair').to.equal(false);
    peers.is_pair = false;
    waitsAt(running, 60_000);
    members[1] = member(2, { is_failing: true });
    const after_outage = [60_100, 69_900, 70_000].map((now_ms) => waitsAt(running, now_ms));
    expect(after_outage, 'the return of a majority').to.eql([true, true, false]);

    members[1] = member(2, { session: clientId(10) });
    expect(waitsAt(newCandidates(), 0), 'another member is ready').to.equal(false);
  });

  it('logs the state of each voter once it has had no successor for 10 s', () => {
    const reports = [{ session: clientId(0) }, { is_failing: true, problem: 'its disk is full' }];
    const members = reports.map((report, i) => ({ ...PRIMARY, node: i + 1, idle_ms: 0, runs: 0, ...report }));
    const peers = {
      self: 1,
      leads: true,
      leader_timeout_ms: 400,
      voters: 3,
      members,
      witnesses: [],
      ...UPGRADED,
    };
    const epochs = { ...NO_EPOCH, node: 3, has_files: true, is_directory: true } as const;
    const logged: string[] = [];
    try {
      performance.now = () => 0;
      const candidates = new Candidates(peers as unknown as ReplicationPeers, (_level, _code, text) =>
        logged.push(text),
      );
      for (const now_ms of [0, 9_000, 10_000, 11_000]) {
        performance.now = () => now_ms;
        candidates.membersEvent(epochs, true);
      }
    } finally {
      Reflect.deleteProperty(performance, 'now');
    }
    expect(logged).to.have.length(1);
    expect(logged[0]).to.match(/member 1: it has not connected .*; member 2: its disk is full/);
  });

  it('promotes no member until the log has the format that a primary writes', () => {
    const members = [1, 2, 3].map((node) => ({ ...PRIMARY, node, idle_ms: 0 }));
    let unsupported: string | undefined = 'waiting for the leader';
    const peers = { self: 1, leader_timeout_ms: 400, voters: 3, members, raiseFormat: () => unsupported };
    const candidates = new Candidates(peers as unknown as ReplicationPeers, () => undefined);
    const epochs = { ...NO_EPOCH, node: 2, has_files: true, is_directory: true, has_tree: true } as const;
    expect(candidates.eligible(epochs)).to.deep.equal([]);
    unsupported = undefined;
    expect(candidates.eligible(epochs).map(({ node }) => node)).to.deep.equal([1, 2, 3]);
  });

  it('reports a majority only if most voters are reachable', () => {
    const members = [0, 900, 1_100].map((idle_ms, i) => ({ ...PRIMARY, node: i + 1, idle_ms }));
    const hasMajority = (voters: number): boolean =>
      new Candidates({ voters, members, witnesses: [] } as unknown as ReplicationPeers, () => undefined)
        .has_majority;
    expect([3, 4].map(hasMajority)).to.deep.equal([true, false]);
  });

  describe('with three reachable voters', () => {
    const eligible = (has_files: boolean, ...reports: Partial<ReplicationMember>[]): number[] => {
      const members = reports.map((report, i) => ({
        ...PRIMARY,
        node: i + 1,
        runs: 0,
        idle_ms: 0,
        ...report,
      }));
      const peers = { ...UPGRADED, self: 1, leads: true, leader_timeout_ms: 250, voters: 3, members };
      const candidates = new Candidates(peers as unknown as ReplicationPeers, () => undefined);
      return candidates.eligible({ ...NO_EPOCH, has_files }).map(({ node }) => node);
    };

    it('prefers the successor that a primary has appointed when it ended the current epoch', () => {
      const primary = { node: NO_EPOCH.node, is_failing: true, successor: 3 };
      expect(eligible(true, {}, { ...primary, crashed: NO_EPOCH.epoch }, {})).to.eql([3, 1]);
      expect(eligible(true, {}, { ...primary, crashed: NO_EPOCH.epoch + 1 }, {})).to.eql([1, 3]);
    });

    it('starts first on the member that has files, and nowhere if two have some', () => {
      const [files, adopt] = [{ directory: 'files' }, { directory: 'adopt' }];
      expect(eligible(false, {}, {}, {})).to.deep.equal([1, 2, 3]);
      expect(eligible(false, {}, files, {})).to.deep.equal([2]);
      expect(eligible(false, {}, files, files)).to.deep.equal([]);
      expect(eligible(false, {}, files, adopt)).to.deep.equal([3]);
      expect(eligible(false, {}, { ...files, is_failing: true }, {})).to.deep.equal([]);
      expect(eligible(false, {}, files)).to.deep.equal([]);
    });

    it('excludes a failing member, and tries one with a known problem last', () => {
      expect(eligible(true, { problem: 'port in use' }, { is_failing: true }, {})).to.deep.equal([3, 1]);
    });
  });
});
