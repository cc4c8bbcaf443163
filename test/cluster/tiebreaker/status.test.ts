import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { NOTHING_REPORTED, type PeerState } from '../../../src/cluster/members/peer-state.js';
import { markerKey } from '../../../src/cluster/tiebreaker/claim.js';
import { bucketDigest } from '../../../src/cluster/tiebreaker/pair-status.js';
import type { TiebreakerStore } from '../../../src/cluster/tiebreaker/store-probe.js';
import { Tiebreaker } from '../../../src/cluster/tiebreaker/tiebreaker.js';
import { entry } from '../../../src/core/types/ids.js';
import { OneAgent } from '../../support/one-agent.js';

const PRESENT: PeerState = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0 };

/** The leader of an armed pair, with a manual clock and a store on which a claim hangs until it is failed. */
function setUp(peer: PeerState, sync_problem?: string) {
  const { state } = new OneAgent(0, 2).lead();
  const logged = { url: 's3://test', marker: 'm', armed: true } as const;
  state.learner.membership = { ...state.learner.membership, tiebreaker: logged };
  const objects = new Map([[markerKey(logged.marker), Buffer.from(logged.marker)]]);
  const claims: ((error: Error) => void)[] = [];
  const store: TiebreakerStore = {
    url: logged.url,
    put(key, body) {
      if (key.endsWith('/claim')) return new Promise((_, reject) => claims.push(reject));
      objects.set(key, Buffer.from(body));
      return Promise.resolve('stored');
    },
    get: (key) => Promise.resolve(objects.get(key)),
    delete: (key) => Promise.resolve(void objects.delete(key)),
  };
  const world = { peer, now_ms: 0, timer: { ms: 0, done: (): void => undefined } };
  const tiebreaker = new Tiebreaker({
    state,
    store,
    journal: 'journal',
    peers: { peerState: () => world.peer, journalOf: () => 'other', whyNotAll: () => undefined },
    dispatch: () => undefined,
    isFit: () => true,
    backup: () => '',
    syncProblem: () => sync_problem,
    command: (words) => words,
    randomHex: () => 'random',
    after(ms, done) {
      world.timer = { ms, done };
      return () => undefined;
    },
    now_ms: () => world.now_ms,
    time_ms: () => 0,
    log: () => undefined,
  });
  tiebreaker.start();
  const run = async (ms: number): Promise<void> => {
    const end_ms = world.now_ms + ms;
    while (world.now_ms < end_ms) {
      world.now_ms += world.timer.ms;
      world.timer.done();
      await turn();
    }
  };
  return { state, tiebreaker, world, claims, run };
}

describe("the tiebreaker's status", () => {
  it('recovers within seconds from a claim that fails after the peer has returned', async () => {
    const { tiebreaker, world, claims, run } = setUp({ ...PRESENT, is_present: false, idle_ms: 60_000 });
    await run(2_000);
    expect(claims).to.have.length(1);
    world.peer = PRESENT;
    await run(200);
    claims[0]!(new Error('connection reset'));
    await turn();
    expect(tiebreaker.report.problem).to.include('connection reset');
    await run(3_000);
    expect(tiebreaker.report.problem).to.equal('');
  });

  it('delays a readmission until the member has the entries before its demotion', async () => {
    const { state, tiebreaker, world, run } = setUp({ ...PRESENT, committed: entry(7), behind: 2 });
    state.learner.committed = entry(9);
    const demoted = { ...state.learner.membership.members[1]!, demoted_ms: 1 };
    await run(200);
    expect(tiebreaker.whyNotReadmit(demoted)).to.include('entry 7');
    // Later entries do not count, because a member under load always lacks some.
    state.learner.committed = entry(20);
    world.peer = { ...PRESENT, committed: entry(9), behind: 11 };
    await run(200);
    expect(tiebreaker.whyNotReadmit(demoted)).to.equal(undefined);
  });

  const ABSENCES: Record<string, Partial<PeerState>> = {
    unreachable: { is_present: false },
    stopping: { ineligible: { code: 'stopping', text: '' } },
    'its disk was full': { ineligible: { code: 'disk-full', text: '' } },
    'receiving a snapshot': { ineligible: { code: 'snapshot-receiving', text: '' } },
  };
  for (const [name, absence] of Object.entries(ABSENCES)) {
    it(`delays a readmission until the member has the entries that it missed while ${name}`, async () => {
      const { state, tiebreaker, world, run } = setUp({ ...PRESENT, ...absence });
      const { membership } = state.learner;
      const demoted = { ...membership.members[1]!, role: 'joining', demoted_ms: 1 } as const;
      state.learner.membership = { ...membership, members: [membership.members[0]!, demoted] };
      await run(200);
      state.learner.committed = entry(20);
      await run(200);
      world.peer = { ...PRESENT, committed: entry(15), behind: 5 };
      await run(200);
      expect(tiebreaker.whyNotReadmit(demoted) ?? '').to.include('entry 15');
      world.peer = { ...PRESENT, committed: entry(20), behind: 0 };
      expect(tiebreaker.whyNotReadmit(demoted)).to.equal(undefined);
    });
  }

  it('is unprotected while --backup-sync would block the survivor', async () => {
    const report = { bucket: bucketDigest('s3://test'), problem: '', claimed: 0 };
    const { tiebreaker, run } = setUp({ ...PRESENT, tiebreaker: report }, 'the backup is failing');
    await run(200);
    expect(tiebreaker.status?.state).to.equal('unprotected');
    expect(tiebreaker.status?.text).to.include('the backup is failing, and --backup-sync waits for it');
  });

  it('does not recommend --tiebreaker for a witness, which refuses that flag', async () => {
    const { tiebreaker, run } = setUp({ ...PRESENT, witness: true });
    await run(200);
    expect(tiebreaker.status).to.include({
      state: 'unprotected',
      advice: 'Add a member that runs the program.',
    });
  });
});
