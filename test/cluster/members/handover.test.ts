import { expect } from 'chai';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import { Handover } from '../../../src/cluster/members/handover.js';
import { OneAgent } from '../../support/one-agent.js';
import { readCondition } from '../../../src/cluster/conditions/peer-condition.js';
import { NO_APPLICATION } from '../../support/no-application.js';

describe('a leader whose application cannot respond', () => {
  /** Returns the successors named after `ms`, given the reason that each peer reports for being ineligible. */
  function successorsAfter(
    ms: number,
    own_problem: string | undefined,
    ineligible: readonly (string | undefined)[],
  ): number[] {
    const successors: number[] = [];
    let now_ms = 0;
    const { state } = new OneAgent(0, 3, { has_app: true, app_follows: true }).lead();
    const handover = new Handover({
      ...NO_APPLICATION,
      state,
      peers: {
        peerState: (peer) => ({
          ...{ refusal: undefined, is_present: true, idle_ms: peer, behind: 0, release: '0.3.0' },
          ineligible: readCondition(ineligible[peer - 1] ?? '', undefined),
          version: undefined,
        }),
        greetAll: () => undefined,
      },
      driver: {
        dispatch: (event) => {
          if (event.type === 'hand-over') successors.push(event.successor ?? -1);
        },
      },
      after: () => () => undefined,
      conditions: () =>
        own_problem === undefined
          ? []
          : [{ code: 'app-starting', text: own_problem, blocks: ['stay-leader'] }],
      now_ms: () => now_ms,
    });
    handover.transferIfStuck();
    now_ms = ms;
    handover.transferIfStuck();
    return successors;
  }

  it('transfers leadership to an eligible member after the request timeout', () => {
    const own_problem = 'the application exited with code 1; restarting it';
    expect(successorsAfter(4_999, own_problem, [undefined, undefined])).to.deep.equal([]);
    expect(successorsAfter(5_000, own_problem, [undefined, undefined])).to.deep.equal([agentIndex(1)]);
    expect(successorsAfter(5_000, own_problem, ['its application isn’t ready', undefined])).to.deep.equal([
      agentIndex(2),
    ]);
    expect(successorsAfter(5_000, own_problem, ['it is stopping', 'it is stopping'])).to.deep.equal([]);
    expect(successorsAfter(5_000, undefined, [undefined, undefined])).to.deep.equal([]);
  });
});

describe('a planned leadership transfer', () => {
  it('selects no successor that runs another application version, even if it reports being eligible', async () => {
    async function successorAmong(...versions: (string | undefined)[]): Promise<number | undefined> {
      let successor: number | undefined;
      const { state } = new OneAgent(0, 3).lead();
      state.learner.active_version = { version: 'old', at: entry(0) };
      const eligible = {
        refusal: undefined,
        ineligible: undefined,
        is_present: true,
        behind: 0,
        release: '0.7.0',
      };
      const handover: Handover = new Handover({
        ...NO_APPLICATION,
        state,
        peers: {
          peerState: (peer) => ({ ...eligible, idle_ms: peer, version: versions[peer - 1] }),
          greetAll: () => undefined,
        },
        driver: {
          dispatch: (event) => {
            if (event.type === 'hand-over') successor = event.successor;
            handover.stop();
          },
        },
        after: () => () => undefined,
        conditions: () => [],
        now_ms: () => 0,
      });
      await handover.transfer(undefined);
      return successor;
    }
    expect(await successorAmong('new', 'old')).to.equal(2);
    expect(await successorAmong('new', 'new')).to.equal(undefined);
    expect(await successorAmong(undefined, 'old'), 'an unknown version counts as active').to.equal(1);
  });

  it('waits for the running calls, and resumes calls if it fails', async () => {
    const events: string[] = [];
    let onDrained = (): void => undefined;
    const { state } = new OneAgent(0, 3).lead();
    const peer = { refusal: undefined, is_present: true, idle_ms: 0, behind: 0, release: '0.3.0' };
    const handover = new Handover({
      ...NO_APPLICATION,
      state,
      peers: {
        peerState: () => ({ ...peer, ineligible: undefined, version: undefined }),
        greetAll: () => undefined,
      },
      driver: { dispatch: ({ type }) => void events.push(type) },
      after: () => () => undefined,
      conditions: () => [],
      now_ms: () => 0,
      drainCalls: (listener) => {
        onDrained = listener;
        return () => void events.push('resume');
      },
    });
    const outcome = handover.transfer(agentIndex(1));
    expect([events, handover.is_in_progress]).to.eql([[], true]);
    onDrained();
    handover.over(agentIndex(0));
    expect([events, (await outcome).ok]).to.eql([['hand-over', 'resume'], false]);
  });
});
