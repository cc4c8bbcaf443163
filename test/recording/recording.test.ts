import { expect } from 'chai';
import * as fc from 'fast-check';
import { newAgent, recover } from '../../src/core/agent.js';
import { snapshotOf } from '../../src/core/safety/installation.js';
import { DEFAULT_TIMES, type AgentConfig } from '../../src/core/state/state.js';
import type { Event } from '../../src/core/types/event.js';
import { agentIndex, clientId, connectionId, entry, requestNumber, round } from '../../src/core/types/ids.js';
import { isPeerMessage, MessageType, type Message, type PeerMessage } from '../../src/core/types/message.js';
import { pack, type Packed } from '../../src/recording/pack.js';
import { StepRecorder } from '../../tools/replay/step-recorder.js';
import { readRecording, RecordingError, RecordingWriter, writeRecording } from '../../src/recording/text.js';
import { unpack } from '../../src/recording/unpack.js';
import { generatePlan } from '../system/simulator/generate-plan.js';
import { anyMessage } from '../wire/arbitraries.js';
import { ORIGIN, record, replayAll, textOf } from './support.js';

/** Short runs that include restarts, catch-up, reads, leader changes and large values. */
const SEEDS = [22, 36, 37, 140, 269];
const LONGEST_MS = 3_000;

function toClients(message: Message): boolean {
  const { type } = message;
  return type === MessageType.ClientRequest || type === MessageType.ClientConnectRequest;
}

/** Generates the event for any peer or client message. */
const anyEvent = anyMessage
  .filter((message) => isPeerMessage(message) || toClients(message))
  .map((message): Event => {
    if (!toClients(message)) return { type: 'message', from: agentIndex(1), message: message as PeerMessage };
    const request = message as Message & { type: typeof MessageType.ClientRequest };
    return { type: 'client', connection: connectionId(7), message: request };
  });

function configOf(self: number): AgentConfig {
  const agents = [7001, 7002, 7003].map((port) => ({ address: '10.0.0.1', port: String(port) }));
  return { self: agentIndex(self), agents, has_app: false, ...DEFAULT_TIMES };
}

/** Returns a copy of the event without its token. */
function withoutToken(event: Event): unknown {
  if (event.type !== 'client') return event;
  const message = Object.entries(event.message).filter(([name]) => name !== 'token');
  return { ...event, message: Object.fromEntries(message) as object };
}

describe('recordings', () => {
  it('replays a simulated cluster to the same effects and final states', async function () {
    this.timeout(60_000);
    for (const seed of SEEDS) {
      const { text, states } = await record(generatePlan(seed, LONGEST_MS));
      const recording = readRecording(text);
      const replayed = replayAll(recording);
      expect(replayed.differences, `seed ${seed}`).to.deep.equal([]);
      expect([...replayed.states.keys()].sort()).to.deep.equal([...states.keys()].sort());
      for (const [name, state] of replayed.states) {
        expect(textOf(state) === textOf(states.get(name)!), `seed ${seed}, ${name}`).to.equal(true);
      }
      expect(writeRecording(recording).split('\n').sort().join() === text.split('\n').sort().join()).to.equal(
        true,
      );
    }
  });

  it('replays the installation of a snapshot with sessions and responses', () => {
    const chosen = newAgent(configOf(0));
    for (let no = 1; no <= 40; no++) {
      const decree = { id: clientId(65_537), no: requestNumber(no), noset: false, value: `v${no}` };
      recover(chosen, {
        verdict: 'accepted',
        entry: entry(no - 1),
        round: round(1),
        owner: agentIndex(1),
        decree,
      });
    }
    recover(chosen, { verdict: 'committed', committed: entry(40) });
    const responses = [[entry(38), 'an answer'] as const, [entry(39), undefined] as const];
    const snapshot = snapshotOf(chosen, { cluster: 'x', format: 2 }, responses.values());
    const lines: string[] = [];
    const writer = new RecordingWriter((line) => lines.push(line));
    writer.begin(ORIGIN);
    const state = newAgent(configOf(1));
    new StepRecorder(writer).step(
      state,
      { type: 'installed', snapshot: { ...snapshot, answers: responses } },
      0,
    );
    writer.end();
    expect(state.learner.committed).to.equal(40);
    const { differences, states } = replayAll(readRecording(lines.join('')));
    expect(differences).to.deep.equal([]);
    expect(textOf([...states.values()][0]!)).to.equal(textOf(state));
  });

  it('preserves every message except for its token', async () => {
    await fc.assert(
      fc.property(anyEvent, (event) => {
        const packed = JSON.stringify(pack(event));
        expect(unpack(JSON.parse(packed) as Packed)).to.deep.equal(withoutToken(event));
        expect(packed).to.not.include('"token"');
      }),
      { numRuns: 300 },
    );
  });

  it('reports the line number and cause for an invalid recording', async () => {
    const { text } = await record(generatePlan(5, LONGEST_MS));
    const lines = text.split('\n');
    const refused = (changed: string): string => {
      try {
        readRecording(changed);
      } catch (error) {
        if (error instanceof RecordingError) return error.message;
        throw error;
      }
      return 'nothing is wrong';
    };
    const withLine = (no: number, line: string): string => lines.with(no, line).join('\n');
    const step = lines.findIndex((line) => line.includes('"event"'));
    expect(refused(text)).to.equal('nothing is wrong');
    expect(refused('')).to.match(/^not a recording; create one with "paxosd record"/);
    expect(refused('{"type":1}\n')).to.match(/^not a recording/);
    expect(refused('{"recording":1,"release":"1.1.0"}\n')).to.match(
      /release 1\.1\.0 in format 1, but this release reads/,
    );
    expect(refused(lines[0]!)).to.match(/^line 1: the recording is truncated/);
    expect(refused(lines.slice(0, -2).join('\n'))).to.match(/is truncated/);
    expect(refused(withLine(step, '{"node":0,"at":1'))).to.match(
      new RegExp(`^line ${step + 1}: it is not a JSON`),
    );
    expect(refused(withLine(step, '{"node":99,"at":1}'))).to.match(/it has no valid node index/);
    expect(refused(withLine(step, '{"node":0,"at":1,"event":7}'))).to.match(/it is not a valid step/);
    expect(refused(withLine(1, '{"node":0,"address":"x","state":{}}'))).to.match(/^line 2: it has no state/);
    const unknown = '{"node":0,"at":1,"event":{"type":"recalled","answers":{"$heap":1}},"effects":[]}';
    expect(refused(withLine(step, unknown))).to.match(/unknown tag \$heap/);
  });

  it('stores the release that created the recording', async () => {
    const { text } = await record(generatePlan(5, LONGEST_MS));
    const { nodes, steps, ...origin } = readRecording(text);
    expect(origin).to.deep.equal(ORIGIN);
    expect(nodes).to.not.be.empty;
    expect(steps).to.not.be.empty;
  });
});
