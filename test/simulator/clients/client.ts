import type { Address } from '../../../src/core/types/address.js';
import { NO_REQUEST, type Request } from '../../../src/core/types/decree.js';
import { ERROR_CODES, type ErrorCode } from '../../../src/core/types/errors.js';
import { clientId, entry as entryOf, requestNumber } from '../../../src/core/types/ids.js';
import { MAX_REQUESTS_PER_CLIENT, MAX_VALUE_COST } from '../../../src/core/types/limits.js';
import { MessageType, type ErrorMessage, type Message } from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import { decodeMessage, encodeMessage } from '../../../src/wire/codec/codec.js';
import type { History, Operation } from '../checkers/history.js';
import { mustHold, SimulationFailure } from '../report/failure.js';
import { FIRST_CLIENT_HOST, type StreamEnd } from '../world/network.js';
import { Random } from '../world/random.js';
import type { ScheduledEvent } from '../world/schedule.js';
import type { World } from '../world/world.js';

const CONNECT_TIMEOUT_MS = 1000;
const LONG_VALUE_LENGTH = 24_000;
/** Beyond what fits a datagram, by so much at most. */
const LARGER_BY = 5_000;
/** So many of these each client sends, as one takes as long to simulate as hundreds of others. */
const MOST_LARGE = 8;

/**
 * A client as its libraries should be: it follows redirects, resumes its session on whichever node leads, asks again with
 * the same number, and lets many requests travel at a time. Now and then it asks for what it has been answered already, or
 * for something else under that number; or it forgets all but its session's id.
 */
export class Client {
  readonly #host: number;
  readonly #random: Random;
  /** Drawn by itself, so that it moves nothing else. */
  readonly #trusting: Random;
  #end: StreamEnd | undefined;
  #session = 0;
  #next_no = 1;
  /** So many requests it has ever wanted. */
  #wanted = 0;
  /** So many large values it has sent. */
  #large = 0;
  #ready = false;
  /** Whether the connection is still good for new requests: not after it has been half closed. */
  #speaks = true;
  #pending: Operation[] = [];
  /** Those of `#pending` that were sent over this connection and not answered. */
  readonly #sent = new Set<Operation>();
  /** Answered operations of this session, some of which are asked again. */
  #answered: Operation[] = [];
  readonly #answered_by_no = new Map<number, Operation>();
  /** What is asked again over this connection, by its number: each is asked for once at a time. */
  readonly #again = new Map<number, string>();
  /** The entry of the latest first answer over this connection. */
  #last_entry = -1;
  #patience: ScheduledEvent | undefined;
  #thinking: ScheduledEvent | undefined;
  /** Wants nothing new any more. */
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

  /** Asks nothing new from now on, and goes on until all it has asked is answered. */
  quiesce(): void {
    this.#quiet = true;
  }

  /** Wants one more operation, so that it is seen whether the cluster lives. */
  askOnce(): void {
    if (this.#session !== 0 && this.#pending.length === 0) this.#begin();
  }

  get idle(): boolean {
    return this.#pending.length === 0;
  }

  /** What it is up to, for the report of a cluster that doesn't live. */
  describe(): string {
    const pending = this.#pending.map(({ id, no }) => `${id}/${no}`).slice(0, 5);
    return `client ${this.index}: session ${this.#session}, ready ${this.#ready}, pending ${pending.join(' ')}`;
  }

  #anyNode(): number {
    return this.#random.below(this.world.places.length);
  }

