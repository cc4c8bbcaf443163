import { encodeKvRequest } from '../../clients/typescript/index.js';

import { newAgent, step } from '../../src/core/agent.js';
import type { Effect } from '../../src/core/types/effect.js';
import type { Event } from '../../src/core/types/event.js';
import { agentIndex, connectionId } from '../../src/core/types/ids.js';
import {
  MessageType,
  type ClientRequest,
  type Message,
  type PeerMessage,
} from '../../src/core/types/message.js';
import { DEFAULT_TIMES, type AgentState } from '../../src/core/state/state.js';
import { GroupBuilder } from '../../src/journal/format.js';
import { RecordWriter } from '../../src/journal/record-writer.js';
import { decodeMessage } from '../../src/wire/codec/codec.js';
import { templateOf } from '../../src/wire/bytes/message-template.js';
import { RawReader } from '../../src/wire/bytes/raw-reader.js';
import { MessageReader } from '../../src/wire/stream/message-reader.js';
import { joined, MessageWriter, type Encoded } from '../../src/wire/bytes/message-writer.js';
import { VALUE_BYTES, type Measure } from '../context.js';
import { LOOPBACK } from '../paths.js';
import { figure, over } from '../stats.js';
import { BenchError } from '../wait.js';

/** Number of requests per batch, as in a busy cluster. */
const GROUP = 50;

const LEADER_ADDRESS = { address: LOOPBACK, port: '7001' };
const FOLLOWER_ADDRESS = { address: LOOPBACK, port: '7002' };
const AGENTS = [LEADER_ADDRESS, FOLLOWER_ADDRESS, { address: LOOPBACK, port: '7003' }];
const LEADER = agentIndex(0);
const FOLLOWER = agentIndex(1);
const CLIENT = connectionId(1);

const MESSAGES = AGENTS.map((agent) => new MessageWriter(agent));
const RECORDS = AGENTS.map((_, self) => new RecordWriter({ agents: AGENTS, self: agentIndex(self) }));

/** The journal's encoder. */
const group = new GroupBuilder();

/** CPU time by stage, in microseconds per request. */
type Costs = Map<string, number>;

/** Measures the CPU cost of the core, the codec and the journal encoding, without I/O. */
export const core: Measure = {
  name: 'core',
  title: 'The core alone',
  steps: ({ rounds }) => rounds,
  run(context) {
    const rounds: Costs[] = [];
    for (let round = 1; round <= context.scale.rounds; round++) {
      context.step(`${figure(context.scale.core_requests)} requests, round ${round}`);
      rounds.push(new Requests().run(context.scale.core_requests));
    }
    const stages = [...(rounds[0]?.keys() ?? [])];
    const cost = (name: string): string => over(rounds, (costs) => costs.get(name) ?? 0);
    const all = over(rounds, (costs) => [...costs.values()].reduce((sum, one) => sum + one, 0));
    return Promise.resolve({
      title: 'The core alone',
      text: [
        `Requests pass a leader and a follower in one process, ${GROUP} at a time, with no disk, no socket and no application. ` +
          'System calls, batching and their garbage collection are not included.',
      ],
      tables: [
        {
          headings: ['stage', 'CPU µs per request'],
          rows: [...stages.map((name) => [name, cost(name)]), ['all', all]],
        },
      ],
    });
  },
};

class Requests {
  readonly #leader = agentOf(LEADER);
  readonly #follower = agentOf(FOLLOWER);
  readonly #input = new MessageReader({ max_line_bytes: 64 * 1024 });
  readonly #costs: Costs = new Map();
  #no = 0;

  constructor() {
    elect(this.#leader);
    step(this.#leader, {
      type: 'client',
      connection: CLIENT,
      message: decoded('{"type":11}') as ClientRequest,
    });
    // Entry 0 is omitted on the wire, so the first batch does not match the fast parser's template.
    this.#group((datagram) => datagram.toString().split('\n').map(decoded) as PeerMessage[]);
  }

