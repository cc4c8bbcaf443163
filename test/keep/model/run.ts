import { Violation } from '../../support/violation.js';
import { Counters } from '../../system/simulator/report/counters.js';
import { Random } from '../../system/simulator/world/random.js';
import { Schedule } from '../../system/simulator/world/schedule.js';
import { Checker } from './checker.js';
import { Log } from './log.js';
import type { Machine, Program } from './machine.js';
import type { Incarnation, World } from './incarnation.js';
import { Node } from './node.js';
import { isFailing } from '../../../src/keep/primary/state-machine.js';
import type { Member } from '../../../src/keep/primary/events.js';
import {
  LinkChecks,
  NO_FIREWALL,
  REPLACEMENT_MS,
  type Firewall,
} from '../../system/simulator/world/link-checks.js';

export interface Result {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly has_false_assertion: boolean;
  readonly counters: Counters;
  readonly events: number;
  /** The simulated time at the end of the run. */
  readonly now_ms: number;
}

/** Situations that a set of runs must reach. Otherwise it proves little, and fails. */
const SOMETIMES = [
  'nodes killed',
  'nodes cut off',
  'outages of the log',
  'primaries isolated from the members',
  'program crashes',
  'switchovers requested',
  'abrupt switchovers',
  'abrupt switchovers with unreplicated commits',
  'sessions renewed',
  'lagging replicas',
  'commits missed',
  'chunks from other sessions',
  'responses after a timeout',
  'duplicate entries',
  'changesets interrupted by a failover',
  'epochs ended by another',
  'epochs ended with buffered output',
  'programs paused',
  'captures that were blocked',
  'idle cycles',
  'commits that ended an idle period',
  'switchovers completed',
  'restarts within an epoch',
  'programs overlapping an earlier one',
  'waits for an earlier program',
];

/** The number of runs that must reach all of them. */
export const ENOUGH_SEEDS = 300;

export function unseen(counters: Counters, seeds: number): string[] {
  return seeds < ENOUGH_SEEDS ? [] : SOMETIMES.filter((name) => counters.get(name) === 0);
}

/** The duration of the fault phase. */
const FAULTS_MS = 3_000;

/**
 * After the faults, clients must see new output within this time, or a minute later if the program is in
 * backoff.
 */
const HEALING_MS = 5_000;
const REST_MS = 65_000;

/** The interval at which each node updates its view of the members. */
const VIEW_MS = 80;

/** In one of this many seeds, the switchovers are abrupt, as in a drill. */
const SEEDS_PER_DRILL = 4;

/** One run. The seed determines all random choices. */
class Run implements World {
  readonly schedule = new Schedule();
  readonly random: Random;
  readonly checker: Checker;
  readonly counters = new Counters();
  readonly programs = new Set<Program>();
  readonly log: Log;
  readonly nodes: Node[];
  /** The node with the initial database, if any. */
  readonly #owner: Node | undefined;
  readonly #switchover: 'move' | 'crash';
  #leader: Node | undefined;
  /** A healthy node that can reach the log but no other member. */
  #isolated: Node | undefined;
  /** A node that cannot commit, although its reports arrive. */
  #behind_firewall: Node | undefined;
  #link_checks: LinkChecks | undefined;
  #sessions = 0;
  #commits = 0;

  constructor(
    seed: number,
    only_clients: boolean,
    readonly trace: ((line: string) => void) | undefined,
  ) {
    this.random = new Random(seed, 'keep');
    this.checker = new Checker(only_clients);
    this.#switchover = seed % SEEDS_PER_DRILL === 0 ? 'crash' : 'move';
    const { random, schedule, checker, counters } = this;
    this.log = new Log(random, schedule, checker, counters, () => {
      for (const node of this.nodes) node.follow();
    });
    this.nodes = Array.from({ length: random.pick([2, 3, 3, 5]) }, (_, index) => {
      const machine: Machine = { index, file: { commits: [] }, listener: undefined, proxy: undefined };
      return new Node(this, machine);
    });
    if (random.chance(0.5)) this.#owner = random.pick(this.nodes);
    this.#owner?.machine.file.commits.push(...Array.from({ length: 5 }, () => this.nextCommit()));
  }

  nextCommit(): number {
    return ++this.#commits;
  }

  nextSession(): number {
    return ++this.#sessions;
  }

  run(): void {
    const { schedule, random, checker, nodes, log } = this;
    for (const node of nodes) {
      node.start();
      this.#view(node);
    }
    this.#elect();
    for (let at = 500; at < FAULTS_MS; at += random.interval(150)) {
      schedule.after(at, () => this.#injectFault());
    }
    while (schedule.step(FAULTS_MS));
    this.#heal();
    const { commits } = checker;
    const hasRecovered = (): boolean =>
      checker.seen > commits.length && nodes.every(({ replica }) => replica.applied === log.entries.length);
    const mustRest = (): boolean =>
      nodes.some(({ incarnation }) => incarnation !== undefined && isFailing(incarnation.state));
    while (!hasRecovered()) {
      const end_ms = FAULTS_MS + (mustRest() ? REST_MS : HEALING_MS);
      if (schedule.step(end_ms)) continue;
      return checker.expect(false, 'liveness', () => `no client has seen new output after ${end_ms} ms`);
    }
    for (const { replica } of nodes) {
      const is_same = replica.commits.join() === checker.commits.join();
      checker.expect(
        is_same,
        'copies',
        () => `a replica has [${replica.commits.join()}] instead of [${checker.commits.join()}]`,
      );
    }
  }

  /** Checks that a primary behind a firewall is replaced, and does not get its role back. Pairs use the tiebreaker. */
  runWithFirewall(firewallOn: (node: number) => Firewall): void {
    const { schedule, checker, counters, nodes, log } = this;
    const advance = (ms: number): void => {
      const end_ms = schedule.now_ms + ms;
      while (schedule.step(end_ms));
    };
    if (nodes.length < 3) return;
    let firewall = NO_FIREWALL;
    this.#link_checks = new LinkChecks({
      schedule,
      nodes: nodes.length,
      drops: (...packet) => firewall(...packet),
      processOf: (node) => nodes[node]?.incarnation,
    });
    advance(HEALING_MS);

