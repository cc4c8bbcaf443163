import { expect } from 'chai';
import type { ReplicationReport, VoterContact } from '../../../src/cluster/program/program-status.js';
import { clientId } from '../../../src/core/types/ids.js';
import type { PortStatus } from '../../../src/driver/ports.js';
import { PrimaryMonitor, type ClusterSample } from '../../../src/keep/primary/primary-monitor.js';
import { RefusalProbe } from '../../../src/keep/primary/refusal-probe.js';

const POLL_MS = 50;
const SESSION = clientId(7);

/** The differences from a healthy cluster of three, whose primary is node 1. */
interface Situation extends Partial<Omit<ClusterSample, 'voters' | 'epochs'>> {
  /** Whether the primary has sent nothing since the situation began. */
  readonly is_silent?: boolean;
  readonly primary?: Partial<VoterContact>;
  readonly report?: Partial<ReplicationReport>;
  readonly third?: Partial<VoterContact>;
}

/** The monitor of node 2, in virtual time. */
class Replica {
  readonly monitor = new PrimaryMonitor({ grace_ms: 5_000, silence_ms: 400, heartbeat_ms: 200 });
  now_ms = 0;
  epoch = 1;

  constructor() {
    this.run(10_000, {});
  }

  /** Returns the time until the verdict; undefined if there is none within `ms`. */
  run(ms: number, situation: Situation): number | undefined {
    for (let elapsed_ms = POLL_MS; elapsed_ms <= ms; elapsed_ms += POLL_MS) {
      this.now_ms += POLL_MS;
      this.monitor.poll(this.now_ms, this.#sample(situation, elapsed_ms));
      if (this.monitor.verdict !== undefined) return elapsed_ms;
    }
    return undefined;
  }

  #sample({ is_silent, primary, report, third, ...rest }: Situation, elapsed_ms: number): ClusterSample {
    const voter = (node: number): VoterContact => ({
      node,
      report: {
        session: SESSION,
        runs: node === 1 ? this.epoch : 0,
        fronts: '',
        is_failing: false,
        ...report,
      },
      idle_ms: node === 1 && is_silent ? elapsed_ms : 0,
      is_rejected: false,
      is_isolated: false,
      is_slow: false,
      is_fast: false,
      is_delayed: false,
      flush_ms: 0,
      silent_peers: is_silent ? [1] : [],
    });
    const voters = [
      { ...voter(1), ...primary },
      voter(2),
      ...(rest.is_pair ? [] : [{ ...voter(3), ...third }]),
    ];
    const epochs = { epoch: this.epoch, node: 1, session: SESSION };
    return { epochs, voters, leadership: 'other', is_pair: false, is_refusing: false, ...rest };
  }
}

