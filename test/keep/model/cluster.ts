/**
 * A cluster in the replication model whose nodes decide on failovers as real ones do, with the default timeouts: from
 * greetings, through `PrimaryMonitor`, `RefusalProbe`, `SlowPrimary`, `LastResortWait` and, behind a firewall,
 * the link checks. With a `link_rate`, data takes time to transfer (`traffic.ts`). Elections, and the claim of a pair, are only delays.
 */
import { FailoverHistory } from '../../../src/cluster/program/failover-history.js';
import { DELAYED_MS } from '../../../src/cluster/members/link-trials.js';
import { phaseOf } from '../../../src/cluster/program/program-phase.js';
import {
  rankOf,
  type ReplicationReport,
  type VoterContact,
} from '../../../src/cluster/program/program-status.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import { clientId } from '../../../src/core/types/ids.js';
import type { PortStatus } from '../../../src/driver/ports.js';
import type { Member } from '../../../src/keep/primary/events.js';
import { LastResortWait } from '../../../src/keep/primary/last-resort-wait.js';
import { programCondition, servedEpoch } from '../../../src/keep/primary/own-report.js';
import {
  membersEvent,
  PrimaryMonitor,
  type ClusterSample,
} from '../../../src/keep/primary/primary-monitor.js';
import { RefusalProbe } from '../../../src/keep/primary/refusal-probe.js';
import { SlowPrimary } from '../../../src/keep/primary/slow-primary.js';
import { isFailing } from '../../../src/keep/primary/state-machine.js';
import { Counters } from '../../system/simulator/report/counters.js';
import { LinkChecks, type Firewall } from '../../system/simulator/world/link-checks.js';
import { Random } from '../../system/simulator/world/random.js';
import { Schedule } from '../../system/simulator/world/schedule.js';
import { Checker } from './checker.js';
import type { Incarnation, World } from './incarnation.js';
import { Log } from './log.js';
import type { Program } from './machine.js';
import { Node } from './node.js';
import { Traffic } from './traffic.js';

export const LAYOUTS = ['three voters', 'two voters and a witness', 'a pair'] as const;
export type Layout = (typeof LAYOUTS)[number];

const { heartbeat_ms, leader_timeout_ms } = DEFAULT_TIMES;
const POLL_MS = 100;

/** The times after which real nodes report a silent peer and a slow disk. */
const LINK_DOWN_MS = 1_200;
export const SLOW_PACE_MS = 2_700;

/** A node that has started needs this long, with a majority, to check its files. */
const CHECK_MS = 3_000;

/** The largest chunk. */
const CHUNK_BYTES = 12 * 1024 * 1024;

type Greeting = Pick<VoterContact, 'report' | 'is_slow' | 'is_delayed' | 'silent_peers'> & {
  readonly at_ms: number;
};

/** The state of one process of a node. */
interface Observer {
  readonly monitor: PrimaryMonitor;
  readonly probe: RefusalProbe;
  readonly last_resort: LastResortWait;
  /** For the last epoch in which it was the primary. */
  slowness?: { readonly epoch: number; readonly policy: SlowPrimary };
  /** How long it has been checking its files. */
  checked_ms: number;
  readonly greetings: Map<number, Greeting>;
  greeted_ms: number;
  report: string;
}

export interface ClusterOptions {
  readonly seed: number;
  readonly layout: Layout;
  readonly start_ms: number;
  readonly grace_ms: number;
  /** The initial rate of every link, in bytes per millisecond. Only three voters support it. */
  readonly link_rate?: number;
}

