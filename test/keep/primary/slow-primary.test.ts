import { expect } from 'chai';
import type { VoterContact } from '../../../src/cluster/program/program-status.js';
import { clientId } from '../../../src/core/types/ids.js';
import { SlowPrimary, type ServiceSample } from '../../../src/keep/primary/slow-primary.js';

const POLL_MS = 500;
const REPORT = { session: clientId(7), runs: 0, fronts: '', file: '', is_failing: false };

/** The differences from a cluster of three in which only the primary, node 1, is slow, and requests wait. */
interface Situation {
  readonly wait_ms?: number;
  /** See `ServiceSample`. */
  readonly service?: Partial<ServiceSample>;
  readonly is_pair?: boolean;
  /** By node, from the primary on. */
  readonly voters?: readonly Partial<VoterContact>[];
  readonly eligible?: readonly number[];
  /** The epochs that a move for slowness has begun. The current one is 3. */
  readonly moves?: readonly number[];
}

class Primary {
  readonly policy = new SlowPrimary({ grace_ms: 5_000, silence_ms: 400, heartbeat_ms: 200 });
  /** The reason of the last decision. */
  reason = '';
  #now_ms = 0;

  /** Returns the time until the switchover and its target; undefined if there is none within `ms`. */
  run(ms: number, situation: Situation = {}): [after_ms: number, to: number] | undefined {
    const { wait_ms = 3_000, is_pair = false, eligible = [1, 2, 3], moves = [] } = situation;
    const voters = (is_pair ? [1, 2] : [1, 2, 3]).map((node) => ({
      ...{ node, report: REPORT, idle_ms: 0, is_rejected: false, is_isolated: false, silent_peers: [] },
      ...{
        is_slow: node === 1,
        is_fast: false,
        is_delayed: false,
        flush_ms: 0,
        ...situation.voters?.[node - 1],
      },
    }));
    const epochs = { epoch: 3, node: 1, session: 7 };
    const cluster = { epochs, voters, leadership: 'other', is_pair, is_refusing: false } as const;
    for (let elapsed_ms = POLL_MS; elapsed_ms <= ms; elapsed_ms += POLL_MS) {
      this.#now_ms += POLL_MS;
      const decision = this.policy.poll(this.#now_ms, cluster, {
        stage: 'running',
        has_started: true,
        is_serving: true,
        paused_ms: 0,
        gate_wait_ms: wait_ms,
        has_slow_disk: false,
        programWait_ms: () => 0,
        eligible: eligible.map((node) => ({ node, session: 7 })),
        failovers: moves.map((epoch) => ({ epoch, from: 2, to: 1, cause: 'slow', at_ms: 0, waited_ms: 0 })),
        ...situation.service,
      });
      this.reason = decision.reason;
      if (decision.action === 'switch-over') return [elapsed_ms, decision.to.node];
    }
    return undefined;
  }
}

const FAILED = { report: { ...REPORT, problem: 'its port is in use' } };
const UNFINISHED = { report: { ...REPORT, problem: 'it is writing its files', is_warning: true } };

const LONG_REQUEST = { programWait_ms: () => 30_000 };

