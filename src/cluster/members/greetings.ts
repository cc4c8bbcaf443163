/**
 * Decides which peers' messages are processed, and which peers may be sent messages (spec.md, "Greetings").
 *
 * Paxos is safe only if a voter never forgets a promise or a vote. A node cannot detect by itself that its
 * disk was replaced or restored from a copy, but its peers can. Each node therefore sends every peer a
 * periodic greeting with the ID and the length of its journal, and with its incarnation, a random ID for each
 * start. The peer compares these with its records (`greeting-rules.ts`). After node A has restarted:
 *
 *     A → B   a new incarnation    B ignores A's other messages, because this may be an old datagram
 *     B → A   count n
 *     A → B   heard n              the incarnation is verified; B checks A's journal, and records it on disk
 *     B → A   known: A's ID        A starts to send protocol messages to B
 *
 * Invariants:
 *
 * - A greeting changes the records of a peer only if its incarnation is verified, that is, has echoed a
 *   `count` that was sent after it first appeared.
 * - `known` names only an incarnation that is recorded on disk, so the record survives a crash of this node.
 * - No protocol message is exchanged with a refused peer, and none with any peer while this node is rejected
 *   (`rejection`). Greetings continue, so that both conditions can end.
 * - `#updatePermissions` derives `may_accept` and `may_address` from this state. Nothing else changes them.
 *
 * Two exceptions preserve availability. After `timeout_ms`, a node stops waiting to be recorded, because a
 * peer may be down. And a peer that has never sent a greeting is accepted, because it may be a basic
 * member, except in a cluster that a restore or recovery has rebuilt, which has a name (`cluster`).
 *
 * This class performs no I/O itself.
 */
