/**
 * Tracks the other members: which are reachable, whose votes count, and whether they form a quorum.
 *
 * The core assumes that every voter retains its promises and votes, and knows nothing about replaced disks or
 * broken links. This class therefore stands between the socket and the core. A message from a peer passes
 * `accepts`, and a message to a peer passes `send`. Greetings go to `greeted` instead of the core. It
 * connects these components:
 *
 *     Greetings           verifies each peer's identity and journal
 *     PeerResolver        resolves the members' names to addresses
 *     LinkMonitor         tests the links, and excludes isolated or slow voters from leadership
 *     OwnPace             determines whether this node is slow
 *     MembershipPoller    asks unreachable members over TCP whether the membership has changed
 *
 * `#onBeat` drives them once per greeting interval. `statusOf` combines their findings into one `PeerReachability`
 * per peer. If this node cannot serve requests, `onBlocked` passes the reason to the core, which returns it
 * to clients.
 *
 * Invariants:
 *
 * - `accepts` and `send` pass no message that `Greetings` forbids. Safety depends on nothing else here. All
 *   other decisions only drop messages or select routes, and so affect only availability.
 * - A newer membership that a peer reports adds routes and starts a catch-up, or reveals that this node was
 *   removed. It never changes the voters, which only the log does.
 * - `condition` changes only after the socket was drained. Otherwise a process that resumes after a pause
 *   would report a lost quorum while the peers' messages are still queued.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { isBehind, target } from '../../core/liveness/catchup.js';
import { formatAddress, indexOfName, sameAddress, type Address } from '../../core/types/address.js';
import { FORMAT } from '../../core/types/configuration.js';
import { idOfAgent, type AgentIndex, type Entry } from '../../core/types/ids.js';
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
import { isUsingClaim, knownLeader } from '../../core/liveness/election.js';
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
import { LagMeter } from './lag-meter.js';
import { commandsVia, type CommandLine } from './commands.js';
import {
  NOTHING_REPORTED,
  reportedBy,
  type AppReport,
  type PeerState,
  type ReportedState,
} from './peer-state.js';
import { readRollout } from './rollout.js';
import { listOf } from './member-lists.js';
import { VERSION } from '../../common/version.js';
import type { NotReadyReason } from '../../core/types/event.js';
import { blocking, type BlockingCondition, type Condition } from '../conditions/condition.js';
import { ineligibleFields } from '../conditions/peer-condition.js';
import { atNextTick } from '../../common/ticks.js';
import { LinkMonitor, type BrokenLink } from './link-monitor.js';
import { claimsLeadership, EXCLUSION_TEXTS, type Exclusion, type VoterReport } from './isolation.js';
import { quorumFlush_ms, type FlushTimes } from './flush-times.js';
import { OwnPace } from './own-pace.js';
import type { PaceMonitor } from './pace-monitor.js';
import { PEER_TRAITS, reachabilityOf, type PeerReachability } from './peer-reachability.js';
import { phaseOf } from '../program/program-phase.js';
import { hasFailure } from '../program/program-status.js';
import { textWithoutArguments } from '../../common/command-arguments.js';
import { probeLink } from '../../net/common/link-probe.js';

/** Upper bound on the wait for a peer to record this incarnation. */
const MAX_GREETING_TIMEOUT_MS = 400;

/**
 * The same wait in a cluster with a key. It is longer because peers must first agree on a seal, and all
 * releases with keys support greetings.
 */
const KEYED_GREETING_TIMEOUT_MS = 2_000;

/** The consequence for this node, and the remedy. */
const EXCLUSION_REMEDIES: Readonly<Record<Exclusion, string>> = {
  isolated:
    'the cluster continues without it. Allow UDP and TCP between the node ports, ' +
    'in both directions, and check the MTU and the limit on open files',
  'too-slow': 'another node leads. Check the disk, the network, and the limits on I/O, CPU time and memory',
};

const NOWHERE: Address = { address: '', port: '' };

/** A wrong source address is reported for this long after the last greeting from it. */
const WRONG_SOURCE_MS = 5_000;

/**
 * A member that sends from another address than its own, as with `--listen 0.0.0.0` on a machine that has
 * several.
 */
export interface WrongSource {
  readonly member: number;
  readonly source: string;
}

