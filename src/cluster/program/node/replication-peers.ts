/**
 * The interface between a node and the replication of a program in `src/keep` (docs/design/replication.md).
 *
 * The node cannot import `src/keep`, which is a higher layer. The `ProgramManager` therefore registers itself
 * with `attach`, as a `LocalProgram`, and sees the cluster only through this class. It passes its state to
 * `publish`, which sends it in the greetings, and reads the other nodes' reports from `members` and
 * `contacts`. Without `--keep`, nothing is attached, and `report` and `status` are undefined.
 *
 * Invariants:
 *
 * - A report is a hint that may be out of date. It guides the choice of the next primary and the routing of
 *   clients, but only the log decides whose writes are accepted.
 * - `members` omits rejected and isolated peers, so they are neither candidates nor taken for the primary.
 *   `contacts` lists every voter.
 * - At most one `move` or `crash` is in progress, which `force` may cut short. A switchover succeeds only after
 *   the program has served on its target for some time (`SwitchoverMonitor`).
 */
import type { Socket } from 'node:net';
import { sameAddress, type Address } from '../../../core/types/address.js';
import { setTimeout as pause } from 'node:timers/promises';
import { agentOfId, idOfAgent, memberId, type AgentIndex, type MemberId } from '../../../core/types/ids.js';
import { indexOf } from '../../../core/types/membership.js';
import type { AgentState } from '../../../core/state/state.js';
import type { LocalEndpoint } from '../../../net/common/hosts.js';
import { dialTunnel, type AcceptTunnel } from '../../../net/common/tunnel.js';
import { peerAddress } from '../../endpoint/listening.js';
import { InProcessClient, type InProcessDriver, type Session } from './in-process-client.js';
import {
  primaryAmong,
  keptStatus,
  ProgramWatch,
  type ProgramReport,
  type KeptStatus,
  type ProgramMoved,
  type ReplicationMember,
  type ReplicationReport,
  type VoterContact,
} from '../program-status.js';
import { EXCLUSION_TEXTS } from '../../members/isolation.js';
import type { Members } from '../../members/members.js';
import {
  SwitchoverMonitor,
  chooseSwitchoverTarget,
  type CrashOutcome,
  type SwitchoverTarget,
  type SwitchoverOutcome,
} from './switchover.js';
import type { Peers } from '../../members/peers.js';
import { randomBytes } from 'node:crypto';
import { FIRST_FORMAT, KEYS_FORMAT, OWNERS_FORMAT } from '../../../core/types/configuration.js';
import type { Driver } from '../../../driver/driver.js';
import type { AttachmentStore } from '../../../snapshots/attachment-store.js';
import { nextConfiguration } from '../../members/plan.js';
import { whyAwaitingVoter } from '../../members/second-voter.js';
import { blocking, type BlockingCondition, type Condition } from '../../conditions/condition.js';
import type { FlushTimer } from '../../members/pace-monitor.js';
import { FailoverHistory } from '../failover-history.js';
import { knownLeader } from '../../../core/liveness/election.js';
import type { PortStatus } from '../../../driver/ports.js';
import { probePort } from '../../../net/common/probe-port.js';

export type { PortStatus };

export interface ReplicationPeersOptions {
  readonly state: AgentState;
  readonly driver: InProcessDriver & Pick<Driver, 'dispatch'>;
  readonly peers: Pick<
    Peers,
    'peerState' | 'flushOf_ms' | 'greetAll' | 'journalOf' | 'whyNotAll' | 'linkReportOf' | 'has_slow_disk'
  >;
  readonly attachments: Pick<AttachmentStore, 'release' | 'releaseAll'>;
  readonly awaits_voter?: boolean;
  /** The name of this node's journal. */
  readonly journal: string;
  /** The number of entries sent to the replica process; null if it is not connected. */
  readonly applied: () => number | null;
  /** The conditions of this node. */
  readonly conditions: () => readonly BlockingCondition[];
  readonly handover: Pick<Members['handover'], 'transfer' | 'is_in_progress'>;
  /** The client addresses of the nodes, this node first. */
  readonly servers: () => readonly string[];
  /**
   * Resolves to the client file that authorizes this node to submit changesets; empty without a cluster key.
   */
  readonly credentials: () => Promise<string>;
  readonly here: LocalEndpoint;
  readonly flush_timer: FlushTimer;
  /** Called when the program starts running on this node. */
  readonly onRuns: (moved: ProgramMoved) => void;
  readonly now_ms: () => number;
}

