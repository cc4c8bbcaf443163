import { setImmediate as settled } from 'node:timers/promises';
import { expect } from 'chai';
import { ReadGuard } from '../../../src/app/upgrade/read-guard.js';
import { NOTHING_REPORTED } from '../../../src/cluster/members/peer-state.js';
import { agentIndex, entry, type Entry } from '../../../src/core/types/ids.js';
import { OneAgent } from '../../support/one-agent.js';

const LEADER = agentIndex(1);

/** A follower in a cluster whose active version `old` was named at entry 5. Its peers run `new`. */
class Follower {
  readonly state = new OneAgent(0, 3, { has_app: true }).state;
  readonly peer = { is_present: true, version: 'new', heard: 0 };
  readonly peers = {
    peerState: () => ({ ...NOTHING_REPORTED, refusal: undefined, idle_ms: 0, ...this.peer }),
    greeting_count: 10,
    greetAll: () => undefined,
  };
  readonly warnings: string[] = [];
  is_disk_full = false;
  readonly guard: ReadGuard;

  constructor(public stored?: Entry) {
    const { state } = this;
    state.learner.active_version = { version: 'old', at: entry(5) };
    state.election.leader = LEADER;
    state.election.confirmed = true;
    const keep = async ({ guarded_version_at }: { guarded_version_at?: Entry }): Promise<void> => {
      await Promise.resolve();
      if (this.is_disk_full) throw new Error('no space left');
      this.stored = guarded_version_at;
    };
    const note = { guarded_version_at: stored, keep };
    const log = (_level: string, code: string): unknown => this.warnings.push(code);
    this.guard = new ReadGuard({ state, note, peers: () => this.peers, log });
  }

  async poll(version: string | undefined): Promise<void> {
    this.guard.poll({ version });
    await settled();
  }

  receiveReadIndex(): void {
    const { reads } = this.state.clients;
    reads.last_response = { request_no: ++reads.read_index_requests, index: entry(9) };
  }
}

describe('the read guard (spec.md, "Returning to the active version")', () => {
  it('is not set by a rolling upgrade, without a leader, or with the active version', async () => {
    const follower = new Follower();
    await follower.poll('old');
    follower.peer.version = 'old';
    await follower.poll('new');
    follower.peer.version = 'new';
    follower.state.election.leader = undefined;
    await follower.poll('new');
    expect(follower.stored).to.equal(undefined);
    expect([follower.guard.mayReuse(), follower.guard.mayRequest(LEADER)]).to.eql([true, true]);
  });

  it('lets a report of another version count only once it is durable', async () => {
    const follower = new Follower();
    const { guard } = follower;
    follower.is_disk_full = true;
    await follower.poll('new');
    await follower.poll('new');
    expect([guard.onReport({ version: 'new' }), follower.warnings]).to.eql([true, ['application-notes']]);
    follower.is_disk_full = false;
    guard.poll({ version: 'new' });
    expect(guard.onReport({ version: 'new' })).to.equal(true);
    await settled();
    expect([guard.onReport({ version: 'new' }), follower.stored]).to.eql([false, 5]);
  });

  it('is set by a node without an application, until one serves reads there', async () => {
    const follower = new Follower();
    const { guard, peer, peers } = follower;
    expect(guard.onReport({ version: undefined })).to.equal(true);
    await follower.poll(undefined);
    expect([guard.onReport({ version: undefined }), follower.stored]).to.eql([false, 5]);
    guard.onReport({ version: undefined, serves_reads: true });
    peer.heard = ++peers.greeting_count;
    expect(guard.mayRequest(LEADER)).to.equal(true);
  });

  it('asks only a leader that has received a report of the active version', () => {
    const { guard, peer, peers } = new Follower(entry(5));
    peer.heard = 10;
    expect(guard.mayRequest(LEADER)).to.equal(false);
    guard.onReport({ version: 'old' });
    peers.greeting_count = 12;
    expect(guard.mayRequest(LEADER)).to.equal(false);
    peer.heard = 11;
    expect(guard.mayRequest(LEADER)).to.equal(true);
    guard.onReport({ version: 'new' });
    expect(guard.mayRequest(LEADER)).to.equal(false);
  });

  it('reuses only a read index that follows the last report of another version', () => {
    const follower = new Follower(entry(5));
    const { guard } = follower;
    expect(guard.mayReuse()).to.equal(false);
    follower.receiveReadIndex();
    expect(guard.mayReuse()).to.equal(true);
    guard.onReport({ version: 'new' });
    guard.onReport({ version: 'old' });
    expect(guard.mayReuse()).to.equal(false);
    follower.receiveReadIndex();
    expect(guard.mayReuse()).to.equal(true);
  });

  it('ends with the next activation, and holds while the node has not applied the last one', () => {
    expect(new Follower(entry(4)).guard.mayReuse()).to.equal(true);
    expect(new Follower(entry(6)).guard.mayReuse()).to.equal(false);
  });
});
