import { setImmediate } from 'node:timers/promises';
import { expect } from 'chai';
import { newAgent, step } from '../../src/core/agent.js';
import type { AgentState } from '../../src/core/state/state.js';
import { NO_REQUEST } from '../../src/core/types/decree.js';
import { connectionId, entry } from '../../src/core/types/ids.js';
import { MAX_REQUESTS_PER_CLIENT } from '../../src/core/types/limits.js';
import { MessageType, type ClientRequest } from '../../src/core/types/message.js';
import {
  AttachmentGate,
  MAX_WAITING_CONNECTIONS,
  MAX_WAITING_MESSAGES,
  unjournaledValues,
} from '../../src/driver/attachment-gate.js';
import { attachmentOf, newAttachmentName } from '../../src/snapshots/attachments.js';
import { accepted_at, acceptRequest, agent, ask, config, decree, hello, promise } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

const VALUE = `{"hold":1,"no":1,"part":"${newAttachmentName(Buffer.from('bytes'))}"}`;

/** A gate whose only attachment arrives, or fails to, when the test calls `finish`. */
class Harness {
  readonly gate: AttachmentGate;
  /** The entries of the retried messages, and the outcomes of the client requests. */
  readonly events: (number | string)[] = [];
  readonly state: AgentState;
  has_room = true;
  #is_held = false;
  readonly #downloads: ((has_arrived: boolean) => void)[] = [];

  constructor(kind: 'application' | 'witness' | 'replica', format: number) {
    const state = newAgent({ ...config(0), has_app: kind !== 'witness' });
    state.learner.configuration = { cluster: 'c', format };
    this.state = state;
    this.gate = new AttachmentGate({
      state,
      has_attachments: kind === 'replica',
      store: {
        nameIn: (value) => attachmentOf(value, 5),
        has: () => this.#is_held,
        obtain: () =>
          new Promise((resolve, reject) => {
            this.#downloads.push((has_arrived) => (has_arrived ? resolve() : reject(new Error('missing'))));
          }),
        recorded: () => undefined,
        verify: () => Promise.resolve(),
      },
      receive: (_from, message) => this.events.push('entry' in message ? message.entry : -1),
      hasRoomFor: () => this.has_room,
      onFailed: () => undefined,
    });
  }

  admits(at: number): boolean {
    return this.gate.admits(agent(1), acceptRequest(at, 1, decree(VALUE)));
  }

  request(connection: number, value: string): void {
    const message: ClientRequest = {
      type: MessageType.ClientRequest,
      request: NO_REQUEST,
      entry: entry(0),
      value,
    };
    const label = value === VALUE ? 'attached' : value;
    const deliver = (): void => void this.events.push(label);
    if (!this.gate.holds(connectionId(connection), message)) return deliver();
    const refuse = (): void => void this.events.push(`refused ${label}`);
    this.gate.enqueue(connectionId(connection), { message, deliver, refuse });
  }