/** The component of this node that runs the program. */
export interface LocalProgram {
  readonly report: () => ProgramReport;
  readonly copy: () => ProgramReport['copy'];
  /** The size of the replicated files; undefined if it is unknown. */
  readonly fileBytes: () => number | undefined;
  readonly isProxyFull: () => boolean;
  /** See `OwnPaceOptions`. */
  readonly proxyWait_ms: () => number;
  /** The primary, unless it is to be replaced. */
  readonly retainedPrimary: () => number | undefined;
  /** Called when the leader or the report of another member has changed. */
  readonly onChange: () => void;
  /** Switches over to `target`. Resolves when the program has stopped here, or on a timeout. */
  readonly moveTo: (target: SwitchoverTarget) => Promise<void>;
  /** Kills the program and promotes `target`, without a drain or a final cut. Returns false if it has not started. */
  readonly crashTo: (target: SwitchoverTarget, cause: 'drill' | 'force') => boolean;
  /** Switches over if necessary, and finishes the requests of this node's clients. */
  readonly stop: () => Promise<void>;
  /** Serves the clients that another member forwards over `socket`. */
  readonly acceptTunnel: AcceptTunnel;
  /** Calls `onSuccess` if a proxy tunnel to or from `host` carries a full packet and a response. */
  readonly probeTunnels: (host: string, onSuccess: () => void) => void;
}

/** The interval between checks for the completion of a switchover. */
const POLL_MS = 20;

const SWITCHOVER_IN_PROGRESS = {
  ok: false,
  text: 'a switchover is already in progress; try again when it has finished, or add --force to "paxosd move-program"',
} as const;

const NOT_STARTED = {
  ok: false,
  text: 'the program has not started yet; it can be moved when it runs',
} as const;

/** A greeting must fit into one datagram. */
const MAX_PROBLEM_LENGTH = 200;

/** Omits the middle of a long problem, because it starts with the event and ends with the program's output. */
export function shortened(problem: string): string {
  if (problem.length <= MAX_PROBLEM_LENGTH) return problem;
  const start = `${problem.slice(0, MAX_PROBLEM_LENGTH / 2)} ... `;
  return start + problem.slice(start.length - MAX_PROBLEM_LENGTH);
}

export class ReplicationPeers {
  readonly #options: ReplicationPeersOptions;
  #last = '';
  #own: ReplicationReport | undefined;
  readonly #reports = new Map<AgentIndex, string>();
  readonly #watch: ProgramWatch;
  readonly failovers = new FailoverHistory();
  #manager: LocalProgram | undefined;
  #is_moving = false;
  #stopping: Promise<void> | undefined;

  constructor(options: ReplicationPeersOptions) {
    const { now_ms, onRuns } = options;
    this.#options = options;
    this.#watch = new ProgramWatch({ self: this.self, now_ms, onRuns });
  }

  get flush_timer(): FlushTimer {
    return this.#options.flush_timer;
  }

  /** See `LocalProgram.fileBytes`. */
  get file_bytes(): number | undefined {
    return this.#manager?.fileBytes();
  }

  /** Registers the component that runs the program on this node. */
  attach(manager: LocalProgram): void {
    this.#manager = manager;
  }