  run(requests: number): Costs {
    // JIT warm-up.
    for (let done = 0; done < requests / 4; done += GROUP) this.#group(readUsual);
    this.#costs.clear();
    for (let done = 0; done < requests; done += GROUP) this.#group(readUsual);
    return new Map([...this.#costs].map(([name, cpu_us]) => [name, cpu_us / requests]));
  }

  /** Processes one batch. `read` decodes the messages between agents. */
  #group(read: (datagram: Buffer) => PeerMessage[]): void {
    const leader = this.#leader;
    const follower = this.#follower;
    const chunk = Buffer.from(Array.from({ length: GROUP }, () => this.#line()).join(''));
    const requests = this.#time('a request is read', () => this.#read(chunk));
    const proposed = this.#time('and handled by the leader', () =>
      requests.flatMap((message) => step(leader, { type: 'client', connection: CLIENT, message })),
    );
    const proposal = this.#time('its AcceptRequest is written', () => datagramOf(proposed, LEADER, FOLLOWER));
    this.#time('and its record', () => recorded(proposed, LEADER));
    const request = this.#time('the AcceptRequest is read', () => read(proposal));
    const accepted = this.#time('and handled by a follower', () => deliver(follower, LEADER, request));
    this.#time('its record is written', () => recorded(accepted, FOLLOWER));
    const vote = this.#time('and its Accepted', () => datagramOf(accepted, FOLLOWER, LEADER));
    step(follower, { type: 'durable', position: follower.journal.appended });
    step(leader, { type: 'durable', position: leader.journal.appended });
    const vote_message = this.#time('the Accepted is read', () => read(vote));
    const answered = this.#time('and handled by the leader, with the answer', () =>
      deliver(leader, FOLLOWER, vote_message),
    );
    if (answered.filter(({ type }) => type === 'reply').length !== GROUP) {
      throw new BenchError('the core did not respond to every request of a batch');
    }
  }

  /** Decodes one socket read, as a client connection does. */
  #read(chunk: Buffer): ClientRequest[] {
    const requests: ClientRequest[] = [];
    this.#input.put(chunk);
    for (let taken = this.#input.take(); taken !== undefined; taken = this.#input.take()) {
      const { decoded: one } = taken;
      if (one.ok && one.message.type === MessageType.ClientRequest) requests.push(one.message);
    }
    return requests;
  }

  /** A request in the format that clients send. */
  #line(): string {
    this.#no++;
    const value = encodeKvRequest({
      op: 'put',
      key: `bench-${this.#no % 100}`,
      value: 'x'.repeat(VALUE_BYTES),
    });
    return `${JSON.stringify({ type: MessageType.ClientRequest, request: { no: this.#no, value } })}\n`;
  }

  #time<T>(name: string, work: () => T): T {
    const before = process.cpuUsage();
    const result = work();
    const { user, system } = process.cpuUsage(before);
    this.#costs.set(name, (this.#costs.get(name) ?? 0) + user + system);
    return result;
  }
}

function agentOf(self: typeof LEADER): AgentState {
  return newAgent({ ...DEFAULT_TIMES, self, agents: AGENTS, has_app: false });
}

function elect(agent: AgentState): void {
  step(agent, { type: 'start' });
  step(agent, { type: 'timer', timer: 'leader' });
  const sent = step(agent, { type: 'timer', timer: 'election' }).find((effect) => effect.type === 'send');
  if (sent?.message.type !== MessageType.Prepare) throw new BenchError('the core did not send a Prepare');
  const { request, entry, round } = sent.message;
  const roundvalue = '"roundvalue":{"round":-1}';
  const text = `{"type":2,"fromaddress":"${LOOPBACK}","fromport":"7002","request":{},${roundvalue}}`;
  const promise = { ...(decoded(text) as PeerMessage), request, entry, round } as PeerMessage;
  step(agent, { type: 'message', from: FOLLOWER, message: promise });
  step(agent, { type: 'durable', position: agent.journal.appended });
}

const proposals = new RawReader(templateOf(MessageType.AcceptRequest, LEADER_ADDRESS));
const votes = new RawReader(templateOf(MessageType.Accepted, FOLLOWER_ADDRESS));

function readUsual(datagram: Buffer): PeerMessage[] {
  const lines = proposals.readAll(datagram) ?? votes.readAll(datagram);
  if (lines === undefined) {
    throw new BenchError(`a datagram does not match its template: ${datagram.toString()}`);
  }
  return lines;
}

function decoded(text: string): Message {
  const result = decodeMessage(text);
  if (!result.ok) throw new BenchError(`the codec rejected ${text}: ${result.text}`);
  return result.message;
}

/** Handles the messages of one datagram in one step. */
function deliver(agent: AgentState, from: typeof LEADER, messages: readonly PeerMessage[]): Effect[] {
  return step(agent, {
    type: 'several',
    events: messages.map((message): Event => ({ type: 'message', from, message })),
  });
}

function datagramOf(effects: readonly Effect[], from: typeof LEADER, to: typeof LEADER): Buffer {
  const writer = MESSAGES[from];
  const pieces: Encoded[] = [];
  for (const effect of effects) {
    if (writer === undefined || effect.type !== 'send' || effect.to !== to) continue;
    pieces.push(writer.write(effect.message));
  }
  return joined(pieces);
}

function recorded(effects: readonly Effect[], self: typeof LEADER): void {
  const writer = RECORDS[self];
  if (writer === undefined) return;
  group.clear();
  for (const effect of effects) if (effect.type === 'persist') group.append(writer.write(effect.record));
}
