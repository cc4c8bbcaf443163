import { expect } from 'chai';
import { newAgent } from '../../../src/core/agent.js';
import type { AgentState } from '../../../src/core/state/state.js';
import type { Event } from '../../../src/core/types/event.js';
import { entry, memberId, type AgentIndex } from '../../../src/core/types/ids.js';
import { changeMembers, type Member, type ConfiguredMembers } from '../../../src/core/types/membership.js';
import type { Condition } from '../../../src/cluster/conditions/condition.js';
import { MembershipChanges } from '../../../src/cluster/members/changes.js';
import { accepted, accepted_at, config, decree, promise } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const NEW_ADDRESS = { address: '10.0.0.1', port: '7009' };
const OLD = 'it runs an older release';

/**
 * Returns `MembershipChanges` for a node of three. Agent 1 runs an older release, and the agents in `present` are
 * reachable.
 */
function changesOf(
  state: AgentState,
  present: readonly number[],
  dispatch: (event: Event) => void = () => undefined,
  ineligible?: Condition,
  now_ms = (): number => 0,
  committed?: readonly number[],
): MembershipChanges {
  return new MembershipChanges({
    whyNotReadmit: () => undefined,
    state,
    journal: 'j0',
    peers: {
      peerState: (peer) => ({
        refusal: undefined,
        is_present: present.includes(peer),
        idle_ms: 0,
        behind: 0,
        committed: committed && entry(committed[peer] ?? 0),
        changes: 0,
        release: undefined,
        ineligible,
        version: undefined,
      }),
      journalOf: (peer) => (committed === undefined ? '' : `j${peer}`),
      whyNotAll: (_format, isExempt) => (isExempt?.(1 as AgentIndex) === true ? undefined : OLD),
    },
    driver: { dispatch },
    handOver: () => Promise.resolve(false),
    command: (words) => `paxosd ${words}`,
    randomHex: () => '00',
    // Every timeout expires immediately.
    after: (_ms, done) => {
      const timer = setImmediate(done);
      return () => clearImmediate(timer);
    },
    now_ms,
  });
}

/** Tries to add a fourth member, and returns the error text or `done`. */
async function tryAdd(present: readonly number[], is_agreed: boolean): Promise<string> {
  const state = newAgent(config(0, 3));
  if (is_agreed) state.learner.configuration = { cluster: 'c', format: 2 };
  const outcome = await changesOf(state, present).add(NEW_ADDRESS, 'joining');
  return 'text' in outcome ? outcome.text : 'done';
}