export class ModelCluster implements World {
  readonly schedule = new Schedule();
  readonly random: Random;
  readonly checker = new Checker();
  readonly counters = new Counters();
  readonly programs = new Set<Program>();
  readonly trace = undefined;
  readonly log: Log;
  /** The nodes with a replica. A witness has the next index, and never fails by itself. */
  readonly nodes: readonly Node[];
  readonly start_ms: number;
  readonly action_interval_ms = 700;
  /** The nodes whose machine is off, so that their port does not even refuse connections. */
  readonly powerless = new Set<Node>();
  /** Two nodes that cannot reach each other. */
  broken_link: readonly Node[] = [];
  is_network_down = false;
  has_large_writes = false;
  last_resort: Node | undefined;
  leader: Node | undefined;
  /** The total time in which a client could not get a response within `DELAYED_MS`. */
  waited_ms = 0;
  /** The longest such time without a break, and the part of the total that the status would not show. */
  longest_wait_ms = 0;
  unreported_ms = 0;
  readonly traffic: Traffic | undefined;
  /** The nodes whose own clients count. */
  observed: readonly Node[] = [];
  /** The size of each chunk, apart from an upload. */
  write_bytes = 0;
  /** `received_bytes` have reached the primary's files, but not the log. */
  #upload: { readonly via: Node; left_bytes: number; received_bytes: number; epoch: number } | undefined;
  /** These cancel the transfers of the current epoch. */
  readonly #transfers: (() => void)[] = [];
  #transfers_epoch = 0;
  #prompt_ms = 0;
  /** Real nodes share these records in their greetings. */
  readonly #failovers = new FailoverHistory();
  #link_checks: LinkChecks | undefined;
  readonly #options: ClusterOptions;
  readonly #observers = new WeakMap<Incarnation, Observer>();
  /** When the leader could last send a heartbeat. */
  #heartbeat_ms = 0;
  #sessions = 0;
  #commits = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.start_ms = options.start_ms;
    this.random = new Random(options.seed, 'days');
    this.log = new Log(this.random, this.schedule, this.checker, this.counters, () => {
      for (const node of this.nodes) node.follow();
    });
    const length = options.layout === 'three voters' ? 3 : 2;
    this.nodes = Array.from(
      { length },
      (_, index) => new Node(this, { index, file: { commits: [] }, listener: undefined, proxy: undefined }),
    );
    const { link_rate } = options;
    if (link_rate !== undefined) {
      this.traffic = new Traffic(this.schedule, length, link_rate, (index) => this.#isHeld(index));
    }
    for (const node of this.nodes) node.start();
    this.#tick();
  }

  nextCommit(): number {
    return ++this.#commits;
  }

  nextSession(): number {
    return ++this.#sessions;
  }

  get primary(): Node {
    return this.nodes[this.log.epochs.node]!;
  }

  advance(ms: number): void {
    const end_ms = this.schedule.now_ms + ms;
    while (this.schedule.step(end_ms));
  }

  /** Returns whether the condition became true in time. */
  advanceUntil(holds: () => boolean, timeout_ms: number): boolean {
    const end_ms = this.schedule.now_ms + timeout_ms;
    while (!holds() && this.schedule.step(end_ms));
    return holds();
  }

  get is_uploading(): boolean {
    return this.#upload !== undefined;
  }

  /** A client of `via` sends a file. After a failover it resumes with the part that the log lacks. */
  upload(via: Node, bytes: number): void {
    this.has_large_writes = true;
    this.#upload = { via, left_bytes: bytes, received_bytes: 0, epoch: 0 };
  }

  /** The leader needs the chunk, and so does one other voter if the leader is the sender. */
  transferChunk(from: number, onComplete: () => void): void {
    const upload = this.#upload;
    const uploaded_bytes = upload?.received_bytes ?? 0;
    const bytes = this.write_bytes + uploaded_bytes;
    if (this.traffic === undefined || bytes === 0) return onComplete();
    const holders = new Set([from]);
    const { epoch } = this.checker;
    const check = (): void => {
      if (this.checker.epoch !== epoch) return;
      const leader = this.leader?.machine.index ?? -1;
      if (holders.size < 2 || !holders.has(leader)) return void this.schedule.after(10, check);
      for (const cancel of cancellations) cancel();
      if (upload !== undefined && uploaded_bytes > 0) {
        Object.assign(upload, {
          left_bytes: upload.left_bytes - uploaded_bytes,
          received_bytes: 0,
          epoch: 0,
        });
        if (upload.left_bytes === 0) this.#upload = undefined;
      }
      onComplete();
    };
    const cancellations = this.nodes
      .map(({ machine }) => machine.index)
      .filter((to) => to !== from)
      .map((to) => {
        const delays = to === this.leader?.machine.index ? [to] : [];
        return this.traffic!.send(from, to, bytes, delays, () => holders.add(to));
      });
    this.#transfers.push(...cancellations);
    check();
  }

  /** Passes the next part of the upload to the primary, once the log has the previous one. */
  #pollTransfers(): void {
    const { epoch } = this.checker;
    if (epoch !== this.#transfers_epoch) for (const cancel of this.#transfers.splice(0)) cancel();
    this.#transfers_epoch = epoch;
    const upload = this.#upload;
    if (upload === undefined || upload.epoch === epoch) return;
    Object.assign(upload, { epoch, received_bytes: 0 });
    const bytes = Math.min(upload.left_bytes, CHUNK_BYTES);
    const from = upload.via.machine.index;
    const onComplete = (): void => void (upload.received_bytes = bytes);
    if (upload.via === this.primary) onComplete();
    else {
      this.#transfers.push(this.traffic!.send(from, this.primary.machine.index, bytes, [from], onComplete));
    }
  }

