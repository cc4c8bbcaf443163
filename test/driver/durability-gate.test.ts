import { expect } from 'chai';
import * as fc from 'fast-check';
import type { Effect } from '../../src/core/types/effect.js';
import { NO_REQUEST } from '../../src/core/types/decree.js';
import {
  clientId,
  position,
  requestNumber,
  type AgentIndex,
  type Entry,
  type Round,
} from '../../src/core/types/ids.js';
import { newAgent } from '../../src/core/agent.js';
import { MessageType } from '../../src/core/types/message.js';
import { DurabilityGate } from '../../src/driver/durability-gate.js';
import { MAX_GATHER_MS, MAX_BATCH_DELAY_MS } from '../../src/driver/batching.js';
import { config } from '../support/make.js';

type Send = Effect & { readonly type: 'send' };

/** A clock that never advances. */
const frozenClock = (): number => 0;

/** Returns a message that may be sent once `after` is durable. `entry` identifies it. */
function send(after: number, entry: number): Send {
  return {
    type: 'send',
    to: 1 as AgentIndex,
    after: position(after),
    alone: false,
    message: {
      type: MessageType.Prepare,
      request: NO_REQUEST,
      entry: entry as Entry,
      round: 1 as Round,
    },
  };
}

describe('driver, durability gate (spec.md, "Durability")', () => {
  it('sends a message immediately if it depends on no record or on a durable one', () => {
    const released: Send[] = [];
    const gate = new DurabilityGate((effect) => released.push(effect), frozenClock);
    gate.pass(send(0, 0));
    gate.open(position(3));
    gate.pass(send(3, 1));
    expect(released.map(({ after }) => after)).to.eql([0, 3]);
    expect(gate.waiting).to.equal(0);
  });

  it('holds other messages and releases them in order as their positions become durable', () => {
    const released: number[] = [];
    const gate = new DurabilityGate(({ after }) => released.push(after), frozenClock);
    for (const after of [1, 2, 2, 5]) gate.pass(send(after, after));
    expect(released).to.eql([]);
    gate.open(position(1));
    expect(released).to.eql([1]);
    gate.open(position(4));
    expect(released).to.eql([1, 2, 2]);
    expect(gate.waiting).to.equal(1);
    gate.open(position(5));
    expect(released).to.eql([1, 2, 2, 5]);
    expect(gate.waiting).to.equal(0);
  });

  it('holds at most 65,536 messages while the disk is stalled, and recovers afterwards', () => {
    const released: number[] = [];
    const gate = new DurabilityGate(({ after }) => released.push(after), frozenClock);
    for (let i = 0; i < 100_000; i++) gate.pass(send(1, i));
    expect(gate.waiting).to.equal(65_536);
    gate.open(position(1));
    expect(released).to.have.length(65_536);
    gate.pass(send(2, 0));
    expect(gate.waiting).to.equal(1);
    gate.open(position(2));
    expect(released).to.have.length(65_537);
  });

  it('releases every message once, in order and never early, for random flushes', async () => {
    // Each step has the journal's growth before the next message, and optionally the number of records flushed.
    const step = fc.record({ grows: fc.nat(2), flushes: fc.option(fc.nat(3000), { nil: undefined }) });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), fc.integer({ min: 1, max: 100 }), (steps, burst) => {
        const released: number[] = [];
        let appended = 0;
        let durable = 0;
        let handed_in = 0;
        const positions: number[] = [];
        const gate = new DurabilityGate(({ after, message }) => {
          expect(after).to.be.at.most(durable);
          released.push('entry' in message ? message.entry : -1);
        }, frozenClock);
        for (const { grows, flushes } of steps) {
          appended += grows;
          for (let i = 0; i < burst; i++) {
            positions.push(appended);
            gate.pass(send(appended, handed_in++));
          }
          if (flushes === undefined) continue;
          durable = Math.min(appended, durable + flushes);
          gate.open(position(durable));
          const free = positions.filter((after) => after <= durable).length;
          expect(released).to.have.length(free);
          expect(gate.waiting).to.equal(handed_in - free);
        }
        durable = appended;
        gate.open(position(durable));
        expect(released).to.eql(Array.from({ length: handed_in }, (_, i) => i));
      }),
      { numRuns: 60 },
    );
  });

  it('batches only first-time proposals with the next journal write', () => {
    const released: number[] = [];
    const gate = new DurabilityGate(
      ({ message }) => released.push((message as { entry: number }).entry),
      frozenClock,
    );
    const proposal = (entry: number, alone = false): Send => ({
      ...send(0, entry),
      alone,
      message: {
        type: MessageType.AcceptRequest,
        request: NO_REQUEST,
        entry: entry as Entry,
        round: 1 as Round,
        value: '',
        committed: 0 as Entry,
      },
    });
    gate.pass(proposal(1));
    gate.pass(proposal(2));
    gate.pass(send(0, 3));
    gate.pass(proposal(4, true));
    gate.open(position(9));
    expect(released, 'a retransmitted proposal is sent immediately').to.eql([3, 4]);
    expect(gate.batched).to.equal(2);
    const journal = { appended: position(9), durable: position(9) };
    expect(gate.isHeldUp(journal), 'with an idle journal').to.equal(false);
    expect(gate.isHeldUp({ ...journal, appended: position(10) })).to.equal(true);
    gate.sendBatch();
    expect(gate.isHeldUp({ ...journal, appended: position(10) }), 'after the batch is sent').to.equal(false);
    expect(released).to.eql([3, 4, 1, 2]);
    gate.sendBatch();
    expect([released.length, gate.batched]).to.eql([4, 0]);

    const state = newAgent(config(0));
    expect(gate.wait_ms(state), 'on a follower').to.equal(0);
    Object.assign(state.proposer, { term: {} });
    gate.pass(proposal(3));
    gate.sendBatch();
    for (const [committed, expected] of [
      [3, MAX_BATCH_DELAY_MS],
      [4, 0],
    ] as const) {
      state.learner.committed = committed as Entry;
      expect(gate.wait_ms(state), `${committed} chosen`).to.equal(expected);
    }
  });

  it('delays journal writes during catch-up unless a message or a campaign depends on them', () => {
    const gate = new DurabilityGate(() => undefined, frozenClock);
    const state = newAgent(config(0));
    state.catchup.source = 1 as AgentIndex;
    expect(gate.wait_ms(state)).to.equal(MAX_BATCH_DELAY_MS);
    gate.pass(send(7, 1));
    expect(gate.wait_ms(state), 'a message depends on the write').to.equal(0);
    gate.open(position(7));
    expect(gate.wait_ms(state)).to.equal(MAX_BATCH_DELAY_MS);
    Object.assign(state.proposer, { candidate: {} });
    expect(gate.wait_ms(state), 'during a campaign').to.equal(0);
    Object.assign(state.proposer, { candidate: undefined });
    state.catchup.source = undefined;
    expect(gate.wait_ms(state), 'after catch-up').to.equal(0);
  });

  it('delays the next batch for returning clients only while it is leader', () => {
    let now_ms = 0;
    const gate = new DurabilityGate(
      () => undefined,
      () => now_ms,
    );
    const state = newAgent(config(0));
    Object.assign(state.proposer, { term: {} });
    let entry = 0;
    const submit = (client: number): void => {
      const message = {
        type: MessageType.AcceptRequest,
        request: { id: clientId(client), no: requestNumber(1), noset: false },
        entry: entry++ as Entry,
        round: 1 as Round,
        value: '',
        committed: 0 as Entry,
      };
      for (const to of [1, 2]) gate.pass({ ...send(0, 0), to: to as AgentIndex, message });
    };
    const choose = (): void => {
      now_ms += 10;
      gate.sendBatch();
      state.learner.committed = entry as Entry;
      gate.observe(state);
    };
    for (let i = 0; i < 10; i++) {
      for (const client of [1, 2, 3]) submit(client);
      choose();
    }
    submit(1);
    submit(2);
    expect(gate.wait_ms(state), 'two of three clients have returned').to.be.within(1, MAX_GATHER_MS);
    submit(3);
    expect(gate.wait_ms(state)).to.equal(0);
    choose();
    submit(1);
    expect(gate.wait_ms(state)).to.be.above(0);
    Object.assign(state.proposer, { term: undefined });
    expect(gate.wait_ms(state), 'after the term has ended').to.equal(0);
  });
});