  /* --- connections ----------------------------------------------------------------------------------------------- */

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
        this.world.counters.add('client finds nobody');
        return this.#lost(here);
      }
      const request = { ...NO_REQUEST, id: clientId(this.#session) };
      this.#say({ type: MessageType.ClientConnectRequest, request });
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
    // Some die without a word, so that the node takes the next connection of the session for a second one.
    if (this.#end && this.#random.chance(0.3)) this.#end.onText = this.#end.onClose = (): void => undefined;
    else this.#end?.close();
    this.#end = undefined;
    this.#ready = false;
    this.#last_entry = -1;
    this.#speaks = true;
    this.#sent.clear(); // their attempts stay open: nobody knows what became of them
    this.#again.clear();
    if (this.#patience) this.#patience.cancelled = true;
    if (this.#thinking) this.#thinking.cancelled = true;
  }

  /** Without a word from the node for so long, another one is tried. */
  #restartTimeout(): void {
    if (this.#patience) this.#patience.cancelled = true;
    const end = this.#end;
    this.#patience = this.world.schedule.after(this.world.plan.clients.patience_ms, () => {
      // One that has closed its half and wants something again waits for the node to close the other, which may be dead.
      const waits = this.#sent.size > 0 || (!this.#speaks && this.#pending.length > 0);
      if (end === undefined || this.#end !== end || (this.#ready && !waits)) return;
      this.world.counters.add('client time-outs');
      this.#lost(end);
    });
  }

  #say(message: Message): void {
    this.#end?.send(encodeMessage(message, undefined));
  }

  /* --- what it hears --------------------------------------------------------------------------------------------- */

  #onText(end: StreamEnd, text: string): void {
    if (this.#end !== end) return;
    this.world.trace.note('hears', this.index, text);
    const decoded = decodeMessage(text);
    if (!decoded.ok) throw new SimulationFailure('wire', `a node's answer can't be read: ${text}`);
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
        if (message.read === true)
          return this.#onRead(message.request.no, message.entry, textOf(message.value));
        return this.#onAnswer(message.request.no, message.request.id, message.entry, textOf(message.value));
      case MessageType.Error:
        return this.#onError(end, message);
      default:
        throw new SimulationFailure('wire', `a node sent a client ${text}`);
    }
  }

  /** A redirect is definite: if it can only be meant for one request, this wasn't taken, and some give it up at that. */
  #believeRedirect(): void {
    const [operation, ...others] = this.#sent;
    if (!this.#ready || operation === undefined || others.length + this.#again.size > 0) return;
    operation.open_attempts--;
    this.world.counters.add('requests redirected for good');
    if (operation.open_attempts > 0 || this.#quiet || !this.#trusting.chance(0.5)) return;
    operation.state = 'failed';
    this.#finish(operation);
  }

  #nodeAt(address: Address): number {
    return this.world.places.findIndex((one) => one.port === address.port && one.address === address.address);
  }

  #onConnected({ id, no }: Request): void {
    if (this.#session === 0) {
      this.history.onGranted(id);
      this.#session = id;
      this.#next_no = no;
    }
    mustHold(id === this.#session, '8 once', () => `session ${this.#session} goes on as ${id}`);
    const { careless } = this.world.plan.clients;
    const heeds = careless === undefined || !this.#random.chance(careless);
    // Whoever has asked with the last number there is has left none above.
    if (heeds && no < Number.MAX_SAFE_INTEGER) this.#next_no = Math.max(this.#next_no, no);
    this.#ready = true;
    for (const operation of this.#pending) this.#send(operation);
    this.#restartTimeout();
    this.#goOn();
  }

  #onAnswer(no: number, id: number, entry: number, answer: string | undefined): void {
    mustHold(id === this.#session, '8 once', () => `session ${this.#session} gets an answer to ${id}`);
    this.#restartTimeout();
    const again = this.#answered_by_no.get(no);
    if (again !== undefined) {
      const asked = this.#again.get(no) ?? again.value;
      this.#again.delete(no);
      const isKnown = entry >= this.world.checker.model.compacted;
      mustHold(
        asked === again.value || !isKnown,
        '8 once',
        () => `${id}/${no} is answered whatever is asked for`,
      );
      this.world.counters.add('duplicate answered from the table');
      return this.history.onAnswer(again, entry, answer);
    }
    const operation = this.#pending.find((one) => one.no === no);
    if (operation === undefined) return;
    this.history.onAnswer(operation, entry, answer);
    if (operation.state !== 'outrun') this.#checkOrder(operation, entry);
    this.world.counters.add(operation.read ? 'reads answered through the log' : 'operations answered');
    this.#finish(operation);
    this.#answered.push(operation);
    this.#answered_by_no.set(no, operation);
    this.#goOn();
  }

  /** An answer off the log. The node remembers nothing of it: to ask again would be another read. */
  #onRead(no: number, rests_on: number, answer: string): void {
    this.#restartTimeout();
    const operation = this.#pending.find((one) => one.no === no);
    if (operation === undefined) return;
    mustHold(operation.read, '8 once', () => `${no} is answered like a read, and is none`);
    this.history.onRead(operation, rests_on, answer);
    this.world.counters.add('reads answered off the log');
    this.#finish(operation);
    this.#goOn();
  }

  /** First answers come in the order of the log; what was attempted before may be a repeated one. */
  #checkOrder(operation: Operation, entry: number): void {
    const { open_attempts, no } = operation;
    if (open_attempts > 1 || this.history.isContested(operation)) return;
    // An application that answers before its turn has its answer ignored, and gives it in its next life, late.
    if ((this.world.plan.odd_answers ?? 0) > 0) return;
    mustHold(
      entry > this.#last_entry,
      'order',
      () => `the answer to ${no}, entry ${entry}, comes after that of entry ${this.#last_entry}`,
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
      this.world.counters.add('numbers outrun');
      this.history.onOutrun(operation, entry);
      this.#finish(operation);
      return this.#goOn();
    }
    if (operation && code === 'skipped') {
      this.history.onSkipped(operation, entry);
      this.#finish(operation);
      return this.#goOn();
    }
    // Nobody takes it as long as a member is too old: there is no use in asking again.
    if (operation && code === 'value-too-large') {
      operation.state = --operation.open_attempts === 0 ? 'failed' : 'unknown';
      this.#finish(operation);
      return this.#goOn();
    }
    switch (ERROR_CODES[code]) {
      case 'executed':
        if (operation) this.#onAnswer(operation.no, operation.id, entry, undefined);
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
    else if (this.#answered_by_no.has(request.no)) return;
    // Not too soon, and perhaps elsewhere.
    this.world.schedule.after(this.#random.between(5, 200), () => {
      if (this.#end === end) this.#lost(end);
    });
  }

  /** Whether an Error speaks of what this client still waits for, not of something old that it asked again. */
  #isOwn({ no }: { readonly no: number }): boolean {
    return no === 0 || this.#pending.some((operation) => operation.no === no);
  }

  #abandonSession(): void {
    this.#forget();
    this.#session = 0;
  }

  /** Knows nothing any more but the session's id, as a program that was started again with an old note. */
  #forget(): void {
    for (const operation of this.#pending) operation.state = 'unknown';
    this.#pending = [];
    this.#answered = [];
    this.#answered_by_no.clear();
    this.#next_no = 1;
  }

  /* --- what it asks ---------------------------------------------------------------------------------------------- */

  #send(operation: Operation): void {
    if (!this.#ready || !this.#speaks || this.#sent.has(operation)) return;
    operation.open_attempts++;
    this.#sent.add(operation);
    this.#ask(operation.no, operation.value, operation.read);
  }

  #ask(no: number, value: string, read = false): void {
    const id = clientId(this.#random.chance(0.5) ? this.#session : 0);
    const request = { id, no: requestNumber(no), noset: false };
    const message = { type: MessageType.ClientRequest, request, entry: entryOf(0), value } as const;
    this.#say(read ? { ...message, read } : message);
  }

  /** Fills its window, after a while, and does the odd thing in between. */
  #goOn(): void {
    const { plan, schedule } = this.world;
    if (this.#quiet || this.#pending.length >= plan.clients.depth) return;
    if (this.#thinking) this.#thinking.cancelled = true;
    this.#thinking = schedule.after(this.#random.interval(plan.clients.think_ms), () => {
      if (this.#quiet || !this.#ready || !this.#speaks) return;
      this.#begin();
      this.#doOddThings();
      this.#goOn();
    });
  }

  #begin(): void {
    const no = this.#next_no;
    // Numbers may have gaps.
    this.#next_no += this.#random.chance(0.05) ? this.#random.whole(2, 5) : 1;
    const { reads = 0, depth } = this.world.plan.clients;
    // Who wants more than a connection may have out is refused and leaves, and a read is answered only to who stays.
    const read = reads > 0 && depth <= MAX_REQUESTS_PER_CLIENT && this.#random.chance(reads);
    const operation = this.history.begin(this.index, this.#session, no, this.#drawValue(no), read);
    this.#pending.push(operation);
    this.#send(operation);
    this.#restartTimeout();
  }

  /** A client that has forgotten what it used a number for may use it again: then the value tells the two apart. */
  #drawValue(no: number): string {
    const forgets = this.world.plan.clients.forget !== undefined;
    if (!forgets && this.#random.chance(0.03)) return '';
    const name = `c${this.index} n${no}${forgets ? ` w${this.#wanted++}` : ''}`;
    const { large_values = 0 } = this.world.plan.clients;
    if (large_values > 0 && this.#large < MOST_LARGE && this.#random.chance(large_values)) {
      this.#large++;
      this.world.counters.add('large values');
      return `${name} `.padEnd(MAX_VALUE_COST + this.#random.whole(1, LARGER_BY), 'x');
    }
    if (this.#random.chance(0.05)) return `${name} ü€𝄞\u2028\n"\\\u0000`;
    if (this.world.plan.clients.long_values && this.#random.chance(0.2))
      return name + 'x'.repeat(this.#random.below(LONG_VALUE_LENGTH));
    return name;
  }

  #doOddThings(): void {
    const { clients } = this.world.plan;
    if (this.#random.chance(clients.ask_again) && this.#answered.length > 0) {
      const old = this.#random.pick(this.#answered);
      const value = this.#random.chance(0.5) ? old.value : 'another value';
      if (!this.#again.has(old.no)) this.#ask(old.no, value);
      this.#again.set(old.no, this.#again.get(old.no) ?? value);
    }
    if (this.#random.chance(clients.query)) {
      const entry = entryOf(this.#random.below(this.world.checker.model.length + 2));
      const request = { ...NO_REQUEST, noset: true };
      this.#say({ type: MessageType.ClientRequest, request, entry, value: '' });
    }
    if (this.#random.chance(clients.half_close)) {
      this.#speaks = false;
      this.#end?.end();
    }
    if (!this.#random.chance(clients.leave)) return;
    if (clients.forget !== undefined && this.#random.chance(clients.forget)) this.#forget();
    else if (this.#pending.length === 0 && this.#random.chance(0.5)) this.#abandonSession();
    this.#tryElsewhere(this.#random.between(0, 200));
  }
}
