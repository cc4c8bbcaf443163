import { expect } from 'chai';
import { isMarkedSkipped } from '../../../src/core/safety/learner.js';
import type { Event } from '../../../src/core/types/event.js';
import { entry } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import type { AppSummary } from '../../../src/app/runtime/app-summary.js';
import { decreeOfSystemEntry } from '../../../src/core/types/system-entry.js';
import { describeEntry, Skips } from '../../../src/app/upgrade/skips.js';
import { NO_SENT_RESPONSES } from '../../../src/app/runtime/divergence/sent-responses.js';
import type { PeerState } from '../../../src/cluster/members/peer-state.js';
import { accepted } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

interface ReadinessInputs {
  readonly failing_entry?: number | null;
  /** The digest of the response that clients received for entry 0. */
  readonly sent_digest?: number;
  /** Whether member 3 has processed the entry, and the peers' state. */
  readonly hasProcessed?: boolean | undefined;
  readonly peerState?: Partial<PeerState>;
  readonly old?: string;
  /** No member has responded from this entry on; undefined if that is unknown. */
  readonly frontier?: number | undefined;
  readonly accepts_loss?: boolean;
  /** Whether the peers accept the proposal. */
  readonly accepts?: boolean;
}

/** Asks the leader of three to skip entry 0. Resolves to the result and the steps taken. */
async function skip(
  about: ReadinessInputs = {},
): Promise<{ answer: unknown; steps: string[]; done: boolean; suggested: string | undefined }> {
  const { failing_entry = 0, sent_digest = 0, peerState = {}, old, accepts = true } = about;
  const one = new OneAgent(0, 3, { has_app: true, app_follows: true }).lead().log('deadly', 1);
  const frontier = 'frontier' in about ? about.frontier : 0;
  const steps: string[] = [];
  let now_ms = 0;
  const dispatch = (event: Event): void => {
    const [proposed] = one.step(event).sent(MessageType.AcceptRequest);
    if (proposed === undefined || !accepts) return;
    steps.push('logged');
    const { entry: at, round, request, value } = proposed;
    one.message(1, accepted(at, round, { ...request, value }));
  };
  const skips = new Skips({
    state: one.state,
    application: {
      summary: { state: 'failing', failing_entry } as unknown as AppSummary,
      hold: () => {
        steps.push('held');
        return () => steps.push('released');
      },
    },
    peers: {
      peerState: () => ({ is_present: true, ...peerState }) as PeerState,
      whyNotAll: () => old,
      command: (words) => `paxosd ${words}`,
    },
    frontier: () => (frontier === undefined ? undefined : entry(frontier)),
    read: () => Promise.reject(new Error('the entry is in memory')),
    sent_responses: { ...NO_SENT_RESPONSES, get: () => sent_digest },
    hasProcessed: (member) =>
      Promise.resolve(member === 2 && 'hasProcessed' in about ? about.hasProcessed : false),
    driver: { dispatch },
    randomHex: () => '00',
    after: (ms, act) => {
      now_ms += ms;
      queueMicrotask(act);
      return () => undefined;
    },
    now_ms: () => now_ms,
  });
  const suggested = skips.describeSkippable(entry(0));
  const answer = await skips.skip(entry(0), about.accepts_loss);
  return { answer, steps, suggested, done: isMarkedSkipped(one.state.learner, entry(0)) };
}

describe('skipping an entry', () => {
  it("logs the skip while the leader's application is held", async () => {
    const discarded = 'request 1 of session 1';
    expect(await skip()).to.eql({
      answer: { entry: 0, discarded },
      steps: ['held', 'logged', 'released'],
      done: true,
      suggested: discarded,
    });
  });

  for (const frontier of [1, undefined]) {
    it(`is not suggested, and needs a confirmation, if the frontier is ${frontier}`, async () => {
      const { answer, ...others } = await skip({ frontier });
      expect(answer).to.match(/lose an acknowledged write.*: paxosd skip 0 --accept-loss 0$/);
      expect(others).to.include({ done: false, suggested: undefined });
      expect(await skip({ frontier, accepts_loss: true })).to.include({ done: true });
    });
  }

  it('is neither suggested nor confirmable for an answered entry', async () => {
    expect(await skip({ sent_digest: 5, accepts_loss: true })).to.include({
      done: false,
      suggested: undefined,
    });
  });

  it('names the result of a call and an alarm, which have no client', () => {
    const alarm = { time_ms: 1, of: '3.3af4868b88fae430' };
    expect(describeEntry(decreeOfSystemEntry({ ...alarm, outcome: 'done' }))).to.equal(
      'the result "done" of a call that entry 3 requested',
    );
    expect(describeEntry(decreeOfSystemEntry(alarm))).to.include('an alarm');
  });

  const REFUSED: readonly (readonly [string, ReadinessInputs, RegExp])[] = [
    [
      'has not crashed the application',
      { failing_entry: null },
      /three times in a row, which has not happened at entry 0$/,
    ],
    [
      'differs from the one at which the application crashes',
      { failing_entry: 7 },
      /crashes at entry 7, not at entry 0$/,
    ],
    [
      'clients have received a response to',
      { sent_digest: 5 },
      /^clients have received a response to entry 0/,
    ],
    ['a member of an older release would execute', { old: 'update member 2' }, /^update member 2$/],
    [
      'an unreachable member may have executed',
      { peerState: { is_present: false } },
      /^member 2 may .*start it, or restart all nodes with a fixed application.* remove it first$/,
    ],
    ['a member does not report on', { hasProcessed: undefined }, /^member 3 may have executed entry 0/],
    [
      'a member has processed',
      { hasProcessed: true },
      /^the application on member 3 has already processed entry 0/,
    ],
    [
      'a snapshot includes',
      { peerState: { saved: entry(1) } },
      /^the application on member 2 has already processed/,
    ],
  ];
  for (const [description, circumstances, pattern] of REFUSED) {
    it(`is refused for an entry that ${description}`, async () => {
      const { answer, steps, done } = await skip(circumstances);
      expect(answer).to.match(pattern);
      expect(done).to.equal(false);
      expect(steps.filter((step) => step === 'held')).to.have.length(steps.length / 2);
    });
  }

  it('reports an unknown outcome if the skip is not committed in time', async () => {
    const { answer, steps } = await skip({ accepts: false });
    expect(answer)
      .to.include({ is_timeout: true })
      .and.to.have.property('text')
      .that.matches(/^timed out, and the skip may still be applied/);
    expect(steps).to.eql(['held', 'released']);
  });
});
