import type { Address } from '../../../../src/core/types/address.js';
import { NO_REQUEST, type Request } from '../../../../src/core/types/decree.js';
import { ERROR_CODES, type ErrorCode } from '../../../../src/core/types/errors.js';
import { clientId, entry as entryOf, requestNumber } from '../../../../src/core/types/ids.js';
import { MAX_REQUESTS_PER_CLIENT, MAX_VALUE_COST } from '../../../../src/core/types/limits.js';
import { MessageType, type ErrorMessage, type Message } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { decodeMessage, encodeMessage } from '../../../../src/wire/codec/codec.js';
import type { History, Operation } from '../checkers/history.js';
import { mustHold, SimulationFailure } from '../report/failure.js';
import { FIRST_CLIENT_HOST, type StreamEnd } from '../world/network.js';
import { Random } from '../world/random.js';
import type { ScheduledEvent } from '../world/schedule.js';
import type { World } from '../world/world.js';

const CONNECT_TIMEOUT_MS = 1000;
const LONG_VALUE_LENGTH = 24_000;
/** Large values exceed the datagram limit by at most this much. */
const LARGER_BY = 5_000;
/** Large values per client. Each takes as long to simulate as hundreds of others. */
const MOST_LARGE = 8;

/**
 * Models a correct client library: it follows redirects, resumes its session on the leader, retries with the
 * same number and pipelines requests. Occasionally it repeats a completed request, reuses a number for
 * another value, or forgets everything but its session id.
 */
export class Client {
  readonly #host: number;
  readonly #random: Random;
  /** A separate random stream, so that it does not affect the others. */
  readonly #trusting: Random;
  #end: StreamEnd | undefined;
  #session = 0;
  #next_no = 1;
  /** Counter that makes the values of a forgetful client unique. */
  #wanted = 0;
  /** Number of large values sent. */
  #large = 0;
  #ready = false;
  /** False once the connection is half-closed. */
  #can_send = true;
  #pending: Operation[] = [];
  /** The operations of `#pending` that were sent on this connection and have no reply. */
  readonly #sent = new Set<Operation>();
  /** Completed operations of this session, some of which are repeated. */
  #completed: Operation[] = [];
  readonly #completed_by_no = new Map<number, Operation>();
  /** The repeated requests in flight on this connection, at most one per number. */
  readonly #again = new Map<number, string>();
  /** The entry of the latest original response on this connection. */
  #last_entry = -1;
  #timeout: ScheduledEvent | undefined;
  #thinking: ScheduledEvent | undefined;
  /** Whether it has stopped starting new operations. */
  #quiet = false;

  constructor(
    private readonly world: World,
    private readonly history: History,
    private readonly index: number,
  ) {
    this.#host = FIRST_CLIENT_HOST + index;
    this.#random = new Random(world.plan.seed, `client ${index}`);
    this.#trusting = new Random(world.plan.seed, `trusting client ${index}`);
  }

