import type { ClientReply } from '../../core/types/effect.js';
import type { ConnectionId } from '../../core/types/ids.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../../core/types/message.js';
import type { AgentState } from '../../core/state/state.js';
import { Counters } from '../../common/counters.js';
import { Durations } from '../../common/durations.js';
import { StageTimer } from './stage-timer.js';

/** The first requests of a second are timed one by one. Of the others one in so many is timed, and counts for as many. */
const TIMED_PER_SECOND = 500;
const SAMPLED_ONE_IN = 64;

export const REQUEST_KINDS = ['write', 'read', 'query'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/** A request that is timed. */
interface Timed {
  readonly no: number;
  readonly came_ms: number;
  /** How many requests it stands for. */
  readonly weight: number;
}

/**
 * Counts what a node does and how long it takes. The driver calls it for every request, so it writes plain numbers only; others
 * make of them what is shown.
 */
export class Stopwatch {
  readonly requests: Record<RequestKind, number> = { write: 0, read: 0, query: 0 };
  answers = 0;
  /** Errors that the protocol answered with, by code. */
  readonly errors = new Counters<string>();
  /** Tries to lead, and those that came to it. */
  tries = 0;
  reigns = 0;
  /** From a request's arrival to its answer. */
  readonly whole = new Durations();
  /** From an entry's proposal until it is known chosen; and from there to the application's answer. */
  readonly quorum = new Durations();
  readonly application = new Durations();
  readonly flush = new Durations();

  /** The same of the second that is under way. */
  readonly recent = { whole: new Durations(), flush: new Durations() };

  readonly #now_ms: () => number;
  readonly #timed = new Map<ConnectionId, Timed[]>();
  readonly #voted = new StageTimer();
  readonly #applied = new StageTimer();
  #asked = 0;
  #round = -1;
  #used: number | undefined;
  #flushing_ms: number | undefined;

  constructor(now_ms: () => number) {
    this.#now_ms = now_ms;
  }

  /** A client has said something. */
  asked(connection: ConnectionId, message: ClientConnectRequest | ClientRequest): void {
    if (message.type !== MessageType.ClientRequest) return;
    const { request } = message;
    if (request.noset) {
      this.requests.query++;
      return;
    }
    this.requests[message.read === true ? 'read' : 'write']++;
    const asked = this.#asked++;
    const isMany = asked >= TIMED_PER_SECOND;
    if (isMany && asked % SAMPLED_ONE_IN !== 0) return;
    const timed = { no: request.no, came_ms: this.#now_ms(), weight: isMany ? SAMPLED_ONE_IN : 1 };
    const others = this.#timed.get(connection);
    if (others === undefined) this.#timed.set(connection, [timed]);
    else others.push(timed);
  }

  /** A client is answered. */
  replied(connection: ConnectionId, message: ClientReply): void {
    const isAnswer = message.type === MessageType.ClientResponse;
    if (isAnswer) this.answers++;
    else if (message.type === MessageType.Error) this.errors.count(message.error.split(':', 1)[0] ?? '');
    else {
      // It asks somebody else from now on.
      if (message.type === MessageType.ClientRedirect) this.#timed.delete(connection);
      return;
    }
    const timed = this.#timed.get(connection);
    if (timed !== undefined && !message.request.noset)
      this.#end(connection, timed, message.request.no, isAnswer);
  }

  #end(connection: ConnectionId, timed: Timed[], answered: number, isAnswer: boolean): void {
    const place = timed.findIndex(({ no }) => no === answered);
    const one = timed[place];
    if (one === undefined) return;
    if (timed.length === 1) this.#timed.delete(connection);
    else timed.splice(place, 1);
    if (!isAnswer) return;
    const took_ms = this.#now_ms() - one.came_ms;
    this.whole.note(took_ms, one.weight);
    this.recent.whole.note(took_ms, one.weight);
  }

  closed(connection: ConnectionId): void {
    this.#timed.delete(connection);
  }

  /** Events were handled: entries may have got further. */
  handled({ proposer, learner, clients }: AgentState): void {
    if (proposer.used !== this.#used) {
      if (this.#used !== undefined) this.tries++;
      this.#used = proposer.used;
    }
    const { reign } = proposer;
    if (reign === undefined) return;
    const { answers } = clients;
    if (reign.round !== this.#round) {
      this.#round = reign.round;
      this.reigns++;
      this.#voted.restart(reign.next);
      this.#applied.restart(learner.committed);
    }
    const { committed } = learner;
    const { next } = reign;
    const isAnswered = answers.app === 'attached' && answers.answered > this.#applied.gone;
    if (next === this.#voted.came && committed === this.#applied.came && !isAnswered) return;
    const now_ms = this.#now_ms();
    this.#voted.enter(next, now_ms);
    this.#voted.leave(committed, now_ms, this.quorum);
    this.#applied.enter(committed, now_ms);
    if (answers.app === 'none') this.#applied.restart(committed);
    else if (isAnswered) this.#applied.leave(answers.answered, now_ms, this.application);
  }

  /** Records are about to be written; and they are on the disk. */
  writing(): void {
    this.#flushing_ms = this.#now_ms();
  }

  durable(): void {
    const took_ms = this.flushing_ms;
    if (this.#flushing_ms === undefined) return;
    this.#flushing_ms = undefined;
    this.flush.note(took_ms);
    this.recent.flush.note(took_ms);
  }

  /** How long the flush that is under way has taken so far; 0: none is. */
  get flushing_ms(): number {
    return this.#flushing_ms === undefined ? 0 : this.#now_ms() - this.#flushing_ms;
  }

  /** Another second begins, with requests that are timed one by one. */
  tick(): void {
    this.#asked = 0;
    this.recent.whole.clear();
    this.recent.flush.clear();
  }
}
