/**
 * Checks that this node's links to the other voters work in both directions, over UDP and TCP, and combines
 * the result with their reports (`isolation.ts`).
 *
 * UDP needs no further message: each greeting echoes the counter of the last greeting that its sender
 * received, so a changing echo shows a round trip. TCP is tested with a short connection (`link-probe.ts`).
 * If that fails, the proxy tunnel is tested too, because a new firewall rule may stop only new connections.
 *
 * A crash, a pause or an overload must not look like a faulty link. The time without a success is therefore
 * counted only while both nodes are running: each tick of this node and each greeting of the peer vouches for
 * one interval.
 */
import { idOfAgent, type AgentIndex } from '../../core/types/ids.js';
import type { Greeting } from '../../core/types/message.js';
import type { ProbeSize } from '../../net/common/link-probe.js';
import {
  excludedVoters,
  formatLinkFaults,
  PACES,
  parseLinkFaults,
  SETTLE_MS,
  type Exclusion,
  type LinkFault,
  type LinkFaults,
  type Pace,
  type VoterReport,
} from './isolation.js';
import type { ProgramPhase } from '../program/program-phase.js';
import { quorumSize } from '../../core/types/quorum.js';

/** Nodes greet and tick at least once a second. */
const MAX_TICK_MS = 1_000;
const SILENCE_MS = 1_200;

/**
 * A round trip may take this long, or two leader timeouts if that is more. It allows for two lost TCP
 * handshakes.
 */
const MIN_ROUND_TRIP_MS = 3_000;

const PROBE_INTERVAL_MS = 2_000;

/** A tunnel is probed once a probe's connection is this late, and again this long after each success. */
const TUNNEL_PROBE_MS = 1_000;

/** The shortest of this many probes counts as the round-trip time, because load only ever adds to it. */
const ROUND_TRIP_SAMPLES = 5;

/** On a slow link, probes overlap. Beyond this number, the oldest is cancelled. */
const MAX_PROBES = 8;

/** A lasting fault that the running member with the ID `member` has found in its link to a running voter. */
export interface BrokenLink {
  readonly member: number;
  readonly peer: number;
  readonly fault: LinkFault;
}

export interface LinkMonitorOptions {
  readonly self: AgentIndex;
  readonly voters: () => readonly AgentIndex[];
  readonly leader_timeout_ms: number;
  readonly heartbeat_ms: number;
  /** See `probeLink`. */
  readonly probe: (peer: AgentIndex, size: ProbeSize, onSuccess: () => void) => () => void;
  /** The same test over the proxy tunnel between this node and `peer`, if there is one. */
  readonly probeTunnel?: ((peer: AgentIndex, onSuccess: () => void) => void) | undefined;
  /** The phase of the managed program on a voter, which may be this node. */
  readonly phaseOf?: (voter: AgentIndex) => ProgramPhase;
  /** The number of durable batches in this node's journal. */
  readonly reached: () => number;
  /** The number of the latest trial (`link-trials.ts`), which rises when clients of any voter are delayed. */
  readonly trial?: () => number;
  /** This node's pace. */
  readonly pace: () => Pace;
  /** See `ExclusionInputs`. */
  readonly canServe: (voter: AgentIndex) => boolean;
  /** `exclusion` is undefined when it ends. */
  readonly onExclusion: (voter: AgentIndex, exclusion: Exclusion | undefined) => void;
  readonly now_ms: () => number;
}

/** The latest results for one peer, which may be brief. A pair decides on them (`tiebreaker/timing.ts`). */
export interface PeerChecks {
  /** The faults that this node and the peer have found in their link. */
  readonly own_fault: LinkFault | undefined;
  readonly peer_fault: LinkFault | undefined;
  readonly own_pace: Pace;
  readonly peer_pace: Pace | undefined;
  /** Whether this node could lead and run the program in the peer's place. */
  readonly can_replace: boolean;
}

