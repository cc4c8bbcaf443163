import { Counters } from '../../simulator/report/counters.js';
import { Random } from '../../simulator/world/random.js';
import { Schedule } from '../../simulator/world/schedule.js';
import { isFailing, type Member } from '../../../src/keep/primary/state-machine.js';
import { Judge, Violation } from './judge.js';
import { Log } from './log.js';
import type { Machine, Program } from './machine.js';
import type { Life, World } from './life.js';
import { Node } from './node.js';

export interface Result {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly counters: Counters;
  readonly events: number;
  /** When it ended. */
  readonly now_ms: number;
}

/** A set of runs that never sees one of these proves little, and fails. */
const SOMETIMES = [
  'nodes killed',
  'nodes cut off',
  'silences of the log',
  'holders unheard by the others',
  'programs ended by themselves',
  'programs to be moved',
  'sessions renewed',
  'copies that lag',
  'commits missed',
  'changes by strangers',
  'answers after an error',
  'entries that came twice',
  'changes cut by a takeover',
  'epochs ended by another',
  'epochs that ended while something waited',
  'programs frozen',
  'polls that were blocked',
  'programs that have left',
  'programs started again in their epoch',
  'programs beside an earlier one',
  'waits for an earlier program',
];

/** So many runs should have met all of them. */
export const ENOUGH_SEEDS = 300;

export function unseen(counters: Counters, seeds: number): string[] {
  return seeds < ENOUGH_SEEDS ? [] : SOMETIMES.filter((name) => counters.get(name) === 0);
}

/** So long things go wrong. */
const FAULTS_MS = 3_000;

/** Then all is well, and within that a program must be heard; or within a minute more where it has failed too often. */
const HEALING_MS = 5_000;
const REST_MS = 65_000;

/** How often each node looks at the others. */
const VIEW_MS = 80;

/** One run, in which all chance comes from the seed. */
class Run implements World {
  readonly schedule = new Schedule();
  readonly random: Random;
  readonly judge: Judge;
  readonly counters = new Counters();
  readonly programs = new Set<Program>();
  readonly log: Log;
  readonly nodes: Node[];
  /** Whose file the program begins with, if anybody has one. */
  readonly #owner: Node | undefined;
  #leader: Node | undefined;
  /** Well, and yet heard by nobody but the log. */
  #unheard: Node | undefined;
  #sessions = 0;
  #commits = 0;