describe('keep, when the primary is replaced', () => {
  for (const [title, situation, cause, after_ms] of [
    ['has a new session', { report: { session: clientId(8) } }, 'restarted', 50],
    ['runs without --keep', { primary: { report: undefined } }, 'restarted', 50],
    ['reports a failure', { report: { is_failing: true } }, 'failed', 50],
    ['gives up because it is slow', { primary: { is_slow: true }, report: { is_failing: true } }, 'slow', 50],
    [
      'is slow and has a broken volume',
      { primary: { is_slow: true }, report: { is_failing: true, problem: 'its volume is frozen' } },
      'failed',
      50,
    ],
    ['is rejected', { primary: { is_rejected: true } }, 'removed', 50],
    ['is silent and refuses connections', { is_silent: true, is_refusing: true }, 'exited', 450],
    ['is silent', { is_silent: true }, 'silent', 5_200],
    ['is silent in a pair', { is_silent: true, is_pair: true }, 'silent', 5_200],
    ['has never been seen', { primary: { idle_ms: undefined } }, 'silent', 5_050],
    ['has been isolated for 3 s', { primary: { is_isolated: true } }, 'isolated', 2_050],
    ['cannot commit', { report: { is_stalled: true } }, 'blocked', 5_050],
    ['takes part in no election of a pair', { is_pair: true, leadership: 'none' }, 'blocked', 5_050],
    [
      'cannot reach the leader',
      { is_silent: true, leadership: 'self', third: { silent_peers: [] } },
      'silent',
      5_200,
    ],
  ] as const) {
    it(`replaces one that ${title} after ${after_ms} ms`, () => {
      const replica = new Replica();
      expect(replica.run(60_000, situation)).to.equal(after_ms);
      expect(replica.monitor.verdict).to.equal(cause);
    });
  }

  for (const [title, situation] of [
    ['is slow and often paused', { primary: { is_slow: true }, report: { health: 'paused' } }],
    ['greets, although a firewall refuses connections', { is_refusing: true }],
    [
      'cannot commit because another disk is slow',
      { report: { is_stalled: true }, third: { is_slow: true } },
    ],
    [
      'cannot commit while another voter reports a long flush',
      { report: { is_stalled: true }, third: { flush_ms: 3_000 } },
    ],
    ['is silent like all others', { is_silent: true, third: { idle_ms: 500 } }],
    ['lacks only its link to this replica', { is_silent: true, third: { silent_peers: [] } }],
  ] as const) {
    it(`retains one that ${title}`, () => expect(new Replica().run(120_000, situation)).to.equal(undefined));
  }

  it('distinguishes a primary that has worked from one of before a restart of all nodes', () => {
    const replica = new Replica();
    Object.assign(replica, {
      monitor: new PrimaryMonitor({ grace_ms: 5_000, silence_ms: 400, heartbeat_ms: 200 }),
    });
    replica.run(1_000, { report: { session: clientId(8), runs: 0 } });
    expect(replica.monitor.has_seen_primary).to.equal(false);
    replica.run(1_000, { report: { runs: 0 } });
    expect(replica.monitor.has_seen_primary).to.equal(true);
    expect(replica.monitor.served_ms).to.equal(undefined);
  });

  it('forgets single stalls, and adds up frequent ones', () => {
    const stallsUntilVerdict = (quiet_ms: number): number => {
      const replica = new Replica();
      for (let stalls = 1; stalls <= 20; stalls++) {
        if (replica.run(2_200, { is_silent: true }) !== undefined) return stalls;
        replica.run(quiet_ms, {});
      }
      return Infinity;
    };
    expect(stallsUntilVerdict(20_000)).to.equal(Infinity);
    expect(stallsUntilVerdict(2_000)).to.equal(3);
  });

  it('dates an outage from the start of a link fault, although the primary has reported no problem', () => {
    const replica = new Replica();
    replica.run(POLL_MS, { primary: { is_isolated: true } });
    expect(replica.monitor.served_ms).to.equal(replica.now_ms - 3_000);
  });

  it('lets a primary continue that returns before the others could act on their verdict', () => {
    const replica = new Replica();
    const silent = { is_pair: true, primary: { idle_ms: 1_000 } };
    replica.run(60_000, silent);
    for (let i = 0; i < 100; i++) expect(replica.run(POLL_MS, silent)).to.equal(POLL_MS);
    expect(replica.run(1_000, { is_pair: true, leadership: 'none' })).to.equal(undefined);
  });

  it('does not attribute a pause of its own process to the primary of a pair', () => {
    const replica = new Replica();
    replica.now_ms += 60_000;
    expect(replica.run(1_000, { is_pair: true, primary: { idle_ms: 60_000 } })).to.equal(undefined);
  });

  it('doubles the grace period up to a minute while stalls end every start, and resets it once one serves', () => {
    const replica = new Replica();
    const starting = { report: { runs: 0 } };
    const periods_ms = Array.from({ length: 7 }, () => {
      replica.run(120_000, { ...starting, is_silent: true });
      replica.epoch++;
      replica.run(1_000, starting);
      return replica.monitor.grace_ms;
    });
    expect(periods_ms).to.eql([5_000, 10_000, 20_000, 40_000, 60_000, 60_000, 60_000]);
    replica.run(POLL_MS, {});
    expect(replica.monitor.grace_ms).to.equal(5_000);
  });

  it('retains a primary that serves after a stall that only the doubled grace period has excused', () => {
    const replica = new Replica();
    const starting = { report: { runs: 0 } };
    replica.epoch++;
    replica.run(120_000, { ...starting, is_silent: true });
    replica.epoch++;
    expect(replica.run(8_000, { ...starting, is_silent: true })).to.equal(undefined);
    replica.run(1_000, starting);
    expect(replica.run(10_000, {})).to.equal(undefined);
  });
});

describe("keep, the probe of the primary's port", () => {
  /** Polls once a second, with the port's state, whether the primary is silent, and the epoch. */
  function isRefusingAfter(...polls: readonly (readonly [PortStatus, boolean, number?])[]): boolean {
    let respond: ((answer: PortStatus) => void) | undefined;
    const probe = new RefusalProbe((_, onAnswer) => {
      respond = onAnswer;
      return () => undefined;
    });
    for (const [second, [port, is_silent, epoch = 1]] of polls.entries()) {
      probe.poll(second * 1_000, epoch, { node: 1, idle_ms: is_silent ? 1_500 : 0, is_silent });
      respond?.(port);
      respond = undefined;
    }
    return probe.is_refusing;
  }

  it('counts a refusal after a pause, until the primary greets again', () => {
    const polls = [
      ['listens', false],
      ['listens', true],
      ['unknown', true],
      ['refused', true],
    ] as const;
    expect(isRefusingAfter(...polls)).to.equal(true);
    expect(isRefusingAfter(...polls, ['refused', false], ['unknown', false])).to.equal(false);
  });

  it('counts a refusal that is the first result, as on a node that has just started', () => {
    expect(isRefusingAfter(['refused', true])).to.equal(true);
    expect(isRefusingAfter(['refused', false], ['refused', true], ['refused', true])).to.equal(true);
    expect(isRefusingAfter(['listens', false], ['refused', true, 2])).to.equal(true);
  });

  it('ignores a port that has only refused while the primary kept greeting, until it accepts', () => {
    const firewall = [
      ['refused', false],
      ['refused', false],
      ['refused', false],
    ] as const;
    expect(isRefusingAfter(...firewall, ['refused', true], ['refused', true])).to.equal(false);
    expect(isRefusingAfter(...firewall, ['listens', false], ['refused', true])).to.equal(true);
  });
});