interface Link {
  /** The peer's last echo, commit index, journal length and report. */
  echo: number;
  committed: number;
  reached: number;
  reported: VoterReport;
  /** `#activity` at the start of the last jumbo probe that has succeeded. */
  jumbo_activity?: number;
  /** The counted time since the last greeting, change of the echo, connection, and attempt to connect. */
  since_greeting_ms: number;
  since_echo_ms: number;
  since_connection_ms: number;
  since_probe_ms: number;
  /** The counted time since the last connection or successful probe of the tunnel. */
  since_traffic_ms: number;
  /** The time for which the peer's greetings vouch, and which has not been counted yet. */
  vouched_ms: number;
  /** The round-trip times that the latest successful probes have shown. */
  readonly round_trips_ms: number[];
  /** The functions that cancel the latest probes. */
  readonly probes: (() => void)[];
}

export class LinkMonitor {
  readonly #options: LinkMonitorOptions;
  readonly #links = new Map<AgentIndex, Link>();
  readonly #settling_links = new Settling<BrokenLink>(({ member, peer }) => `${member} ${peer}`);
  readonly #settling_exclusions = new Settling<[AgentIndex, Exclusion]>(([voter]) => `${voter}`);
  #ticked_ms: number;
  #own_faults: LinkFaults = new Map();
  /** Updated at each tick, because `canServe` itself reads the state of the peers. */
  #can_serve = false;
  #excluded: ReadonlyMap<AgentIndex, Exclusion> = new Map();
  /** The `links` field of this node's greetings. */
  report: string | undefined;
  broken: readonly BrokenLink[] = [];

  constructor(options: LinkMonitorOptions) {
    this.#options = options;
    this.#ticked_ms = options.now_ms();
  }

  /** `voter` may be this node. */
  exclusionOf(voter: AgentIndex): Exclusion | undefined {
    return this.#excluded.get(voter);
  }

  isExcluded(voter: AgentIndex): boolean {
    return this.#excluded.has(voter);
  }