  /** Stops the component that runs the program, once. Returns undefined if this node has none. */
  stopProgram(): Promise<void> | undefined {
    this.#stopping ??= this.#manager?.stop();
    return this.#stopping;
  }

  /** Call when the leader changes. */
  onLeader(): void {
    this.#manager?.onChange();
  }

  /** Call with the report in each greeting. */
  onReport(from: AgentIndex, report: ReplicationReport | undefined): void {
    const text = JSON.stringify(report);
    if (text !== this.#reports.get(from)) this.#manager?.onChange();
    this.#reports.set(from, text);
  }

  /** Updates the records of the current primary and of the failovers. */
  poll(): void {
    const { members } = this;
    this.#watch.poll(members);
    for (const { failovers } of members) this.failovers.merge(failovers);
  }

  /** Whether the member is the primary, and there is no reason to replace it yet. */
  isRetained(node: number): boolean {
    return this.#manager?.retainedPrimary() === node;
  }

  /** The local report; undefined if this node has no managed program. */
  get report(): ProgramReport | undefined {
    return this.#manager?.report();
  }

  /** Whether the proxy of this node is at its connection limit. */
  get is_proxy_full(): boolean {
    return this.#manager?.isProxyFull() === true;
  }

  get proxy_wait_ms(): number {
    return this.#manager?.proxyWait_ms() ?? 0;
  }

  get has_slow_disk(): boolean {
    return this.#options.peers.has_slow_disk;
  }

  /** A part of `status` that reads no files. */
  get copy_status(): Pick<KeptStatus, 'copy'> | undefined {
    return this.#manager && { copy: this.#manager.copy() };
  }

  /** The `kept` section of `/status`; undefined if this node has no managed program. */
  get status(): KeptStatus | undefined {
    const { report, members, self } = this;
    if (report === undefined) return undefined;
    const failovers = this.failovers.records;
    const status = keptStatus(report, members, self, (member) => this.#watch.since_ms(member));
    return failovers.length === 0 ? status : { ...status, failovers };
  }

  get self(): MemberId {
    return idOfAgent(this.#options.state.config.self);
  }

  /** This node's address in the member list. */
  get address(): Address | undefined {
    return this.#options.state.learner.membership.members.find(({ id }) => id === this.self)?.address;
  }

  hasMember(node: number): boolean {
    return this.#options.state.learner.membership.members.some(({ id }) => id === node);
  }

  /** The name by which clients know the cluster. */
  get shown_cluster(): string | undefined {
    return this.#options.state.config.shown;
  }

  /** A leader that is unreachable for this long is replaced. */
  get leader_timeout_ms(): number {
    return this.#options.state.config.leader_timeout_ms;
  }

  get heartbeat_ms(): number {
    return this.#options.state.config.heartbeat_ms;
  }

  get leadership(): 'self' | 'other' | 'none' {
    if (this.leads) return 'self';
    return knownLeader(this.#options.state) === undefined ? 'none' : 'other';
  }

  /** Whether there are two voters, and the log names a tiebreaker. */
  get is_pair(): boolean {
    const { voters, tiebreaker } = this.#options.state.learner.membership;
    return voters.length === 2 && tiebreaker !== undefined;
  }

  get contacts(): VoterContact[] {
    const { state, peers } = this.#options;
    return state.learner.membership.voters.map((voter) => {
      const { keeps, idle_ms, release, refusal, exclusion, checks, is_delayed } = peers.peerState(voter);
      const { faults, pace } = peers.linkReportOf(voter);
      const is_self = voter === state.config.self;
      const greeted_ms = release === undefined ? undefined : idle_ms;
      return {
        node: idOfAgent(voter),
        report: is_self ? this.#own : keeps,
        idle_ms: is_self ? 0 : greeted_ms,
        is_rejected: !is_self && refusal !== undefined,
        is_isolated: exclusion === 'isolated' || (this.is_pair && checks?.own_fault === 'tcp'),
        is_slow: pace === 'slow',
        is_fast: pace === 'fast',
        is_delayed: is_delayed === true,
        flush_ms: peers.flushOf_ms(voter),
        silent_peers: [...faults].filter(([, fault]) => fault === 'down').map(([peer]) => idOfAgent(peer)),
      };
    });
  }

  /** See `probePort`. */
  queryPort(node: number, onAnswer: (answer: PortStatus) => void): () => void {
    const { state, here } = this.#options;
    const address = peerAddress(state, here, agentOfId(memberId(node)));
    if (address !== undefined) return probePort(here, address, onAnswer);
    const immediate = setImmediate(onAnswer, 'unknown');
    return () => clearImmediate(immediate);
  }

  get leads(): boolean {
    return this.#options.state.proposer.term !== undefined;
  }

  /** The number of voters that hold a replica, which excludes witnesses. */
  get voters(): number {
    return this.#options.state.learner.membership.voters.length - this.witnesses.length;
  }

  /** Whether this node is the only such voter. A learner or the demoted half of a pair also counts one. */
  get is_only_voter(): boolean {
    const { learner, config } = this.#options.state;
    return this.voters === 1 && learner.membership.voters.includes(config.self);
  }

  /** Whether the program gets no clients yet. See `whyAwaitingVoter`. */
  get awaits_voter(): boolean {
    return whyAwaitingVoter(this.#options.state.learner.membership, this.#options) !== undefined;
  }

  /** The voters that have reported that they are witnesses. */
  get witnesses(): readonly { readonly is_present: boolean }[] {
    const { state, peers } = this.#options;
    return state.learner.membership.voters
      .map((voter) => peers.peerState(voter))
      .filter(({ witness }) => witness === true);
  }

  /** The format that the log has reached. All members can read the entries that it allows. */
  get format(): number {
    return this.#options.state.learner.configuration?.format ?? FIRST_FORMAT;
  }

  /**
   * Makes the leader log the format that a primary writes. Returns why the log does not have it yet, or
   * undefined once it has. Until then no node may run the program, because the votes of an earlier format do
   * not wait for attachments. An absent member is exempt: `refusalOf` rejects it if it returns without the
   * format.
   */
  raiseFormat(): string | undefined {
    if (this.format === KEYS_FORMAT) {
      return 'the log contains requests with idempotency keys, so it cannot replicate files; use a new cluster for --keep';
    }
    if (this.format >= OWNERS_FORMAT) return undefined;
    const { state, peers, driver } = this.#options;
    const unsupported = peers.whyNotAll(OWNERS_FORMAT, (peer) => !peers.peerState(peer).is_present);
    if (this.leads && unsupported === undefined) {
      const next = nextConfiguration(state.learner, (bytes) => randomBytes(bytes).toString('hex'));
      driver.dispatch({ type: 'configure', configuration: { ...next, format: OWNERS_FORMAT } });
    }
    return unsupported ?? 'waiting for the leader to enable the replication of files';
  }

  /**
   * The node retains each draft of the primary, and the attachment made from it, until it is released here.
   */
  get attachments(): ReplicationPeersOptions['attachments'] {
    return this.#options.attachments;
  }

  get journal(): string {
    return this.#options.journal;
  }

  /** Whether `journal` is that of a current member. */
  isMemberJournal(journal: string): boolean {
    const { state, peers } = this.#options;
    return (
      journal === this.journal ||
      state.learner.membership.members.some((member) => peers.journalOf(indexOf(member)) === journal)
    );
  }

  /** The number of entries that this node knows to be chosen. */
  get committed(): number {
    return this.#options.state.learner.committed;
  }

  /** Whether the replica process is still receiving chosen entries. */
  get is_replaying(): boolean {
    return (this.#options.applied() ?? Infinity) < this.committed;
  }

  /** Why this node's replica cannot be promoted now; undefined if it can. */
  get replica_problem(): Condition | undefined {
    return blocking(this.#options.conditions(), 'promote');
  }

  get lacks_quorum(): boolean {
    return this.#options.conditions().some(({ code }) => code === 'no-quorum');
  }

  /** Whether this node is part of a majority that has a leader. */
  get has_quorum(): boolean {
    return this.leadership !== 'none' && !this.lacks_quorum;
  }

  get own(): ReplicationReport | undefined {
    return this.#own;
  }

  get servers(): readonly string[] {
    return this.#options.servers();
  }

  credentials(): Promise<string> {
    return this.#options.credentials();
  }

  get has_key(): boolean {
    return this.#options.here.prove !== undefined;
  }

  /** Returns the IP address of another member, if it is known. */
  hostOf(node: number): string | undefined {
    const { state, here } = this.#options;
    const member = state.learner.membership.members.find(({ id }) => id === node);
    return member && peerAddress(state, here, indexOf(member))?.address;
  }

  /** Opens a proxy tunnel to the member with this address. */
  dialTunnel(address: Address): Socket {
    const { state, here } = this.#options;
    const member = state.learner.membership.members.findLast((one) => sameAddress(one.address, address));
    return dialTunnel(here, (member && peerAddress(state, here, indexOf(member))) ?? address);
  }

  readonly acceptTunnel: AcceptTunnel = (socket) => this.#manager?.acceptTunnel(socket);

  /** See `LinkMonitorOptions`. */
  probeTunnel(peer: AgentIndex, onSuccess: () => void): void {
    const host = this.hostOf(idOfAgent(peer));
    if (host !== undefined) this.#manager?.probeTunnels(host, onSuccess);
  }

  /** Returns an in-process client that continues `session`. */
  ownClient(session: Session): InProcessClient {
    return new InProcessClient(this.#options.driver, session);
  }

  /** Sends this node's report to the other members if it has changed. */
  publish(report: ReplicationReport): void {
    const own = {
      ...report,
      problem: report.problem && shortened(report.problem),
      unreplicated: report.unreplicated && shortened(report.unreplicated),
      failovers: this.failovers.text,
    };
    const text = JSON.stringify(own);
    if (text === this.#last) return;
    this.#last = text;
    this.#own = own;
    this.#options.peers.greetAll();
  }

  get members(): ReplicationMember[] {
    const { state, peers } = this.#options;
    return state.learner.membership.members.flatMap((member): ReplicationMember[] => {
      const { id: node, role, address } = member;
      if (node === this.self) {
        return this.#own === undefined
          ? []
          : [{ node, address, role, is_present: true, idle_ms: 0, behind: 0, ...this.#own }];
      }
      const peerState = peers.peerState(indexOf(member));
      const { keeps, refusal, is_present, idle_ms = Infinity, behind = Infinity } = peerState;
      if (keeps === undefined || refusal !== undefined || peerState.exclusion === 'isolated') return [];
      const is_slow = peerState.checks?.peer_pace === 'slow';
      return [{ node, address, role, is_present, idle_ms, behind, is_slow, ...keeps }];
    });
  }

  /** The reports of the excluded members, each with the reason why a switchover must not choose it. */
  get #excluded(): ReplicationMember[] {
    const { state, peers } = this.#options;
    return state.learner.membership.members.flatMap((member) => {
      const { id: node, role, address } = member;
      const { keeps, exclusion, idle_ms = Infinity, behind = Infinity } = peers.peerState(indexOf(member));
      if (keeps === undefined || exclusion === undefined) return [];
      const own_reason = keeps.is_failing ? keeps.problem : undefined;
      const problem = own_reason ?? `it ${EXCLUSION_TEXTS[exclusion]}`;
      return [
        { node, address, role, is_present: true, idle_ms, behind, ...keeps, is_failing: true, problem },
      ];
    });
  }

  /** The member that runs the program; undefined if this node knows of none. */
  get primary(): ReplicationMember | undefined {
    return primaryAmong(this.members);
  }

  /** Switches over from this node to member `wanted`, or to the best other member. */
  async move(wanted: number | undefined): Promise<SwitchoverOutcome> {
    const { self } = this;
    if (wanted === self) return { ok: true, member: self };
    const manager = this.#manager;
    if (manager === undefined || this.#is_moving) return SWITCHOVER_IN_PROGRESS;
    const target = this.#chooseTarget(wanted, self);
    if (!target.ok) return target;
    this.#is_moving = true;
    try {
      await manager.moveTo(target);
      const monitor = new SwitchoverMonitor({
        wanted: target.node,
        from: self,
        now_ms: this.#options.now_ms(),
      });
      return await this.#awaitSwitchover(target.node, monitor);
    } finally {
      this.#is_moving = false;
    }
  }

  /** Moves the program without waiting for requests, for its exit or for its last commits. */
  async force(wanted: number | undefined): Promise<SwitchoverOutcome> {
    const { self } = this;
    if (wanted === self) return { ok: true, member: self };
    const target = this.#chooseTarget(wanted, self);
    if (!target.ok) return target;
    if (this.#manager?.crashTo(target, 'force') !== true) return NOT_STARTED;
    const monitor = new SwitchoverMonitor({ wanted: target.node, now_ms: this.#options.now_ms() });
    return await this.#awaitSwitchover(target.node, monitor);
  }

  /**
   * The abrupt form of `move` for a drill, in which `wanted` may be this node. A definite failure after the kill is an
   * answer, so that a refusal always means that the program is untouched.
   */
  async crash(wanted: number): Promise<CrashOutcome> {
    const manager = this.#manager;
    if (manager === undefined || this.#is_moving) return SWITCHOVER_IN_PROGRESS;
    const target = this.#chooseTarget(wanted, undefined);
    if (!target.ok) return target;
    this.#is_moving = true;
    try {
      const monitor = new SwitchoverMonitor({ wanted, now_ms: this.#options.now_ms() });
      if (!manager.crashTo(target, 'drill')) return NOT_STARTED;
      const outcome = await this.#awaitSwitchover(wanted, monitor);
      const outage_ms = Math.round(monitor.outage_ms);
      if (outcome.ok) return { ok: true, answer: { member: wanted, outage_ms } };
      return outcome.is_timeout === true ? outcome : { ok: true, answer: { failure: outcome.text } };
    } finally {
      this.#is_moving = false;
    }
  }

  #chooseTarget(
    wanted: number | undefined,
    excluded: number | undefined,
  ): ReturnType<typeof chooseSwitchoverTarget> {
    const { members } = this.#options.state.learner.membership;
    return chooseSwitchoverTarget(members, [...this.#excluded, ...this.members], excluded, wanted);
  }

  async #awaitSwitchover(wanted: number, monitor: SwitchoverMonitor): Promise<SwitchoverOutcome> {
    const { now_ms } = this.#options;
    for (;;) {
      const problem = this.#excluded.find(({ node }) => node === wanted)?.problem;
      if (problem !== undefined) {
        // The exclusion may end before the leader has replaced the target.
        const text =
          `member ${wanted} became ineligible during the switchover, so the outcome is unknown: ` +
          `${problem}. "paxosd members" shows the primary`;
        return { ok: false, text, is_timeout: true };
      }
      const outcome = monitor.poll(this.members, now_ms());
      if (outcome !== undefined) return outcome;
      await pause(POLL_MS);
    }
  }

  /** Transfers the leadership to the primary, whose output waits for the leader's responses. */
  async handLeadTo(node: number): Promise<void> {
    const { state, handover } = this.#options;
    const member = state.learner.membership.members.find(({ id }) => id === node);
    if (member !== undefined && !handover.is_in_progress) await handover.transfer(indexOf(member));
  }
}
