import { expect } from 'chai';
import {
  encodeKvRequest,
  RequestError,
  type Answer,
  type Client,
  type KvRequest,
} from '../../../../clients/typescript/index.js';
import { MAX_NUMBERS_PER_SESSION } from '../../../../src/core/types/limits.js';
import type { Cluster } from '../../../support/cluster.js';
import { eventually } from '../../../support/process.js';
import type { PendingOperation } from './history.js';
import { checkedValue, type Load } from './load.js';

/** Longer than a cluster needs to recover from any fault in these tests. */
const REQUEST_TIMEOUT_MS = 30_000;

/** The total time for retrying a request while other clients use its session. */
const RETRY_TIMEOUT_MS = 60_000;

/** The error code for a request number that is too old. */
export const EXPIRED = 'session-expired';

/** The error code for a request number that was used with another value. */
export const REUSED = 'number-reused';

/** The client number of the first session in the history, above those of the load. */
const FIRST_CLIENT = 1_000;

/** A request sent under some number. Of several attempts, the first in the log is executed. */
interface Attempt {
  readonly request: KvRequest;
  readonly value: string;
  readonly call: number;
  readonly operation: PendingOperation;
}

/** A response or an error code. */
export type Outcome = { readonly answer: Answer } | { readonly code: string };

/**
 * Tracks the requests of one session by number, across clients and retries. Each number is one operation in the load's
 * history, from the first call of the executed attempt to the first response. Later responses must be identical, and an
 * attempt with another value must not receive one.
 */
export class NumberedRequests {
  static #sessions = 0;
  readonly id: number;
  readonly #work: Load;
  readonly #client = FIRST_CLIENT + NumberedRequests.#sessions++;
  readonly #attempts = new Map<number, Attempt[]>();
  readonly #answers = new Map<number, Answer>();

  constructor(work: Load, id: number) {
    this.#work = work;
    this.id = id;
  }

  /** The count of request numbers that have a response. */
  get answered(): number {
    return this.#answers.size;
  }

  answer(no: number): Answer | undefined {
    return this.#answers.get(no);
  }