import { describeError } from '../../common/errors.js';
import type { Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { NEWEST_FORMAT } from '../../core/types/configuration.js';
import type { Greeting } from '../../core/types/message.js';
import type { MemberMetadata, MemberMetadataMap } from '../../journal/member-metadata.js';
import type { Log } from '../../common/logging.js';
import { TokenBucket } from '../../common/token-bucket.js';
import type { AppReport } from './peer-state.js';
import {
  identityConflictOf,
  journalsOf,
  nameOf,
  newJournalsOf,
  refusalOf,
  whyFormatUnsupported,
  type GreetingContext,
} from './greeting-rules.js';
import { areSeparateClusters, listOf } from './member-lists.js';
import { GREETING_TTL_MS, ForeignNodes, type ForeignNode } from './foreign-nodes.js';
import type { After } from '../../common/platform.js';

/** Greeting interval until all peers have recorded this incarnation. */
const STARTUP_BEAT_MS = 50;

/** Maximum greeting interval afterwards. It bounds how quickly unreachable peers are detected. */
const MAX_BEAT_MS = 1_000;

/** Rate limit, per peer, for greetings sent as an immediate reply. */
const ANSWER_RATE = { burst: 8, per_s: 20 };

/**
 * A member that sends other messages but no greeting for this many intervals is a basic member
 * (spec.md, "Basic members").
 */
const UNREACHABLE_HEARTBEATS = 2.5;

/** Maximum length of the not-ready reason in a greeting. */
const MAX_REASON_LENGTH = 300;

/** Interval at which the progress of the peers' journals is persisted if nothing else changes. */
const PERSIST_INTERVAL_MS = 60_000;

export interface GreetingsOptions extends Omit<GreetingContext, 'notes'> {
  readonly others: readonly AgentIndex[];
  /** Peer metadata recorded by earlier incarnations. */
  readonly notes: MemberMetadataMap;
  readonly heartbeat_ms: number;
  /** How long to wait for a peer to record this incarnation before assuming that it cannot. */
  readonly timeout_ms: number;
  /**
   * The initial `count`. Random, so that a reply to an earlier incarnation is not mistaken for a current one.
   */
  readonly first_count: number;
  /** Number of durable batches in this node's journal. */
  reached(): number;
  /** Why this node is not ready; empty if it is. */
  notReadyReason(): string;
  /** The greeting fields that describe this node's state rather than its identity. */
  peerState(): Pick<
    Greeting,
    | 'committed'
    | 'changes'
    | 'release'
    | 'unfit'
    | 'unfit_code'
    | 'links'
    | 'pace'
    | 'trial'
    | 'is_delayed'
    | 'flush_ms'
  > &
    AppReport;
  greet(to: AgentIndex, greeting: Greeting): void;
  /** Persists the peer metadata. Resolves when it is durable. */
  keep(notes: MemberMetadataMap): Promise<void>;
  /** When the last message from a peer arrived, if any. */
  lastSeenAt?(peer: AgentIndex): number | undefined;
  /** Called once per greeting interval. */
  onBeat(): void;
  readonly after: After;
  readonly now_ms: () => number;
  readonly log: Log;
}

interface Peer {
  readonly index: AgentIndex;
  /** The last verified incarnation of the peer; empty if there is none. */
  incarnation: string;
  /** An unverified incarnation, and the lowest `count` that it must echo to be verified. */
  unverified: { readonly incarnation: string; readonly since: number } | undefined;
  /** The `count` of its last greeting. */
  count: number;
  greeted_ms: number | undefined;
  /** Whether the peer has durably recorded this node's incarnation. */
  knows_us: boolean;
  refusal: string | undefined;
  conflict: string | undefined;
  /** The not-ready reason that the peer reports; empty if it is ready. */
  not_ready_reason: string;
  /** The newest data directory format that the peer supports; 0 is the first. */
  format: number;
  /** The peer's incarnation as durably recorded here, and a lower bound on its journal's batch count. */
  stored_incarnation: string;
  kept_reached: number;
  /** Whether its messages are processed, and whether it may be sent messages other than greetings. */
  may_accept: boolean;
  may_address: boolean;
  readonly answers: TokenBucket;
}

export class Greetings {
  readonly #options: GreetingsOptions;
  readonly #notes: Map<AgentIndex, MemberMetadata>;
  readonly #context: GreetingContext;
  #peers: readonly Peer[];
  readonly #foreign: ForeignNodes;
  readonly #members: string;
  readonly #started_ms: number;
  #count: number;
  #persisted_ms: number;
  /** Whether a peer's journal has grown since the metadata was last persisted. */
  #grown = false;
  /** The metadata write in progress. `#persist_again` requests another one after it. */
  #persisting: Promise<void> | undefined;
  #persist_again = false;
  #rejection: string | undefined;
  #cancel: (() => void) | undefined;
  #stopped = false;

  constructor(options: GreetingsOptions) {
    this.#options = options;
    this.#notes = new Map(options.notes);
    this.#context = { ...options, notes: this.#notes };
    this.#members = listOf(options);
    this.#foreign = new ForeignNodes({
      ...options,
      members: this.#members,
      own: () => this.#name(options.self),
    });
    this.#started_ms = options.now_ms();
    this.#persisted_ms = this.#started_ms;
    this.#count = options.first_count;
    this.#peers = options.others.map((index) => this.#newPeer(index));
  }

  /** Updates the set of peers after a membership change. */
  follow(others: readonly AgentIndex[]): void {
    this.#peers = others.map((index) => this.#peer(index) ?? this.#newPeer(index));
    this.#updatePermissions();
  }

  #newPeer(index: AgentIndex): Peer {
    return {
      index,
      incarnation: '',
      unverified: undefined,
      count: 0,
      greeted_ms: undefined,
      knows_us: false,
      refusal: undefined,
      conflict: undefined,
      not_ready_reason: '',
      format: 0,
      stored_incarnation: this.#notes.get(index)?.life ?? '',
      kept_reached: this.#notes.get(index)?.reached ?? 0,
      may_accept: this.#options.cluster === undefined,
      may_address: false,
      answers: new TokenBucket({ ...ANSWER_RATE, now_ms: this.#options.now_ms }),
    };
  }

  /** The `count` of the last greeting that this node has sent. */
  get count(): number {
    return this.#count;
  }

  /** Greets all peers immediately. */
  greetAll(): void {
    const common = this.#commonFields();
    for (const peer of this.#peers) this.#greet(peer, common);
  }

  /** Starts sending periodic greetings. */
  start(): void {
    this.#beat();
  }

  /** Stops sending greetings and persists any unsaved metadata. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancel?.();
    await this.#persisting;
    if (this.#grown) this.#persist();
    await this.#persisting;
  }

  #beat(): void {
    if (this.#stopped) return;
    this.greetAll();
    const now_ms = this.#options.now_ms();
    if (this.#grown && now_ms - this.#persisted_ms >= PERSIST_INTERVAL_MS) this.#persist();
    const is_starting = now_ms - this.#started_ms < this.#options.timeout_ms && !this.#isKnownToAll();
    const beat_ms = Math.min(this.#options.heartbeat_ms, is_starting ? STARTUP_BEAT_MS : MAX_BEAT_MS);
    this.#cancel = this.#options.after(beat_ms, () => this.#beat());
    this.#updatePermissions();
    this.#options.onBeat();
  }

  #isKnownToAll(): boolean {
    return this.#peers.every(({ knows_us }) => knows_us);
  }

  /** Whether messages other than greetings may be sent to this peer. */
  mayAddress(to: AgentIndex): boolean {
    return this.#peer(to)?.may_address === true;
  }

  /** Whether this peer's messages may be processed. */
  mayAccept(from: AgentIndex): boolean {
    return this.#peer(from)?.may_accept === true;
  }

  /** Recomputes `#rejection`, and `may_accept` and `may_address` for every peer. */
  #updatePermissions(): void {
    const { now_ms, timeout_ms, began, cluster } = this.#options;
    this.#rejection = this.#conflict() ?? this.#foreign.whyExcluded(this.#agreeing_count);
    const is_over = now_ms() - this.#started_ms >= timeout_ms;
    // A node with an empty journal may be a voter whose disk was replaced, so all peers must check it first.
    const is_known = began > 0 || this.#isKnownToAll();
    for (const peer of this.#peers) {
      const { refusal, unverified, knows_us, incarnation } = peer;
      // All members of a rebuilt cluster send greetings. A peer that has sent none may belong to the old
      // cluster, which has the same IDs and addresses.
      const is_verified = cluster === undefined || incarnation !== '';
      const is_wanted = this.#rejection === undefined && refusal === undefined && is_verified;
      peer.may_accept = is_wanted && unverified === undefined;
      peer.may_address = is_wanted && (is_over || (is_known && knows_us));
    }
  }

  #conflict(): string | undefined {
    return this.#peers.find(({ conflict }) => conflict !== undefined)?.conflict;
  }

  /** Why this peer's messages are ignored, if they are. */
  refusal(of: AgentIndex): string | undefined {
    return this.#peer(of)?.refusal;
  }

  /** The not-ready reason that this peer reports; empty if it is ready. */
  notReadyReasonOf(peer: AgentIndex): string {
    return this.#peer(peer)?.not_ready_reason ?? '';
  }

  /**
   * Returns an error message naming a peer whose running release is not known to support `format`; undefined
   * if all non-exempt peers support it.
   */
  whyNotAll(format: number, isExempt: (peer: AgentIndex) => boolean = () => false): string | undefined {
    const peer = this.#peers.find(
      (one) =>
        !isExempt(one.index) &&
        !this.#isRetired(one) &&
        (one.refusal !== undefined || !this.knows(format, one.index, GREETING_TTL_MS)),
    );
    if (peer === undefined) return undefined;
    if (peer.refusal !== undefined) return peer.refusal;
    return whyFormatUnsupported(this.#name(peer.index), peer.incarnation !== '');
  }

  /**
   * Whether a member was removed and is unreachable. It will not be restarted, but stays in the membership
   * until the voters change again.
   */
  #isRetired({ index, greeted_ms }: Peer): boolean {
    const last_seen_ms = this.#options.lastSeenAt?.(index) ?? greeted_ms ?? -Infinity;
    const is_expired = this.#options.now_ms() - last_seen_ms > GREETING_TTL_MS;
    return is_expired && this.#options.memberOf(index)?.role === 'gone';
  }

  /**
   * Whether a peer supports `format`, according to a greeting sent at most `within_ms` before its last
   * message.
   */
  knows(
    format: number,
    index: AgentIndex,
    within_ms = UNREACHABLE_HEARTBEATS * Math.min(this.#options.heartbeat_ms, MAX_BEAT_MS),
  ): boolean {
    const { format: known = 0, greeted_ms = -Infinity } = this.#peer(index) ?? {};
    return known >= format && (this.#options.lastSeenAt?.(index) ?? greeted_ms) - greeted_ms <= within_ms;
  }

  /** Why this node must not participate, if there is a reason. */
  get rejection(): string | undefined {
    return this.#rejection;
  }

  /** Whether the peer sends greetings, and therefore sends messages regularly while it is up. */
  greets(peer: AgentIndex): boolean {
    return this.#peer(peer)?.greeted_ms !== undefined;
  }

  /** The journal ID that this peer has presented; empty if there is none yet. */
  journalOf(peer: AgentIndex): string {
    return this.#notes.get(peer)?.journal ?? '';
  }

  #peer(index: AgentIndex): Peer | undefined {
    return this.#peers.find((peer) => peer.index === index);
  }

  #greet(peer: Peer, common = this.#commonFields()): void {
    this.#options.greet(peer.index, this.#greeting(peer, common));
  }

  #commonFields(): Omit<Greeting, 'known' | 'noted' | 'count' | 'heard'> {
    const { journal, incarnation, began } = this.#options;
    return {
      members: this.#members,
      journal,
      life: incarnation,
      began,
      reached: this.#options.reached(),
      journals: journalsOf(this.#context),
      obstacle: this.#options.notReadyReason().slice(0, MAX_REASON_LENGTH),
      format: NEWEST_FORMAT,
      accepts_repeat: true,
      ...this.#options.peerState(),
    };
  }

  #greeting(
    { stored_incarnation, kept_reached, count }: Pick<Peer, 'stored_incarnation' | 'kept_reached' | 'count'>,
    common = this.#commonFields(),
  ): Greeting {
    this.#count++;
    return { known: stored_incarnation, noted: kept_reached, count: this.#count, heard: count, ...common };
  }

  /** Returns the greeting with which this node identifies itself over TCP. */
  identify({ count }: Pick<Greeting, 'count'>): Greeting {
    return this.#greeting({ stored_incarnation: '', kept_reached: 0, count });
  }

  /** Handles the TCP greeting of a peer that is unreachable over UDP. Only its member list can be trusted. */
  answered(from: AgentIndex, greeting: Greeting): void {
    const peer = this.#peer(from);
    if (peer === undefined) return;
    const name = this.#name(from);
    if (greeting.members === this.#members) {
      if (peer.greeted_ms !== undefined) return;
      const text = `${name} responds over TCP, but its UDP datagrams do not arrive; allow UDP between the two nodes`;
      return this.#options.log('error', 'no-datagrams', text);
    }
    const { refusal } = peer;
    peer.refusal = refusalOf(this.#context, from, greeting);
    this.#report(peer, refusal, peer.conflict);
    this.#updatePermissions();
  }

  /** Handles a UDP greeting from a peer. */
  receive(from: AgentIndex, greeting: Greeting): void {
    const peer = this.#peer(from);
    if (peer === undefined) return;
    peer.count = greeting.count;
    peer.greeted_ms = this.#options.now_ms();
    const is_known = greeting.life === peer.incarnation;
    if (is_known || this.#isProven(peer, greeting)) this.#accept(peer, greeting);
    this.#updatePermissions();
    // Reply immediately to a new incarnation, which needs this node's greeting to verify it and to be
    // verified.
    if (!is_known && !this.#stopped && peer.answers.take()) this.#greet(peer);
  }

  #accept(peer: Peer, greeting: Greeting): void {
    const { index: from } = peer;
    peer.unverified = undefined;
    peer.incarnation = greeting.life;
    peer.not_ready_reason = greeting.obstacle;
    peer.format = greeting.format;
    const { refusal, conflict } = peer;
    peer.refusal = refusalOf(this.#context, from, greeting);
    peer.conflict = identityConflictOf(this.#context, from, greeting);
    peer.knows_us = greeting.known === this.#options.incarnation;
    this.#report(peer, refusal, conflict);
    const { address } = this.#options.memberOf(from) ?? {};
    if (address !== undefined && !areSeparateClusters(greeting.members, this.#members)) {
      this.#foreign.meet(address, greeting);
    }
    if (peer.refusal === undefined) this.#recordPeer(peer, greeting);
  }

  /**
   * An old greeting can be replayed, so a new incarnation must echo a `count` that was sent after it first
   * appeared.
   */
  #isProven(peer: Peer, { life: incarnation, heard: echoed }: Greeting): boolean {
    if (peer.unverified?.incarnation !== incarnation) {
      peer.unverified = { incarnation, since: this.#count + 1 };
      return false;
    }
    return echoed >= peer.unverified.since && echoed <= this.#count;
  }

  #recordPeer(peer: Peer, greeting: Greeting): void {
    const { journal, life: incarnation, reached } = greeting;
    const new_journals = newJournalsOf(this.#context, peer.index, greeting);
    for (const [index, name] of new_journals) this.#notes.set(index, { journal: name, life: '', reached: 0 });
    this.#grown ||= new_journals.length > 0;
    const noted = this.#notes.get(peer.index);
    if (reached > (noted?.reached ?? -1) || incarnation !== noted?.life) {
      // A record that came from another peer has only a prefix of the journal ID.
      const is_same = noted !== undefined && journal.startsWith(noted.journal);
      this.#notes.set(peer.index, {
        journal,
        life: incarnation,
        reached: is_same ? Math.max(reached, noted.reached) : reached,
      });
      this.#grown = true;
    }
    if (incarnation === peer.stored_incarnation) peer.kept_reached = Math.max(reached, peer.kept_reached);
    if (incarnation !== peer.stored_incarnation || new_journals.length > 0) this.#persist();
  }

  #persist(): void {
    if (this.#persisting !== undefined) {
      this.#persist_again = true;
      return;
    }
    this.#grown = false;
    const notes = new Map(this.#notes);
    this.#persisting = this.#options
      .keep(notes)
      .then(
        () => this.#onPersisted(notes),
        (error: unknown) => {
          const text = `cannot write the member metadata; will retry: ${describeError(error)}`;
          this.#options.log('warn', 'member-notes', text);
        },
      )
      .finally(() => {
        this.#persisting = undefined;
        if (!this.#persist_again || this.#stopped) return;
        this.#persist_again = false;
        this.#persist();
      });
  }

  #onPersisted(notes: MemberMetadataMap): void {
    this.#persisted_ms = this.#options.now_ms();
    for (const peer of this.#peers) {
      const { life: incarnation = '', reached = 0 } = notes.get(peer.index) ?? {};
      if (incarnation === peer.stored_incarnation) continue;
      peer.stored_incarnation = incarnation;
      peer.kept_reached = reached;
      if (!this.#stopped) this.#greet(peer);
    }
  }

  #report(peer: Peer, refusal: string | undefined, conflict: string | undefined): void {
    const { log } = this.#options;
    if (peer.refusal !== undefined && refusal === undefined) {
      log('error', 'member-refused', `ignoring the votes of a member: ${peer.refusal}`);
    }
    if (peer.refusal === undefined && refusal !== undefined) {
      log('info', 'member-accepted', `accepting the votes of ${this.#name(peer.index)} again`);
    }
    if (peer.conflict !== undefined && conflict === undefined) {
      log('error', 'own-disk-refused', `not participating in the cluster: ${peer.conflict}`);
    }
  }

  #name(index: AgentIndex): string {
    return nameOf(this.#options, index);
  }

  /** Handles a greeting from a node that is not a member or has a different member list. */
  meet(from: Address, greeting: Greeting): void {
    this.#foreign.meet(from, greeting);
    this.#updatePermissions();
  }

  /** Nodes of independent clusters that recently addressed this node as one of their members. */
  get foreign_nodes(): readonly ForeignNode[] {
    return this.#foreign.foreign_nodes;
  }

  /** Number of recently active nodes, including this one, that use this node's member list. */
  get #agreeing_count(): number {
    const now_ms = this.#options.now_ms();
    const others = this.#peers.filter(
      ({ greeted_ms, refusal, incarnation }) =>
        incarnation !== '' &&
        refusal === undefined &&
        greeted_ms !== undefined &&
        now_ms - greeted_ms <= GREETING_TTL_MS,
    );
    return 1 + others.length;
  }
}
