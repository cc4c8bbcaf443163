import { expect } from 'chai';
import { NO_REQUEST } from '../../../src/core/types/decree.js';
import type { ClientReply } from '../../../src/core/types/effect.js';
import { agentIndex, connectionId, entry } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import type { ClientPort } from '../../../src/driver/ports.js';
import { NOTHING_REPORTED } from '../../../src/cluster/members/peer-state.js';
import { BackupSync } from '../../../src/cluster/tiebreaker/backup-sync.js';
import { OneAgent } from '../../support/one-agent.js';

function setUp(voters: number) {
  const { state } = new OneAgent(0, voters);
  const backup = { uploaded: entry(0), flushes: 0, flush: (): number => ++backup.flushes };
  const environment = { now_ms: 0, peer_committed: 0, timers: [] as (() => void)[] };
  const seen: string[] = [];
  const describeReply = (reply: ClientReply): string =>
    reply.type === MessageType.Error
      ? reply.error.split(':')[0]!
      : `response ${'entry' in reply ? reply.entry : ''}`;
  const port: ClientPort = {
    id: connectionId(1),
    send: (reply) => seen.push(describeReply(reply)),
    refuse: () => undefined,
    close: () => seen.push('close'),
  };
  const peer = { ...NOTHING_REPORTED, refusal: undefined, is_present: true, idle_ms: 0 };
  const sync = new BackupSync({
    state,
    backup,
    peers: { peerState: () => ({ ...peer, committed: entry(environment.peer_committed) }) },
    after: (_ms, done) => (environment.timers.push(done), () => undefined),
    now_ms: () => environment.now_ms,
  });
  const respond = (at: number): void => {
    state.learner.committed = entry(Math.max(state.learner.committed, at + 1));
    sync.pass(port, { type: MessageType.ClientResponse, request: NO_REQUEST, entry: entry(at), value: '' });
  };
  const upload = (end: number): void => {
    backup.uploaded = entry(end);
    sync.poll();
  };
  return { state, backup, world: environment, seen, port, sync, respond, upload };
}

describe('--backup-sync', () => {
  it('releases the responses of a sole voter in order, as the backup receives their entries', () => {
    const { backup, seen, port, sync, respond, upload } = setUp(1);
    respond(0);
    respond(1);
    sync.pass(port, undefined);
    expect([seen, backup.flushes > 0]).to.deep.equal([[], true]);
    upload(1);
    expect(seen).to.deep.equal(['response 0']);
    upload(2);
    respond(1);
    expect(seen).to.deep.equal(['response 0', 'response 1', 'close', 'response 1']);
  });

  it('delays watch updates in order, and fails those that time out', () => {
    const { state, world: environment, seen, sync, upload } = setUp(1);
    for (const committed of [1, 2]) {
      state.learner.committed = entry(committed);
      sync.defer(0, (is_copied) => seen.push(`${committed} ${is_copied}`));
    }
    expect(seen).to.deep.equal([]);
    upload(1);
    environment.now_ms = state.config.request_timeout_ms;
    sync.poll();
    expect(seen).to.deep.equal(['1 true', '2 false']);
  });

  it('holds nothing that two voters have chosen', () => {
    const { backup, seen, respond } = setUp(2);
    respond(0);
    expect([seen, backup.flushes]).to.deep.equal([['response 0'], 0]);
  });

  it('times out while the store is down, and holds the retry until the readmitted peer has the entry', () => {
    const { state, world: environment, seen, sync, respond } = setUp(1);
    respond(0);
    environment.now_ms = state.config.request_timeout_ms;
    environment.timers.pop()?.();
    expect(seen).to.deep.equal(['timeout']);
    expect(sync.condition?.text).to.include('the backup has not received');
    state.learner.membership = { ...state.learner.membership, voters: [agentIndex(0), agentIndex(1)] };
    respond(0);
    expect(seen).to.deep.equal(['timeout']);
    environment.peer_committed = 1;
    sync.poll();
    respond(1);
    expect([seen, sync.condition?.text]).to.deep.equal([['timeout', 'response 0', 'response 1'], undefined]);
  });
});
