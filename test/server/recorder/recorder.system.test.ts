import { expect } from 'chai';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { newAgent } from '../../../src/core/agent.js';
import { DEFAULT_TIMES, type AgentState } from '../../../src/core/state/state.js';
import { agentIndex, position } from '../../../src/core/types/ids.js';
import { withMutant } from '../../../tools/mutants/switches.js';
import { Replay } from '../../../tools/replay/replay.js';
import { readRecording, writeRecording } from '../../../src/recording/text.js';
import { newRedaction } from '../../../src/recording/redact.js';
import { FlightRecorder } from '../../../src/server/recorder/flight-recorder.js';
import { Recorder } from '../../../src/server/recorder/recorder.js';
import { replayAll, textOf } from '../../recording/support.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { BusyLeader, GROUP } from './busy-leader.js';
import { itWithMutants, loadMutantTests } from '../../support/mutants.js';

/** The minimum buffer size, which wraps after a few thousand events. */
const SMALL_BYTES = 1024 * 1024;

interface Recorded {
  readonly busy: BusyLeader;
  readonly recorders: ReadonlyMap<AgentState, Recorder>;
}

function recordBusy(groups: number, step_ms = 100): Recorded {
  const recorders = new Map<AgentState, Recorder>();
  let now_ms = 1000;
  const busy = new BusyLeader((state) => {
    const recorder = new Recorder(state, SMALL_BYTES, () => (now_ms += step_ms));
    recorders.set(state, recorder);
    return (event) => recorder.step(event);
  });
  for (let done = 0; done < groups; done++) busy.group();
  return { busy, recorders };
}

const textIn = (recorder: Recorder): string => [...recorder.text('a test')].join('');

describe('server: the flight recorder', () => {
  it('records a busy leader and its follower from the first event, for an exact replay', () => {
    const { recorders } = recordBusy(6);
    for (const [state, recorder] of recorders) {
      const recording = readRecording(textIn(recorder));
      const { differences, states } = replayAll(recording);
      expect(differences).to.deep.equal([]);
      expect([...states.values()].map(textOf)).to.deep.equal([textOf(state)]);
    }
  });

  it('discards the oldest events when it is full, and replays from a copy of the state', () => {
    const GROUPS = 130;
    const { busy, recorders } = recordBusy(GROUPS);
    for (const [state, recorder] of recorders) {
      const text = textIn(recorder);
      const recording = readRecording(text);
      const first = recording.nodes[0]!.begin();
      expect(first.learner.committed, 'the recording starts later').to.be.above(GROUP);
      expect(text.length).to.be.above(SMALL_BYTES / 4);
      const { differences, states } = replayAll(recording);
      expect(differences).to.deep.equal([]);
      const [replayed] = states.values();
      expect(replayed!.learner.committed).to.equal(state.learner.committed);
      expect(replayed!.journal).to.deep.equal(state.journal);
    }
    busy.group();
    const [leader] = recorders.values();
    expect(replayAll(readRecording(textIn(leader!))).differences, 'after further events').to.deep.equal([]);
  });

  it('records a gap if events arrive faster than the state may be copied, and then continues', () => {
    const { recorders } = recordBusy(200, 10);
    for (const recorder of recorders.values()) {
      const recording = readRecording(textIn(recorder));
      const gaps = recording.steps.filter((step) => 'cause' in step).map(({ cause }) => cause);
      expect(gaps).to.include('events arrived faster than they could be recorded');
      expect(replayAll(recording).differences).to.deep.equal([]);
    }
  });

  it('replays identically after the user values are redacted', () => {
    const { recorders } = recordBusy(3);
    const [leader] = recorders.values();
    const text = textIn(leader!);
    expect(text).to.include('and more of it');
    const redacted = writeRecording(readRecording(text), newRedaction());
    expect(redacted).to.not.match(/and more of it|put|é/);
    const recording = readRecording(redacted);
    expect(recording.is_redacted).to.equal(true);
    expect(replayAll(recording).differences).to.deep.equal([]);
  });

  itWithMutants('reports the first effect that differs on replay', () => {
    const { recorders } = recordBusy(3);
    const [, follower] = recorders.values();
    const recording = readRecording(textIn(follower!));
    const { differences } = withMutant('acceptance_not_durable', () => replayAll(recording));
    expect(differences[0]).to.match(/^step \d+, effect \d+: send Accepted, now send$/);
    expect(replayAll(recording).differences).to.deep.equal([]);
  });

  it('gives a consistent recording while new events are being written', () => {
    const { busy, recorders } = recordBusy(100);
    const [leader] = recorders.values();
    const parts = leader!.text('a test');
    const read = [parts.next().value as string];
    expect(leader!.is_read).to.equal(true);
    for (let done = 0; done < 100; done++) busy.group();
    for (const part of parts) read.push(part);
    expect(leader!.is_read).to.equal(false);
    expect(replayAll(readRecording(read.join(''))).differences).to.deep.equal([]);
  });

  describe('after an invariant failure', () => {
    const data_dir = useTempDirectory();

    function failing(lines: string[]): FlightRecorder {
      const flight_recorder = new FlightRecorder({
        data_dir: data_dir(),
        log: (_level, code, text) => lines.push(`${code}: ${text}`),
      });
      const agents = [{ address: '127.0.0.1', port: '7001' }];
      const state = newAgent({ ...DEFAULT_TIMES, self: agentIndex(0), agents, has_app: false });
      const recorder = flight_recorder.attach(state, () => 0)!;
      recorder.step({ type: 'start' });
      try {
        recorder.step({ type: 'durable', position: position(99) });
      } catch (error) {
        flight_recorder.failed(error as Error);
      }
      return flight_recorder;
    }

    it('saves a recording whose replay fails with the same invariant', () => {
      const lines: string[] = [];
      failing(lines).saveIfFailed();
      const [name = ''] = readdirSync(join(data_dir(), 'recordings'));
      const path = join(data_dir(), 'recordings', name);
      expect(lines).to.deep.equal([
        `recorded: flight recording saved to ${path}; replay it with "paxosd replay ${path}"`,
      ]);
      const recording = readRecording(readFileSync(path, 'utf8'));
      expect(recording.why).to.match(/^invariant broken: nothing is durable before it is appended/);
      const replay = new Replay(recording);
      expect(replay.next()?.failure).to.equal(undefined);
      const last = replay.next();
      expect(last?.failure?.message).to.equal(recording.why);
      expect(last?.difference).to.equal(undefined);
      expect(replay.next()).to.equal(undefined);
    });

    it('keeps only the four newest recordings', () => {
      const flight_recorder = failing([]);
      flight_recorder.save('a first time');
      const directory = join(data_dir(), 'recordings');
      for (let year = 2000; year < 2010; year++) {
        writeFileSync(join(directory, `${year}-01-01T000000.000Z.jsonl`), '');
      }
      flight_recorder.save('a second time');
      const names = readdirSync(directory).sort();
      expect(names).to.have.length(4);
      expect(names[0]).to.match(/^2008/);
    });

    it('logs an error if the recording cannot be written', () => {
      const lines: string[] = [];
      const flight_recorder = failing(lines);
      writeFileSync(join(data_dir(), 'recordings'), 'in the way');
      flight_recorder.saveIfFailed();
      expect(lines).to.have.length(1);
      expect(lines[0]).to.match(/^not-recorded: cannot write the flight recording to .*EEXIST/);
    });
  });
});

await loadMutantTests(import.meta.url);
