import type { ClientReply } from '../../core/types/effect.js';
import type { ConnectionId } from '../../core/types/ids.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../../core/types/message.js';
import type { AgentState } from '../../core/state/state.js';
import { Counters } from '../../common/counters.js';
import { Durations } from '../../common/durations.js';
import { StageTimer } from './stage-timer.js';

/**
 * The first `TIMED_PER_SECOND` requests of each second are all timed. The rest are sampled and weighted
 * accordingly.
 */
const TIMED_PER_SECOND = 500;
const SAMPLED_ONE_IN = 64;

export const REQUEST_KINDS = ['write', 'read', 'query'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/** A request that is being timed. */
interface Timed {
  readonly no: number;
  readonly entered_ms: number;
  /** The number of requests that this sample represents. */
  readonly weight: number;
}

/**
 * Counters and latencies of a node. The driver calls it for every request, so it only updates numbers and
 * leaves formatting to others.
 */
export class Stopwatch {
  readonly requests: Record<RequestKind, number> = { write: 0, read: 0, query: 0 };
  answers = 0;
  /** Error responses, by code. */
  readonly errors = new Counters<string>();
  /** Elections started (`tries`) and won (`terms`). */
  tries = 0;
  terms = 0;
  /** Latency from the arrival of a request to its response. */
  readonly total = new Durations();
  /**
   * Latency from proposing an entry until it is chosen (`quorum`), and from then to the application's
   * response.
   */
  readonly quorum = new Durations();
  readonly application = new Durations();
  readonly flush = new Durations();

  /** Latencies of the current second only. */
  readonly recent = { total: new Durations(), flush: new Durations() };

  readonly #now_ms: () => number;
  readonly #timed = new Map<ConnectionId, Timed[]>();
  readonly #voted = new StageTimer();
  readonly #applied = new StageTimer();
  #requests = 0;
  #round = -1;
  #used: number | undefined;
  #flushing_ms: number | undefined;

  constructor(now_ms: () => number) {
    this.#now_ms = now_ms;
  }

  /** Call for each client message. */
  onRequest(connection: ConnectionId, message: ClientConnectRequest | ClientRequest): void {
    if (message.type !== MessageType.ClientRequest) return;
    const { request } = message;
    if (request.noset) {
      this.requests.query++;
      return;
    }
    this.requests[message.read === true ? 'read' : 'write']++;
    const request_no = this.#requests++;
    const is_many = request_no >= TIMED_PER_SECOND;
    if (is_many && request_no % SAMPLED_ONE_IN !== 0) return;
    const timed = { no: request.no, entered_ms: this.#now_ms(), weight: is_many ? SAMPLED_ONE_IN : 1 };
    const others = this.#timed.get(connection);
    if (others === undefined) this.#timed.set(connection, [timed]);
    else others.push(timed);
  }

  /** Call for each reply to a client. */
  replied(connection: ConnectionId, message: ClientReply): void {
    const is_answer = message.type === MessageType.ClientResponse;
    if (is_answer) this.answers++;
    else if (message.type === MessageType.Error) this.errors.count(message.error.split(':', 1)[0] ?? '');
    else {
      // A redirected client continues at another node.
      if (message.type === MessageType.ClientRedirect) this.#timed.delete(connection);
      return;
    }
    const timed = this.#timed.get(connection);
    if (timed !== undefined && !message.request.noset) {
      this.#end(connection, timed, message.request.no, is_answer);
    }
  }

  #end(connection: ConnectionId, timed: Timed[], answered: number, is_answer: boolean): void {
    const place = timed.findIndex(({ no }) => no === answered);
    const one = timed[place];
    if (one === undefined) return;
    if (timed.length === 1) this.#timed.delete(connection);
    else timed.splice(place, 1);
    if (!is_answer) return;
    const took_ms = this.#now_ms() - one.entered_ms;
    this.total.note(took_ms, one.weight);
    this.recent.total.note(took_ms, one.weight);
  }

  closed(connection: ConnectionId): void {
    this.#timed.delete(connection);
  }

  /** Call after each batch of events, to track the progress of entries. */
  handled({ proposer, learner, clients }: AgentState): void {
    if (proposer.used !== this.#used) {
      if (this.#used !== undefined) this.tries++;
      this.#used = proposer.used;
    }
    const { term } = proposer;
    if (term === undefined) return;
    const { answers } = clients;
    if (term.round !== this.#round) {
      this.#round = term.round;
      this.terms++;
      this.#voted.restart(term.next);
      this.#applied.restart(learner.committed);
    }
    const { committed } = learner;
    const { next } = term;
    const is_answered = answers.app === 'attached' && answers.answered > this.#applied.gone;
    if (next === this.#voted.entered && committed === this.#applied.entered && !is_answered) return;
    const now_ms = this.#now_ms();
    this.#voted.enter(next, now_ms);
    this.#voted.leave(committed, now_ms, this.quorum);
    this.#applied.enter(committed, now_ms);
    if (answers.app === 'none') this.#applied.restart(committed);
    else if (is_answered) this.#applied.leave(answers.answered, now_ms, this.application);
  }

  /** Call before a batch is written, and `durable` after it is flushed. */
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

  /** Duration of the current flush so far; 0 if none is in progress. */
  get flushing_ms(): number {
    return this.#flushing_ms === undefined ? 0 : this.#now_ms() - this.#flushing_ms;
  }

  /** Starts a new second, which resets sampling and the recent latencies. */
  tick(): void {
    this.#requests = 0;
    this.recent.total.clear();
    this.recent.flush.clear();
  }
}