    const faulty = nodes[log.epochs.node]!;
    firewall = firewallOn(faulty.machine.index);
    faulty.is_cut = true;
    this.#behind_firewall = faulty;
    const expectService = (when: string): void => {
      const { length } = checker.commits;
      advance(REPLACEMENT_MS);
      const is_served = checker.seen > length && log.epochs.node !== faulty.machine.index;
      checker.expect(is_served, 'liveness', () => `no other primary serves clients ${when}`);
    };
    expectService('while the firewall exists');
    firewall = NO_FIREWALL;
    this.#heal();
    expectService('after the repair');
    counters.add('primaries behind a firewall');
  }

  /** Reports the leader and the eligible members to a node, as seen from that node. */
  #view(node: Node): void {
    const { schedule, nodes, log } = this;
    schedule.after(VIEW_MS, () => this.#view(node));
    if (node.incarnation === undefined) return;
    const isKnown = (other: Node): boolean => {
      if (this.#link_checks?.excludes(node.machine.index, other.machine.index)) return false;
      if (other === node || other === this.#behind_firewall) return true;
      return !other.is_cut && !node.is_cut && other !== this.#isolated;
    };
    const isOwner = (other: Node): boolean =>
      log.epochs.has_files || this.#owner === undefined || other === this.#owner;
    const eligible = [node, ...nodes.filter((other) => other !== node)]
      .filter((other) => isKnown(other) && isOwner(other))
      .flatMap(({ incarnation }) =>
        incarnation === undefined || isFailing(incarnation.state) ? [] : memberOf(incarnation),
      );
    node.handle({ type: 'members', leads: this.#leader === node || node.is_cut, eligible });
  }

  #elect(): void {
    const { random, schedule } = this;
    const isFit = (node: Node): boolean => node.incarnation !== undefined && !node.is_cut;
    if (this.#leader === undefined || !isFit(this.#leader)) {
      const fit = this.nodes.filter(isFit);
      this.#leader = fit.length > 0 ? random.pick(fit) : undefined;
    }
    schedule.after(random.between(50, 300), () => this.#elect());
  }

  /** Injects a fault, most often on the primary. */
  #injectFault(): void {
    const { random, schedule, counters, log } = this;
    const primary = this.nodes.find(({ incarnation }) => incarnation?.program !== undefined);
    const node = primary !== undefined && random.chance(0.6) ? primary : random.pick(this.nodes);
    const { incarnation } = node;
    if (incarnation === undefined) return;
    const heal = (least_ms: number, most_ms: number, act: () => void): void =>
      void schedule.after(random.between(least_ms, most_ms), act);
    const faults: Readonly<Record<string, () => void>> = {
      'nodes killed': () => {
        node.die(random.chance(0.3));
        heal(10, 700, () => node.start());
      },
      'nodes cut off': () => {
        node.is_cut = true;
        heal(20, 900, () => (node.is_cut = false));
      },
      'outages of the log': () => {
        log.is_unavailable = true;
        heal(20, 600, () => (log.is_unavailable = false));
      },
      'primaries isolated from the members': () => {
        this.#isolated = node;
        heal(450, 700, () => (this.#isolated = undefined));
      },
      'program crashes': () => incarnation.fail(),
      'sessions renewed': () => incarnation.renewSession(),
      'lagging replicas': () => (node.stalls_until = schedule.now_ms + random.between(20, 600)),
      'commits missed': () => node.handle({ type: 'lost-track' }),
      'switchovers requested': () => {
        const to = random.pick(this.nodes).incarnation;
        if (to !== undefined) node.handle({ type: this.#switchover, to: memberOf(to) });
      },
      'chunks from other sessions': () => {
        const { epoch, no } = log.epochs;
        if (epoch > 0) log.append(`{"hold":${epoch},"no":${no + 1},"pages":"0-0"}`, this.nextSession());
      },
    };
    const name = random.pick(Object.keys(faults));
    counters.add(name);
    faults[name]?.();
  }

  #heal(): void {
    this.log.is_unavailable = false;
    this.#isolated = undefined;
    for (const node of this.nodes) {
      node.is_cut = false;
      node.stalls_until = 0;
      node.start();
    }
  }
}

function memberOf({ state: primary, session }: Incarnation): Member {
  return { node: primary.node, session };
}

export interface Options {
  /** Applied to the primary after the other faults. */
  readonly firewallOn?: (node: number) => Firewall;
  /** Only violations that clients can observe end the run. */
  readonly only_clients?: boolean;
  /** Receives a line for each event of a node. */
  readonly trace?: (line: string) => void;
}

export function run(seed: number, { only_clients = false, trace, firewallOn }: Options = {}): Result {
  const one = new Run(seed, only_clients, trace);
  let violation: Violation | undefined;
  try {
    one.run();
    if (firewallOn) one.runWithFirewall(firewallOn);
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error;
  }
  const { counters, schedule, checker } = one;
  counters.add('epochs', checker.epoch);
  counters.add('accepted commits', checker.commits.length);
  counters.add('commits that clients have seen', checker.seen);
  violation ??= checker.false_assertion;
  const has_false_assertion = checker.false_assertion !== undefined;
  return { seed, violation, has_false_assertion, counters, events: schedule.events, now_ms: schedule.now_ms };
}