  async finish(has_arrived: boolean): Promise<void> {
    this.#is_held = has_arrived;
    for (const end of this.#downloads.splice(0)) end(has_arrived);
    await setImmediate();
  }
}

describe('attachment gate (spec.md, "Attachments")', () => {
  it('does not inspect the values of an application', () => {
    const node = new Harness('application', 4);
    node.request(1, VALUE);
    expect([node.admits(0), node.admits(7), node.events]).to.deep.equal([true, true, ['attached']]);
  });

  it('lets a witness vote for an imitation only where it knows the format', () => {
    const node = new Harness('witness', 4);
    expect([node.admits(0), node.admits(1)]).to.deep.equal([true, false]);
  });

  it('retries one copy of each message, and drops messages beyond the limit or after a failure', async () => {
    const node = new Harness('witness', 5);
    expect(node.admits(0)).to.equal(false);
    await node.finish(false);
    for (let at = 0; at < 2 * MAX_WAITING_MESSAGES; at++) node.admits(at);
    node.admits(0);
    await node.finish(true);
    expect(node.events).to.deep.equal(Array.from({ length: MAX_WAITING_MESSAGES }, (_, at) => at));
  });

  it('does not vote beyond a gap that the leader can fill while space is short', async () => {
    for (const [ahead, has_room, votes] of [
      [agent(1), false, [0]],
      [agent(1), true, [0, 9]],
      // That member may have failed, and the leader then needs these votes to choose the entries again.
      [agent(2), false, [0, 9]],
    ] as const) {
      const node = new Harness('replica', 5);
      node.has_room = has_room;
      node.state.catchup.commit_indexes.set(ahead, entry(5));
      node.admits(0);
      node.admits(9);
      await node.finish(true);
      expect(node.events).to.deep.equal(votes);
    }
  });

  it('retains the order of a connection without delaying the others', async () => {
    const node = new Harness('replica', 5);
    node.request(1, VALUE);
    node.request(1, 'later');
    node.request(2, 'other');
    await node.finish(true);
    expect(node.events).to.deep.equal(['other', 'attached', 'later']);
  });

  it('refuses a request whose attachment does not exist, or that precedes the format', async () => {
    for (const node of [new Harness('replica', 5), new Harness('replica', 4)]) {
      node.request(1, VALUE);
      node.request(1, 'later');
      await node.finish(false);
      expect(node.events).to.deep.equal(['refused attached', 'later']);
    }
  });

  it('bounds the waiting connections and requests, and forgets those of a closed connection', async () => {
    const node = new Harness('replica', 5);
    for (let connection = 0; connection <= MAX_WAITING_CONNECTIONS; connection++) {
      node.request(connection, VALUE);
    }
    for (let no = 0; no < MAX_REQUESTS_PER_CLIENT; no++) node.request(0, 'later');
    for (let connection = 0; connection < MAX_WAITING_CONNECTIONS; connection++) {
      node.gate.closed(connectionId(connection));
    }
    await node.finish(true);
    expect(node.events).to.deep.equal(['refused attached', 'refused later']);
  });

  it('reports the values that wait in the core, whose attachments are retained', () => {
    const state = newAgent(config(0));
    step(state, { type: 'client', connection: connectionId(1), message: hello() });
    step(state, { type: 'client', connection: connectionId(1), message: ask(1, 'waiting') });
    state.clients.queue.push({ connection: connectionId(2), decree: decree('queued'), ticks: 0 });
    step(state, { type: 'timer', timer: 'election' });
    const roundvalue = accepted_at(0, decree('reported'));
    const message = promise(0, state.proposer.used, { roundvalue, length: 2 });
    step(state, { type: 'message', from: agent(1), message });
    expect([...unjournaledValues(state)]).to.have.members(['waiting', 'queued', 'reported']);
  });

  it('awaits the downloads of its proposals for a time that grows with their size', () => {
    const node = new Harness('replica', 5);
    const leader = new OneAgent().lead().client(1, hello());
    node.state.proposer.term = leader.client(1, ask(1, 'small')).state.proposer.term;
    expect(node.gate.awaitsDownloads(0, 0), 'without an attachment').to.equal(false);
    leader.client(1, ask(2, `{"hold":1,"no":1,"part":"${newAttachmentName(Buffer.alloc(1_000_000))}"}`));
    expect(node.gate.awaitsDownloads(0, 100_000)).to.equal(true);
    expect(node.gate.awaitsDownloads(0, 124_000)).to.equal(true);
    expect(node.gate.awaitsDownloads(0, 126_000)).to.equal(false);
    node.state.learner.committed = entry(1);
    expect(node.gate.awaitsDownloads(0, 127_000), 'after a commit').to.equal(true);
  });

  it('awaits no longer for a repeated request, and not for a download that has started again', () => {
    const node = new Harness('replica', 5);
    const leader = new OneAgent().lead().client(1, hello());
    const value = `{"hold":1,"no":1,"part":"${newAttachmentName(Buffer.alloc(1_000_000))}"}`;
    node.state.proposer.term = leader.client(1, ask(1, value)).client(1, ask(2, value)).state.proposer.term;
    expect(node.gate.awaitsDownloads(0, 0)).to.equal(true);
    expect(node.gate.awaitsDownloads(4_000, 5_000), 'on a second connection').to.equal(false);
    expect(node.gate.awaitsDownloads(0, 24_000)).to.equal(true);
    expect(node.gate.awaitsDownloads(0, 26_000), 'beyond the time for one copy').to.equal(false);
  });

  it('prolongs the progress timeout fourfold during a transfer', () => {
    const node = new Harness('replica', 5);
    expect(node.gate.prolongsProgress()).to.equal(false);
    node.admits(0);
    expect([1, 2, 3, 4].map(() => node.gate.prolongsProgress())).to.deep.equal([true, true, true, false]);
  });
});
