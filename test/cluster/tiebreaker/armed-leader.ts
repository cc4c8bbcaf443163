import { setImmediate as turn } from 'node:timers/promises';
import { NOTHING_REPORTED, type PeerState } from '../../../src/cluster/members/peer-state.js';
import { markerKey } from '../../../src/cluster/tiebreaker/claim.js';
import type { TiebreakerStore } from '../../../src/cluster/tiebreaker/store-probe.js';
import { Tiebreaker, type TiebreakerOptions } from '../../../src/cluster/tiebreaker/tiebreaker.js';
import { OneAgent } from '../../support/one-agent.js';

export const PRESENT: PeerState = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0 };
export const ABSENT: PeerState = { ...PRESENT, is_present: false, idle_ms: 60_000 };

/** The leader of an armed pair, with a manual clock and a store on which a claim hangs until the test settles it. */
export function armedLeader(peer: PeerState, options: Partial<TiebreakerOptions> = {}) {
  const state = options.state ?? new OneAgent(0, 2).lead().state;
  const logged = { url: 's3://test', marker: 'm', armed: true } as const;
  state.learner.membership = { ...state.learner.membership, tiebreaker: logged };
  const objects = new Map([[markerKey(logged.marker), Buffer.from(logged.marker)]]);
  const claims: { resolve(result: 'stored'): void; reject(error: Error): void }[] = [];
  const events: string[] = [];
  const logged_lines: string[] = [];
  const store: TiebreakerStore = {
    url: logged.url,
    put(key, body) {
      if (key.endsWith('/claim')) return new Promise((resolve, reject) => claims.push({ resolve, reject }));
      objects.set(key, Buffer.from(body));
      return Promise.resolve('stored');
    },
    get: (key) => Promise.resolve(objects.get(key)),
    delete: (key) => Promise.resolve(void objects.delete(key)),
  };
  const world = { peer, now_ms: 0, suspended_ms: 0, timer: { ms: 0, done: (): void => undefined } };
  const tiebreaker = new Tiebreaker({
    isSlow: () => false,
    sharedFlush_ms: () => 0,
    isRetained: () => false,
    syncProblem: () => undefined,
    findSuccessor: undefined,
    state,
    store,
    journal: 'journal',
    peers: { peerState: () => world.peer, journalOf: () => 'other', whyNotAll: () => undefined },
    dispatch: ({ type }) => void events.push(type),
    isProposalInTransit: () => false,
    isFit: () => true,
    backup: () => '',
    command: (words) => words,
    randomHex: () => 'random',
    after(ms, done) {
      world.timer = { ms, done };
      return () => undefined;
    },
    now_ms: () => world.now_ms,
    time_ms: () => world.now_ms + world.suspended_ms,
    log: (_level, code, text) => void logged_lines.push(`${code}: ${text}`),
    ...options,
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
  return { state, tiebreaker, world, claims, events, logged_lines, run };
}