  start(): void {
    this.world.schedule.after(this.#random.between(0, 500), () => this.#connect(this.#anyNode()));
  }

  /** Stops starting new operations, but completes the pending ones. */
  quiesce(): void {
    this.#quiet = true;
  }

  /** Starts one more operation, to verify that the cluster is live. */
  requestOnce(): void {
    if (this.#session !== 0 && this.#pending.length === 0) this.#begin();
  }

  get idle(): boolean {
    return this.#pending.length === 0;
  }

  /** Describes its state for a liveness failure. */
  describe(): string {
    const pending = this.#pending.map(({ id, no }) => `${id}/${no}`).slice(0, 5);
    return `client ${this.index}: session ${this.#session}, ready ${this.#ready}, pending ${pending.join(' ')}`;
  }

  #anyNode(): number {
    return this.#random.below(this.world.addresses.length);
  }

  /* --- connections -------------------------------------------------------------------------------------- */

  #connect(node: number): void {
    const { network, schedule } = this.world;
    this.#drop();
    if (network.isCut(this.#host, node)) return this.#tryElsewhere(CONNECT_TIMEOUT_MS);
    const [here, there] = network.connect(this.#host, node);
    this.#end = here;
    here.onText = (text) => this.#onText(here, text);
    here.onClose = () => this.#lost(here);
    schedule.after(network.delay_ms(), () => {
      if (this.#end !== here) return;
      if (network.machines[node]?.accept(there) !== true) {
        this.world.counters.add('client connection refused');
        return this.#lost(here);
      }
      const request = { ...NO_REQUEST, id: clientId(this.#session) };
      this.#write({ type: MessageType.ClientConnectRequest, request });
      this.#restartTimeout();
    });
  }

  #lost(end: StreamEnd): void {
    if (this.#end !== end) return;
    this.#tryElsewhere(this.#random.between(1, 100));
  }

  #tryElsewhere(wait_ms: number): void {
    this.#drop();
    this.world.schedule.after(wait_ms, () => {
      if (this.#end === undefined) this.#connect(this.#anyNode());
    });
  }

  #drop(): void {
    // Some connections are abandoned without closing, so the node sees a second connection for the session.
    if (this.#end && this.#random.chance(0.3)) this.#end.onText = this.#end.onClose = (): void => undefined;
    else this.#end?.close();
    this.#end = undefined;
    this.#ready = false;
    this.#last_entry = -1;
    this.#can_send = true;
    this.#sent.clear(); // their attempts stay open, because their outcome is unknown
    this.#again.clear();
    if (this.#timeout) this.#timeout.cancelled = true;
    if (this.#thinking) this.#thinking.cancelled = true;
  }

  /** Restarts the timeout after which the client tries another node. */
  #restartTimeout(): void {
    if (this.#timeout) this.#timeout.cancelled = true;
    const end = this.#end;
    this.#timeout = this.world.schedule.after(this.world.plan.clients.patience_ms, () => {
      // A half-closed client with pending operations waits for the node to close the connection, but the node
      // may be dead.
      const waits = this.#sent.size > 0 || (!this.#can_send && this.#pending.length > 0);
      if (end === undefined || this.#end !== end || (this.#ready && !waits)) return;
      this.world.counters.add('client time-outs');
      this.#lost(end);
    });
  }

  #write(message: Message): void {
    this.#end?.send(encodeMessage(message, undefined));
  }

  /* --- replies ------------------------------------------------------------------------------------------ */

  #onText(end: StreamEnd, text: string): void {
    if (this.#end !== end) return;
    this.world.trace.note('receive', this.index, text);
    const decoded = decodeMessage(text);
    if (!decoded.ok) throw new SimulationFailure('wire', `cannot decode a node's response: ${text}`);
    const { message } = decoded;
    switch (message.type) {
      case MessageType.ClientConn:
        return this.#onConnected(message.request);
      case MessageType.ClientRedirect: {
        this.world.counters.add('redirects');
        this.#believeRedirect();
        const node = this.#nodeAt({ address: message.leaderaddress, port: message.leaderport });
        this.#drop();
        this.world.schedule.after(this.#random.between(0.1, 20), () => {
          if (this.#end === undefined) this.#connect(node);
        });
        return;
      }
      case MessageType.ClientResponse:
        if (message.request.noset) return;
        if (message.read === true) {
          return this.#onRead(message.request.no, message.entry, textOf(message.value));
        }
        return this.#onResponse(message.request.no, message.request.id, message.entry, textOf(message.value));
      case MessageType.Error:
        return this.#onError(end, message);
      default:
        throw new SimulationFailure('wire', `a node sent a client ${text}`);
    }
  }

  /**
   * A redirect is definite. If it can refer to only one request, that request was not admitted, and some
   * clients then abandon it.
   */
  #believeRedirect(): void {
    const [operation, ...others] = this.#sent;
    if (!this.#ready || operation === undefined || others.length + this.#again.size > 0) return;
    operation.open_attempts--;
    this.world.counters.add('requests definitely redirected');
    if (operation.open_attempts > 0 || this.#quiet || !this.#trusting.chance(0.5)) return;
    operation.state = 'failed';
    this.#finish(operation);
  }

  #nodeAt(address: Address): number {
    return this.world.addresses.findIndex(
      (one) => one.port === address.port && one.address === address.address,
    );
  }

  #onConnected({ id, no }: Request): void {
    if (this.#session === 0) {
      this.history.onGranted(id);
      this.#session = id;
      this.#next_no = no;
    }
    mustHold(id === this.#session, '8 once', () => `session ${this.#session} is resumed as ${id}`);
    const { careless } = this.world.plan.clients;
    const heeds = careless === undefined || !this.#random.chance(careless);
    // No number is left once the largest has been used.
    if (heeds && no < Number.MAX_SAFE_INTEGER) this.#next_no = Math.max(this.#next_no, no);
    this.#ready = true;
    for (const operation of this.#pending) this.#send(operation);
    this.#restartTimeout();
    this.#continue();
  }

  #onResponse(no: number, id: number, entry: number, response: string | undefined): void {
    mustHold(
      id === this.#session,
      '8 once',
      () => `session ${this.#session} gets a response for session ${id}`,
    );
    this.#restartTimeout();
    const again = this.#completed_by_no.get(no);
    if (again !== undefined) {
      const requested = this.#again.get(no) ?? again.value;
      this.#again.delete(no);
      const is_known = entry >= this.world.checker.model.compacted;
      mustHold(
        requested === again.value || !is_known,
        '8 once',
        () => `${id}/${no} gets a response although its value differs`,
      );
      this.world.counters.add('duplicate served from the session table');
      return this.history.onResponse(again, entry, response);
    }
    const operation = this.#pending.find((one) => one.no === no);
    if (operation === undefined) return;
    this.history.onResponse(operation, entry, response);
    if (operation.state !== 'outrun') this.#checkOrder(operation, entry);
    this.world.counters.add(operation.read ? 'reads served through the log' : 'operations completed');
    this.#finish(operation);
    this.#completed.push(operation);
    this.#completed_by_no.set(no, operation);
    this.#continue();
  }

  /**
   * Handles the response to a read that bypassed the log. The node does not cache it, so a retry would be a
   * new read.
   */
  #onRead(no: number, read_index: number, response: string): void {
    this.#restartTimeout();
    const operation = this.#pending.find((one) => one.no === no);
    if (operation === undefined) return;
    mustHold(operation.read, '8 once', () => `write ${no} gets the response of a read`);
    this.history.onRead(operation, read_index, response);
    this.world.counters.add('reads served without the log');
    this.#finish(operation);
    this.#continue();
  }

  /** Original responses arrive in log order. The response to a retried operation may be a duplicate. */
  #checkOrder(operation: Operation, entry: number): void {
    const { open_attempts, no } = operation;
    if (open_attempts > 1 || this.history.isContested(operation)) return;
    // An out-of-order response from the application is ignored, and arrives late from its next run.
    if ((this.world.plan.odd_answers ?? 0) > 0) return;
    mustHold(
      entry > this.#last_entry,
      'order',
      () => `the response to ${no}, entry ${entry}, arrives after that of entry ${this.#last_entry}`,
    );
    this.#last_entry = entry;
  }

  #finish(operation: Operation): void {
    this.#pending = this.#pending.filter((one) => one !== operation);
    this.#sent.delete(operation);
  }

  #onError(end: StreamEnd, { error, request, entry }: ErrorMessage): void {
    const code = error.slice(0, error.indexOf(':')) as ErrorCode;
    this.world.counters.add(`error: ${code}`);
    if (request.noset) return;
    const operation = [...this.#sent].find(({ no }) => no === request.no && request.id !== 0);
    this.#again.delete(request.no);
    if (operation && code === 'number-reused') {
      this.world.counters.add('request numbers reused');
      this.history.onNumberReused(operation, entry);
      this.#finish(operation);
      return this.#continue();
    }
    if (operation && code === 'skipped') {
      this.history.onSkipped(operation, entry);
      this.#finish(operation);
      return this.#continue();
    }
    // A retry is pointless while a member runs an older release.
    if (operation && code === 'value-too-large') {
      operation.state = --operation.open_attempts === 0 ? 'failed' : 'unknown';
      this.#finish(operation);
      return this.#continue();
    }
    switch (ERROR_CODES[code]) {
      case 'executed':
        if (operation) this.#onResponse(operation.no, operation.id, entry, undefined);
        return;
      case 'definite':
        if (operation) operation.open_attempts--;
        if (operation && operation.open_attempts === 0 && !this.#quiet && this.#random.chance(0.2)) {
          operation.state = 'failed';
          this.#finish(operation);
        }
        break;
      case 'unknown':
        break;
    }
    if (code === 'session-expired' && this.#isOwn(request)) {
      this.#abandonSession();
      return this.#tryElsewhere(this.#random.between(5, 200));
    }
    if (operation) this.#sent.delete(operation);
    else if (this.#completed_by_no.has(request.no)) return;
    // Retry after a delay, possibly on another node.
    this.world.schedule.after(this.#random.between(5, 200), () => {
      if (this.#end === end) this.#lost(end);
    });
  }

  /** Whether an Error refers to a pending operation instead of a repeated old one. */
  #isOwn({ no }: { readonly no: number }): boolean {
    return no === 0 || this.#pending.some((operation) => operation.no === no);
  }

  #abandonSession(): void {
    this.#forget();
    this.#session = 0;
  }

  /** Forgets everything but the session id, like a program that restarts from stale saved state. */
  #forget(): void {
    for (const operation of this.#pending) operation.state = 'unknown';
    this.#pending = [];
    this.#completed = [];
    this.#completed_by_no.clear();
    this.#next_no = 1;
  }

  /* --- requests ----------------------------------------------------------------------------------------- */

  #send(operation: Operation): void {
    if (!this.#ready || !this.#can_send || this.#sent.has(operation)) return;
    operation.open_attempts++;
    this.#sent.add(operation);
    this.#request(operation.no, operation.value, operation.read);
  }

  #request(no: number, value: string, read = false): void {
    this.world.drafts?.onRequest(value);
    const id = clientId(this.#random.chance(0.5) ? this.#session : 0);
    const request = { id, no: requestNumber(no), noset: false };
    const message = { type: MessageType.ClientRequest, request, entry: entryOf(0), value } as const;
    this.#write(read ? { ...message, read } : message);
  }

  /** Fills the pipeline after a think time, with occasional unusual requests. */
  #continue(): void {
    const { plan, schedule } = this.world;
    if (this.#quiet || this.#pending.length >= plan.clients.depth) return;
    if (this.#thinking) this.#thinking.cancelled = true;
    this.#thinking = schedule.after(this.#random.interval(plan.clients.think_ms), () => {
      if (this.#quiet || !this.#ready || !this.#can_send) return;
      this.#begin();
      this.#actUnusually();
      this.#continue();
    });
  }

  #begin(): void {
    const no = this.#next_no;
    // Numbers may have gaps.
    this.#next_no += this.#random.chance(0.05) ? this.#random.integer(2, 5) : 1;
    const { reads = 0, depth } = this.world.plan.clients;
    // A client that exceeds the per-connection limit is rejected and reconnects, so its reads would never get
    // a response.
    const read = reads > 0 && depth <= MAX_REQUESTS_PER_CLIENT && this.#random.chance(reads);
    const operation = this.history.begin(this.index, this.#session, no, this.#drawValue(no), read);
    this.#pending.push(operation);
    this.#send(operation);
    this.#restartTimeout();
  }

  /** A forgetful client may reuse a number, so its values must be unique. */
  #drawValue(no: number): string {
    const attached = this.world.drafts?.drawValue();
    if (attached !== undefined) return attached;
    const forgets = this.world.plan.clients.forget !== undefined;
    if (!forgets && this.#random.chance(0.03)) return '';
    const name = `c${this.index} n${no}${forgets ? ` w${this.#wanted++}` : ''}`;
    const { large_values = 0, lengths, filler = 'x' } = this.world.plan.clients;
    if (lengths !== undefined) return `${name} `.padEnd(this.#random.integer(...lengths), filler);
    if (large_values > 0 && this.#large < MOST_LARGE && this.#random.chance(large_values)) {
      this.#large++;
      this.world.counters.add('large values');
      return `${name} `.padEnd(MAX_VALUE_COST + this.#random.integer(1, LARGER_BY), 'x');
    }
    if (this.#random.chance(0.05)) return `${name} ü€𝄞\u2028\n"\\\u0000`;
    if (this.world.plan.clients.long_values && this.#random.chance(0.2)) {
      return name + 'x'.repeat(this.#random.below(LONG_VALUE_LENGTH));
    }
    return name;
  }

  #actUnusually(): void {
    const { clients } = this.world.plan;
    if (this.#random.chance(clients.ask_again) && this.#completed.length > 0) {
      const old = this.#random.pick(this.#completed);
      const value = this.#random.chance(0.5) ? old.value : 'another value';
      if (!this.#again.has(old.no)) this.#request(old.no, value);
      this.#again.set(old.no, this.#again.get(old.no) ?? value);
    }
    if (this.#random.chance(clients.query)) {
      const entry = entryOf(this.#random.below(this.world.checker.model.length + 2));
      const request = { ...NO_REQUEST, noset: true };
      this.#write({ type: MessageType.ClientRequest, request, entry, value: '' });
    }
    if (this.#random.chance(clients.half_close)) {
      this.#can_send = false;
      this.#end?.end();
    }
    if (!this.#random.chance(clients.leave)) return;
    if (clients.forget !== undefined && this.#random.chance(clients.forget)) this.#forget();
    else if (this.#pending.length === 0 && this.#random.chance(0.5)) this.#abandonSession();
    this.#tryElsewhere(this.#random.between(0, 200));
  }
}
