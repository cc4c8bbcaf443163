import { expect } from 'chai';
import { shortened } from '../../../../src/cluster/program/node/replication-peers.js';
import { memberId, type ClientId } from '../../../../src/core/types/ids.js';
import type { Member } from '../../../../src/core/types/membership.js';
import {
  MAX_SWITCHOVER_MS,
  SwitchoverMonitor,
  chooseSwitchoverTarget,
} from '../../../../src/cluster/program/node/switchover.js';
import { ProgramWatch, type ReplicationMember } from '../../../../src/cluster/program/program-status.js';
import { ReplicationPeers } from '../../../../src/cluster/program/node/replication-peers.js';

function member(id: number, role: Member['role'] = 'voter'): Member {
  return { id: memberId(id), role, address: { address: `10.0.0.${id}`, port: '7001' }, journal: '' };
}

function replica(node: number, changes: Partial<ReplicationMember> = {}): ReplicationMember {
  return {
    ...{ node, address: member(node).address, role: 'voter', is_present: true, idle_ms: 0, behind: 0 },
    ...{ session: node as ClientId, runs: 0, fronts: '', file: '', is_failing: false },
    ...changes,
  };
}

const PRIMARY = 1;

describe('a switchover', () => {
  const members = [1, 2, 3].map((id) => member(id));

  it('selects the requested member, or else the one with the least lag', () => {
    const all = [replica(1), replica(2, { behind: 5 }), replica(3)];
    expect(chooseSwitchoverTarget(members, all, PRIMARY, 2)).to.eql({ ok: true, node: 2, session: 2 });
    expect(chooseSwitchoverTarget(members, all, PRIMARY, undefined)).to.eql({
      ok: true,
      node: 3,
      session: 3,
    });
  });

  it('ends with the advice to force it if the old primary does not finish its last commits', () => {
    const monitor = new SwitchoverMonitor({ wanted: 2, from: PRIMARY, now_ms: 0 });
    const all = [replica(1, { health: 'paused' }), replica(2), replica(3)];
    expect(monitor.poll(all, 30_000)).to.equal(undefined);
    expect(monitor.poll(all, 30_001))
      .to.include({ is_timeout: true })
      .and.property('text')
      .to.include('--force');
  });

  it('is refused with the cause and remedy for each member if none is eligible', () => {
    const refusal = (change: Partial<ReplicationMember>): string => {
      const chosen = chooseSwitchoverTarget(members, [replica(1), replica(2, change)], PRIMARY, 2);
      return chosen.ok ? '' : chosen.text;
    };
    expect(refusal({ is_present: false })).to.equal('member 2 is unreachable: restart it at 10.0.0.2:7001');
    expect(refusal({ is_failing: true })).to.include('see the log there');
    expect(refusal({ is_failing: true, problem: 'the volume is full' })).to.include('the volume is full');
    expect(refusal({ session: 0 as ClientId })).to.include('try again');
    const none = chooseSwitchoverTarget(members, [replica(1)], PRIMARY, undefined);
    expect(none.ok ? '' : none.text).to.match(
      /^member 2 does not replicate the program: .*--keep.*; member 3 does not/,
    );
    const learner = chooseSwitchoverTarget(
      [member(1), member(2, 'learner')],
      [replica(1), replica(2)],
      PRIMARY,
      2,
    );
    expect(learner).to.eql({ ok: false, text: 'member 2 is not a voter, and only has a copy' });
    expect(chooseSwitchoverTarget([member(1)], [replica(1)], PRIMARY, undefined)).to.eql({
      ok: false,
      text: 'there is no other member',
    });
  });

  it('reports an unknown outcome if the target becomes unreachable', () => {
    const monitor = new SwitchoverMonitor({ wanted: 2, now_ms: 0 });
    expect(monitor.poll([replica(2, { is_present: false })], 100)).to.include({
      ok: false,
      is_timeout: true,
    });
  });

  it("keeps the end of a long problem, which has the program's last output", () => {
    const problem = shortened(`it exited after the output "${'a long prefix '.repeat(20)}no such file"`);
    expect(problem)
      .to.have.length(200)
      .and.match(/^it exited .* no such file"$/);
  });

  it('completes when the program stays up on the target, and fails on crashes or a timeout', () => {
    const poll = (...steps: readonly [now_ms: number, ...all: ReplicationMember[]][]): unknown[] => {
      const monitor = new SwitchoverMonitor({ wanted: 2, now_ms: 0 });
      return steps.map(([now_ms, ...all]) => monitor.poll(all, now_ms));
    };
    const there = replica(2, { runs: 5 });
    expect(poll([100, there], [3_000, there], [3_100, there])).to.eql([
      ...[undefined, undefined],
      { ok: true, member: 2 },
    ]);
    const [, failed] = poll([100, there], [2_000, replica(2, { is_failing: true }), replica(3, { runs: 6 })]);
    expect(failed)
      .to.have.property('text')
      .that.matches(/cannot run on member 2: .* if it can run the program/);
    const [slow, late] = poll([MAX_SWITCHOVER_MS, replica(2)], [MAX_SWITCHOVER_MS + 1, replica(2)]);
    expect(slow, 'a slow start').to.equal(undefined);
    expect(late)
      .to.have.property('text')
      .that.matches(/has not accepted a connection on member 2 within 600 s/);
    const [stays] = poll([10_001, replica(PRIMARY, { runs: 4 }), replica(2)]);
    expect(stays)
      .to.have.property('text')
      .that.matches(/the primary is member 1/);
  });
});

describe('a switchover to an excluded member', () => {
  for (const [report, cause] of [
    [{}, 'it stores or transfers data much more slowly than the other voters'],
    [{ is_failing: true, problem: 'its volume is frozen' }, 'its volume is frozen'],
  ] as const) {
    it(`is refused because ${cause}`, async () => {
      const state = { config: { self: 0 }, learner: { membership: { members: [member(1), member(2)] } } };
      const peerState = () => ({ exclusion: 'too-slow', is_present: false, keeps: replica(2, report) });
      const peers = new ReplicationPeers({ state, peers: { peerState }, now_ms: () => 0 } as never);
      peers.attach({} as never);
      expect(await peers.move(2)).to.eql({ ok: false, text: `member 2 cannot become the primary: ${cause}` });
    });

    it(`has an unknown outcome if the member is excluded meanwhile because ${cause}`, async () => {
      const state = { config: { self: 0 }, learner: { membership: { members: [member(1), member(2)] } } };
      const target = { is_present: true, keeps: replica(2) };
      const peers = new ReplicationPeers({
        state,
        peers: { peerState: () => target },
        now_ms: () => 0,
      } as never);
      const excluded = { exclusion: 'too-slow', is_present: false, keeps: replica(2, report) };
      peers.attach({ moveTo: () => Object.assign(target, excluded) } as never);
      const outcome = await peers.move(2);
      expect(outcome).to.include({ ok: false, is_timeout: true });
      expect(outcome).to.have.property('text').that.includes(cause);
    });
  }
});

describe('a new primary that often pauses its program under load', () => {
  const running = replica(2, { runs: 5 });
  const paused = replica(2, { health: 'paused' });

  it('completes the switchover, unlike one whose program restarts', () => {
    const outcomeWith = (interruption: ReplicationMember): unknown => {
      const monitor = new SwitchoverMonitor({ wanted: 2, now_ms: 0 });
      monitor.poll([running], 0);
      monitor.poll([interruption], 2_000);
      monitor.poll([running], 3_000);
      return monitor.poll([running], 4_000);
    };
    expect(outcomeWith(paused)).to.eql({ ok: true, member: 2 });
    expect(outcomeWith(replica(2, { health: 'starting' }))).to.equal(undefined);
  });

  it('must serve for 3 s in total, however long its pauses are', () => {
    const monitor = new SwitchoverMonitor({ wanted: 2, now_ms: 0 });
    for (let now_ms = 0; now_ms < 40_000; now_ms += 4_000) {
      expect(monitor.poll([running], now_ms)).to.equal(undefined);
      expect(monitor.poll([paused], now_ms + 300)).to.equal(undefined);
    }
    expect(monitor.poll([running], 40_000)).to.eql({ ok: true, member: 2 });
  });

  it('records one start of the program', () => {
    let starts = 0;
    const watch = new ProgramWatch({ self: 2, now_ms: () => 0, onRuns: () => starts++ });
    for (const report of [paused, running, paused, paused, running]) watch.poll([report]);
    expect(starts).to.equal(1);
  });
});
