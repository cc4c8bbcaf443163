import { expect } from 'chai';
import type { Successor } from '../../../src/cluster/members/member-list.js';
import type { PeerState } from '../../../src/cluster/members/peer-state.js';
import { MAX_WAIT_MS } from '../../../src/cluster/tiebreaker/successor-watch.js';
import type { TiebreakerOptions } from '../../../src/cluster/tiebreaker/tiebreaker.js';
import { OneAgent } from '../../support/one-agent.js';
import { ABSENT, armedLeader, PRESENT } from './armed-leader.js';

const SUCCESSOR: Successor = { timeline: '20270112T093000.000Z-5f3a9c', addresses: ['10.0.0.2:7001'] };

/** A leader with a backup, whose search has the result in `backup.shows`. */
function setUp(
  peer: PeerState,
  shows: Successor | undefined | 'error' | 'nothing yet',
  options: Partial<TiebreakerOptions> = {},
) {
  const backup = { shows, searches: 0 };
  const leader = armedLeader(peer, {
    ...options,
    findSuccessor() {
      backup.searches++;
      if (backup.shows === 'nothing yet') return new Promise(() => undefined);
      return backup.shows === 'error' ? Promise.reject(new Error('denied')) : Promise.resolve(backup.shows);
    },
  });
  /** Lets every claim succeed. Returns whether the node has used one. */
  const continuesWithin = async (ms: number): Promise<boolean> => {
    for (let elapsed_ms = 0; elapsed_ms < ms && !leader.events.includes('claim'); elapsed_ms += 100) {
      for (const claim of leader.claims) claim.resolve('stored');
      await leader.run(100);
    }
    return leader.events.includes('claim');
  };
  return { ...leader, backup, continuesWithin };
}

describe('a node of a pair with a continuous backup', () => {
  it('makes no claim after its start if a restored cluster has taken over, and reports that', async () => {
    const { tiebreaker, claims, logged_lines, continuesWithin } = setUp(
      { ...ABSENT, idle_ms: undefined },
      SUCCESSOR,
    );
    expect(await continuesWithin(3 * MAX_WAIT_MS)).to.equal(false);
    expect(claims).to.deep.equal([]);
    const { state, text, advice, command } = tiebreaker.status!;
    expect([state, command]).to.deep.equal(['waiting', undefined]);
    expect(text).to.include('A restored cluster at 10.0.0.2:7001 has taken over the backup');
    expect(logged_lines).to.have.length(1);
    expect(logged_lines[0]).to.include('tiebreaker-superseded').and.include(advice);
  });

  it('continues after its start if none has', async () => {
    expect(await setUp(ABSENT, undefined).continuesWithin(2_000)).to.equal(true);
  });

  it('does not take the ticks of a long leader timeout for pauses', async () => {
    const { state } = new OneAgent(0, 2).lead();
    const config = { ...state.config, leader_timeout_ms: 40_000 };
    const { continuesWithin } = setUp(ABSENT, undefined, { state: { ...state, config } });
    expect(await continuesWithin(300_000)).to.equal(true);
  });

  it('continues once the restored cluster is gone from the backup', async () => {
    const { backup, continuesWithin } = setUp(ABSENT, SUCCESSOR);
    expect(await continuesWithin(5_000)).to.equal(false);
    backup.shows = 'error';
    expect(await continuesWithin(120_000)).to.equal(false);
    backup.shows = undefined;
    expect(await continuesWithin(62_000)).to.equal(true);
  });

  it('does not read the backup for an ordinary failover', async () => {
    const { world, backup, run, continuesWithin } = setUp(PRESENT, 'nothing yet');
    await run(3_000);
    world.peer = ABSENT;
    expect(await continuesWithin(1_000)).to.equal(true);
    expect(backup.searches).to.equal(0);
  });

  for (const during of [undefined, 'error', 'nothing yet'] as const) {
    it(`searches again when it wins after a long outage, in which a search found ${during}`, async () => {
      const { world, backup, run, continuesWithin } = setUp(PRESENT, during);
      await run(3_000);
      world.peer = ABSENT;
      await run(50_000);
      backup.shows = SUCCESSOR;
      expect(await continuesWithin(2 * MAX_WAIT_MS)).to.equal(false);
    });
  }

  for (const clock of ['now_ms', 'suspended_ms'] as const) {
    it(`distrusts queued greetings after a pause that advances ${clock}`, async () => {
      const { world, backup, run, continuesWithin } = setUp(PRESENT, undefined);
      await run(3_000);
      world[clock] += 3_600_000;
      backup.shows = SUCCESSOR;
      await run(600);
      world.peer = ABSENT;
      expect(await continuesWithin(2 * MAX_WAIT_MS)).to.equal(false);
    });
  }

  for (const shows of ['error', 'nothing yet'] as const) {
    it(`continues with a warning if every search finds ${shows}`, async () => {
      const { logged_lines, continuesWithin } = setUp(ABSENT, shows);
      expect(await continuesWithin(MAX_WAIT_MS)).to.equal(false);
      expect(await continuesWithin(2_000)).to.equal(true);
      expect(logged_lines.filter((line) => line.startsWith('tiebreaker-unchecked'))).to.have.length(1);
    });
  }

  it('does not advise a replacement as the sole voter of a replaced cluster', async () => {
    const { state, tiebreaker, run } = setUp(ABSENT, SUCCESSOR);
    const { membership } = state.learner;
    const demoted = { ...membership.members[1]!, role: 'joining', demoted_ms: 1 } as const;
    const members = [membership.members[0]!, demoted];
    state.learner.membership = { ...membership, members, voters: membership.voters.slice(0, 1) };
    await run(2_000);
    expect(tiebreaker.status).to.include({ state: 'alone' }).and.not.have.property('command');
    expect(tiebreaker.status?.text).to.include('still serves outdated data');
  });
});
