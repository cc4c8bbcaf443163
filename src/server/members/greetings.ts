import type { Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { VERSIONS_FORMAT } from '../../core/types/configuration.js';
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
import { areSeparateClusters, listOf } from '../common/member-lists.js';
import { GREETING_TTL_MS, ForeignNodes, type ForeignNode } from './foreign-nodes.js';
import type { After } from '../../driver/ports.js';

/** Between two greetings, while a peer may not have noted this life yet. */
const STARTUP_BEAT_MS = 50;

/** Between two greetings later, at most: leaders and others are to know soon who hears them. */
const MAX_BEAT_MS = 1_000;

/** Answers to one peer that don't wait for the next beat. */
const ANSWER_RATE = { burst: 8, per_s: 20 };

/** A member that speaks, and has not greeted for so many beats, has gone back to a release that doesn't greet. */
const SILENT_BEATS = 2.5;

/** Of what is in the way here so much is told to others. */
const MAX_OBSTACLE_LENGTH = 300;

/** How often the notes say how far the others' journals have come, if nothing else changes. */
const PERSIST_INTERVAL_MS = 60_000;

export interface GreetingsOptions extends Omit<GreetingContext, 'notes'> {
  /** The other members. */
  readonly others: readonly AgentIndex[];
  /** What was noted in earlier lives. */
  readonly notes: MemberMetadataMap;
  readonly heartbeat_ms: number;
  /** How long a peer may take to note this life before it is taken for one that can't. */
  readonly patience_ms: number;
  /** The first `count`; drawn at random, so that no greeting of an earlier life passes for an answer. */
  readonly first_count: number;
  /** Groups that are durable in this agent's journal. */
  reached(): number;
  /** Why a request would not be answered here now; empty: it would. */
  obstacle(): string;
  /** What members tell each other beside who they are. */
  peerState(): Pick<Greeting, 'committed' | 'changes' | 'release' | 'unfit'> & AppReport;
  greet(to: AgentIndex, greeting: Greeting): void;
  /** Resolves when the notes are durable. */
  keep(notes: MemberMetadataMap): Promise<void>;
  /** When anything came from a peer last; undefined: nothing has. */
  heardAt?(peer: AgentIndex): number | undefined;
  /** Called on every beat. */
  onBeat(): void;
  readonly after: After;
  readonly now_ms: () => number;
  readonly log: Log;
}

interface Peer {
  readonly index: AgentIndex;
  /** The life whose greeting was checked last; empty: none yet. */
  life: string;
  /** A life that one was told of, and the first `count` whose echo proves it. */
  doubt: { readonly life: string; readonly since: number } | undefined;
  /** The `count` of its last greeting. */
  count: number;
  greeted_ms: number | undefined;
  /** Whether it has durably noted this agent's life. */
  knows_us: boolean;
  refusal: string | undefined;
  conflict: string | undefined;
  /** Why it would not have a request answered, as it says; empty: it would. */
  obstacle: string;
  /** The newest format of data directories that it knows; 0: the first. */
  format: number;
  /** The peer's life as this node has durably noted it, and how many groups its journal had then, at least. */
  kept_life: string;
  kept_reached: number;
  /** Whether what it says counts, and whether it may be sent more than greetings. */
  may_hear: boolean;
  may_address: boolean;
  readonly answers: TokenBucket;
}

/**
 * Learns who the others are, and whether they know this agent for what it is (spec.md, "Greetings"). Decides whose messages
 * count, and which peers may be sent any. It knows no socket and no disk.
 */
export class Greetings {
  readonly #options: GreetingsOptions;
  readonly #notes: Map<AgentIndex, MemberMetadata>;
  #peers: readonly Peer[];
  readonly #foreign: ForeignNodes;
  readonly #members: string;
  readonly #started_ms: number;
  #count: number;
  #persisted_ms: number;
  /** Whether a peer's journal has grown since the notes were kept. */
  #grown = false;
  /** The notes are being written; and are to be written once more after that. */
  #persisting: Promise<void> | undefined;
  #persist_again = false;
  #obstacle: string | undefined;
  #cancel: (() => void) | undefined;
  #stopped = false;

  constructor(options: GreetingsOptions) {
    this.#options = options;
    this.#notes = new Map(options.notes);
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

  /** Others belong to the cluster now. */
  follow(others: readonly AgentIndex[]): void {
    this.#peers = others.map((index) => this.#peer(index) ?? this.#newPeer(index));
    this.#updatePermissions();
  }

  #newPeer(index: AgentIndex): Peer {
    return {
      index,
      life: '',
      doubt: undefined,
      count: 0,
      greeted_ms: undefined,
      knows_us: false,
      refusal: undefined,
      conflict: undefined,
      obstacle: '',
      format: 0,
      kept_life: this.#notes.get(index)?.life ?? '',
      kept_reached: this.#notes.get(index)?.reached ?? 0,
      may_hear: this.#options.cluster === undefined,
      may_address: false,
      answers: new TokenBucket({ ...ANSWER_RATE, now_ms: this.#options.now_ms }),
    };
  }

  /** Tells everybody at once what would be told at the next beat. */
  greetAll(): void {
    const alike = this.#commonFields();
    for (const peer of this.#peers) this.#greet(peer, alike);
  }

  /** Greets everybody, now and from now on. */
  start(): void {
    this.#beat();
  }

  /** Ends the greetings, and keeps what was learnt since the notes were kept last. */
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
    const hurries = now_ms - this.#started_ms < this.#options.patience_ms && !this.#isKnownToAll();
    const beat_ms = Math.min(this.#options.heartbeat_ms, hurries ? STARTUP_BEAT_MS : MAX_BEAT_MS);
    this.#cancel = this.#options.after(beat_ms, () => this.#beat());
    this.#updatePermissions();
    this.#options.onBeat();
  }

  #isKnownToAll(): boolean {
    return this.#peers.every(({ knows_us }) => knows_us);
  }

  /** Whether anything but greetings may be sent to this peer. */
  mayAddress(to: AgentIndex): boolean {
    return this.#peer(to)?.may_address === true;
  }

  /** Whether what this peer says counts. */
  mayHear(from: AgentIndex): boolean {
    return this.#peer(from)?.may_hear === true;
  }

  /** Draws the conclusions from all that is known. */
  #updatePermissions(): void {
    const { now_ms, patience_ms, began, cluster } = this.#options;
    this.#obstacle = this.#conflict() ?? this.#foreign.whyAside(this.#agreeingCount);
    const isOver = now_ms() - this.#started_ms >= patience_ms;
    // A node with an empty journal may be a voter whose disk was replaced: all others are to see it first.
    const isKnown = began > 0 || this.#isKnownToAll();
    for (const peer of this.#peers) {
      const { refusal, doubt, knows_us, life } = peer;
      // All members of a rebuilt cluster greet: who hasn't may be of the one before, with the same ids and addresses.
      const isMet = cluster === undefined || life !== '';
      const isWanted = this.#obstacle === undefined && refusal === undefined && isMet;
      peer.may_hear = isWanted && doubt === undefined;
      peer.may_address = isWanted && (isOver || (isKnown && knows_us));
    }
  }

  #conflict(): string | undefined {
    return this.#peers.find(({ conflict }) => conflict !== undefined)?.conflict;
  }

  /** Why nothing of this peer counts; undefined: it does. */
  refusal(of: AgentIndex): string | undefined {
    return this.#peer(of)?.refusal;
  }

  /** Why this peer would not have a request answered, by its own account; empty: it would. */
  obstacleOf(peer: AgentIndex): string {
    return this.#peer(peer)?.obstacle ?? '';
  }

  /**
   * Which peer, as it runs now, doesn't know this format as far as is known, and what to do; undefined: all know it, but those
   * whose word isn't needed.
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
    return whyFormatUnsupported(this.#name(peer.index), peer.life !== '');
  }

  /** Whether a member was removed, and is silent: nobody starts it again, and the log still names it until the voters change once more. */
  #isRetired({ index, greeted_ms }: Peer): boolean {
    const heard_ms = this.#options.heardAt?.(index) ?? greeted_ms ?? -Infinity;
    const isSilent = this.#options.now_ms() - heard_ms > GREETING_TTL_MS;
    return isSilent && this.#options.memberOf(index)?.role === 'gone';
  }

  /** Whether a peer knew this format when it spoke last: by then it had greeted within this time. */
  knows(
    format: number,
    index: AgentIndex,
    within_ms = SILENT_BEATS * Math.min(this.#options.heartbeat_ms, MAX_BEAT_MS),
  ): boolean {
    const { format: known = 0, greeted_ms = -Infinity } = this.#peer(index) ?? {};
    return known >= format && (this.#options.heardAt?.(index) ?? greeted_ms) - greeted_ms <= within_ms;
  }

  /** Why this agent may not take part; undefined: nothing is known against it. */
  get obstacle(): string | undefined {
    return this.#obstacle;
  }

  /** Whether the peer introduces itself at all, and so will be heard while it is there. */
  greets(peer: AgentIndex): boolean {
    return this.#peer(peer)?.greeted_ms !== undefined;
  }

  /** The journal that this peer has shown; empty: none yet. */
  journalOf(peer: AgentIndex): string {
    return this.#notes.get(peer)?.journal ?? '';
  }

  #peer(index: AgentIndex): Peer | undefined {
    return this.#peers.find((peer) => peer.index === index);
  }

  get #context(): GreetingContext {
    return { ...this.#options, notes: this.#notes };
  }

  #greet(peer: Peer, alike = this.#commonFields()): void {
    this.#options.greet(peer.index, this.#greeting(peer, alike));
  }

  /** What all peers are told alike. */
  #commonFields(): Omit<Greeting, 'known' | 'noted' | 'count' | 'heard'> {
    const { journal, life, began } = this.#options;
    return {
      members: this.#members,
      journal,
      life,
      began,
      reached: this.#options.reached(),
      journals: journalsOf(this.#context),
      obstacle: this.#options.obstacle().slice(0, MAX_OBSTACLE_LENGTH),
      format: VERSIONS_FORMAT,
      ...this.#options.peerState(),
    };
  }

  #greeting(
    { kept_life, kept_reached, count }: Pick<Peer, 'kept_life' | 'kept_reached' | 'count'>,
    alike = this.#commonFields(),
  ): Greeting {
    this.#count++;
    return { ...alike, known: kept_life, noted: kept_reached, count: this.#count, heard: count };
  }

  /** Says who this agent is to somebody who asks over TCP. */
  card({ count }: Pick<Greeting, 'count'>): Greeting {
    return this.#greeting({ kept_life: '', kept_reached: 0, count });
  }

  /** A peer that is silent was asked over TCP. Its answer proves no more than its list of members. */
  answered(from: AgentIndex, greeting: Greeting): void {
    const peer = this.#peer(from);
    if (peer === undefined) return;
    const name = this.#name(from);
    if (greeting.members === this.#members) {
      if (peer.greeted_ms !== undefined) return;
      const text = `${name} answers over TCP, but no datagram of it comes here: let UDP through between the two`;
      return this.#options.log('error', 'no-datagrams', text);
    }
    const { refusal } = peer;
    peer.refusal = refusalOf(this.#context, from, greeting);
    this.#report(peer, refusal, peer.conflict);
    this.#updatePermissions();
  }

  /** A peer has introduced itself. */
  receive(from: AgentIndex, greeting: Greeting): void {
    const peer = this.#peer(from);
    if (peer === undefined) return;
    peer.count = greeting.count;
    peer.greeted_ms = this.#options.now_ms();
    const isKnown = greeting.life === peer.life;
    if (isKnown || this.#isProven(peer, greeting)) this.#accept(peer, greeting);
    this.#updatePermissions();
    // A peer with a new life asks who this node is, or has to prove its own.
    if (!isKnown && !this.#stopped && peer.answers.take()) this.#greet(peer);
  }

  #accept(peer: Peer, greeting: Greeting): void {
    const { index: from } = peer;
    peer.doubt = undefined;
    peer.life = greeting.life;
    peer.obstacle = greeting.obstacle;
    peer.format = greeting.format;
    const { refusal, conflict } = peer;
    peer.refusal = refusalOf(this.#context, from, greeting);
    peer.conflict = identityConflictOf(this.#context, from, greeting);
    peer.knows_us = greeting.known === this.#options.life;
    this.#report(peer, refusal, conflict);
    const { address } = this.#options.memberOf(from) ?? {};
    if (address !== undefined && !areSeparateClusters(greeting.members, this.#members))
      this.#foreign.meet(address, greeting);
    if (peer.refusal === undefined) this.#recordPeer(peer, greeting);
  }

  /** An old greeting may be sent again by anybody. So a new life has to answer a greeting that was sent since. */
  #isProven(peer: Peer, { life, heard }: Greeting): boolean {
    if (peer.doubt?.life !== life) {
      peer.doubt = { life, since: this.#count + 1 };
      return false;
    }
    return heard >= peer.doubt.since && heard <= this.#count;
  }

  #recordPeer(peer: Peer, greeting: Greeting): void {
    const { journal, life, reached } = greeting;
    const news = newJournalsOf(this.#context, peer.index, greeting);
    for (const [index, name] of news) this.#notes.set(index, { journal: name, life: '', reached: 0 });
    this.#grown ||= news.length > 0;
    const noted = this.#notes.get(peer.index);
    if (reached > (noted?.reached ?? -1) || life !== noted?.life) {
      const isSame = noted !== undefined && journal.startsWith(noted.journal);
      this.#notes.set(peer.index, {
        journal,
        life,
        reached: isSame ? Math.max(reached, noted.reached) : reached,
      });
      this.#grown = true;
    }
    if (life === peer.kept_life) peer.kept_reached = Math.max(reached, peer.kept_reached);
    if (life !== peer.kept_life || news.length > 0) this.#persist();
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
          const text = `can't note who the others are; tries again: ${error instanceof Error ? error.message : String(error)}`;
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
      const { life = '', reached = 0 } = notes.get(peer.index) ?? {};
      if (life === peer.kept_life) continue;
      peer.kept_life = life;
      peer.kept_reached = reached;
      if (!this.#stopped) this.#greet(peer);
    }
  }

  #report(peer: Peer, refusal: string | undefined, conflict: string | undefined): void {
    const { log } = this.#options;
    if (peer.refusal !== undefined && refusal === undefined)
      log('error', 'member-refused', `counts no votes of a member: ${peer.refusal}`);
    if (peer.refusal === undefined && refusal !== undefined)
      log('info', 'member-accepted', `counts the votes of ${this.#name(peer.index)} again`);
    if (peer.conflict !== undefined && conflict === undefined)
      log('error', 'own-disk-refused', `takes no part: ${peer.conflict}`);
  }

  #name(index: AgentIndex): string {
    return nameOf(this.#options, index);
  }

  /** An agent that isn't in this one's list, or has another one itself, takes this one for its own. */
  meet(from: Address, greeting: Greeting): void {
    this.#foreign.meet(from, greeting);
    this.#updatePermissions();
  }

  /** Nodes of other clusters that have taken this one for a member of theirs a moment ago: both clusters go on. */
  get neighbours(): readonly ForeignNode[] {
    return this.#foreign.neighbours;
  }

  /** How many agents go by the members of this one, itself among them. */
  get #agreeingCount(): number {
    const now_ms = this.#options.now_ms();
    const others = this.#peers.filter(
      ({ greeted_ms, refusal, life }) =>
        life !== '' &&
        refusal === undefined &&
        greeted_ms !== undefined &&
        now_ms - greeted_ms <= GREETING_TTL_MS,
    );
    return 1 + others.length;
  }
}
