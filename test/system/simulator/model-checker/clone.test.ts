import { expect } from 'chai';
import { newAgent, step } from '../../../../src/core/agent.js';
import type { Event } from '../../../../src/core/types/event.js';
import { position } from '../../../../src/core/types/ids.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { cloneAgent } from './clone.js';
import { ModelChecker } from './model-checker.js';
import { stateText } from '../checkers/fuzzed-packets.js';
import * as make from '../../../support/make.js';

const BOUNDS = { agents: 3, entries: 2, rounds: 2, restarts: 0, learners: true };

/** Returns all agent states that a small exploration reaches. */
function reachedStates(): AgentState[] {
  const checker = new ModelChecker(BOUNDS);
  checker.run({ max_states: 20_000 });
  return Array.from({ length: checker.cores.size }, (_unused, id) => checker.cores.get(id).live);
}

/** Serializes an entire state. */
function textOf(state: AgentState): string {
  return stateText(state, true);
}

/** Events that together modify most parts of a state. It does not matter that some are rejected. */
const EVENTS: readonly Event[] = [
  { type: 'message', from: make.agent(1), message: make.prepare(0, 4) },
  { type: 'message', from: make.agent(1), message: make.acceptRequest(1, 4, make.decree('x'), 1) },
  { type: 'message', from: make.agent(2), message: make.promise(0, 1) },
  { type: 'durable', position: position(1) },
  { type: 'client', connection: make.connection(9), message: make.hello() },
  { type: 'client', connection: make.connection(9), message: make.ask(1, 'y') },
  { type: 'timer', timer: 'leader' },
  { type: 'timer', timer: 'progress' },
];

describe('model checker: cloning an agent', () => {
  const states = reachedStates();

  it('copies the entire state', () => {
    expect(states).to.have.length.above(500);
    for (const state of states) expect(textOf(cloneAgent(state))).to.equal(textOf(state));
  });

  it('leaves the original unchanged when the clone is modified', () => {
    for (const state of states.filter((_unused, i) => i % 17 === 0)) {
      const before = textOf(state);
      const copy = cloneAgent(state);
      for (const event of EVENTS) {
        if (event.type === 'durable' && copy.journal.appended === 0) continue;
        step(copy, event);
      }
      expect(textOf(state)).to.equal(before);
    }
  });

  it('copies connected clients too', () => {
    const agent = newAgent(make.config(0));
    step(agent, { type: 'client', connection: make.connection(1), message: make.hello() });
    const copy = cloneAgent(agent);
    expect(textOf(copy)).to.equal(textOf(agent));
    step(copy, { type: 'client-closed', connection: make.connection(1) });
    expect(agent.clients.connections.size).to.equal(1);
  });
});
