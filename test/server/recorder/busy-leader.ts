import { newAgent } from '../../../src/core/agent.js';
import type { AgentState } from '../../../src/core/state/state.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import type { Effect } from '../../../src/core/types/effect.js';
import type { Event } from '../../../src/core/types/event.js';
import { agentIndex, connectionId, entry } from '../../../src/core/types/ids.js';
import {
  MessageType,
  type AppResponse,
  type ClientRequest,
  type Message,
  type PeerMessage,
} from '../../../src/core/types/message.js';
import { decodeMessage } from '../../../src/wire/codec/codec.js';
import { templateOf } from '../../../src/wire/bytes/message-template.js';
import { RawReader } from '../../../src/wire/bytes/raw-reader.js';
import { joined, MessageWriter } from '../../../src/wire/bytes/message-writer.js';
import { MessageReader } from '../../../src/wire/stream/message-reader.js';

const AGENTS = ['7001', '7002', '7003'].map((port) => ({ address: '127.0.0.1', port }));
const CLIENT = connectionId(1);
const [LEADER, FOLLOWER] = [agentIndex(0), agentIndex(1)];

/** The number of requests per batch. */
export const GROUP = 50;

type Step = (event: Event) => Effect[];

/** A leader and a follower that receive peer, client and application messages as raw bytes, as a busy node does. */
export class BusyLeader {
  readonly leader = agentOf(LEADER);
  readonly follower = agentOf(FOLLOWER);
  readonly #requests = new MessageReader({ max_line_bytes: 64 * 1024 });
  readonly #responses = new MessageReader({ max_line_bytes: 64 * 1024 });
  readonly #proposals = new RawReader(templateOf(MessageType.AcceptRequest, AGENTS[0]!));
  readonly #votes = new RawReader(templateOf(MessageType.Accepted, AGENTS[1]!));
  readonly #lead: Step;
  readonly #follow: Step;
  #no = 0;

  /** `stepOf` returns the step function for each agent. */
  constructor(stepOf: (state: AgentState) => Step) {
    this.#lead = stepOf(this.leader);
    this.#follow = stepOf(this.follower);
    const lead = this.#lead;
    lead({ type: 'start' });
    lead({ type: 'timer', timer: 'leader' });
    const sent = lead({ type: 'timer', timer: 'election' }).find((effect) => effect.type === 'send');
    const { entry: first, round } = sent!.message as PeerMessage & { type: typeof MessageType.Prepare };
    const text =
      '{"type":2,"fromaddress":"127.0.0.1","fromport":"7002","request":{},"roundvalue":{"round":-1}}';
    const message = { ...(decoded(text) as PeerMessage), entry: first, round } as PeerMessage;
    lead({ type: 'message', from: FOLLOWER, message });
    this.#flush(lead, this.leader);
    lead({ type: 'app-attached', first: entry(0) });
    lead({ type: 'client', connection: CLIENT, message: decoded('{"type":11}') as ClientRequest });
    // Messages for entry 0 omit the entry field, so the fast path cannot read them.
    this.group(1, (datagram) => datagram.toString().split('\n').map(decoded) as PeerMessage[]);
  }

  /** Runs `count` requests through to their responses. */
  group(count = GROUP, read = (datagram: Buffer) => this.#read(datagram)): void {
    const lines = Array.from({ length: count }, () => this.#line()).join('');
    const requests = take(this.#requests, lines) as ClientRequest[];
    const proposed = this.#lead(
      several(requests.map((message) => ({ type: 'client', connection: CLIENT, message }))),
    );
    const voted = this.#follow(
      several(read(sentBy(proposed, 0)).map((message) => ({ type: 'message', from: LEADER, message }))),
    );
    this.#flush(this.#follow, this.follower);
    const first = this.leader.learner.committed;
    this.#flush(this.#lead, this.leader);
    this.#lead(
      several(read(sentBy(voted, 1)).map((message) => ({ type: 'message', from: FOLLOWER, message }))),
    );
    const responses = take(
      this.#responses,
      requests.map((_, i) => responseTo(first + i)).join(''),
    ) as AppResponse[];
    this.#lead(
      several(
        responses.map((response, i) => {
          return { type: 'app-response', entry: entry(first + i), value: response.value };
        }),
      ),
    );
  }

  #flush(step: Step, state: AgentState): void {
    step({ type: 'durable', position: state.journal.appended });
  }

  #read(datagram: Buffer): PeerMessage[] {
    return this.#proposals.readAll(datagram) ?? this.#votes.readAll(datagram)!;
  }

  #line(): string {
    const request = {
      no: ++this.#no,
      value: `{"op":"put","key":"k${this.#no % 100}","value":"é and more of it"}`,
    };
    return `${JSON.stringify({ type: MessageType.ClientRequest, request })}\n`;
  }
}

function agentOf(self: typeof LEADER): AgentState {
  return newAgent({ ...DEFAULT_TIMES, self, agents: AGENTS, has_app: true });
}

function responseTo(e: number): string {
  return `{"type":14,"request":{"id":65537,"no":1},"entry":${e},"value":"{\\"ok\\":true,\\"at\\":${e}}"}\n`;
}

function several(events: Event[]): Event {
  return { type: 'several', events };
}

function sentBy(effects: readonly Effect[], self: number): Buffer {
  const writer = new MessageWriter(AGENTS[self]!);
  const to = self === 0 ? FOLLOWER : LEADER;
  const sent = effects.flatMap((effect) =>
    effect.type === 'send' && effect.to === to ? [effect.message] : [],
  );
  return joined(sent.map((message) => writer.write(message)));
}

function take(reader: MessageReader, lines: string): Message[] {
  const messages: Message[] = [];
  reader.put(Buffer.from(lines));
  for (let taken = reader.take(); taken !== undefined; taken = reader.take()) {
    if (taken.decoded.ok) messages.push(taken.decoded.message);
  }
  return messages;
}

function decoded(text: string): Message {
  const result = decodeMessage(text);
  if (!result.ok) throw new Error(result.text);
  return result.message;
}