  /** As `OwnPace.is_delayed`. */
  #isDelayed({ incarnation, machine }: Node): boolean {
    const wait_ms = Math.max(incarnation?.longest_wait_ms ?? 0, incarnation?.paused_ms ?? 0);
    return wait_ms >= DELAYED_MS || this.traffic?.isDelayed(machine.index) === true;
  }

  #isHeld(index: number): boolean {
    const is_primary = this.nodes[index]?.incarnation?.state.primary !== undefined;
    return is_primary && this.nodes.some((node) => this.#isDelayed(node));
  }

  #countWait(): void {
    const { now_ms } = this.schedule;
    const is_forwarded_late = this.observed.some(({ machine }) => this.traffic?.isDelayed(machine.index));
    if (this.#is_prompt && !is_forwarded_late) return void (this.#prompt_ms = now_ms);
    this.waited_ms += POLL_MS;
    this.longest_wait_ms = Math.max(this.longest_wait_ms, now_ms - this.#prompt_ms);
    const primary = this.nodes[this.log.epochs.node];
    const is_serving = primary?.incarnation !== undefined && phaseOf(this.#reportOf(primary)) === 'serving';
    if (is_serving && !this.nodes.some((node) => this.#isDelayed(node))) this.unreported_ms += POLL_MS;
  }

  hasGreeted(from: Node, to: Node): boolean {
    return this.#observerOf(to).greetings.has(from.machine.index);
  }

  /** Runs the link checks behind `firewall` during `action`. They are too costly for the whole day. */
  withFirewall(firewall: Firewall, action: () => void): void {
    const witness = {};
    this.#link_checks = new LinkChecks({
      schedule: this.schedule,
      nodes: this.is_pair ? 2 : 3,
      drops: firewall,
      processOf: (index) => this.nodes[index]?.incarnation ?? witness,
      phaseOf: (index) => (this.nodes[index] ? phaseOf(this.#reportOf(this.nodes[index])) : 'replica'),
    });
    action();
    this.#link_checks.stop();
    this.#link_checks = undefined;
  }

  get is_pair(): boolean {
    return this.#options.layout === 'a pair';
  }

  get #times() {
    return { grace_ms: this.#options.grace_ms, silence_ms: leader_timeout_ms, heartbeat_ms };
  }

  #isIsolatedFor({ machine }: Node, voter: number): boolean {
    if (this.is_pair) return this.#link_checks?.faultOf(machine.index, voter) === 'tcp';
    return this.#link_checks?.excludes(machine.index, voter) === true;
  }

  /** The others elect a leader without a slow or isolated node. In a pair, that takes a claim, and so a verdict. */
  #mayLead(node: Node): boolean {
    if (this.traffic?.isSlow(node.machine.index) === true) return false;
    const excludes = (other: Node): boolean =>
      this.#isIsolatedFor(other, node.machine.index) &&
      (!this.is_pair || (node.is_blocked && this.#observerOf(other).monitor.verdict !== undefined));
    return this.#isConnected(node) && !(this.#link_checks !== undefined && this.nodes.some(excludes));
  }

  /** With a witness or a tiebreaker, one node suffices. */
  get #has_majority(): boolean {
    const connected = this.nodes.filter((node) => this.#isConnected(node));
    return connected.length >= this.nodes.length - 1;
  }

  get #is_prompt(): boolean {
    const node = this.nodes[this.log.epochs.node];
    if (node === undefined || !this.#isConnected(node) || node.is_blocked) return false;
    return phaseOf(this.#reportOf(node)) === 'serving' && node.incarnation!.longest_wait_ms < DELAYED_MS;
  }

  #isRunning(node: Node): boolean {
    return node.incarnation !== undefined && (node.machine.paused_until ?? 0) <= this.schedule.now_ms;
  }

  #isConnected(node: Node): boolean {
    return this.#isRunning(node) && !node.is_cut && !this.is_network_down;
  }

  #tick(): void {
    this.schedule.after(POLL_MS, () => this.#tick());
    this.#elect();
    this.#pollTransfers();
    this.#countWait();
    const running = this.nodes.filter((node) => this.#isRunning(node));
    // After a pause, timers fire before the queued greetings are read.
    for (const node of running) this.#poll(node);
    for (const node of running) this.#greet(node);
  }

  #elect(): void {
    const { now_ms } = this.schedule;
    if (!this.#has_majority && !this.is_network_down) this.leader = undefined;
    const has_leader = this.leader !== undefined && this.#mayLead(this.leader);
    this.log.is_unavailable = !has_leader;
    if (has_leader) this.#heartbeat_ms = now_ms;
    if (now_ms - this.#heartbeat_ms <= leader_timeout_ms) return;
    const connected = this.#has_majority ? this.nodes.filter((node) => this.#mayLead(node)) : [];
    const mayClaim = (node: Node): boolean =>
      node === this.primary || this.#observerOf(node).monitor.verdict !== undefined;
    const needs_claim = this.is_pair && connected.length === 1;
    const candidates = needs_claim ? connected.filter(mayClaim) : connected;
    this.leader = candidates.length === 0 ? undefined : this.random.pick(candidates);
  }

  #observerOf({ incarnation }: Node): Observer {
    let observer = this.#observers.get(incarnation!);
    if (observer === undefined) {
      const probe = new RefusalProbe((index, onAnswer) => {
        const answer = this.#portOf(this.nodes[index]!);
        const event = this.schedule.after(answer === 'unknown' ? 1_000 : 1, () => onAnswer(answer));
        return () => (event.cancelled = true);
      });
      observer = {
        monitor: new PrimaryMonitor(this.#times),
        probe,
        last_resort: new LastResortWait(),
        checked_ms: 0,
        greetings: new Map(),
        greeted_ms: 0,
        report: '',
      };
      this.#observers.set(incarnation!, observer);
    }
    return observer;
  }

  #portOf(node: Node): PortStatus {
    if (node.is_cut || this.is_network_down || this.powerless.has(node)) return 'unknown';
    return node.incarnation === undefined ? 'refused' : 'listens';
  }

  #reportOf(node: Node): ReplicationReport {
    const { state, session, program } = node.incarnation!;
    const { slowness, checked_ms } = this.#observerOf(node);
    const is_serving = program?.is_ready === true && state.primary?.stage === 'running';
    const is_too_slow = slowness?.epoch === state.primary?.epoch && slowness?.policy.needs_failover === true;
    return {
      session: clientId(session),
      runs: servedEpoch(state, is_serving, this.leader !== undefined && this.#isConnected(node)),
      fronts: '',
      is_failing: isFailing(state) || is_too_slow,
      ...(checked_ms < CHECK_MS && { problem: 'it is checking its files', is_warning: true }),
      ...(node === this.last_resort && { is_last_resort: true }),
      health: programCondition(state, is_serving ? 'listening' : undefined),
      ...(state.primary?.is_stalled === true && { is_stalled: true }),
    };
  }

  #hasSlowDisk(node: Node): boolean {
    return this.schedule.now_ms - node.slow_since_ms >= SLOW_PACE_MS;
  }

  #greetingOf(node: Node): Greeting {
    const { now_ms } = this.schedule;
    const silent = [...this.#observerOf(node).greetings].filter(
      ([, { at_ms }]) => now_ms - at_ms >= LINK_DOWN_MS,
    );
    return {
      at_ms: now_ms,
      report: this.#reportOf(node),
      is_slow: this.#hasSlowDisk(node) || this.traffic?.isSlow(node.machine.index) === true,
      is_delayed: this.#isDelayed(node),
      silent_peers: silent.map(([peer]) => peer),
    };
  }

  /** A node greets at each heartbeat interval, and when its report changes. */
  #greet(node: Node): void {
    const observer = this.#observerOf(node);
    const greeting = this.#greetingOf(node);
    const report = JSON.stringify(greeting.report);
    if (report === observer.report && greeting.at_ms - observer.greeted_ms < heartbeat_ms) return;
    observer.report = report;
    observer.greeted_ms = greeting.at_ms;
    if (!this.#isConnected(node)) return;
    for (const other of this.nodes) {
      const is_broken = this.broken_link.includes(node) && this.broken_link.includes(other);
      if (other === node || is_broken || !this.#isConnected(other)) continue;
      this.#observerOf(other).greetings.set(node.machine.index, greeting);
    }
  }

  #contactsOf(node: Node): VoterContact[] {
    const { now_ms } = this.schedule;
    const own = this.#greetingOf(node);
    const { greetings } = this.#observerOf(node);
    const all = this.nodes.map((other) => (other === node ? own : greetings.get(other.machine.index)));
    if (this.#options.layout === 'two voters and a witness') {
      const silent_peers = this.nodes
        .filter((one) => !this.#isConnected(one))
        .map(({ machine }) => machine.index);
      all.push(
        this.#isConnected(node)
          ? { ...own, report: undefined, is_slow: false, is_delayed: false, silent_peers }
          : undefined,
      );
    }
    return all.map((greeting, index) => ({
      node: index,
      report: greeting?.report,
      idle_ms: greeting && now_ms - greeting.at_ms,
      is_rejected: false,
      is_isolated: this.#isIsolatedFor(node, index),
      is_slow: greeting?.is_slow === true,
      is_fast: greeting?.is_slow === false,
      is_delayed: index !== node.machine.index && greeting?.is_delayed === true,
      flush_ms: 0,
      silent_peers: greeting?.silent_peers ?? [],
    }));
  }

  #poll(node: Node): void {
    const { now_ms } = this.schedule;
    const observer = this.#observerOf(node);
    const { monitor, probe, last_resort } = observer;
    const { epochs } = node.incarnation!.state;
    const { index } = node.machine;
    const voters = this.#contactsOf(node);
    const reachable = voters.filter(({ idle_ms = Infinity }) => idle_ms <= leader_timeout_ms);
    const is_reachable = reachable.some((voter) => voter.node === epochs.node && !voter.is_isolated);
    const idle_ms = voters[epochs.node]?.idle_ms ?? Infinity;
    const primary = { node: epochs.node, idle_ms, is_silent: idle_ms > leader_timeout_ms };
    probe.poll(now_ms, epochs.epoch, epochs.node === index ? undefined : primary);

    const leads = this.leader === node;
    const knows_leader = this.leader !== undefined && this.#isConnected(node);
    if (knows_leader) observer.checked_ms += POLL_MS;
    const sample: ClusterSample = {
      epochs,
      voters,
      leadership: leads ? 'self' : knows_leader ? 'other' : 'none',
      is_pair: this.is_pair,
      is_refusing: probe.is_refusing,
    };
    monitor.poll(now_ms, sample);
    const eligible = eligibleAmong(reachable, index);
    const verdict = { is_replaced: monitor.verdict !== undefined, is_reachable };
    const event = membersEvent(leads, eligible, epochs, verdict);

    if (!this.#has_majority) last_resort.noteLostMajority();
    if (reachable.some(({ report }) => report?.runs === epochs.epoch)) last_resort.noteService();
    const is_last_resort = this.last_resort && event.eligible[0]?.node === this.last_resort.machine.index;
    const waits = leads && is_last_resort === true && last_resort.isWaiting(now_ms);
    node.handle(waits ? { ...event, awaits_primary: true } : event);
    this.#pollSlowness(node, sample, eligible);
  }

  #pollSlowness(node: Node, sample: ClusterSample, eligible: readonly Member[]): void {
    const observer = this.#observerOf(node);
    const incarnation = node.incarnation!;
    const { primary } = incarnation.state;
    if (primary === undefined) return;
    const { epoch } = primary;
    if (observer.slowness?.epoch !== epoch) {
      observer.slowness = { epoch, policy: new SlowPrimary(this.#times) };
    }
    const decision = observer.slowness.policy.poll(this.schedule.now_ms, sample, {
      stage: primary.stage,
      has_started: primary.has_started,
      eligible,
      is_serving: incarnation.program?.is_ready === true,
      paused_ms: incarnation.paused_ms,
      gate_wait_ms: incarnation.longest_wait_ms,
      has_slow_disk: this.#hasSlowDisk(node),
      programWait_ms: () => 0,
      failovers: this.#failovers.records,
    });
    if (decision.action !== 'switch-over') return;
    const { to } = decision;
    const from = node.machine.index;
    this.#failovers.add({ epoch: epoch + 1, from, to: to.node, cause: 'slow', at_ms: 0, waited_ms: 0 });
    node.handle({ type: 'move', to: { ...to, is_failover: true } });
  }
}

/** As `Candidates.eligible` on the node `self`. */
function eligibleAmong(reachable: readonly VoterContact[], self: number): Member[] {
  return reachable
    .flatMap(({ node, report, is_isolated }) =>
      report?.is_failing === false && (!is_isolated || node === self) ? [{ node, report }] : [],
    )
    .toSorted(
      (a, b) => rankOf(a.report) - rankOf(b.report) || Number(b.node === self) - Number(a.node === self),
    )
    .map(({ node, report }) => ({ node, session: report.session }));
}
