import { newAgent, step } from '../../src/core/agent.js';
import { decreeOfConfiguration } from '../../src/core/types/configuration.js';
import type { ClientReply, Effect } from '../../src/core/types/effect.js';
import type { Event, TimerName } from '../../src/core/types/event.js';
import { entry } from '../../src/core/types/ids.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type PeerMessage,
} from '../../src/core/types/message.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import { textOf } from '../../src/core/types/value.js';
import type { AgentConfig, AgentState } from '../../src/core/state/state.js';
import { accepted, agent as agentOf, ask, config, connection, decree, hello, promise } from './make.js';

/** The core of one agent. The test simulates its peers, clients and disk. */
export class OneAgent {
  readonly state: AgentState;
  /** The effects of the last call, including those of its flushes. */
  effects: Effect[] = [];
  readonly records: JournalRecord[] = [];
  /** Whether records become durable immediately. */
  fast_disk = true;

  constructor(self = 0, agents = 3, changes: Partial<AgentConfig> = {}) {
    this.state = newAgent(config(self, agents, changes));
  }

  step(event: Event): this {
    this.effects = [];
    this.#step(event);
    while (this.fast_disk && this.state.journal.appended > this.state.journal.durable) this.#flush();
    return this;
  }

  #step(event: Event): void {
    const effects = step(this.state, event);
    for (const effect of effects) if (effect.type === 'persist') this.records.push(effect.record);
    this.effects.push(...effects);
  }

  #flush(): void {
    this.#step({ type: 'durable', position: this.state.journal.appended });
  }

  durable(position = this.state.journal.appended): this {
    return this.step({ type: 'durable', position: position });
  }

  message(from: number, message: PeerMessage): this {
    return this.step({ type: 'message', from: agentOf(from), message });
  }

  timer(timer: TimerName): this {
    return this.step({ type: 'timer', timer });
  }

  client(n: number, message: ClientConnectRequest | ClientRequest): this {
    return this.step({ type: 'client', connection: connection(n), message });
  }

  /** Fires the leader timeout and the election timer, so that the agent becomes a candidate. */
  campaign(): this {
    return this.timer('leader').timer('election');
  }

  /** Elects the agent with a promise from one peer that reports no accepted entries. */
  lead(from = (this.state.config.self + 1) % 3): this {
    this.campaign();
    const { round } = this.state.proposer.candidate!;
    return this.message(
      from,
      promise(this.state.learner.committed, round, { committed: this.state.learner.committed }),
    );
  }

  /** As the leader of three, removes member 3. The next term begins once the agent's own promise is durable. */
  removeThirdVoter(): this {
    const { next: e, round } = this.state.proposer.term!;
    const { next, members, no } = this.state.learner.membership;
    const list = {
      next,
      members: members.map((one) => (one.id === 3 ? { ...one, role: 'gone' as const } : one)),
    };
    const configuration = { cluster: '00', format: 2, no: no + 1, list };
    this.step({ type: 'configure', configuration });
    this.message(1, accepted(e, round, decreeOfConfiguration(configuration)));
    this.fast_disk = false;
    const { candidate } = this.state.proposer;
    return this.message(1, promise(e + 1, candidate!.round, { committed: entry(e + 1) }));
  }

  /** As the leader, commits a client request. Opens connection `n` if necessary. */
  log(value: string, no: number, n = 1): this {
    if (this.state.clients.connections.get(connection(n)) === undefined) this.client(n, hello());
    const e = this.state.proposer.term!.next;
    this.client(n, ask(no, value));
    const id = this.state.clients.connections.get(connection(n))!.session;
    return this.accept(e, value, id, no);
  }

  /** Delivers a peer's vote for this leader's proposal at entry `e`. */
  accept(e: number, value: string, id: number, no: number, from = (this.state.config.self + 1) % 3): this {
    return this.message(from, accepted(e, this.state.proposer.term!.round, decree(value, id, no)));
  }

  get session(): number {
    return this.state.clients.connections.get(connection(1))?.session ?? 0;
  }

  get committed(): number {
    return this.state.learner.committed;
  }

  /** Filters `effects` by type. */
  of<T extends Effect['type']>(type: T): (Effect & { type: T })[] {
    return this.effects.filter((effect): effect is Effect & { type: T } => effect.type === type);
  }

  sent<T extends PeerMessage['type']>(type: T): (PeerMessage & { type: T })[] {
    return this.of('send')
      .map(({ message }) => message)
      .filter((message): message is PeerMessage & { type: T } => message.type === type);
  }

  replies(n = 1): ClientReply[] {
    return this.of('reply')
      .filter((effect) => effect.connection === connection(n))
      .map(({ message }) => message);
  }

  /** Formats each reply on connection `n` as a short text. */
  replyTexts(n = 1): string[] {
    return this.replies(n).map((reply) => {
      switch (reply.type) {
        case MessageType.ClientConn:
          return `connected ${reply.request.id}`;
        case MessageType.ClientRedirect:
          return `redirected to ${reply.leaderport}`;
        case MessageType.ClientResponse:
          return `${reply.request.no}: ${textOf(reply.value)} at ${reply.entry}`;
        case MessageType.Error:
          return `${reply.request.no}: ${reply.error.split(':')[0] ?? ''}`;
        case MessageType.LogResponse:
          return `entry ${reply.entry}: ${textOf(reply.value)}`;
      }
    });
  }

  get notes(): string[] {
    return this.of('note').map(({ code }) => code);
  }

  fetched(peer: number, e: number, ...decrees: ReturnType<typeof decree>[]): this {
    return this.step({ type: 'fetched', peer: agentOf(peer), entry: entry(e), decrees });
  }
}
