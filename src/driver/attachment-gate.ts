import type { AgentState } from '../core/state/state.js';
import { allowsAttachments } from '../core/types/configuration.js';
import type { AgentIndex, ConnectionId, Entry, Round } from '../core/types/ids.js';
import { MAX_REQUESTS_PER_CLIENT } from '../core/types/limits.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type PeerMessage,
} from '../core/types/message.js';
import type { Value } from '../core/types/value.js';
import type { Attachments, LaggingDownload } from './ports.js';

/** Peer messages that wait for attachments. Further ones count as lost. */
export const MAX_WAITING_MESSAGES = 256;

/** Client connections that wait for an attachment. Only a primary submits them. */
export const MAX_WAITING_CONNECTIONS = 4;

/** The total length of the values that wait on one connection: room for eight large values. */
const MAX_WAITING_LENGTH = 8 * 1024 * 1024;

/** Prolongs the leader's limit without progress from three leader timeouts to twelve. */
const PROGRESS_TIMEOUT_FACTOR = 4;

/**
 * The lowest rate at which a leader waits for a download. A connection to a failed machine can stay open, so the
 * wait needs a limit. TCP reaches about this rate at a round trip of 250 ms with 1.5% loss.
 */
const MIN_DOWNLOAD_BYTES_PER_MS = 40;

/**
 * A peer closes a connection that delivers no data, and then tries again. A connection that began later than
 * this after the start of the wait is such a retry, and shows that the download does not advance.
 */
const FIRST_CONNECTION_MS = 1_000;

/** An input of a client connection: a message, or else the end of its input. */
export interface ClientInput {
  readonly message?: ClientRequest | ClientConnectRequest;
  /** Passes it to the core. */
  readonly deliver: () => void;
  /** Responds with an error instead. */
  readonly refuse?: (text: string) => void;
}

export interface AttachmentGateOptions {
  readonly state: AgentState;
  readonly store: Attachments;
  /** Whether a node that is behind has disk space for another attachment. By default it has. */
  readonly hasRoomFor?: ((purpose: LaggingDownload) => boolean) | undefined;
  /** Whether the values of the log's consumer may name attachments, as with `--keep`. */
  readonly has_attachments: boolean;
  /** Retries a peer message whose attachment has arrived. */
  readonly receive: (from: AgentIndex, message: PeerMessage) => void;
  readonly onFailed: (text: string) => void;
  /** A download from a peer starts. The result is called at its end. */
  readonly onDownload?: () => (is_complete: boolean) => void;
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/**
 * A1: passes a value to the core only when its attachment is durable on this node (spec.md, "Attachments").
 * It only delays and drops input. A delayed input is checked again, because A2 does not retain its
 * attachment.
 */
export class AttachmentGate {
  readonly #options: AttachmentGateOptions;
  /** The latest copy of each waiting message. */
  readonly #messages = new Map<string, PeerMessage>();
  /** The waiting input of each connection, in order. */
  readonly #clients = new Map<ConnectionId, ClientInput[]>();
  #downloads = 0;
  #skipped_ticks = 0;
  /** The round and the commit index at which downloads were last awaited, and when that began. */
  #waiting: { readonly round: Round; readonly committed: Entry; readonly since_ms: number } | undefined;
  #is_attached = false;

  constructor(options: AttachmentGateOptions) {
    this.#options = options;
  }

  /** Whether the applied log allows attachments. If it does not, the entry at the commit index has none. */
  get #is_enabled(): boolean {
    return allowsAttachments(this.#options.state.learner.configuration?.format ?? 0);
  }

  /** The attachment that a value names, or would name after a format change that is not applied here yet. */
  #nameIn(value: Value): string | undefined {
    const { state, store, has_attachments } = this.#options;
    const { has_app, is_witness = false } = state.config;
    const is_application = has_app && !is_witness && !has_attachments && !this.#is_enabled;
    return is_application ? undefined : store.nameIn(value);
  }