  constructor(
    seed: number,
    only_clients: boolean,
    readonly trace: ((line: string) => void) | undefined,
  ) {
    this.random = new Random(seed, 'keep');
    this.judge = new Judge(only_clients);
    const { random, schedule, judge, counters } = this;
    this.log = new Log(random, schedule, judge, counters, () => {
      for (const node of this.nodes) node.follow();
    });
    this.nodes = Array.from({ length: random.pick([2, 3, 3, 5]) }, (_, index) => {
      const machine: Machine = { index, file: { commits: [] }, listener: undefined, front: undefined };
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
    const { schedule, random, judge, nodes, log } = this;
    for (const node of nodes) {
      node.begin();
      this.#view(node);
    }
    this.#elect();
    for (let at = 500; at < FAULTS_MS; at += random.interval(150)) schedule.after(at, () => this.#strike());
    while (schedule.step(FAULTS_MS));
    this.#heal();
    const { commits } = judge;
    const isHealed = (): boolean =>
      judge.seen > commits.length && nodes.every(({ copy }) => copy.applied === log.entries.length);
    const mustRest = (): boolean => nodes.some(({ life }) => life !== undefined && isFailing(life.holder));
    while (!isHealed()) {
      const end_ms = FAULTS_MS + (mustRest() ? REST_MS : HEALING_MS);
      if (schedule.step(end_ms)) continue;
      return judge.expect(false, 'liveness', () => `nobody hears the program after ${end_ms} ms`);
    }
    for (const { copy } of nodes) {
      const isSame = copy.commits.join() === judge.commits.join();
      judge.expect(
        isSame,
        'copies',
        () => `one is [${copy.commits.join()}] and not [${judge.commits.join()}]`,
      );
    }
  }

  /** Tells a node who leads and who could run the program, as far as it knows. */
  #view(node: Node): void {
    const { schedule, nodes, log } = this;
    schedule.after(VIEW_MS, () => this.#view(node));
    if (node.life === undefined) return;
    const isKnown = (other: Node): boolean =>
      other === node || (!other.is_cut && !node.is_cut && other !== this.#unheard);
    const isOwner = (other: Node): boolean =>
      log.epochs.has_files || this.#owner === undefined || other === this.#owner;
    const eligible = [node, ...nodes.filter((other) => other !== node)]
      .filter((other) => isKnown(other) && isOwner(other))
      .flatMap(({ life }) => (life === undefined || isFailing(life.holder) ? [] : memberOf(life)));
    node.handle({ type: 'members', leads: this.#leader === node || node.is_cut, eligible });
  }

  #elect(): void {
    const { random, schedule } = this;
    const isFit = (node: Node): boolean => node.life !== undefined && !node.is_cut;
    if (this.#leader === undefined || !isFit(this.#leader)) {
      const fit = this.nodes.filter(isFit);
      this.#leader = fit.length > 0 ? random.pick(fit) : undefined;
    }
    schedule.after(random.between(50, 300), () => this.#elect());
  }

  /** Something goes wrong, most often where the program runs. */
  #strike(): void {
    const { random, schedule, counters, log } = this;
    const holder = this.nodes.find(({ life }) => life?.program !== undefined);
    const node = holder !== undefined && random.chance(0.6) ? holder : random.pick(this.nodes);
    const { life } = node;
    if (life === undefined) return;
    const heal = (least_ms: number, most_ms: number, act: () => void): void =>
      void schedule.after(random.between(least_ms, most_ms), act);
    const faults: Readonly<Record<string, () => void>> = {
      'nodes killed': () => {
        node.die(random.chance(0.3));
        heal(10, 700, () => node.begin());
      },
      'nodes cut off': () => {
        node.is_cut = true;
        heal(20, 900, () => (node.is_cut = false));
      },
      'silences of the log': () => {
        log.is_silent = true;
        heal(20, 600, () => (log.is_silent = false));
      },
      'holders unheard by the others': () => {
        this.#unheard = node;
        heal(450, 700, () => (this.#unheard = undefined));
      },
      'programs ended by themselves': () => life.fail(),
      'sessions renewed': () => life.renewSession(),
      'copies that lag': () => (node.stalls_until = schedule.now_ms + random.between(20, 600)),
      'commits missed': () => node.handle({ type: 'lost-track' }),
      'programs to be moved': () => {
        const to = random.pick(this.nodes).life;
        if (to !== undefined) node.handle({ type: 'move', to: memberOf(to) });
      },
      'changes by strangers': () => {
        const { epoch, no } = log.epochs;
        if (epoch > 0) log.append(`{"hold":${epoch},"no":${no + 1},"pages":"0-0"}`, this.nextSession());
      },
    };
    const name = random.pick(Object.keys(faults));
    counters.add(name);
    faults[name]?.();
  }

  #heal(): void {
    this.log.is_silent = false;
    this.#unheard = undefined;
    for (const node of this.nodes) {
      node.is_cut = false;
      node.stalls_until = 0;
      node.begin();
    }
  }
}

function memberOf({ holder, session }: Life): Member {
  return { node: holder.node, session };
}

export interface Options {
  /** Only what clients notice by themselves ends the run. */
  readonly only_clients?: boolean;
  /** Gets a line for each event of a node. */
  readonly trace?: (line: string) => void;
}

export function run(seed: number, { only_clients = false, trace }: Options = {}): Result {
  const one = new Run(seed, only_clients, trace);
  let violation: Violation | undefined;
  try {
    one.run();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    violation = error;
  }
  const { counters, schedule, judge } = one;
  counters.add('epochs', judge.epoch);
  counters.add('commits that count', judge.commits.length);
  counters.add('commits that clients have seen', judge.seen);
  return { seed, violation, counters, events: schedule.events, now_ms: schedule.now_ms };
}