describe('membership changes', () => {
  it('are refused while a member does not support them, including a downgraded one', async () => {
    expect(await tryAdd([1, 2], false)).to.equal(OLD);
    expect(await tryAdd([2], false)).to.equal(OLD);
    expect(await tryAdd([1, 2], true)).to.equal(OLD);
  });

  it('do not require an unreachable member once the log records that all support them', async () => {
    expect(await tryAdd([2], true)).to.match(/^timed out, and the change may still be applied/);
  });

  it('are redirected if another node becomes the leader before they are proposed', async () => {
    const state = newAgent(config(0, 3));
    state.learner.configuration = { cluster: 'c', format: 2 };
    Object.assign(state.election, { leader: 2, confirmed: true });
    expect(await changesOf(state, [2]).add(NEW_ADDRESS, 'joining')).to.deep.equal({
      ok: false,
      is_elsewhere: true,
    });
  });

  it('wait for a leadership transfer, during which the core would drop them', async () => {
    const one = new OneAgent(0, 3).lead();
    const { state } = one;
    state.learner.configuration = { cluster: 'c', format: 2 };
    one.step({ type: 'hand-over', successor: 2 as AgentIndex });
    const result = changesOf(state, [2], () => expect.fail('proposed')).add(NEW_ADDRESS, 'joining');
    await Promise.resolve();
    state.proposer.term = undefined;
    Object.assign(state.election, { leader: 2, confirmed: true });
    expect(await result).to.deep.equal({ ok: false, is_elsewhere: true });
  });

  it('wait until a new leader has committed the entries that it inherited', async () => {
    const inherited = decree('x');
    const one = new OneAgent(0, 3).campaign();
    one.message(1, promise(0, 0, { length: 1, roundvalue: accepted_at(0, inherited) }));
    one.state.learner.configuration = { cluster: 'c', format: 2 };
    const committed_at_proposal: number[] = [];
    const changes = changesOf(one.state, [2], () => void committed_at_proposal.push(one.committed));
    const result = changes.add(NEW_ADDRESS, 'joining');
    await Promise.resolve();
    one.message(1, accepted(0, 0, inherited));
    changes.poll();
    await result;
    expect(committed_at_proposal).to.deep.equal([1]);
  });

  describe('that race with another configuration entry', () => {
    const OTHER_ADDRESS = { ...NEW_ADDRESS, port: '7010' };
    const commands: Record<string, [(changes: MembershipChanges) => Promise<unknown>, object]> = {
      add: [(changes) => changes.add(OTHER_ADDRESS, 'learner'), { member: 5 }],
      promote: [(changes) => changes.add(NEW_ADDRESS, 'joining'), { member: 4, is_here: true }],
      replace: [(changes) => changes.replace(2, OTHER_ADDRESS), { member: 5 }],
      remove: [(changes) => changes.remove(4), { member: 4 }],
      move: [(changes) => changes.move(4, OTHER_ADDRESS), { member: 4 }],
    };

    /** Runs a command on three voters and a learner. The log gets `winners` instead of the first proposals. */
    function race(
      command: (changes: MembershipChanges) => Promise<unknown>,
      winners: (current: ConfiguredMembers, proposed: ConfiguredMembers) => ConfiguredMembers[],
      { present = [2], lost_proposals = 1, proposal_ms = 0 } = {},
    ): Promise<unknown> {
      const { state } = new OneAgent(0, 3).lead();
      const { learner } = state;
      const apply = (list: ConfiguredMembers): void => {
        learner.membership = changeMembers(learner.membership, list)!;
      };
      const { next, members } = learner.membership;
      const fourth: Member = { id: memberId(next), address: NEW_ADDRESS, journal: 'j3', role: 'learner' };
      apply({ next: next + 1, members: [...members, fourth] });
      learner.configuration = { cluster: 'c', format: 2 };
      let proposals = 0;
      const dispatch = (event: Event): void => {
        if (event.type !== 'configure') expect.fail(event.type);
        expect(event.configuration.no).to.equal(learner.membership.no + 1);
        const proposed = event.configuration.list!;
        (proposals++ < lost_proposals ? winners(learner.membership, proposed) : [proposed]).forEach(apply);
      };
      // The clock advances at each reading, so that peers count as active since any earlier one.
      let readings = 0;
      const now_ms = (): number => proposals * proposal_ms + readings++;
      return command(changesOf(state, present, dispatch, undefined, now_ms));
    }

    for (const [name, [command, result]] of Object.entries(commands)) {
      it(`are proposed again if it changes no member (${name})`, async () => {
        expect(await race(command, (current) => [current])).to.deep.equal({ ok: true, ...result });
      });

      it(`are refused if it changes a member (${name})`, async () => {
        const moveFirst = ({ next, members: [first, ...others] }: ConfiguredMembers): ConfiguredMembers => ({
          next,
          members: [{ ...first!, address: { ...NEW_ADDRESS, port: '7011' } }, ...others],
        });
        expect(await race(command, (current) => [moveFirst(current)]))
          .to.have.property('text')
          .that.includes('applied first');
      });

      it(`are not repeated if they were applied and then undone (${name})`, async () => {
        const undo = ({ members }: ConfiguredMembers, proposed: ConfiguredMembers): ConfiguredMembers[] => [
          proposed,
          { next: proposed.next, members },
        ];
        expect(await race(command, undo)).to.include({ ok: false, is_timeout: true });
      });

      it(`are not proposed again after the request timeout (${name})`, async () => {
        let proposals = 0;
        const changeNothing = (current: ConfiguredMembers): ConfiguredMembers[] => {
          proposals++;
          return [current];
        };
        const outcome = await race(command, changeNothing, { lost_proposals: 10, proposal_ms: 2_000 });
        expect(outcome).to.include({ ok: false, is_timeout: true });
        expect(proposals).to.equal(3);
      });
    }

    it('are not reported as refused while a voter is still leaving', async () => {
      const outcome = await race(
        (changes) => changes.remove(2),
        (current, proposed) => [current.members[1]?.leaving === true ? current : proposed],
        { lost_proposals: 10 },
      );
      expect(outcome).to.have.property('text').that.includes('still needed');
      expect(outcome).to.include({ is_timeout: true });
    });

    it('are checked again before they are repeated', async () => {
      const present = [2];
      const reconnect = (current: ConfiguredMembers): ConfiguredMembers[] => {
        present.push(1);
        return [current];
      };
      const result = await race((changes) => changes.add(OTHER_ADDRESS, 'learner'), reconnect, { present });
      expect(result).to.deep.equal({ ok: false, text: OLD });
    });
  });

  it('refuse to replace a non-voter or an unknown member', async () => {
    const state = newAgent(config(0, 3));
    const { next, members } = state.learner.membership;
    const joining: Member = { id: memberId(next), address: NEW_ADDRESS, journal: '', role: 'joining' };
    const joined = changeMembers(state.learner.membership, {
      next: next + 1,
      members: [...members, joining],
    });
    state.learner.membership = joined!;
    const changes = changesOf(state, [1, 2]);
    const elsewhere = { ...NEW_ADDRESS, port: '7010' };
    expect(await changes.replace(4, elsewhere))
      .to.have.property('text')
      .that.matches(/^member 4 is not a voter.*paxosd remove 4/);
    expect(await changes.replace(5, elsewhere)).to.deep.equal({
      ok: false,
      text: 'there is no member 5; the members are 1, 2, 3 and 4',
    });
  });

  it('do not promote a member whose disk is full', () => {
    const { state } = new OneAgent(0, 3).lead();
    const { next, members } = state.learner.membership;
    const joining: Member = { id: memberId(next), address: NEW_ADDRESS, journal: '', role: 'joining' };
    state.learner.membership = changeMembers(state.learner.membership, {
      next: next + 1,
      members: [...members, joining],
    })!;
    const changes = changesOf(state, [1, 2, 3], undefined, { code: 'disk-full', text: 'its disk is full' });
    expect(changes.blocked_by).to.equal('member 4 is not promoted yet: its disk is full');
  });

  it('promote no member while it, or a voter that the next election needs, lacks an inherited entry', () => {
    const inherited = decree('x');
    const one = new OneAgent(0, 3).campaign();
    one.message(1, promise(0, 0, { length: 1, roundvalue: accepted_at(0, inherited) }));
    one.message(1, accepted(0, 0, inherited));
    const { learner } = one.state;
    const { next, members } = learner.membership;
    const joining: Member = { id: memberId(next), address: NEW_ADDRESS, journal: '', role: 'joining' };
    learner.membership = changeMembers(learner.membership, {
      next: next + 1,
      members: [...members, joining],
    })!;
    const blockedBy = (...committed: number[]): string | undefined =>
      changesOf(one.state, [1, 2, 3], undefined, undefined, undefined, committed).blocked_by;
    expect(blockedBy(1, 1, 1, 0)).to.match(/^member 4 is catching up with the log; /);
    expect(blockedBy(1, 1, 0, 1)).to.match(/^member 4 becomes a voter when 3 .* currently: 2$/);
    expect(blockedBy(1, 1, 1, 1)).to.equal(undefined);
  });

  it('are incomplete while the leader still commits with the previous voters', () => {
    const { state } = new OneAgent(0, 3).lead();
    const changes = changesOf(state, [1, 2]);
    expect(changes.pending_election).to.equal(undefined);
    const { next, members } = state.learner.membership;
    const voter: Member = { id: memberId(next), address: NEW_ADDRESS, journal: '', role: 'voter' };
    state.learner.membership = changeMembers(state.learner.membership, {
      next: next + 1,
      members: [...members, voter],
    })!;
    expect(changes.pending_election?.blocked_by).to.include('previous voters: 1, 2 and 3');
  });

  it('are incomplete while a reachable voter has not applied the new voters', () => {
    const { state } = new OneAgent(0, 3).lead();
    const changes = changesOf(state, [3]);
    const { next, members } = state.learner.membership;
    const voter: Member = { id: memberId(next), address: NEW_ADDRESS, journal: '', role: 'voter' };
    state.learner.membership = changeMembers(state.learner.membership, {
      next: next + 1,
      members: [...members, voter],
    })!;
    changes.poll();
    expect(changes.pending_voters?.blocked_by).to.match(/^member 4 is still copying /);
    expect(changesOf(state, [3]).pending_voters, 'after a restart').to.equal(undefined);
  });
});