  /** Whether the core may handle a peer message now. If not, the message is retried later or dropped. */
  admits(from: AgentIndex, message: PeerMessage): boolean {
    if (message.type !== MessageType.AcceptRequest && message.type !== MessageType.Promise) return true;
    const { state, store, has_attachments } = this.#options;
    const is_promise = message.type === MessageType.Promise;
    const name = this.#nameIn(is_promise ? message.roundvalue.value : message.value);
    if (name === undefined || store.has(name)) return true;
    if (!this.#is_enabled) {
      if (message.entry <= state.learner.committed) return true;
      // The format at that entry is unknown. An acceptor catches up first, but a candidate cannot wait.
      if (!is_promise) return false;
      if (!has_attachments) return true;
    }
    if (!is_promise && !this.#canAffordVote(from, message.entry)) return false;
    this.#delay(`${from} ${message.type} ${message.entry} ${name}`, name, from, message);
    return false;
  }

  /**
   * A2 retains the attachment of a vote until the gap below it is filled, so such votes could use up the
   * space that filling it needs. Only a gap that `leader` can fill counts: another may need these votes to be
   * chosen again.
   */
  #canAffordVote(leader: AgentIndex, entry: Entry): boolean {
    const { state, hasRoomFor } = this.#options;
    const { committed } = state.learner;
    const is_behind = committed < (state.catchup.commit_indexes.get(leader) ?? 0);
    return !is_behind || entry <= committed || hasRoomFor?.('vote') !== false;
  }

