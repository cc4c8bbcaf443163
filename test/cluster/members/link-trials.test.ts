import { expect } from 'chai';
import { LinkTrials } from '../../../src/cluster/members/link-trials.js';
import { agentIndex } from '../../../src/core/types/ids.js';

const VOTERS = [0, 1, 2].map(agentIndex);
const TICK_MS = 200;

/** 5 Mbit/s. */
const NARROW_BYTES_PER_MS = 625;

interface Conditions {
  /** The time of a transfer between the followers, and of one to or from the leader. */
  readonly others_ms: number;
  readonly leader_ms: number;
  /** Whether the followers run a release that knows no abstention. */
  readonly has_older_peers?: boolean;
}

/** Runs three voters, of which the first leads with a full link and delayed clients. */
function run(for_ms: number, { others_ms, leader_ms, has_older_peers = false }: Conditions) {
  let now_ms = 0;
  const open = new Set<{ readonly end_ms: number; readonly onComplete: () => void }>();
  const transfers = { of_leader: 0, of_others: 0 };
  const nodes = VOTERS.map(
    (self) =>
      new LinkTrials({
        self,
        voters: () => VOTERS,
        quorum: () => 2,
        isLinked: () => true,
        transfer: (peer, onComplete) => {
          const is_leaders = self === 0 || peer === 0;
          transfers[is_leaders ? 'of_leader' : 'of_others']++;
          const transfer = { end_ms: now_ms + (is_leaders ? leader_ms : others_ms), onComplete };
          open.add(transfer);
          return () => void open.delete(transfer);
        },
        isDelayed: () => self === 0 && now_ms > TICK_MS,
        isLinkFull: () => self === 0,
        roundTrip_ms: () => 1,
        writtenBytes: () => now_ms * NARROW_BYTES_PER_MS,
        now_ms: () => now_ms,
      }),
  );
  let slow_ms: number | undefined;
  for (; now_ms <= for_ms; now_ms += TICK_MS) {
    for (const transfer of open) {
      if (transfer.end_ms <= now_ms && open.delete(transfer)) transfer.onComplete();
    }
    for (const from of VOTERS) {
      nodes[from]!.tick();
      const report = has_older_peers ? nodes[from]!.report.replace(',full', '') : nodes[from]!.report;
      for (const to of VOTERS) if (to !== from) nodes[to]!.onGreeting(from, report);
    }
    if (nodes[0]!.is_slow) slow_ms ??= now_ms;
  }
  return { transfers, slow_ms };
}

describe('link trials of a leader whose link is full (spec.md, "Slow machines")', () => {
  it('send nothing over that link while the others are no faster', () => {
    const { transfers, slow_ms } = run(60_000, { others_ms: 2_000, leader_ms: 7_000 });
    expect(transfers.of_leader).to.equal(0);
    expect(transfers.of_others).to.be.above(2);
    expect(slow_ms).to.equal(undefined);
  });

  it('still find it slow within seconds if the others are much faster', () => {
    expect(run(10_000, { others_ms: 20, leader_ms: 7_000 }).slow_ms).to.be.below(5_000);
  });

  it('include that link in the next trial if the peers ignore the abstention', () => {
    const { slow_ms } = run(30_000, { others_ms: 20, leader_ms: 7_000, has_older_peers: true });
    expect(slow_ms).to.be.within(15_000, 20_000);
  });
});