  /** Records an attempt. Call it before sending the request. */
  begin(no: number, request: KvRequest): string {
    const value = encodeKvRequest(request);
    const { history } = this.#work;
    if (this.#answers.has(no)) {
      this.#superseded(no, value);
      return value;
    }
    const attempts = this.#attempts.get(no) ?? [];
    this.#attempts.set(no, attempts);
    if (attempts.some((attempt) => attempt.value === value)) return value;
    const { op, key } = request;
    const call = history.now();
    const operation =
      op === 'put' ? history.put(this.#client, key, request.value) : history.get(this.#client, key);
    attempts.push({ request, value, call, operation });
    return value;
  }

  /** Records a response. Throws if it differs from an earlier response or matches no attempt. */
  end(no: number, { entry, value }: Pick<Answer, 'entry' | 'value'>): Answer {
    const answer = { id: this.id, no, entry, value };
    const before = this.#answers.get(no);
    if (before !== undefined) {
      expect(answer, `number ${no} of session ${this.id}, retried`).to.eql(before);
      return answer;
    }
    const attempts = this.#attempts.get(no) ?? [];
    const executed = attempts.length === 1 ? attempts[0] : attempts.find((one) => isAnswerTo(value, one));
    if (executed === undefined) throw new Error(`the response ${value} matches no attempt of number ${no}`);
    this.#answers.set(no, answer);
    executed.operation.returned(checkedValue(executed.request, answer));
    this.#work.acknowledged.push({
      value: executed.value,
      answer,
      call: executed.call,
      return: this.#work.history.now(),
    });
    for (const other of attempts) {
      if (other === executed) continue;
      other.operation.refused();
      this.#superseded(no, other.value);
    }
    return answer;
  }

  /** Submits a request once. The client retries internally until it loses the session. */
  async submit(client: Client, no: number, request: KvRequest): Promise<Outcome> {
    const value = this.begin(no, request);
    try {
      const answer = await client.askAgain({ id: this.id, no, value }, { timeout_ms: REQUEST_TIMEOUT_MS });
      expect({ id: answer.id, no: answer.no }).to.eql({ id: this.id, no });
      return { answer: this.end(no, answer) };
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      if (error.code === REUSED) this.#outrun(no, value);
      else {
        expect(error.certainty, `${error.message}, for a request that may have been sent before`).to.equal(
          'unknown',
        );
      }
      return { code: error.code };
    }
  }

  /** Retries a request until it has a response, or its number is rejected as expired or reused. */
  async settle(client: Client, no: number, request: KvRequest): Promise<Outcome> {
    let last: Outcome | undefined;
    const poll = async (): Promise<Outcome | undefined> => {
      last = await this.submit(client, no, request);
      return 'answer' in last || last.code === EXPIRED || last.code === REUSED ? last : undefined;
    };
    return eventually(`the outcome of number ${no}`, poll, {
      timeout_ms: RETRY_TIMEOUT_MS,
      seen: () => last,
    });
  }

  /**
   * Obtains the response for a number that has not expired. If it was reused, tries the values of the other attempts.
   */
  async submitUntilAnswered(client: Client, no: number, request: KvRequest): Promise<Answer> {
    const codes = new Set<string>();
    for (const candidate of [request, ...(this.#attempts.get(no) ?? []).map((attempt) => attempt.request)]) {
      const outcome = await this.settle(client, no, candidate);
      if ('answer' in outcome) return outcome.answer;
      codes.add(outcome.code);
    }
    throw new Error(`number ${no} of session ${this.id}: ${[...codes].join()}`);
  }

  /** Records that a number expired without being executed. */
  expired(no: number): void {
    if (this.#answers.has(no)) return;
    for (const { operation, request, value } of this.#attempts.get(no) ?? []) {
      operation.refused();
      if (request.op === 'put') this.#work.refused.push(value);
    }
    this.#attempts.delete(no);
  }

  /** Records that this attempt will never be executed, because another value was executed under its number. */
  #outrun(no: number, value: string): void {
    const executed = this.#answers.has(no);
    const attempts = this.#attempts.get(no) ?? [];
    const attempt = attempts.find((one) => one.value === value);
    if (executed || attempt === undefined) return;
    attempt.operation.refused();
    this.#attempts.set(
      no,
      attempts.filter((one) => one !== attempt),
    );
    this.#superseded(no, value);
  }

  /** Records a superseded put as refused. Gets are identical, so they cannot be identified in the log. */
  #superseded(no: number, value: string): void {
    const executed = this.#answers.get(no);
    const same = this.#attempts
      .get(no)
      ?.some((one) => one.value === value && isAnswerTo(executed?.value, one));
    if (same !== true && value.includes('"put"')) this.#work.refused.push(value);
  }
}

/** Whether `value` is the response to this put. The values of puts are unique. */
function isAnswerTo(value: string | undefined, { request }: Attempt): boolean {
  return request.op === 'put' && value === JSON.stringify({ ok: true, value: request.value });
}

/** Opens a session and resets its only connection. */
export async function abandonedSession(all: Cluster): Promise<number> {
  const { raw, id } = await all.session();
  raw.socket.resetAndDestroy();
  return id;
}

/** Models which request numbers of a session are retained (spec.md, section 11). */
export class SessionModel {
  #floor = -1;
  readonly #numbers = new Set<number>();

  /**
   * Predicts the outcome of a request number, given the highest so far: a cached response (`again`), a rejection
   * (`expired`) or an execution. A `fleeting` number is executed and immediately evicted.
   */
  classify(no: number, highest: number): 'again' | 'expired' | 'fresh' | 'gap' | 'fleeting' {
    if (this.#numbers.has(no)) return 'again';
    if (no <= this.#floor) return 'expired';
    if (this.#numbers.size >= MAX_NUMBERS_PER_SESSION && no < Math.min(...this.#numbers)) return 'fleeting';
    return no >= highest ? 'fresh' : 'gap';
  }

  execute(no: number): void {
    this.#numbers.add(no);
    if (this.#numbers.size <= MAX_NUMBERS_PER_SESSION) return;
    this.#floor = Math.min(...this.#numbers);
    this.#numbers.delete(this.#floor);
  }
}
