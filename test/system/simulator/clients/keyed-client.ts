import { NO_REQUEST, type Request } from '../../../../src/core/types/decree.js';
import { ERROR_CODES, type ErrorCode } from '../../../../src/core/types/errors.js';
import { clientId, entry as entryOf, requestNumber } from '../../../../src/core/types/ids.js';
import {
  CLIENT_IDS_PER_ROUND,
  MessageType,
  type ErrorMessage,
  type Message,
} from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import { encodeMessage } from '../../../../src/wire/codec/codec.js';
import type { History, Operation } from '../checkers/history.js';
import { mustHold } from '../report/failure.js';
import type { Host, StreamEnd } from '../world/network.js';
import type { World } from '../world/world.js';
import { SessionlessClient } from './sessionless-client.js';

const MOST_PER_VISIT = 8;

/** The share of requests that repeat a key, and the share of those that have another value. */
const REPEATED = 0.5;
const REUSED = 0.3;

/** Half of the repeated keys are among this many latest ones, which may still be in flight. */
const RECENT_KEYS = 10;

/** Keys share their ids and numbers with other keys, so that a table that ignores either is detected. */
const KEY_IDS = 5;

/**
 * Models the HTTP API of a node (spec.md, "Keyed requests"). It opens a new session for each visit, and sends
 * new keys and those that any such client has sent before.
 */
export class KeyedClient extends SessionlessClient {
  #end: StreamEnd | undefined;
  /** The requests on this connection that have no reply, by key. */
  readonly #sent = new Map<string, Operation>();

  /** `keys` has the first operation of each key, and is shared by all keyed clients. */
  constructor(
    world: World,
    private readonly history: History,
    private readonly keys: Operation[],
    index: number,
    host: Host,
  ) {
    super(world, 'keyed client', index, host);
  }

  protected override sendRequests(end: StreamEnd): number {
    this.#end = end;
    this.#write({ type: MessageType.ClientConnectRequest, request: NO_REQUEST });
    return this.world.plan.clients.patience_ms;
  }

  protected override forget(): void {
    this.#sent.clear();
  }

  protected override onReply(message: Message): boolean {
    if (message.type === MessageType.ClientConn) {
      for (let left = this.random.integer(1, MOST_PER_VISIT); left > 0; left--) this.#send(this.#draw());
    } else if (message.type === MessageType.ClientResponse) {
      this.#onExecuted(message.request, message.entry, textOf(message.value));
    } else if (message.type === MessageType.Error) this.#onError(message);
    else return false;
    return this.#sent.size > 0;
  }

  #draw(): Operation {
    const { random, keys } = this;
    if (keys.length > 0 && random.chance(REPEATED)) {
      const earlier = random.pick(random.chance(0.5) ? keys.slice(-RECENT_KEYS) : keys);
      if (!random.chance(REUSED)) return earlier;
      // Either value may be executed first.
      this.history.contest(earlier.id, earlier.no);
      return this.history.begin(this.index, earlier.id, earlier.no, `another ${earlier.value}`);
    }
    const id = (1 + (keys.length % KEY_IDS)) * CLIENT_IDS_PER_ROUND;
    const no = 1 + Math.floor(keys.length / KEY_IDS);
    const operation = this.history.begin(this.index, id, no, `key ${keys.length} ü€𝄞`);
    keys.push(operation);
    return operation;
  }

  #send(operation: Operation): void {
    const { id, no, value } = operation;
    const request = { id: clientId(id), no: requestNumber(no), noset: false };
    if (this.#sent.has(nameOf(request))) return;
    this.#sent.set(nameOf(request), operation);
    this.#write({ type: MessageType.ClientRequest, request, entry: entryOf(0), value });
  }

  #write(message: Message): void {
    this.#end?.send(encodeMessage(message, undefined));
  }

  #take(request: Request): Operation | undefined {
    const operation = this.#sent.get(nameOf(request));
    this.#sent.delete(nameOf(request));
    return operation;
  }

  #onExecuted(request: Request, entry: number, response: string | undefined): void {
    const { checker, counters } = this.world;
    const operation = this.#take(request);
    // Unlike a session's request, this also holds for a compacted entry.
    mustHold(
      operation !== undefined && checker.model.outcome(entry)?.value === operation.value,
      '8 once',
      () => `key ${nameOf(request)} gets the response to another value`,
    );
    counters.add(operation.entry === undefined ? 'keys: executed' : `keys: repeated${this.#ageOf(entry)}`);
    this.history.onResponse(operation, entry, response);
  }

  #onError({ error, request, entry }: ErrorMessage): void {
    const code = error.slice(0, error.indexOf(':')) as ErrorCode;
    if (ERROR_CODES[code] === 'executed') return this.#onExecuted(request, entry, undefined);
    const operation = this.#take(request);
    if (operation === undefined || code !== 'number-reused') return;
    this.world.counters.add(`keys: reused${this.#ageOf(entry)}`);
    this.history.onNumberReused(operation, entry);
  }

  #ageOf(entry: number): string {
    return entry < this.world.checker.model.compacted ? ' after compaction' : '';
  }
}

function nameOf({ id, no }: Request): string {
  return `${id}/${no}`;
}