  /** As `obtain`, for a fetched entry. */
  obtainFetched(name: string, from: AgentIndex): Promise<string | undefined> {
    if (this.#options.hasRoomFor?.('catch-up') !== false) return this.obtain(name, from);
    return Promise.resolve('disk space is short; continuing after the next snapshot and compaction');
  }

  #delay(key: string, name: string, from: AgentIndex, message: PeerMessage): void {
    const is_waiting = this.#messages.has(key);
    if (is_waiting || this.#messages.size < MAX_WAITING_MESSAGES) this.#messages.set(key, message);
    if (is_waiting || !this.#messages.has(key)) return;
    void this.obtain(name, from).then((failure) => {
      const latest = this.#messages.get(key);
      this.#messages.delete(key);
      if (failure === undefined && latest !== undefined) this.#options.receive(from, latest);
    });
  }

  /** Resolves when the attachment is durable, or with the reason why it is not. */
  async obtain(name: string, from?: AgentIndex): Promise<string | undefined> {
    const onEnd = from === undefined ? undefined : this.#options.onDownload?.();
    this.#downloads++;
    try {
      await this.#options.store.obtain(name, from);
      onEnd?.(true);
      return undefined;
    } catch (error) {
      onEnd?.(false);
      const text = `cannot obtain the attachment ${name}: ${reasonOf(error)}`;
      this.#options.onFailed(text);
      return text;
    } finally {
      this.#downloads--;
    }
  }

  /** Whether a fetched value must be checked with `missingFor`. */
  concerns(value: Value): boolean {
    return this.#nameIn(value) !== undefined;
  }

  /** The attachment that a fetched entry needs first. The core must have handled all earlier entries. */
  missingFor(entry: Entry, value: Value): string | undefined {
    const { state, store } = this.#options;
    const name = this.#nameIn(value);
    if (name === undefined || store.has(name)) return undefined;
    return this.#is_enabled || entry > state.learner.committed ? name : undefined;
  }

  /** Whether an input of a client must go through `enqueue`. */
  holds(connection: ConnectionId, message?: ClientInput['message']): boolean {
    return this.#clients.has(connection) || this.#neededBy(message) !== undefined;
  }

  #neededBy(message: ClientInput['message']): string | undefined {
    const { store, has_attachments } = this.#options;
    if (message?.type !== MessageType.ClientRequest || message.request.noset) return undefined;
    // A request may be proposed after a format change, so a replica checks it even before one.
    const name = has_attachments || this.#is_enabled ? store.nameIn(message.value) : undefined;
    return name === undefined || (this.#is_enabled && store.has(name)) ? undefined : name;
  }

  /** Delivers or refuses an input after the earlier ones of its connection. */
  enqueue(connection: ConnectionId, input: ClientInput): void {
    const waiting = this.#clients.get(connection);
    const inputs = [...(waiting ?? []), input];
    const length = inputs.reduce(
      (sum, { message }) => sum + (message && 'value' in message ? message.value.length : 0),
      0,
    );
    const is_full =
      waiting === undefined
        ? this.#clients.size >= MAX_WAITING_CONNECTIONS
        : inputs.length > MAX_REQUESTS_PER_CLIENT || length > MAX_WAITING_LENGTH;
    if (is_full && input.refuse !== undefined) {
      return input.refuse('too many requests are waiting for attachments');
    }
    if (waiting !== undefined) waiting.push(input);
    else void this.#drain(connection, inputs);
  }

  async #drain(connection: ConnectionId, inputs: ClientInput[]): Promise<void> {
    this.#clients.set(connection, inputs);
    for (let [input] = inputs; input !== undefined; [input] = inputs) {
      const name = this.#neededBy(input.message);
      let failure: string | undefined;
      if (name !== undefined && !this.#is_enabled) {
        failure = 'the format of the log does not allow attachments yet';
      } else if (name !== undefined) failure = await this.obtain(name);
      // `closed` has emptied the list meanwhile.
      if (inputs[0] !== input) break;
      if (name !== undefined && failure === undefined) continue;
      inputs.shift();
      if (failure === undefined) input.deliver();
      else input.refuse?.(failure);
    }
    this.#clients.delete(connection);
  }

  /**
   * Discards the waiting input of a connection. Its download still counts towards MAX_WAITING_CONNECTIONS.
   */
  closed(connection: ConnectionId): void {
    this.#clients.get(connection)?.splice(0);
  }

  /** Whether to ignore an expiry of the `progress` timer, because an attachment may be in transfer. */
  prolongsProgress(): boolean {
    const proposals = this.#is_enabled ? (this.#options.state.proposer.term?.in_flight.values() ?? []) : [];
    const is_busy = this.#downloads > 0 || [...proposals].some(({ decree }) => this.concerns(decree.value));
    this.#skipped_ticks = is_busy ? (this.#skipped_ticks + 1) % PROGRESS_TIMEOUT_FACTOR : 0;
    return this.#skipped_ticks > 0;
  }

  /**
   * Whether the open proposals have attachments whose downloads may still be running, given the time for which
   * nothing has been chosen. Call only while peers are downloading, the first of them since `connected_ms`.
   */
  awaitsDownloads(connected_ms: number, now_ms: number): boolean {
    const { learner, proposer } = this.#options.state;
    const { term } = proposer;
    if (term === undefined) return false;
    // A request that its client repeats is proposed again, but its attachment is downloaded once.
    const names = new Set(
      [...term.in_flight.values()].flatMap(({ decree }) => this.#nameIn(decree.value) ?? []),
    );
    // A name starts with the size.
    const bytes = [...names].reduce((sum, name) => sum + Number.parseInt(name, 10), 0);
    if (bytes === 0) return false;
    const { committed } = learner;
    if (this.#waiting?.committed !== committed || this.#waiting.round !== term.round) {
      this.#waiting = { round: term.round, committed, since_ms: now_ms };
    }
    const { since_ms } = this.#waiting;
    if (connected_ms > since_ms + FIRST_CONNECTION_MS) return false;
    return now_ms - since_ms < bytes / MIN_DOWNLOAD_BYTES_PER_MS;
  }

  /** Call after each batch of events. The replica exits if it cannot read an attachment. */
  handled(): void {
    const is_attached = this.#options.state.clients.answers.app === 'attached';
    if (this.#is_attached && !is_attached) void this.#options.store.verify();
    this.#is_attached = is_attached;
  }
}

/** The values in the core that may reach the journal later. A2 retains their attachments. */
export function* unjournaledValues({ clients, proposer }: AgentState): Generator<Value> {
  for (const { decree } of clients.queue) yield decree.value;
  for (const { waiting } of clients.waiting_connections) {
    for (const { message } of waiting) if (message.type === MessageType.ClientRequest) yield message.value;
  }
  for (const { values } of proposer.candidate?.reports.values() ?? []) {
    for (const { value } of values.values()) yield value;
  }
  const { inherited = [], inherited_next = 0 } = proposer.term ?? {};
  for (const { value } of inherited.slice(inherited_next)) yield value;
}