  /**
   * Whether a candidate must ignore a Promise with the commit index `committed`, which exceeds its own. A new
   * leader does not propose the entries below that index, but fetches them over TCP. If only an excluded
   * voter that accepts no connection has them as committed, every term would stall. Without its Promise, they
   * are proposed again.
   */
  isUnfetchable(voter: AgentIndex, committed: number): boolean {
    const fault = this.#own_faults.get(voter);
    if (!this.isExcluded(voter) || (fault !== 'tcp' && fault !== 'connect')) return false;
    return !this.#options.voters().some((other) => {
      const is_source = !this.#own_faults.has(other) && !this.isExcluded(other);
      return is_source && (this.#links.get(other)?.committed ?? 0) >= committed;
    });
  }

  /** `member` may be this node. */
  reportOf(member: AgentIndex): VoterReport {
    const { self, pace } = this.#options;
    if (member === self) return { faults: this.#own_faults, pace: pace() };
    return this.#links.get(member)?.reported ?? { faults: new Map(), pace: undefined };
  }

  checksOf(peer: AgentIndex): PeerChecks {
    const reported = this.#links.get(peer)?.reported;
    return {
      own_fault: this.#own_faults.get(peer),
      peer_fault: reported?.faults.get(this.#options.self),
      own_pace: this.#options.pace(),
      peer_pace: reported?.pace,
      can_replace: this.#can_serve,
    };
  }

  onGreeting(
    from: AgentIndex,
    {
      heard: echo,
      links,
      pace,
      committed = 0,
      reached = 0,
    }: Pick<Greeting, 'heard' | 'links' | 'pace'> & { committed?: number; reached?: number },
  ): void {
    const reported = { faults: parseLinkFaults(links), pace: PACES.find((known) => known === pace) };
    const link = this.#links.get(from);
    if (link === undefined) {
      this.#links.set(from, {
        echo,
        committed,
        reached,
        reported,
        since_greeting_ms: 0,
        since_echo_ms: 0,
        since_connection_ms: 0,
        since_probe_ms: 0,
        since_traffic_ms: 0,
        vouched_ms: 0,
        round_trips_ms: [],
        probes: [],
      });
      return;
    }
    if (echo !== link.echo) link.since_echo_ms = 0;
    link.echo = echo;
    link.committed = committed;
    link.reached = reached;
    link.reported = reported;
    link.since_greeting_ms = 0;
    // A greeting may arrive just before or just after a tick, so two of them can share an interval.
    link.vouched_ms = Math.min(link.vouched_ms, this.#interval_ms) + this.#interval_ms;
  }

  /** The greeting interval, with a margin for late timers. */
  get #interval_ms(): number {
    return 1.25 * Math.min(this.#options.heartbeat_ms, MAX_TICK_MS);
  }

  /** Call once per greeting interval. */
  tick(): void {
    const { self, pace, canServe, now_ms } = this.#options;
    const voters = this.#options.voters();
    const elapsed_ms = Math.min(now_ms() - this.#ticked_ms, MAX_TICK_MS);
    this.#ticked_ms = now_ms();

    const others = new Map<AgentIndex, VoterReport>();
    // Links to other members are not probed, so their results would be outdated when one becomes a voter.
    for (const [member, link] of this.#links) {
      if (voters.includes(member)) continue;
      link.since_connection_ms = 0;
      link.since_traffic_ms = 0;
      link.since_greeting_ms += elapsed_ms;
      cancelProbes(link);
      if (link.since_greeting_ms < SILENCE_MS) others.set(member, link.reported);
    }

    const own = new Map<AgentIndex, LinkFault>();
    const reports = new Map<AgentIndex, VoterReport>();
    for (const voter of voters) {
      const link = this.#links.get(voter);
      if (voter === self) reports.set(self, { faults: own, pace: pace() });
      else if (link === undefined || link.since_greeting_ms >= SILENCE_MS) own.set(voter, 'down');
      else {
        const fault = this.#advance(voter, link, elapsed_ms);
        if (fault !== undefined) own.set(voter, fault);
        reports.set(voter, link.reported);
      }
    }
    this.#own_faults = own;
    this.#can_serve = canServe(self);
    this.report = formatLinkFaults(own);
    this.broken = this.#settling_links.update(brokenLinks(new Map([...reports, ...others])), elapsed_ms);
    const excluded = excludedVoters({
      reports,
      voters: voters.length,
      canServe,
      isExcluded: (voter) => this.isExcluded(voter),
      isPrimary: (voter) => ['serving', 'paused'].includes(this.#options.phaseOf?.(voter) ?? 'replica'),
    });
    this.#setExcluded(new Map(this.#settling_exclusions.update([...excluded], elapsed_ms)));
  }

  /** Counts time for a peer that is running, starts a probe if one is due, and returns the link's fault. */
  #advance(peer: AgentIndex, link: Link, elapsed_ms: number): LinkFault | undefined {
    link.since_greeting_ms += elapsed_ms;
    const running_ms = Math.min(elapsed_ms, this.#interval_ms, link.vouched_ms);
    link.vouched_ms -= running_ms;
    link.since_echo_ms += running_ms;
    link.since_connection_ms += running_ms;
    link.since_probe_ms += running_ms;
    link.since_traffic_ms += running_ms;
    if (link.since_probe_ms >= PROBE_INTERVAL_MS) {
      link.since_probe_ms = 0;
      if (link.probes.length === MAX_PROBES) link.probes.shift()?.();
      link.probes.push(this.#probe(peer, link));
    }
    const is_late = link.since_connection_ms > PROBE_INTERVAL_MS + TUNNEL_PROBE_MS;
    if (is_late && link.since_traffic_ms >= TUNNEL_PROBE_MS) this.#probeTunnel(peer, link);
    const limit_ms = Math.max(MIN_ROUND_TRIP_MS, 2 * this.#options.leader_timeout_ms);
    if (link.since_echo_ms > limit_ms) return 'udp';
    if (link.since_traffic_ms > PROBE_INTERVAL_MS + limit_ms) return 'tcp';
    return link.since_connection_ms > PROBE_INTERVAL_MS + limit_ms ? 'connect' : undefined;
  }

  /**
   * A tunnel counts only while the primary serves. A large write or a new leader may need a new connection,
   * and the primary then pauses its program. A node that does not vote must connect before it may do so.
   */
  #probeTunnel(peer: AgentIndex, link: Link): void {
    const { self, voters, probeTunnel, phaseOf } = this.#options;
    const is_serving = [self, peer].some((voter) => phaseOf?.(voter) === 'serving');
    if (is_serving && voters().includes(self)) probeTunnel?.(peer, () => (link.since_traffic_ms = 0));
  }

  /** Changes with a trial, and with a proposal in any member's journal, even if that reaches no peer. */
  get #activity(): number {
    const own = this.#options.reached() + (this.#options.trial?.() ?? 0);
    return [...this.#links.values()].reduce((sum, { reached }) => sum + reached, own);
  }

  /**
   * On a path that drops only jumbo frames, one large message blocks all later ones. Testing that costs too
   * much for an idle cluster, so probes are large only from a write or a delay until one of them succeeds. Those
   * of any member count, because a fault of the whole network must appear on all links within `SETTLE_MS`.
   */
  #probeSize({ reported, jumbo_activity }: Link): ProbeSize {
    // A release that reports no pace would count the padding as a client without TLS.
    if (reported.pace === undefined) return 'empty';
    return jumbo_activity === this.#activity ? 'ethernet' : 'jumbo';
  }

  #probe(peer: AgentIndex, link: Link): () => void {
    const { probe, now_ms } = this.#options;
    const started_ms = now_ms();
    const size = this.#probeSize(link);
    const activity = this.#activity;
    return probe(peer, size, () => {
      if (size === 'jumbo') link.jumbo_activity = activity;
      link.since_connection_ms = 0;
      link.since_traffic_ms = 0;
      // The padding needs a second round trip after the handshake.
      link.round_trips_ms.push((now_ms() - started_ms) / (size === 'empty' ? 1 : 2));
      if (link.round_trips_ms.length > ROUND_TRIP_SAMPLES) link.round_trips_ms.shift();
    });
  }

  /**
   * The time in which a majority of the voters, including this node, can respond; undefined if it is unknown.
   */
  get majority_round_trip_ms(): number | undefined {
    const voters = this.#options.voters();
    if (!voters.includes(this.#options.self)) return undefined;
    const times_ms = voters.flatMap((voter) => {
      if (voter === this.#options.self) return [0];
      const samples_ms = this.#links.get(voter)?.round_trips_ms ?? [];
      const is_known = samples_ms.length === ROUND_TRIP_SAMPLES && !this.#own_faults.has(voter);
      return is_known ? [Math.round(Math.min(...samples_ms))] : [];
    });
    return times_ms.sort((a, b) => a - b)[quorumSize(voters.length) - 1];
  }

  #setExcluded(excluded: ReadonlyMap<AgentIndex, Exclusion>): void {
    const { onExclusion } = this.#options;
    const before = this.#excluded;
    this.#excluded = excluded;
    for (const [voter, exclusion] of excluded) {
      if (!before.has(voter)) onExclusion(voter, exclusion);
    }
    for (const voter of before.keys()) if (!excluded.has(voter)) onExclusion(voter, undefined);
  }

  stop(): void {
    for (const link of this.#links.values()) cancelProbes(link);
  }
}

function cancelProbes({ probes }: Link): void {
  for (const cancel of probes.splice(0)) cancel();
}

function brokenLinks(reports: ReadonlyMap<AgentIndex, VoterReport>): BrokenLink[] {
  const broken: BrokenLink[] = [];
  for (const [voter, { faults }] of reports) {
    for (const [peer, fault] of faults) {
      if (reports.has(peer)) broken.push({ member: idOfAgent(voter), peer: idOfAgent(peer), fault });
    }
  }
  return broken;
}

/** Filters a list down to the items that have been in it for `SETTLE_MS` without interruption. */
class Settling<T> {
  readonly #keyOf: (item: T) => string;
  #ages_ms: ReadonlyMap<string, number> = new Map();

  constructor(keyOf: (item: T) => string) {
    this.#keyOf = keyOf;
  }

  update(items: readonly T[], elapsed_ms: number): T[] {
    const ages_ms = new Map<string, number>();
    const settled: T[] = [];
    for (const item of items) {
      const key = this.#keyOf(item);
      const before_ms = this.#ages_ms.get(key);
      const age_ms = before_ms === undefined ? 0 : before_ms + elapsed_ms;
      ages_ms.set(key, age_ms);
      if (age_ms >= SETTLE_MS) settled.push(item);
    }
    this.#ages_ms = ages_ms;
    return settled;
  }
}