describe('keep, a slow primary', () => {
  for (const [title, situation, expected] of [
    ['requests wait', {}, [20_000, 2]],
    ['requests wait in a pair', { is_pair: true }, [20_000, 2]],
    ['its program stays paused', { wait_ms: 0, service: { paused_ms: 3_000 } }, [20_000, 2]],
    ['forwarded requests wait', { wait_ms: 0, voters: [{}, { is_delayed: true }] }, [20_000, 2]],
    ['a restart does not finish', { wait_ms: 0, service: { stage: 'confirming' } }, [20_000, 2]],
    ['a requested switchover does not finish', { wait_ms: 0, service: { stage: 'left' } }, [20_000, 2]],
    [
      'the program may be waiting for its slow disk',
      { wait_ms: 0, service: { ...LONG_REQUEST, has_slow_disk: true } },
      [20_000, 2],
    ],
    [
      'the others have passed a test since their long flush',
      { voters: [{}, { flush_ms: 600, is_fast: true }, { flush_ms: 3_000, is_fast: true }] },
      [20_000, 2],
    ],
    ['the program would fail on the first candidate', { voters: [{}, FAILED] }, [20_000, 3]],
    ['the program has just moved for the same reason', { moves: [3] }, [200_000, 2]],
    ['an earlier epoch began for the same reason', { moves: [2] }, [20_000, 2]],
    [
      'it is not known to be slow, but has been paused for five minutes',
      { voters: [{ is_slow: false }], service: { paused_ms: 300_000 } },
      [20_000, 2],
    ],
  ] as const) {
    it(`switches over after ${expected[0]} ms if ${title}`, () => {
      expect(new Primary().run(600_000, situation)).to.eql(expected);
    });
  }

  it('stays if it resumes soon after a long outage of the whole network', () => {
    const primary = new Primary();
    const paused = { wait_ms: 0, service: { paused_ms: 360_000 } };
    const silent = { is_slow: false, idle_ms: 360_000 };
    expect(primary.run(60_000, { ...paused, voters: [{ is_slow: false }, silent, silent] })).to.equal(
      undefined,
    );
    expect(primary.reason).to.equal('no-better-machine');
    expect(primary.run(5_000, { ...paused, voters: [{ is_slow: false }] })).to.equal(undefined);
    expect(primary.run(60_000, { wait_ms: 0, voters: [{ is_slow: false }] })).to.equal(undefined);
  });

  for (const [title, situation, reason] of [
    ['requests are served promptly', { wait_ms: 900 }, 'no-harm'],
    ['only its link is slow, and a long poll waits', { wait_ms: 0, service: LONG_REQUEST }, 'no-harm'],
    ['it is copying the initial files', { service: { stage: 'confirming', has_started: false } }, 'no-harm'],
    ['requests wait, but it is fast', { voters: [{ is_slow: false }] }, 'not-slow'],
    ['another disk of every majority is slow', { voters: [{}, {}, { is_slow: true }] }, 'no-better-machine'],
    ['another voter reports a long flush', { voters: [{}, {}, { flush_ms: 3_000 }] }, 'no-better-machine'],
    ['another voter is down', { voters: [{}, {}, { idle_ms: 5_000 }] }, 'no-better-machine'],
    ['no other node is eligible', { eligible: [1] }, 'no-better-machine'],
    [
      'the replicas are still writing their files',
      { voters: [{}, UNFINISHED, UNFINISHED] },
      'no-better-machine',
    ],
    ['the program would fail elsewhere', { voters: [{}, FAILED, FAILED] }, 'no-better-machine'],
  ] as const) {
    it(`stays if ${title}`, () => {
      const primary = new Primary();
      expect(primary.run(600_000, situation)).to.equal(undefined);
      expect(primary.reason).to.eql(reason);
    });
  }

  it('forgets rare delays, and an earlier move once it has served promptly for a minute', () => {
    const primary = new Primary();
    for (let i = 0; i < 10; i++) {
      expect(primary.run(5_000, { moves: [3] })).to.equal(undefined);
      primary.run(120_000, { moves: [3], wait_ms: 0 });
    }
    expect(primary.run(60_000, { moves: [3] })).to.eql([20_000, 2]);
  });

  it('asks for a failover if the switchover takes two grace periods, while there is a successor', () => {
    const primary = new Primary();
    primary.run(60_000);
    const after = (ms: number, situation?: Situation): boolean => {
      expect(primary.run(ms, situation), 'a second switchover').to.equal(undefined);
      return primary.policy.needs_failover;
    };
    expect(after(10_000)).to.equal(false);
    expect(after(500)).to.equal(true);
    expect(after(500, { eligible: [] })).to.equal(false);
  });
});
