import type { AgentState } from '../../src/core/state/state.js';
import type { Event } from '../../src/core/types/event.js';
import type { Effect } from '../../src/core/types/effect.js';
import { kindOf } from '../../src/recording/digest.js';
import { pack } from '../../src/recording/pack.js';
import { addressOf, type Recording } from '../../src/recording/recording.js';
import { Replay } from '../../tools/replay/replay.js';
import { StepRecorder } from '../../tools/replay/step-recorder.js';
import { RecordingWriter } from '../../src/recording/text.js';
import type { Plan } from '../system/simulator/world/plan.js';
import { simulate } from '../system/simulator/simulation.js';

export const ORIGIN = {
  release: '1.2.3',
  made: '2026-01-01T00:00:00.000Z',
  why: 'a test',
  is_redacted: false,
};

/** The recording of a simulation, and the final states by node address. */
export interface Simulated {
  readonly text: string;
  readonly states: ReadonlyMap<string, AgentState>;
}

export async function record(plan: Plan): Promise<Simulated> {
  const lines: string[] = [];
  const writer = new RecordingWriter((line) => lines.push(line));
  writer.begin(ORIGIN);
  const states = new Map<string, AgentState>();
  class StateCapturingRecorder extends StepRecorder {
    override step(state: AgentState, event: Event, at_ms: number): Effect[] {
      states.set(addressOf(state), state);
      return super.step(state, event, at_ms);
    }
  }
  await simulate(plan, undefined, new StateCapturingRecorder(writer));
  writer.end();
  return { text: lines.join(''), states };
}

/** Replays a recording. Returns descriptions of the differences, and the states by address. */
export function replayAll(recording: Recording): { differences: string[]; states: Map<string, AgentState> } {
  const replay = new Replay(recording);
  const differences: string[] = [];
  for (let taken = replay.next(); taken !== undefined; taken = replay.next()) {
    const { index, difference, failure } = taken;
    if (difference === undefined) continue;
    const { place, recorded, replayed } = difference;
    const was = recorded === undefined ? 'nothing' : kindOf(recorded);
    differences.push(
      `step ${index}, effect ${place}: ${was}, now ${replayed?.type ?? failure?.message ?? 'nothing'}`,
    );
  }
  const states = new Map(recording.nodes.map(({ address }, i) => [address, replay.states[i]!]));
  return { differences, states };
}

/** Serializes a state without the session table's sharing counters, which no step changes. */
export function textOf(state: AgentState): string {
  return JSON.stringify(pack(state)).replaceAll(/"(shared|since)":\d+/g, '');
}
