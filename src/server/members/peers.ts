import { randomBytes, randomInt } from 'node:crypto';
import { isBehind, target } from '../../core/liveness/catchup.js';
import { formatAddress, indexOfName, sameAddress, type Address } from '../../core/types/address.js';
import { FORMAT } from '../../core/types/configuration.js';
import type { AgentIndex, Entry } from '../../core/types/ids.js';
import { isLeadershipCheck } from '../../core/types/limits.js';
import {
  addressAt,
  indexOf,
  isRemoved,
  memberAt,
  type Member,
  type Membership,
} from '../../core/types/membership.js';
import { MESSAGE_NAMES, MessageType, type Greeting, type PeerMessage } from '../../core/types/message.js';
import { quorumSize } from '../../core/types/quorum.js';
import { knownLeader } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import type { Identity } from '../../journal/identity.js';
import type { Journal } from '../../journal/journal.js';
import { writeMemberMetadata, type MemberMetadataMap } from '../../journal/member-metadata.js';
import type { AgentSocket } from '../../net/agents/agent-socket.js';
import type { Route } from '../../net/agents/peer-table.js';
import type { UnknownSender } from '../../net/agents/unknown-senders.js';
import { PeerResolver, type Lookup } from '../../net/agents/peer-resolver.js';
import type { PeerAuth } from '../../net/agents/peer-auth.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import { limitedLog, type Log } from '../../common/logging.js';
import type { Clock } from '../../driver/clock.js';
import { MembershipPoller, type MembershipUpdate } from './membership-poller.js';
import { Greetings, type GreetingsOptions } from './greetings.js';
import type { ForeignNode } from './foreign-nodes.js';
import { commandsVia, type CommandLine } from './commands.js';
import {
  NOTHING_REPORTED,
  reportedBy,
  type AppReport,
  type PeerState,
  type ReportedState,
} from './peer-state.js';
import { listOf } from '../common/member-lists.js';
import { VERSION } from '../common/version.js';
import { afterTimeout } from '../common/platform.js';
import type { NotReadyReason } from '../../core/types/event.js';

/** The longest time that a peer gets to note this life before it is taken for one that can't. */
const MAX_GREETING_TIMEOUT_MS = 400;

/**
 * The same in a cluster with a key: two nodes hear nothing of each other before they have agreed on a seal, and all of them
 * know greetings.
 */
const KEYED_GREETING_TIMEOUT_MS = 2_000;

/** A process on a busy machine may be kept from speaking for so long, whatever the leader timeout is. */
const MIN_SILENCE_MS = 800;

const NOWHERE: Address = { address: '', port: '' };

export interface PeersOptions {
  readonly directory: string;
  readonly identity: Identity;
  readonly state: AgentState;
  readonly journal: Journal;
  /** Groups that the journal had before this life. */
  readonly began: number;
  /** What was noted of the others in earlier lives. */
  readonly notes: MemberMetadataMap;
  readonly socket: AgentSocket;
  /** Where this node listens, by number. */
  readonly here: LocalEndpoint;
  readonly clock: Clock;
  readonly log: Log;
  /** Why a request would not be answered here now; undefined: it would. */
  whyNotReady(): string | undefined;
  /** Why this node should not be made the leader now; undefined: it may be. */
  whyUnfit(): string | undefined;
  /** Why this node may not lead, even if all others are there; undefined: it may. */
  whyBarred(): string | undefined;
  /** What the others are told of the application here. */
  application(): AppReport;
  /** Something is in the way of all requests, or (undefined) no longer is. */
  onObstacle(obstacle: NotReadyReason | undefined): void;
  readonly trust: Pick<PeerAuth, 'renew' | 'refusalOf' | 'keyring'> | undefined;
  readonly lookup: Lookup | undefined;
  /** Members were found, or found elsewhere. */
  onMoved(): void;
  /** `members` run a release that doesn't know today's format. Called when these are others than before. */
  onOlder(members: readonly AgentIndex[]): void;
  /** A member has more of the log: by its own account, or as it goes by others than this node knows. */
  onOutdated(peer: AgentIndex, committed: Entry): void;
  /** The others, of whom one is here, go by members of whom this node is none any more. */
  onForgotten(other: Address | undefined): void;
}