export interface PeersOptions {
  readonly directory: string;
  readonly identity: Identity;
  readonly state: AgentState;
  readonly journal: Journal;
  /** Number of batches in the journal at the start of this incarnation. */
  readonly began: number;
  /** Peer metadata recorded by earlier incarnations. */
  readonly notes: MemberMetadataMap;
  readonly socket: AgentSocket;
  readonly pace: PaceMonitor;
  readonly flush_times: FlushTimes;
  /** This node's resolved listen address. */
  readonly here: LocalEndpoint;
  readonly clock: Clock;
  readonly log: Log;
  /** The conditions of this node. */
  conditions(): readonly BlockingCondition[];
  /** Why leadership should not be transferred to this node; undefined if it is eligible. */
  ineligible(): Condition | undefined;
  /** Why this node's application must not lead even with all peers reachable; undefined if it may. */
  appCondition(): Condition | undefined;
  /** Why the tiebreaker does not let this node continue without a quorum, and the remedy. */
  whyNoFailover?(): string | undefined;
  /** See `LinkMonitorOptions`. */
  readonly probeTunnel?: (peer: AgentIndex, onSuccess: () => void) => void;
  /** See `OwnPaceOptions`. */
  readonly proxyWait_ms?: () => number;
  readonly takeClientTransfer_ms?: () => number;
  /** The application state to include in greetings. */
  application(): AppReport;
  /** Called when a condition starts to block all requests, and with undefined when it clears. */
  onBlocked(reason: NotReadyReason | undefined): void;
  readonly trust: Pick<PeerAuth, 'renew' | 'refusalOf' | 'keyring'> | undefined;
  readonly lookup: Lookup | undefined;
  /** Called when a member's address is first resolved or changes. */
  onMoved(): void;
  /** Called when the set of members whose release does not support the current format changes. */
  onOlder(members: readonly AgentIndex[]): void;
  /** Called when a peer has a longer log, as shown by its commit index or by a newer membership. */
  onOutdated(peer: AgentIndex, committed: Entry): void;
  /** Called when the member at `other` reports a membership from which this node was removed. */
  onForgotten(other: Address | undefined): void;
}

export class Peers {
  readonly #options: PeersOptions;
  readonly #greetings: Greetings;
  readonly #resolver: PeerResolver;
  /** Type and arrival time of the last message from each peer, including greetings. */
  readonly #last_received = new Map<AgentIndex, { message: string; at_ms: number }>();
  /** The state in each peer's last greeting, and its lag at that time. */
  readonly #lags = new Map<AgentIndex, LagMeter>();
  readonly #reported = new Map<AgentIndex, ReportedState>();
  readonly #last_greetings = new Map<AgentIndex, Pick<Greeting, 'life' | 'count'>>();
  /** Addresses of members whose addition has not reached this node's log yet. */
  readonly #unlogged = new Map<AgentIndex, Address>();
  /** A membership reported by a peer that is newer than the one in this node's log. */
  #newer_membership: Membership | undefined;
  /** The last unexpected address from which each peer's greeting has come. */
  readonly #wrong_sources = new Map<AgentIndex, { source: string; at_ms: number }>();
  readonly #started_ms: number;
  readonly #poller: MembershipPoller;
  readonly #links: LinkMonitor;
  readonly #pace: OwnPace;
  #condition: Condition | undefined;
  #checking = false;
  #stopped = false;

