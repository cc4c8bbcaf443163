/**
 * Checks that this node's links to the other voters work in both directions, over UDP and TCP, and combines the result
 * with their reports (`isolation.ts`).
 *
 * UDP needs no further message: each greeting echoes the counter of the last greeting that its sender received, so a
 * changing echo shows a round trip. TCP is tested by connecting and disconnecting. The peer's kernel completes that
 * connection, so a busy peer passes too.
 *
 * A crash or a pause must not look like a faulty link. The time without a success is therefore counted only while
 * both nodes are running: the peer's greetings must be arriving, and a long gap between two ticks is not counted.
 */
import type { AgentIndex } from '../../core/types/ids.js';
import type { Greeting } from '../../core/types/message.js';
import {
  excludedVoters,
  formatLinkFaults,
  parseLinkFaults,
  type LinkFault,
  type LinkFaults,
} from './isolation.js';

/** Nodes greet and tick at least once a second. */
const MAX_TICK_MS = 1_000;
const SILENCE_MS = 1_200;

/** A round trip may take this long, or two leader timeouts if that is more. It allows for two lost TCP handshakes. */
const MIN_ROUND_TRIP_MS = 3_000;

const PROBE_INTERVAL_MS = 2_000;

/** On a slow link, probes overlap. */
const MAX_PROBES = 8;

/**
 * A conclusion takes effect after it has held for this long. If all links fail together, the nodes notice that up to
 * one probe interval apart, and the first of them would otherwise appear to be isolated.
 */
const SETTLE_MS = PROBE_INTERVAL_MS + 500;

/** A lasting fault between two running voters, which the member with the ID `member` has found. */
export interface BrokenLink {
  readonly member: number;
  readonly peer: number;
  readonly fault: LinkFault;
}

export interface LinkMonitorOptions {
  readonly self: AgentIndex;
  readonly voters: () => readonly AgentIndex[];
  readonly leader_timeout_ms: number;
  /** Connects to a peer's TCP port. Returns a function that cancels the attempt. */
  readonly probe: (peer: AgentIndex, timeout_ms: number, onConnected: () => void) => () => void;
  /** See `excludedVoters`. */
  readonly canServe: (voter: AgentIndex) => boolean;
  readonly onExclusion: (voter: AgentIndex, is_excluded: boolean) => void;
  readonly now_ms: () => number;
}

interface Link {
  /** The peer's last echo, and the faults that it has reported. */
  echo: number;
  reported: LinkFaults;
  /** The counted time since the last greeting, change of the echo, connection, and attempt to connect. */
  since_greeting_ms: number;
  since_echo_ms: number;
  since_connection_ms: number;
  since_probe_ms: number;
  /** The functions that cancel the latest probes. */
  readonly probes: (() => void)[];
}

export class LinkMonitor {
  readonly #options: LinkMonitorOptions;
  readonly #links = new Map<AgentIndex, Link>();
  readonly #settling_links = new Settling<BrokenLink>(({ member, peer }) => `${member} ${peer}`);
  readonly #settling_exclusions = new Settling<AgentIndex>(String);
  #ticked_ms: number;
  #excluded: readonly AgentIndex[] = [];
  /** The `links` field of this node's greetings. */
  report: string | undefined;
  broken: readonly BrokenLink[] = [];

  constructor(options: LinkMonitorOptions) {
    this.#options = options;
    this.#ticked_ms = options.now_ms();
  }

  /** `voter` may be this node. */
  isExcluded(voter: AgentIndex): boolean {
    return this.#excluded.includes(voter);
  }

  onGreeting(from: AgentIndex, { heard: echo, links }: Pick<Greeting, 'heard' | 'links'>): void {
    const reported = parseLinkFaults(links);
    const link = this.#links.get(from);
    if (link === undefined) {
      this.#links.set(from, {
        echo,
        reported,
        since_greeting_ms: 0,
        since_echo_ms: 0,
        since_connection_ms: 0,
        since_probe_ms: 0,
        probes: [],
      });
      return;
    }
    if (echo !== link.echo) link.since_echo_ms = 0;
    link.echo = echo;
    link.reported = reported;
    link.since_greeting_ms = 0;
  }

  /** Call once per greeting interval. */
  tick(): void {
    const { self, now_ms } = this.#options;
    const voters = this.#options.voters();
    const elapsed_ms = Math.min(now_ms() - this.#ticked_ms, MAX_TICK_MS);
    this.#ticked_ms = now_ms();

    const own = new Map<AgentIndex, LinkFault>();
    const reports = new Map<AgentIndex, LinkFaults>();
    for (const voter of voters) {
      const link = this.#links.get(voter);
      if (voter === self) reports.set(self, own);
      else if (link === undefined || link.since_greeting_ms >= SILENCE_MS) own.set(voter, 'down');
      else {
        const fault = this.#advance(voter, link, elapsed_ms);
        if (fault !== undefined) own.set(voter, fault);
        reports.set(voter, link.reported);
      }
    }
    this.report = formatLinkFaults(own);
    this.broken = this.#settling_links.update(brokenLinks(reports), elapsed_ms);
    const excluded = excludedVoters(reports, voters.length, this.#options.canServe);
    this.#setExcluded(this.#settling_exclusions.update(excluded, elapsed_ms));
  }

  /** Counts time for a peer that is running, starts a probe if one is due, and returns the link's fault. */
  #advance(peer: AgentIndex, link: Link, elapsed_ms: number): LinkFault | undefined {
    link.since_greeting_ms += elapsed_ms;
    link.since_echo_ms += elapsed_ms;
    link.since_connection_ms += elapsed_ms;
    link.since_probe_ms += elapsed_ms;
    if (link.since_probe_ms >= PROBE_INTERVAL_MS) {
      link.since_probe_ms = 0;
      if (link.probes.length === MAX_PROBES) link.probes.shift()?.();
      link.probes.push(
        this.#options.probe(peer, MAX_PROBES * PROBE_INTERVAL_MS, () => (link.since_connection_ms = 0)),
      );
    }
    const limit_ms = Math.max(MIN_ROUND_TRIP_MS, 2 * this.#options.leader_timeout_ms);
    if (link.since_echo_ms > limit_ms) return 'udp';
    return link.since_connection_ms > PROBE_INTERVAL_MS + limit_ms ? 'tcp' : undefined;
  }

  #setExcluded(excluded: readonly AgentIndex[]): void {
    const before = this.#excluded;
    this.#excluded = excluded;
    for (const voter of excluded) if (!before.includes(voter)) this.#options.onExclusion(voter, true);
    for (const voter of before) if (!excluded.includes(voter)) this.#options.onExclusion(voter, false);
  }

  stop(): void {
    for (const link of this.#links.values()) for (const cancel of link.probes) cancel();
  }
}

function brokenLinks(reports: ReadonlyMap<AgentIndex, LinkFaults>): BrokenLink[] {
  const broken: BrokenLink[] = [];
  for (const [voter, faults] of reports) {
    for (const [peer, fault] of faults) {
      if (reports.has(peer)) broken.push({ member: voter + 1, peer: peer + 1, fault });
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