/** The other members as this node finds them: who is heard, whose votes count, and whether there are enough of them. */
export class Peers {
  readonly #options: PeersOptions;
  readonly #greetings: Greetings;
  readonly #places: PeerResolver;
  /** What each said last, a greeting or anything else. */
  readonly #last_received = new Map<AgentIndex, { message: string; at_ms: number }>();
  /** What each greeting said of its sender, and how far that was behind when it came. */
  readonly #reported = new Map<AgentIndex, ReportedState>();
  /** Members that this node has yet to read of, and where they are. */
  readonly #unlogged = new Map<AgentIndex, Address>();
  /** What the log will say of the members, as one of them has told. */
  #newer_membership: Membership | undefined;
  readonly #started_ms: number;
  readonly #poller: MembershipPoller;
  #obstacle: NotReadyReason | undefined;
  #checking = false;
  #stopped = false;

  constructor(options: PeersOptions) {
    const { state, identity, journal, began, notes, socket, clock, directory } = options;
    const { self, agents, cluster, heartbeat_ms, leader_timeout_ms } = state.config;
    this.#options = options;
    this.#started_ms = clock.now_ms();
    this.#places = new PeerResolver({
      here: options.here,
      onMoved: () => {
        socket.follow(this.#places.found);
        options.onMoved();
      },
      lookup: options.lookup,
      now_ms: clock.now_ms,
      log: limitedLog(options.log, clock.now_ms),
    });
    this.#greetings = new Greetings({
      self,
      agents,
      cluster,
      memberOf: (agent) => memberAt(state.learner.membership, agent),
      command: this.command,
      others: this.#others,
      journal: identity.journal,
      life: randomBytes(8).toString('hex'),
      began,
      notes,
      heartbeat_ms,
      patience_ms:
        options.trust === undefined
          ? Math.min(leader_timeout_ms, MAX_GREETING_TIMEOUT_MS)
          : KEYED_GREETING_TIMEOUT_MS,
      first_count: randomInt(2 ** 47),
      reached: () => journal.groups,
      obstacle: () => options.whyNotReady() ?? '',
      peerState: () => this.#ownState(),
      greet: (to, greeting) => socket.greet(to, greeting),
      keep: (kept) => writeMemberMetadata(directory, agents, kept),
      heardAt: (peer) => this.#last_received.get(peer)?.at_ms,
      onBeat: () => {
        this.#checkReleases();
        const others = this.#others.filter(
          (index) => memberAt(state.learner.membership, index)?.role !== 'gone',
        );
        const silent = others.filter((index) => !this.#isRecentlyActive(index));
        // A refused node may be another one, to which the name leads by mistake.
        this.#places.seek(
          others.filter((index) => silent.includes(index) || this.refusal(index) !== undefined),
        );
        options.trust?.renew(others, silent);
        this.#poller.poll();
        void this.#checkReadiness();
      },
      after: afterTimeout,
      now_ms: clock.now_ms,
      log: limitedLog(options.log, clock.now_ms),
    });
    this.#poller = new MembershipPoller({
      here: options.here,
      origin: state.config,
      keyring: () => options.trust?.keyring,
      silent: () => this.#unreachable,
      card: () => this.#greetings.card({ count: 0 }),
      isAhead: (greeting) => this.#isAhead(greeting),
      onGreeting: (from, greeting) => this.#greetings.answered(from, greeting),
      onNews: (news) => this.#learn(news),
      now_ms: clock.now_ms,
    });
  }

  #ownState(): ReturnType<GreetingsOptions['peerState']> {
    const { committed, membership } = this.#options.state.learner;
    const unfit = this.#options.whyUnfit() ?? '';
    return { committed, changes: membership.no, release: VERSION, unfit, ...this.#options.application() };
  }

  /** Writes a command that asks this node. */
  readonly command: CommandLine = (words) => {
    const { state, trust } = this.#options;
    const self = addressAt(state.learner.membership, state.config.self) ?? NOWHERE;
    return commandsVia(formatAddress(self), trust !== undefined)(words);
  };

  /** Nodes of other clusters that take this one for a member of theirs, and which clusters those are. */
  get neighbours(): readonly ForeignNode[] {
    return this.#greetings.neighbours;
  }

  /** Which version of the application the others are told to run here. */
  get version(): string | undefined {
    const { version } = this.#options.application();
    return version === '' ? undefined : version;
  }

  /** The epoch in which the kept program runs here; 0: it doesn't. */
  get runs(): number {
    return this.#options.application().keeps?.runs ?? 0;
  }

  /** How the answers of that version compare with what clients were told; undefined: it decides. */
  get standby(): string | undefined {
    return this.#options.application().standby?.about;
  }

  /** Why the leader answers nobody; undefined or empty: it does, as far as this node knows. */
  get unanswered(): string | undefined {
    const { state } = this.#options;
    const leader = knownLeader(state);
    if (leader === undefined) return undefined;
    return leader === state.config.self ? this.#options.whyNotReady() : this.obstacleOf(leader);
  }

  start(): void {
    this.follow();
    this.#greetings.start();
  }

  /** Others belong to the cluster, or are found elsewhere. */
  follow(): void {
    const { state, socket } = this.#options;
    const { members, next, no } = state.learner.membership;
    for (const index of this.#unlogged.keys()) if (index + 1 < next) this.#unlogged.delete(index);
    if (this.#newer_membership !== undefined && this.#newer_membership.no <= no)
      this.#newer_membership = undefined;
    const unread = [...this.#unlogged].map(([index, address]) => ({ index, address }));
    const others = members.filter(({ id }) => id !== state.config.self + 1);
    // A member that is gone has left its address to others.
    const isThere = ({ role, address }: Member): boolean =>
      role !== 'gone' ||
      !members.some((other) => other.role !== 'gone' && sameAddress(other.address, address));
    const routes = others
      .filter(isThere)
      .map((member) => ({ index: indexOf(member), address: this.#newest(member).address }));
    this.#places.follow([
      ...routes,
      ...unread.filter(({ index }) => !routes.some((route) => route.index === index)),
    ]);
    socket.follow(this.#places.found);
    this.#greetings.follow(this.#others);
  }

  /** The newest state of a member, which may have moved since the last entry in this node's log. */
  #newest(member: Member): Member {
    return (this.#newer_membership && memberAt(this.#newer_membership, indexOf(member))) ?? member;
  }

  /** Where the other members were found, by number. */
  get routes(): readonly Route[] {
    return this.#places.found;
  }

  /** From where members come, this node among them, by number. */
  get hosts(): string[] {
    const { state, here } = this.#options;
    const found = this.#places.found.filter(({ index }) => memberAt(state.learner.membership, index));
    return [here, ...found.map(({ address }) => address)].map(({ address }) => address);
  }

  get #others(): AgentIndex[] {
    const { config, learner } = this.#options.state;
    const all = new Set([...learner.membership.members.map(indexOf), ...this.#unlogged.keys()]);
    return [...all].filter((index) => index !== config.self);
  }

  /** The journal that a member has shown; empty: none yet. */
  journalOf(peer: AgentIndex): string {
    return this.#greetings.journalOf(peer);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#poller.stop();
    await this.#greetings.stop();
  }

  /** Notes that a peer said something; gives back whether it counts. */
  hears(from: AgentIndex, message: PeerMessage): boolean {
    const { type } = message;
    this.#recordReceived(from, MESSAGE_NAMES[type] ?? '');
    // This may be the first message of a member that has gone back to an older release: the core has to know that before it
    // answers.
    if (type === MessageType.Prepare && !isLeadershipCheck(message.entry)) this.#checkReleases();
    return this.#greetings.mayHear(from);
  }

  #checkReleases(): void {
    const { state } = this.#options;
    const older = this.#others.filter(
      (index) => this.#last_received.has(index) && !this.#greetings.knows(FORMAT, index),
    );
    if (older.join() !== (state.older ?? []).join()) this.#options.onOlder(older);
  }

  greeted(from: AgentIndex, greeting: Greeting): void {
    this.#recordReceived(from, 'Empty');
    this.#greetings.receive(from, greeting);
    const { committed } = greeting;
    const { state } = this.#options;
    // A member that doesn't lead may be the only one that still has the entries that are missing here.
    if (isBehind(state) && committed > state.learner.committed && this.#greetings.mayHear(from)) {
      this.#options.onOutdated(from, committed);
    }
    // Entries that were logged after the greeting don't count as its lag.
    const known = Math.max(state.learner.committed, target(state));
    const behind = Math.max(0, known - committed);
    if (greeting.release !== '') this.#reported.set(from, reportedBy(greeting, behind));
  }

  /** Tells all others at once how this node is, as it is about to go. */
  greetAll(): void {
    this.#greetings.greetAll();
  }

  peerState(peer: AgentIndex): PeerState {
    const told = this.#reported.get(peer) ?? NOTHING_REPORTED;
    const is_present = this.#last_received.has(peer) && this.#isPresent(peer);
    return {
      refusal: this.refusal(peer) ?? (is_present ? undefined : this.#options.trust?.refusalOf(peer)),
      is_present,
      heard_ms_ago: this.lastHeard(peer)?.ms_ago,
      ...told,
    };
  }

  /** Says who this node is to somebody who introduces itself over TCP. */
  answerTo(greeting: Greeting): Greeting {
    return this.#greetings.card(greeting);
  }

  /**
   * Members of the list from which nothing comes that counts. A node that listens where another member is by now hears the
   * others, but not what is meant for it.
   */
  get #unreachable(): { readonly index: AgentIndex; readonly address: Address }[] {
    const { membership } = this.#options.state.learner;
    return this.#others.flatMap((index) => {
      const { role, address = this.#unlogged.get(index) } = memberAt(membership, index) ?? {};
      const isHeard = this.#isRecentlyActive(index) && this.#greetings.mayHear(index);
      return address === undefined || role === 'gone' || isHeard ? [] : [{ index, address }];
    });
  }

  /** The cluster has gone on without this node, perhaps for good. */
  #learn({ from, membership, committed }: MembershipUpdate): void {
    const { state } = this.#options;
    const { self } = state.config;
    if (membership.no <= state.learner.membership.no) return;
    if (isRemoved(membership, self)) {
      this.#poller.stop();
      return this.#options.onForgotten(addressAt(membership, from));
    }
    this.#newer_membership = membership;
    const others = membership.members.filter((member) => member.role !== 'gone' && indexOf(member) !== self);
    for (const member of others) this.#unlogged.set(indexOf(member), member.address);
    this.follow();
    this.#options.onOutdated(from, committed);
  }

  /** Whether the sender belongs to this cluster, and has read of more changes of its members than this node. */
  #isAhead({ members, changes }: Greeting): boolean {
    const { config, learner } = this.#options.state;
    return members === listOf(config) && changes > learner.membership.no;
  }

  /**
   * An agent that isn't known here takes this one for its own: it may have come while this node was away. Gives back whether it is of
   * this cluster, or was until it was removed.
   */
  met({ name, address }: UnknownSender, greeting: Greeting): boolean {
    const index = indexOfName(this.#options.state.config.agents, name);
    if (index !== undefined) this.#places.claim(index, address);
    if (index === undefined || !this.#isAhead(greeting)) {
      this.#greetings.meet(address, greeting);
      return greeting.members === listOf(this.#options.state.config);
    }
    this.#unlogged.set(index, address);
    this.follow();
    this.#options.onOutdated(index, greeting.committed);
    return true;
  }

  #recordReceived(from: AgentIndex, message: string): void {
    const at_ms = this.#options.clock.now_ms();
    const heard = this.#last_received.get(from);
    if (heard === undefined) this.#last_received.set(from, { message, at_ms });
    else {
      heard.message = message;
      heard.at_ms = at_ms;
    }
  }

  /** Sends what may be sent: nothing to a peer that doesn't know this life yet, or that is refused. */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void {
    if (this.#greetings.mayAddress(to)) this.#options.socket.send(to, message, alone);
  }

  lastHeard(peer: AgentIndex): { readonly message: string; readonly ms_ago: number } | undefined {
    const heard = this.#last_received.get(peer);
    if (heard === undefined) return undefined;
    return { message: heard.message, ms_ago: Math.round(this.#options.clock.now_ms() - heard.at_ms) };
  }

  /** Why the votes of this peer don't count; undefined: they do. */
  refusal(peer: AgentIndex): string | undefined {
    return this.#greetings.refusal(peer);
  }

  /** Why this peer would not have a request answered, by its own account; empty: it would. */
  obstacleOf(peer: AgentIndex): string {
    return this.#greetings.obstacleOf(peer);
  }

  /** Why not all others can read this format, as far as is known now; undefined: they can, but those whose word isn't needed. */
  whyNotAll(format: number, isExempt?: (peer: AgentIndex) => boolean): string | undefined {
    return this.#greetings.whyNotAll(format, isExempt);
  }

  /** Looks whether anything is in the way of all requests. After a pause the peers may have been heard, but not read. */
  async #checkReadiness(): Promise<void> {
    if (this.#checking || this.#stopped) return;
    if (this.#notReadyReason()?.text === this.#obstacle?.text) return;
    this.#checking = true;
    await this.#options.socket.drain();
    this.#checking = false;
    const obstacle = this.#notReadyReason();
    if (this.#hasStopped() || obstacle?.text === this.#obstacle?.text) return;
    this.#obstacle = obstacle;
    if (obstacle !== undefined) this.#options.log('warn', 'obstacle', `can't answer: ${obstacle.text}`);
    else this.#options.log('info', 'obstacle-gone', 'nothing known is in the way of requests any more');
    this.#options.onObstacle(obstacle);
  }

  /** In a method, as the compiler takes a field for unchanged across an await. */
  #hasStopped(): boolean {
    return this.#stopped;
  }

  #notReadyReason(): NotReadyReason | undefined {
    const text = this.#greetings.obstacle ?? this.#options.whyBarred();
    if (text !== undefined) return { text, bars: true };
    const { config, learner } = this.#options.state;
    const { membership } = learner;
    const { voters } = membership;
    const away = voters.filter((voter) => voter !== config.self && !this.#isPresent(voter));
    const present = voters.length - away.length;
    if (present >= quorumSize(voters.length)) return undefined;
    const names = away.map((voter) => formatAddress(addressAt(membership, voter) ?? NOWHERE)).join(' and ');
    const found = `only ${present} of ${voters.length} members ${present === 1 ? 'is' : 'are'} there`;
    return { text: `${found}, and a majority is needed: no vote can come from ${names}`, bars: false };
  }

  /**
   * Whether the votes of a peer can be expected. One that greets is heard at every beat; one of an earlier version may
   * have nothing to say, and who was never heard may still be starting.
   */
  #isPresent(peer: AgentIndex): boolean {
    const { request_timeout_ms } = this.#options.state.config;
    if (this.#greetings.refusal(peer) !== undefined) return false;
    const now_ms = this.#options.clock.now_ms();
    const heard = this.#last_received.get(peer);
    if (heard === undefined) return now_ms - this.#started_ms <= request_timeout_ms;
    return !this.#greetings.greets(peer) || this.#isRecentlyActive(peer);
  }

  /** Whether anything has come from there a moment ago. */
  #isRecentlyActive(peer: AgentIndex): boolean {
    const { leader_timeout_ms } = this.#options.state.config;
    const at_ms = this.#last_received.get(peer)?.at_ms ?? -Infinity;
    return this.#options.clock.now_ms() - at_ms <= Math.max(2 * leader_timeout_ms, MIN_SILENCE_MS);
  }
}
