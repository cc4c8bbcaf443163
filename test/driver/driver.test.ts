import { expect } from 'chai';
import { newAgent } from '../../src/core/agent.js';
import { position } from '../../src/core/types/ids.js';
import { MessageType, type PeerMessage } from '../../src/core/types/message.js';
import type { Journal } from '../../src/journal/journal.js';
import { limitedLog } from '../../src/common/logging.js';
import { Clock } from '../../src/driver/clock.js';
import { Driver, MAX_EVENTS_PER_STEP } from '../../src/driver/driver.js';
import { afterTimeout } from '../../src/common/platform.js';
import { acceptRequest, agent, config, decree, heartbeat, prepare } from '../support/make.js';

/** Returns a driver whose disk is stalled until `durable` is called. The test sets `waiting_bytes`. */
function stalled(): {
  driver: Driver;
  state: ReturnType<typeof newAgent>;
  journal: { waiting_bytes: number; readonly appended: number };
  sent: PeerMessage[];
  notes: string[];
  logged: string[];
  readonly durable: () => void;
} {
  const state = newAgent(config(0));
  const journal = {
    appended: position(0),
    durable: position(0),
    waiting_bytes: 0,
    append: () => (journal.appended = position(journal.appended + 1)),
  };
  const sent: PeerMessage[] = [];
  const notes: string[] = [];
  const logged: string[] = [];
  const noop = (): void => undefined;
  const driver = new Driver({
    state,
    journal: journal as unknown as Journal,
    ports: {
      clock: new Clock(),
      after: afterTimeout,
      soon: queueMicrotask,
      random: Math.random,
      send: (_to, message) => sent.push(message),
      flush: noop,
      drain: (done) => done(),
      queryPort: () => noop,
      fetchLog: () => ({ cancel: noop, pause: noop, resume: noop }),
    },
    callbacks: {
      onTermStart: noop,
      onStepDown: noop,
      onFollow: noop,
      onFinished: noop,
      onHandedOver: noop,
      onMembers: noop,
      onRemoved: noop,
      onCommitted: noop,
      onInstalled: noop,
      onOpenTransport: noop,
      onEnableKeys: noop,
      onRead: noop,
      onHandled: noop,
      onFatal: (error) => {
        throw error;
      },
      onNote: (code) => notes.push(code),
    },
    transfer: { request: () => undefined, take: () => Promise.resolve(undefined) },
    limited_log: limitedLog(
      (_level, code) => logged.push(code),
      () => 0,
    ),
    log: (_level, code) => logged.push(code),
    log_debug: false,
  });
  const durable = (): void => {
    journal.durable = journal.appended;
    journal.waiting_bytes = 0;
    driver.durable(journal.durable);
  };
  return { driver, state, journal, sent, notes, logged, durable };
}

/** Returns the entries that a vote covers. */
function entriesOf(message: PeerMessage): number[] {
  if (message.type !== MessageType.Accepted) return expect.fail('no vote');
  const { entry, preceding } = message;
  return Array.from({ length: preceding + 1 }, (_, i) => entry - preceding + i);
}

describe('driver (spec.md, "Durability")', () => {
  it('drops messages that require a write while the journal backlog is over its limit', () => {
    const { driver, state, journal, sent, notes, durable } = stalled();
    driver.receive(agent(1), acceptRequest(0, 1, decree('a')));
    journal.waiting_bytes = 33 * 1024 * 1024;
    expect(driver.disk_is_behind).to.equal(true);
    driver.receive(agent(1), acceptRequest(1, 1, decree('b')));
    driver.receive(agent(2), prepare(0, 2));
    expect([...state.acceptor.accepted.keys()]).to.eql([0]);
    expect(state.acceptor.promised.round).to.equal(1);
    expect(notes).to.eql(['disk-behind', 'disk-behind']);

    driver.receive(agent(1), heartbeat(1, 1, 1));
    expect(state.learner.committed, 'a message that requires no write is handled').to.equal(1);
    expect(sent).to.eql([]);

    durable();
    expect(driver.disk_is_behind).to.equal(false);
    driver.receive(agent(1), acceptRequest(1, 1, decree('b')));
    durable();
    expect([...state.acceptor.accepted.keys()]).to.eql([0, 1]);
    expect(sent).to.have.length(2);
    driver.stop();
  });

  it('handles the messages of a datagram in one step, but before any later event', () => {
    const { driver, state, journal, sent, durable } = stalled();
    driver.batch(() => {
      driver.receive(agent(1), acceptRequest(0, 1, decree('a')));
      driver.receive(agent(1), acceptRequest(1, 1, decree('b')));
      expect(journal.appended, 'the messages wait for the end of the batch').to.equal(0);
      driver.dispatch({ type: 'timer', timer: 'leader' });
      expect(journal.appended, 'the timer event flushes the batch first').to.equal(2);
      driver.receive(agent(1), acceptRequest(2, 1, decree('c'), 2));
    });
    expect([...state.acceptor.accepted.keys()]).to.eql([0, 1, 2]);
    expect(state.learner.committed).to.equal(2);
    durable();
    expect(sent.map(entriesOf)).to.eql([[0, 1], [2]]);
    driver.stop();
  });

  it('splits an oversized batch into several steps, in order', () => {
    const { driver, journal, sent, durable } = stalled();
    const count = 2 * MAX_EVENTS_PER_STEP + 2;
    const appended: number[] = [];
    driver.batch(() => {
      for (let e = 0; e < count; e++) {
        driver.receive(agent(1), acceptRequest(e, 1, decree(`v${e}`)));
        if (appended.at(-1) !== journal.appended) appended.push(journal.appended);
      }
    });
    expect([...appended, journal.appended]).to.eql([0, MAX_EVENTS_PER_STEP, 2 * MAX_EVENTS_PER_STEP, count]);
    durable();
    expect(sent.map(entriesOf)).to.have.length(3);
    expect(sent.map(entriesOf).at(-1)).to.eql(Array.from({ length: count }, (_, e) => e));
    driver.stop();
  });

  it('rate-limits the log messages about failed catch-up from a peer', () => {
    const { driver, state, logged } = stalled();
    for (let tries = 0; tries < 100; tries++) {
      state.catchup.source = agent(1);
      driver.dispatch({ type: 'fetch-ended', peer: agent(1), reason: 'ECONNREFUSED' });
    }
    expect(logged.filter((code) => code === 'catch-up-ended')).to.have.length.within(1, 10);
    driver.stop();
  });
});