  constructor(options: PeersOptions) {
    const { state, identity, journal, began, notes, socket, clock, directory } = options;
    const { self, agents, cluster, heartbeat_ms, leader_timeout_ms } = state.config;
    this.#options = options;
    this.#started_ms = clock.now_ms();
    this.#links = this.#newLinkMonitor();
    this.#pace = this.#newOwnPace();
    this.#resolver = new PeerResolver({
      here: options.here,
      onMoved: () => {
        socket.follow(this.#resolver.found);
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
      incarnation: randomBytes(8).toString('hex'),
      began,
      notes,
      heartbeat_ms,
      timeout_ms:
        options.trust === undefined
          ? Math.min(leader_timeout_ms, MAX_GREETING_TIMEOUT_MS)
          : KEYED_GREETING_TIMEOUT_MS,
      first_count: randomInt(2 ** 47),
      reached: () => journal.groups,
      format: () => journal.format,
      notReadyReason: () => {
        const condition = blocking(options.conditions(), 'serve');
        const reason = condition?.brief ?? condition?.text ?? '';
        return textWithoutArguments(reason);
      },
      peerState: () => this.#ownState(),
      greet: (to, greeting) => socket.greet(to, greeting),
      keep: (kept) => writeMemberMetadata(directory, agents, kept),
      lastSeenAt: (peer) => this.lastSeenAt(peer),
      onBeat: () => this.#onBeat(),
      after: atNextTick,
      now_ms: clock.now_ms,
      log: limitedLog(options.log, clock.now_ms),
    });
    this.#poller = new MembershipPoller({
      here: options.here,
      origin: state.config,
      keyring: () => options.trust?.keyring,
      unreachable: () => this.#unreachable,
      identify: () => this.#greetings.identify({ count: 0 }),
      isAhead: (greeting) => this.#isAhead(greeting),
      onGreeting: (from, greeting) => this.#greetings.answered(from, greeting),
      onUpdate: (update) => this.#learn(update),
      now_ms: clock.now_ms,
    });
  }

  #onBeat(): void {
    const { state, trust } = this.#options;
    this.#checkReleases();
    const others = this.#others.filter((index) => memberAt(state.learner.membership, index)?.role !== 'gone');
    const unreachable = others.filter((index) => !PEER_TRAITS[this.statusOf(index)].is_sending);
    // Resolve rejected peers again too, because their name may point to the wrong node.
    this.#resolver.seek([...unreachable, ...others.filter((index) => this.statusOf(index) === 'rejected')]);
    trust?.renew(others, unreachable);
    this.#poller.poll();
    this.#pace.tick();
    this.#links.tick();
    void this.#checkReadiness();
  }

  #newOwnPace(): OwnPace {
    const {
      state,
      here,
      pace,
      clock,
      proxyWait_ms = () => 0,
      takeClientTransfer_ms = () => 0,
    } = this.#options;
    return new OwnPace({
      state,
      here,
      proxyWait_ms,
      takeClientTransfer_ms,
      disk: pace,
      links: this.#links,
      addressOf: (peer) => this.#addressOf(peer),
      hasDelayedReplica: () => phaseOf(this.keeps ?? {}) !== 'replica' && this.delayed_members.length > 0,
      isLinkFull: () => this.#is_link_full,
      now_ms: clock.now_ms,
    });
  }

  /** Whether this node leads, and cannot form a quorum without a connection that has a backlog. */
  get #is_link_full(): boolean {
    const { state, socket } = this.#options;
    const voters = state.proposer.term?.electorate.voters;
    if (voters === undefined) return false;
    const unhindered = voters.filter(
      (voter) => !socket.hasBacklog(voter) && this.#links.checksOf(voter).own_fault === undefined,
    );
    return unhindered.length < quorumSize(voters.length);
  }

  #addressOf(peer: AgentIndex): Address | undefined {
    return this.routes.find(({ index }) => index === peer)?.address;
  }

  #newLinkMonitor(): LinkMonitor {
    const { state, here, clock, log } = this.#options;
    const { self, leader_timeout_ms, heartbeat_ms } = state.config;
    return new LinkMonitor({
      self,
      leader_timeout_ms,
      heartbeat_ms,
      voters: () => state.learner.membership.voters,
      probe: (peer, size, onSuccess) => {
        const address = this.#addressOf(peer);
        return address === undefined ? () => undefined : probeLink(here, address, size, onSuccess);
      },
      probeTunnel: this.#options.probeTunnel,
      reached: () => this.#options.journal.groups,
      phaseOf: (voter) => {
        const keeps = voter === self ? this.keeps : this.#reported.get(voter)?.keeps;
        const phase = phaseOf(keeps ?? {});
        // The cause of failed connections between nodes, such as a lack of file descriptors, often stops those
        // to the program too. The tunnels then still respond to probes, but serve no new client.
        return phase === 'replica' || keeps?.reaches_program === true ? phase : 'unavailable';
      },
      trial: () => this.#pace.trials.number,
      pace: () => this.#pace.pace,
      canServe: (voter) => {
        const { ineligible, keeps } =
          voter === self
            ? { ineligible: this.#options.ineligible(), keeps: this.keeps }
            : this.peerState(voter);
        return ineligible === undefined && keeps?.is_failing !== true && !hasFailure(keeps);
      },
      onExclusion: (voter, exclusion) => {
        // For this node, `#checkReadiness` logs the condition.
        if (voter === self) return;
        if (exclusion === undefined) {
          log('info', 'member-accepted', `member ${idOfAgent(voter)} is no longer excluded`);
        } else {
          const text =
            `member ${idOfAgent(voter)} can no longer lead or be promoted, ` +
            `because it ${EXCLUSION_TEXTS[exclusion]}; "paxosd status" has the details`;
          log('warn', 'member-isolated', text);
        }
      },
      now_ms: clock.now_ms,
    });
  }

  get broken_links(): readonly BrokenLink[] {
    return this.#links.broken;
  }

  /** The last report of a member, which may be this node, on its links and its pace. */
  linkReportOf(member: AgentIndex): VoterReport {
    return this.#links.reportOf(member);
  }

  /**
   * The time that a flush takes on a member, which may be this node, by its last report; 0 for a fast disk.
   */
  flushOf_ms(member: AgentIndex): number {
    const { state, flush_times } = this.#options;
    return member === state.config.self ? flush_times.flush_ms : (this.#reported.get(member)?.flush_ms ?? 0);
  }

  /**
   * The time in which the fastest `count` voters that are running complete a flush; 0 if their disks are
   * fast.
   */
  flush_ms(count = quorumSize(this.#options.state.learner.membership.voters.length)): number {
    const { config, learner } = this.#options.state;
    const flushes_ms = learner.membership.voters
      .filter((voter) => voter === config.self || PEER_TRAITS[this.statusOf(voter)].is_present)
      .map((voter) => this.flushOf_ms(voter));
    return quorumFlush_ms(flushes_ms, count);
  }

  get majority_round_trip_ms(): number | undefined {
    // The queue of a full link would look like distance, and would follow the leadership to any other node.
    return this.#is_link_full ? undefined : this.#links.majority_round_trip_ms;
  }

  /**
   * Records the source of a greeting that was dropped, if it names a member of this cluster as its sender.
   */
  onWrongSource({ name, address }: UnknownSender, greeting: Greeting): void {
    const { state, clock } = this.#options;
    const index = indexOfName(state.config.agents, name);
    if (index === undefined || !this.#others.includes(index) || greeting.members !== listOf(state.config)) {
      return;
    }
    this.#wrong_sources.set(index, { source: formatAddress(address), at_ms: clock.now_ms() });
  }

  get wrong_sources(): WrongSource[] {
    const now_ms = this.#options.clock.now_ms();
    return [...this.#wrong_sources]
      .filter(
        ([peer, { at_ms }]) =>
          now_ms - at_ms < WRONG_SOURCE_MS && !PEER_TRAITS[this.statusOf(peer)].is_sending,
      )
      .map(([peer, { source }]) => ({ member: idOfAgent(peer), source }));
  }

  get slow_members(): number[] {
    return this.#runningMembers((member) => this.#links.reportOf(member).pace === 'slow');
  }

  /** The members on which a request has been waiting for `DELAYED_MS` or more. */
  get delayed_members(): number[] {
    const { self } = this.#options.state.config;
    return this.#runningMembers((member) =>
      member === self ? this.#pace.is_delayed : this.#reported.get(member)?.is_delayed === true,
    );
  }

  get has_slow_disk(): boolean {
    return this.#options.pace.pace === 'slow';
  }

  /** Returns the IDs of the matching members whose greetings arrive, including this node. */
  #runningMembers(matches: (member: AgentIndex) => boolean): number[] {
    const { config, learner } = this.#options.state;
    const isRunning = (member: AgentIndex): boolean =>
      member === config.self || PEER_TRAITS[this.statusOf(member)].is_sending;
    return learner.membership.members
      .filter((member) => matches(indexOf(member)) && isRunning(indexOf(member)))
      .map(({ id }) => id);
  }

  #ownState(): ReturnType<GreetingsOptions['peerState']> {
    const { committed, membership } = this.#options.state.learner;
    const ineligible = ineligibleFields(this.#options.ineligible());
    const { flush_ms } = this.#options.flush_times;
    return {
      committed,
      changes: membership.no,
      release: VERSION,
      links: this.#links.report,
      pace: this.#pace.pace,
      trial: this.#pace.trials.report,
      ...(this.#pace.is_delayed && { is_delayed: true }),
      ...(flush_ms > 0 && { flush_ms }),
      ...ineligible,
      ...this.#options.application(),
    };
  }

  /** Formats a command addressed to this node. */
  readonly command: CommandLine = (words) => {
    const { state, trust } = this.#options;
    const self = addressAt(state.learner.membership, state.config.self) ?? NOWHERE;
    return commandsVia(formatAddress(self), trust !== undefined)(words);
  };

  /** Nodes of other clusters that address this node as one of their members. */
  get foreign_nodes(): readonly ForeignNode[] {
    return this.#greetings.foreign_nodes;
  }

  /** The application version that this node reports. */
  get version(): string | undefined {
    const { version } = this.#options.application();
    return version === '' ? undefined : version;
  }

  /** This node's report on the managed program; undefined if it has none. */
  get keeps(): Greeting['keeps'] {
    return this.#options.application().keeps;
  }

  /** This node's reports on its standby version; both are undefined if the local version is active. */
  get standby(): Pick<PeerState, 'standby' | 'rollout'> {
    const { standby, rollout } = this.#options.application();
    return { standby, rollout: readRollout(rollout) };
  }

  /** Why the leader cannot serve requests; undefined or empty if no reason is known. */
  get unanswered(): string | undefined {
    const { state } = this.#options;
    const leader = knownLeader(state);
    if (leader === undefined) return undefined;
    return leader === state.config.self
      ? blocking(this.#options.conditions(), 'serve')?.text
      : this.notReadyReasonOf(leader);
  }

  /** The condition that blocks all requests, as last reported to `onBlocked`. */
  get condition(): Condition | undefined {
    return this.#condition;
  }

  start(): void {
    this.follow();
    this.#greetings.start();
  }

  /** Updates the routes after a change of the membership or of an address. */
  follow(): void {
    const { state, socket } = this.#options;
    const { members, next, no } = state.learner.membership;
    for (const index of this.#unlogged.keys()) if (idOfAgent(index) < next) this.#unlogged.delete(index);
    if (this.#newer_membership !== undefined && this.#newer_membership.no <= no) {
      this.#newer_membership = undefined;
    }
    const unread = [...this.#unlogged].map(([index, address]) => ({ index, address }));
    const others = members.filter(({ id }) => id !== idOfAgent(state.config.self));
    // A removed member gets no route if its address has been reused.
    const isThere = ({ role, address }: Member): boolean =>
      role !== 'gone' ||
      !members.some((other) => other.role !== 'gone' && sameAddress(other.address, address));
    const routes = others
      .filter(isThere)
      .map((member) => ({ index: indexOf(member), address: this.#newest(member).address }));
    this.#resolver.follow([
      ...routes,
      ...unread.filter(({ index }) => !routes.some((route) => route.index === index)),
    ]);
    socket.follow(this.#resolver.found);
    this.#greetings.follow(this.#others);
    // After a demotion, requests need not wait for the next greeting interval.
    if (this.#condition !== undefined && state.learner.membership.tiebreaker !== undefined) {
      void this.#checkReadiness();
    }
  }

  /**
   * Returns the newest known record of a member, whose address may have changed after the last entry in this
   * node's log.
   */
  #newest(member: Member): Member {
    return (this.#newer_membership && memberAt(this.#newer_membership, indexOf(member))) ?? member;
  }

  /** The resolved addresses of the other members. */
  get routes(): readonly Route[] {
    return this.#resolver.found;
  }

  /** The IP addresses of all members, including this node. */
  get hosts(): string[] {
    const { state, here } = this.#options;
    const found = this.#resolver.found.filter(({ index }) => memberAt(state.learner.membership, index));
    return [here, ...found.map(({ address }) => address)].map(({ address }) => address);
  }

  get #others(): AgentIndex[] {
    const { config, learner } = this.#options.state;
    const all = new Set([...learner.membership.members.map(indexOf), ...this.#unlogged.keys()]);
    return [...all].filter((index) => index !== config.self);
  }

  /** The journal ID that a member has presented; empty if there is none yet. */
  journalOf(peer: AgentIndex): string {
    return this.#greetings.journalOf(peer);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#links.stop();
    this.#pace.trials.stop();
    this.#poller.stop();
    await this.#greetings.stop();
  }

  /** Records a message from a peer. Returns whether it may be processed. */
  accepts(from: AgentIndex, message: PeerMessage): boolean {
    const { type } = message;
    const is_first = !this.#last_received.has(from);
    this.#recordReceived(from, MESSAGE_NAMES[type] ?? '');
    // This may be the first message that reveals a basic member. The core must know that before it responds.
    const is_campaign = type === MessageType.Prepare && !isLeadershipCheck(message.entry);
    if (is_first || is_campaign) this.#checkReleases();
    if (this.#links.isExcluded(from) && claimsLeadership(message)) return false;
    const is_ahead =
      type === MessageType.Promise && message.committed > this.#options.state.learner.committed;
    if (is_ahead && this.#links.isUnfetchable(from, message.committed)) return false;
    return this.#greetings.mayAccept(from);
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
    // A follower may be the only member that still has the entries missing here.
    const may_fetch = this.#greetings.mayAccept(from) && !this.#links.isExcluded(from);
    if (isBehind(state) && committed > state.learner.committed && may_fetch) {
      this.#options.onOutdated(from, committed);
    }
    // Compute the lag now, so that entries chosen after the greeting do not count.
    const known = Math.max(state.learner.committed, target(state));
    const behind = Math.max(0, known - committed);
    if (greeting.release === '') return;
    if (this.refusal(from) === undefined) this.#links.onGreeting(from, greeting);
    // A delayed greeting must not withdraw a later one, such as the announcement of a stop.
    const last = this.#last_greetings.get(from);
    if (last?.life === greeting.life && last.count > greeting.count) return;
    this.#last_greetings.set(from, { life: greeting.life, count: greeting.count });
    if (this.refusal(from) === undefined && !this.#stopped) {
      this.#pace.trials.onGreeting(from, greeting.trial);
    }
    this.#reported.set(from, reportedBy(greeting, behind));
    const lag = this.#lags.get(from) ?? new LagMeter();
    this.#lags.set(from, lag);
    lag.onReport(committed, known, this.#options.clock.now_ms());
  }

  /** A peer whose `heard` exceeds this value, and not a later one, has sent its report after this moment. */
  get greeting_count(): number {
    return this.#greetings.count;
  }

  /** Sends this node's state to all peers immediately, for example before shutdown. */
  greetAll(): void {
    this.#greetings.greetAll();
  }

  statusOf(peer: AgentIndex): PeerReachability {
    const { state, clock } = this.#options;
    const observed = {
      is_rejected: this.refusal(peer) !== undefined,
      idle_ms: this.lastSeen(peer)?.ms_ago,
      sends_greetings: this.#greetings.greets(peer),
      exclusion: this.#links.exclusionOf(peer),
      uptime_ms: clock.now_ms() - this.#started_ms,
    };
    return reachabilityOf(observed, state.config);
  }

  peerState(peer: AgentIndex): PeerState {
    const reported = this.#reported.get(peer) ?? NOTHING_REPORTED;
    const { is_present } = PEER_TRAITS[this.statusOf(peer)];
    return {
      refusal: this.refusal(peer) ?? (is_present ? undefined : this.#options.trust?.refusalOf(peer)),
      is_present,
      idle_ms: this.lastSeen(peer)?.ms_ago,
      exclusion: this.#links.exclusionOf(peer),
      checks: this.#links.checksOf(peer),
      lag_ms: this.#lags.get(peer)?.lag_ms(this.#options.clock.now_ms()),
      ...reported,
    };
  }

  /** Whether a peer is present, and the two nodes may exchange votes. */
  isConnected(peer: AgentIndex): boolean {
    return (
      this.peerState(peer).is_present && this.#greetings.mayAddress(peer) && this.#greetings.mayAccept(peer)
    );
  }

  /** Returns the reply to a greeting received over TCP. */
  answerTo(greeting: Greeting): Greeting {
    return this.#greetings.identify(greeting);
  }

  /**
   * Members from which no acceptable message has arrived recently. A node that listens on an address now
   * assigned to another member receives messages, but none that are meant for it.
   */
  get #unreachable(): { readonly index: AgentIndex; readonly address: Address }[] {
    const { membership } = this.#options.state.learner;
    return this.#others.flatMap((index) => {
      const { role, address = this.#unlogged.get(index) } = memberAt(membership, index) ?? {};
      const is_active = PEER_TRAITS[this.statusOf(index)].is_sending && this.#greetings.mayAccept(index);
      return address === undefined || role === 'gone' || is_active ? [] : [{ index, address }];
    });
  }

  /**
   * Handles a membership that changed while this node was out of contact. It may no longer include this node.
   */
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

  /** Whether the sender belongs to this cluster and has applied more membership changes than this node. */
  #isAhead({ members, changes }: Greeting): boolean {
    const { config, learner } = this.#options.state;
    return members === listOf(config) && changes > learner.membership.no;
  }

  /**
   * Handles a greeting from an unknown sender, which may have joined while this node was down. Returns
   * whether the sender is a current or former member of this cluster.
   */
  onUnknownGreeting({ name, address }: UnknownSender, greeting: Greeting): boolean {
    const index = indexOfName(this.#options.state.config.agents, name);
    if (index !== undefined) this.#resolver.claim(index, address);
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
    const last = this.#last_received.get(from);
    if (last === undefined) this.#last_received.set(from, { message, at_ms });
    else {
      last.message = message;
      last.at_ms = at_ms;
    }
  }

  /** Drops the message if the peer is rejected or has not recorded this incarnation yet. */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void {
    if (this.#greetings.mayAddress(to)) this.#options.socket.send(to, message, alone);
  }

  /** When the last message of this peer arrived, by the monotonic clock. */
  lastSeenAt(peer: AgentIndex): number | undefined {
    return this.#last_received.get(peer)?.at_ms;
  }

  lastSeen(peer: AgentIndex): { readonly message: string; readonly ms_ago: number } | undefined {
    const last = this.#last_received.get(peer);
    if (last === undefined) return undefined;
    return { message: last.message, ms_ago: Math.round(this.#options.clock.now_ms() - last.at_ms) };
  }

  /** Why this peer's votes are ignored; undefined if they count. */
  refusal(peer: AgentIndex): string | undefined {
    return this.#greetings.refusal(peer);
  }

  /** The not-ready reason that this peer reports; empty if it is ready. */
  notReadyReasonOf(peer: AgentIndex): string {
    return this.#greetings.notReadyReasonOf(peer);
  }

  /**
   * Returns an error message naming a peer that is not known to support `format`; undefined if all non-exempt
   * peers support it.
   */
  whyNotAll(format: number, isExempt?: (peer: AgentIndex) => boolean): string | undefined {
    return this.#greetings.whyNotAll(format, isExempt);
  }

  /**
   * Reports changes of `condition`. Drains the socket first, because after a pause of this process
   * the peers' messages may still be queued.
   */
  async #checkReadiness(): Promise<void> {
    if (this.#checking || this.#stopped) return;
    if (isDeepStrictEqual(this.#currentCondition(), this.#condition)) return;
    this.#checking = true;
    await this.#options.socket.drain();
    this.#checking = false;
    const condition = this.#currentCondition();
    if (this.#hasStopped() || isDeepStrictEqual(condition, this.#condition)) return;
    this.#condition = condition;
    if (condition !== undefined) {
      this.#options.log('warn', 'obstacle', `cannot serve requests: ${condition.text}`);
    } else this.#options.log('info', 'obstacle-gone', 'requests are no longer blocked');
    this.#options.onBlocked(
      condition && { text: condition.text, blocks_election: condition.code !== 'no-quorum' },
    );
  }

  /** A method, because TypeScript keeps the narrowed type of a field across an await. */
  #hasStopped(): boolean {
    return this.#stopped;
  }

  #currentCondition(): Condition | undefined {
    const text = this.#greetings.rejection;
    if (text !== undefined) return { code: 'rejected', text };
    const code = this.#links.exclusionOf(this.#options.state.config.self);
    if (code !== undefined) {
      return { code, text: `this node ${EXCLUSION_TEXTS[code]}, so ${EXCLUSION_REMEDIES[code]}` };
    }
    return this.#options.appCondition() ?? this.#quorumCondition();
  }

  #quorumCondition(): Condition | undefined {
    const { config, learner } = this.#options.state;
    const { membership } = learner;
    const { voters } = membership;
    const away = voters.filter(
      (voter) => voter !== config.self && !PEER_TRAITS[this.statusOf(voter)].may_vote,
    );
    const present = voters.length - away.length;
    if (present >= quorumSize(voters.length) || isUsingClaim(this.#options.state)) return undefined;
    const names = away.map((voter) => formatAddress(addressAt(membership, voter) ?? NOWHERE)).join(' and ');
    const found = `only ${present} of ${voters.length} members ${present === 1 ? 'is' : 'are'} reachable`;
    const failover = this.#options.whyNoFailover?.();
    const missing = `${found}, and a majority is needed: no votes from ${names}`;
    return { code: 'no-quorum', text: failover === undefined ? missing : `${missing}. ${failover}` };
  }
}
