import { isDeepStrictEqual } from 'node:util';
import { mayBegin, type ActiveVersion } from '../../../src/core/types/app-version.js';
import { entry as entryOf } from '../../../src/core/types/ids.js';
import { indexOf } from '../../../src/core/types/membership.js';
import type { StepRecorder } from '../../../tools/replay/step-recorder.js';
import { Nemesis } from './nemesis.js';
import { Operator } from './operator.js';
import { StepFault } from './step-fault.js';
import { Alarms } from './checkers/alarms.js';
import { Checker } from './checkers/checker.js';
import { History, type Operation } from './checkers/history.js';
import { LinksChecker, RESUME_LIMIT_MS, STEP_DOWN_LIMIT_MS } from './checkers/links.js';
import { Node } from './node/node.js';
import { writeInitialLog } from './initial-log.js';
import { Counters } from './report/counters.js';
import { SimulationFailure } from './report/failure.js';
import { Trace } from './report/trace.js';
import { Client } from './clients/client.js';
import { Intruder } from './clients/intruder.js';
import { KeyedClient } from './clients/keyed-client.js';
import { Reader } from './clients/reader.js';
import { Watcher } from './clients/watcher.js';
import { FIRST_CLIENT_HOST, Network } from './world/network.js';
import type { Rules } from './checkers/program.js';
import { CALM_NETWORK, rulesOf, versionIndex, type Plan, type UploadPlan } from './world/plan.js';
import { Random } from './world/random.js';
import { Schedule } from './world/schedule.js';
import { addresses, World } from './world/world.js';
import { LONGEST_DELAY_MS } from './world/bucket.js';
import type { DurableSnapshot } from './world/disk.js';
import { FIREWALLS, LinkChecks, REPLACEMENT_MS, type Firewall } from './world/link-checks.js';

/** After healing, the cluster has this long to agree on a leader and a log and to complete all requests. */
export const LIVENESS_LIMIT_MS = 60_000;

/** The same with a tiebreaker, which may delay a readmission by 320 s. */
const PAIR_LIVENESS_LIMIT_MS = 400_000;

/** After this time the leader has noticed every delayed request to the bucket. */
const BUCKET_SETTLED_MS = LONGEST_DELAY_MS + 80_000;

/** The survivor of a pair must be the only voter after this time, even with slow timers and disks. */
const FAILOVER_LIMIT_MS = 5_000;

/** The time for which a node of a pair loses the bucket together with its peer, and that for the peer. */
const BUCKET_LOSS_MS = 2_200;
const PEER_LOSS_MS = 4_300;

/** The peer of that node must vote again within this time, which is half of the usual readmission delay. */
const PROMPT_READMISSION_MS = 5_000;

/** A leader must give up a download that delivers no data within this time, whatever its size. */
const STALLED_DOWNLOAD_LIMIT_MS = 15_000;

/** Polling interval for that condition. */
const LIVENESS_POLL_MS = 50;

/** How long an idle cluster is observed. Only heartbeats may occur. */
const QUIET_MS = 5_000;

/** An idle leader's retransmission timer expires every 100 ms. This allows for a fast clock. */
const MOST_IDLE_TICKS = (1.5 * QUIET_MS) / 100;

/** More events than any run needs. A message storm is a failure too. */
const MAX_EVENTS = 20_000_000;

export interface RunResult {
  readonly plan: Plan;
  readonly hash: string;
  readonly events: number;
  readonly virtual_ms: number;
  /** Time that the healed majority needed to elect a leader. */
  readonly healed_ms: number;
  readonly counters: Counters;
  readonly failure: SimulationFailure | undefined;
  /** The latest lines of the trace, if it failed. */
  readonly trace: readonly string[];
}

/** Runs a plan deterministically: the same plan produces the same events. `tape` records the run. */
export function simulate(
  plan: Plan,
  print?: (line: string) => void,
  tape?: StepRecorder,
): Promise<RunResult> {
  return new Simulation(plan, print, tape).run();
}

class Simulation {
  readonly #world: World;
  readonly #nodes: readonly Node[];
  readonly #clients: readonly Client[];
  readonly #history: History;
  readonly #intruder: Intruder;
  readonly #readers: readonly (Reader | Watcher | KeyedClient)[];
  readonly #nemesis: Nemesis;
  readonly #operator: Operator;
  #healed_ms = 0;

  constructor(
    private readonly plan: Plan,
    print?: (line: string) => void,
    tape?: StepRecorder,
  ) {
    const schedule = new Schedule();
    const counters = new Counters();
    const trace = new Trace(() => schedule.now_ms, print);
    const machines = addresses(0, plan.nodes + (plan.spares ?? 0));
    const rulesOfName = (version = 'v0'): Rules | undefined => rulesOf(plan, versionIndex(version));
    const checker = new Checker(plan.nodes, plan.has_app, counters, trace, machines.length, rulesOfName);
    const network = new Network(
      schedule,
      new Random(plan.seed, 'network'),
      counters,
      plan.nodes,
      plan.network,
      plan.links,
    );
    const random = new Random(plan.seed, 'driver');
    const agents = machines.slice(0, plan.nodes);
    this.#world = new World(
      plan,
      schedule,
      trace,
      counters,
      network,
      checker,
      agents,
      machines,
      random,
      tape,
    );
    const world = this.#world;
    this.#nodes = machines.map((_, i) => new Node(world, i));
    network.machines = this.#nodes;
    checker.nodes = this.#nodes;
    world.states.nodes = this.#nodes;
    checker.older = () => world.older;
    checker.requires_name = plan.versions !== undefined && plan.versions.starts_unnamed !== true;
    if (plan.time?.pending_actions === true) checker.model.alarms = new Alarms();
    if (plan.time?.is_right === true) checker.right_ms = () => world.time_ms;
    this.#history = new History(
      () => checker.model,
      () => schedule.now_ms,
    );
    this.#clients = Array.from({ length: plan.clients.count }, (_, i) => new Client(world, this.#history, i));
    this.#intruder = new Intruder(world, this.#history, FIRST_CLIENT_HOST + plan.clients.count);
    const first_reader = FIRST_CLIENT_HOST + plan.clients.count + 1;
    const { readers = 0, watchers = 0, keyed = 0 } = plan.clients;
    const first_keyed = first_reader + readers + watchers;
    const keys: Operation[] = [];
    this.#readers = [
      ...Array.from(
        { length: keyed },
        (_, i) => new KeyedClient(world, this.#history, keys, i, first_keyed + i),
      ),
      ...Array.from({ length: readers }, (_, i) => new Reader(world, this.#history, i, first_reader + i)),
      ...Array.from(
        { length: watchers },
        (_, i) => new Watcher(world, this.#history, i, first_reader + readers + i),
      ),
    ];
    const states = (): Node['state'][] => this.#nodes.map(({ state }) => state);
    world.links_checker = network.links && new LinksChecker(world, network.links, states);
    this.#nemesis = new Nemesis(world, this.#nodes);
    this.#operator = new Operator(world);
    world.step_fault = plan.step_fault && new StepFault(world, this.#nodes, plan.step_fault);
  }

  async run(): Promise<RunResult> {
    const { schedule, counters, trace } = this.#world;
    let failure: SimulationFailure | undefined;
    try {
      const first = this.#nodes.slice(0, this.plan.nodes);
      for (const node of first) await node.initialise();
      if (this.plan.prehistory > 0) await writeInitialLog(this.#world, first);
      const firewallOn = this.plan.firewall && FIREWALLS[this.plan.firewall];
      if (firewallOn) this.#startLinkChecks(firewallOn(0));
      await this.#safetyPhase();
      await this.#livenessPhase();
      if (firewallOn) await this.#firewallPhase(firewallOn);
      const upload = this.plan.attachments?.upload;
      if (upload !== undefined) await this.#uploadPhase(upload);
      else if (this.plan.bucket !== undefined) await this.#failoverPhase();
      this.#history.finish();
    } catch (thrown) {
      const { error } = this.#world.failed ?? { error: thrown };
      if (!(error instanceof SimulationFailure)) throw error;
      failure = error;
      trace.note('failure', error.message);
    }
    return {
      plan: this.plan,
      hash: trace.hash,
      events: schedule.events,
      virtual_ms: schedule.now_ms,
      healed_ms: this.#healed_ms,
      counters,
      failure,
      trace: failure ? trace.latest() : [],
    };
  }

  async #advance(until_ms: number, isOver?: () => boolean): Promise<void> {
    const { schedule } = this.#world;
    await this.#world.settle();
    while (isOver?.() !== true && schedule.step(until_ms)) {
      // The code for versions and attachments uses promises throughout.
      if ((this.plan.versions ?? this.plan.attachments) !== undefined) this.#world.stir();
      if (this.#world.stirred) await this.#world.settle();
      if (schedule.events > MAX_EVENTS) throw new SimulationFailure('storm', `${MAX_EVENTS} events`);
    }
  }

  #startLinkChecks(firewall: Firewall): void {
    const { schedule, network } = this.#world;
    network.firewall = firewall;
    this.#world.link_checks = new LinkChecks({
      schedule,
      nodes: this.plan.nodes,
      drops: (from, to, transport) => network.isCut(from, to, transport),
      processOf: (node) => {
        const { incarnation } = this.#nodes[node]!;
        return incarnation?.paused === false ? incarnation : undefined;
      },
      onOwnExclusion: (node, is_excluded) => {
        const not_ready = is_excluded ? { text: 'excluded', blocks_election: true } : undefined;
        this.#nodes[node]?.incarnation?.driver.dispatch({ type: 'not-ready', not_ready });
      },
    });
  }

  async #safetyPhase(): Promise<void> {
    const { schedule, random } = this.#world;
    for (const node of this.#nodes) schedule.after(random.between(0, 300), () => node.start());
    for (const client of this.#clients) client.start();
    this.#intruder.start();
    for (const reader of this.#readers) reader.start();
    this.#nemesis.start();
    this.#world.step_fault?.start();
    this.#world.states.start();
    this.#operator.start(this.#nodes);
    this.#world.links_checker?.start();
    await this.#advance(this.plan.duration_ms);
    this.#world.links_checker?.finish();
    if (this.plan.links?.drops_votes === true) await this.#dropVotes();
    if (this.plan.links?.kills !== undefined) await this.#killNearMember(this.plan.links.kills);
  }

  /** Checks that the service continues soon with the far machine in its quorum, however far that lags. */
  async #killNearMember(role: 'leader' | 'follower'): Promise<void> {
    const { schedule, counters } = this.#world;
    const victim = this.#nodes.find(
      ({ index, state }) =>
        index !== this.plan.links?.far?.node && (state?.proposer.term !== undefined) === (role === 'leader'),
    );
    if (victim === undefined) return;
    const terms = counters.get('terms');
    // The first responses may be for entries that were already chosen.
    const wanted = counters.get('operations completed') + 2 * this.plan.clients.depth;
    const hasResumed = (): boolean => counters.get('operations completed') >= wanted;
    victim.crash(false);
    await this.#advance(schedule.now_ms + RESUME_LIMIT_MS, hasResumed);
    if (!hasResumed()) throw new SimulationFailure('21 outage', `no service without node ${victim.index}`);
    if (role === 'follower' && counters.get('terms') !== terms) {
      throw new SimulationFailure('21 election', 'the loss of a follower caused an election');
    }
  }

  /** Checks that a leader steps down if its proposals arrive, but it receives no vote. */
  async #dropVotes(): Promise<void> {
    const { schedule, network } = this.#world;
    const leader = this.#nodes.find(({ state }) => state?.proposer.term !== undefined)!;
    const hasSteppedDown = (): boolean => leader.state?.proposer.term === undefined;
    network.firewall = FIREWALLS['incoming UDP'](leader.index);
    await this.#advance(schedule.now_ms + STEP_DOWN_LIMIT_MS, hasSteppedDown);
    if (!hasSteppedDown()) throw new SimulationFailure('21 no votes', `node ${leader.index} still leads`);
  }

  /* --- liveness ----------------------------------------------------------------------------------------- */

  /** Heals a random majority, keeps the rest down, and waits until the cluster has converged and is idle. */
  async #livenessPhase(): Promise<void> {
    const { schedule, network, random, trace, checker } = this.#world;
    const heals_all = this.plan.versions?.heals_all === true || this.plan.links !== undefined;
    const intact = this.#nodes.filter(
      ({ damaged, refused, retired }) => !damaged && !refused && !(heals_all && retired),
    );
    const living = heals_all ? intact.length : random.integer(this.#nemesis.leastLiving, intact.length);
    if (hasLastingFaults(this.plan)) this.#world.disturb();
    const chosen = random.shuffle(intact).slice(0, living);
    const majority = new Set(hasLostStartingState(chosen, checker.model.active_version) ? intact : chosen);
    trace.note('heal', [...majority].map(({ index }) => index).join(','));
    this.#world.calm = true;
    this.#world.clocks.clear();
    network.heal();
    for (const node of this.#nodes) if (!majority.has(node)) node.retire();
    if (this.plan.older !== undefined) this.#nemesis.update(1);
    for (const node of majority) node.heal();
    for (const client of this.#clients) client.quiesce();
    this.#intruder.quiesce();
    for (const reader of this.#readers) reader.quiesce();
    const began_ms = schedule.now_ms;
    await this.#await(began_ms, () => this.#lacksLeader([...majority]));
    this.#healed_ms = schedule.now_ms - began_ms;
    this.#world.counters.most('most ms until led', Math.round(this.#healed_ms));
    // Complete the pending operations, then one more per client to show that the cluster is live.
    await this.#await(began_ms, () => this.#lacks([...majority]));
    for (const client of this.#clients) client.requestOnce();
    await this.#await(began_ms, () => this.#lacks([...majority]));
    this.#world.counters.most('most ms until idle', Math.round(schedule.now_ms - began_ms));
    if (!this.#has_mismatched_lists && this.plan.bucket === undefined) await this.#expectQuiet([...majority]);
  }

  /** Checks that a leader behind a firewall is replaced, and that its successor stays, also after the repair. */
  async #firewallPhase(firewallOn: (node: number) => Firewall): Promise<void> {
    const { schedule, network, counters } = this.#world;
    const faulty = this.#nodes.find(({ state }) => state?.proposer.term !== undefined)!;
    const healthy = this.#nodes.filter((node) => node !== faulty);
    network.firewall = firewallOn(faulty.index);
    for (const client of this.#clients) client.requestOnce();
    await this.#advance(schedule.now_ms + REPLACEMENT_MS);
    const lack = this.#lacksLeader(healthy);
    if (lack !== undefined) throw new SimulationFailure('liveness', `without node ${faulty.index}: ${lack}`);
    const terms = counters.get('terms');
    await this.#await(schedule.now_ms, () => this.#lacks(healthy));
    await this.#advance(schedule.now_ms + REPLACEMENT_MS);
    network.heal();
    await this.#advance(schedule.now_ms + QUIET_MS);
    await this.#await(schedule.now_ms, () => this.#lacks(this.#nodes));
    if (counters.get('terms') !== terms) throw new SimulationFailure('unrest', 'the successor was replaced');
  }

  /**
   * Checks that a leader waits for a slow download, and not for one that delivers no data. It ends the wait by
   * stepping down or, in a pair, by demoting its peer. Both begin a new term.
   */
  async #uploadPhase(upload: UploadPlan): Promise<void> {
    const { schedule, drafts } = this.#world;
    if (this.plan.bucket !== undefined) await this.#awaitProtection(this.#nodes);
    const leader = this.#nodes.find(({ state }) => state?.proposer.term !== undefined)!;
    const term = leader.state?.proposer.term;
    const hasGivenUp = (): boolean => leader.state?.proposer.term !== term;
    const isComplete = (): boolean => this.#clients.every(({ idle }) => idle);
    drafts?.beginUpload(upload);
    for (const client of this.#clients) client.requestOnce();
    const { download_ms } = upload;
    await this.#advance(schedule.now_ms + (download_ms ?? 0) + STALLED_DOWNLOAD_LIMIT_MS, hasGivenUp);
    if (download_ms !== undefined && hasGivenUp()) {
      throw new SimulationFailure('unrest', `node ${leader.index} has not waited for a slow download`);
    }
    if (download_ms === undefined && !hasGivenUp()) {
      throw new SimulationFailure('liveness', `node ${leader.index} still waits for a stalled download`);
    }
    // Only a pair can continue without a download.
    if (download_ms === undefined && this.plan.bucket === undefined) return;
    await this.#await(schedule.now_ms, () => (isComplete() ? undefined : 'the upload has no response'));
  }

  /**
   * Checks that a healed pair becomes protected, and then survives the loss of either voter: once while armed,
   * and once more at the moment of the readmission. Before that, its leader loses the network briefly.
   */
  async #failoverPhase(): Promise<void> {
    const { schedule, random, counters } = this.#world;
    await this.#advance(schedule.now_ms + BUCKET_SETTLED_MS);
    await this.#await(schedule.now_ms, () => this.#lacks(this.#nodes));
    await this.#expectQuiet(this.#nodes);
    const voters = this.#membersOf(this.#nodes).filter((node) => votersOf(node).includes(node.self));
    const [survivor, victim] = random.shuffle(voters);
    if (survivor === undefined || victim === undefined || voters.length > 2) return;
    await this.#awaitProtection(voters);
    const leads = survivor.state?.proposer.term !== undefined;
    await this.#interruptNetwork(leads ? survivor : victim, leads ? victim : survivor);
    await this.#awaitProtection(voters);
    for (const when of ['while armed', 'at its readmission']) {
      victim.crash(true);
      await this.#advance(schedule.now_ms + FAILOVER_LIMIT_MS);
      if (votersOf(survivor).length > 1) {
        throw new SimulationFailure('liveness', `node ${victim.index} failed ${when}, and was not demoted`);
      }
      counters.add('failovers of a healed pair');
      for (const client of this.#clients) client.requestOnce();
      victim.start();
      await this.#advance(schedule.now_ms + PAIR_LIVENESS_LIMIT_MS, () => votersOf(survivor).length > 1);
    }
    await this.#await(schedule.now_ms, () => this.#lacks(this.#nodes));
  }

  #awaitProtection(pair: readonly Node[]): Promise<void> {
    return this.#await(this.#world.schedule.now_ms, () => {
      const statuses = pair.map(({ incarnation }) => incarnation?.members?.tiebreaker?.status);
      return statuses.every((status) => status?.state === 'protected') ? undefined : JSON.stringify(statuses);
    });
  }

  /**
   * Checks that a node that has lost both its peer and the bucket, and then wins the claim, readmits the peer
   * without a delay. The peer's claim is held back, as it is during the grace period of a primary.
   */
  async #interruptNetwork(faulty: Node, healthy: Node): Promise<void> {
    const { schedule, network, bucket } = this.#world;
    bucket?.stall(faulty.index, BUCKET_LOSS_MS);
    bucket?.stall(healthy.index, PEER_LOSS_MS);
    network.cut(faulty.index, healthy.index);
    network.cut(healthy.index, faulty.index);
    await this.#advance(schedule.now_ms + PEER_LOSS_MS);
    if (votersOf(faulty).length > 1) {
      throw new SimulationFailure(
        'liveness',
        `node ${faulty.index} did not win after it regained the bucket`,
      );
    }
    network.heal();
    await this.#advance(schedule.now_ms + PROMPT_READMISSION_MS, () => votersOf(faulty).length > 1);
    if (votersOf(faulty).length < 2) {
      throw new SimulationFailure('liveness', `node ${faulty.index} was at fault, but excludes its peer`);
    }
  }

  /**
   * Whether the peer lists differ. A node may then claim another's round, and a node that promised it that
   * round ignores the leader until a higher round. Only safety is guaranteed for such clusters
   * (docs/design/safety-proof.md). Here a leader must also exist and clients must get responses.
   */
  get #has_mismatched_lists(): boolean {
    return this.#nodes.some(({ agents }) => agents.length !== this.plan.nodes);
  }

  /** No node may campaign against a live leader, and the leader must not step down. */
  async #expectQuiet(majority: readonly Node[]): Promise<void> {
    const { schedule, counters } = this.#world;
    const prepares = counters.get('sent: Prepare');
    const terms = counters.get('terms');
    const ticks = counters.get('retransmission ticks');
    const changes = changesOf(majority);
    const is_transfer_due = majority.some(leadsWithoutVote);
    await this.#advance(schedule.now_ms + QUIET_MS);
    if (is_transfer_due && !majority.some(leadsWithoutVote)) return this.#expectQuiet(majority);
    // A membership change may still have been in progress, and new voters need a new round.
    if (changesOf(majority) > changes) return this.#expectQuiet(majority);
    if (counters.get('sent: Prepare') !== prepares || counters.get('terms') !== terms) {
      throw new SimulationFailure('unrest', 'an election in a healthy, idle cluster');
    }
    if (counters.get('retransmission ticks') - ticks > MOST_IDLE_TICKS) {
      throw new SimulationFailure('21 idle', 'the retransmission timer wakes an idle leader too often');
    }
    const lack = this.#lacks(majority);
    if (lack !== undefined) throw new SimulationFailure('unrest', lack);
  }

  async #await(began_ms: number, lacks: () => string | undefined): Promise<void> {
    const { schedule } = this.#world;
    for (;;) {
      await this.#advance(schedule.now_ms + LIVENESS_POLL_MS);
      const lack = lacks();
      if (lack === undefined) return;
      const since_ms = Math.max(began_ms, this.#operator.acted_ms);
      const limit_ms = this.plan.bucket === undefined ? LIVENESS_LIMIT_MS : PAIR_LIVENESS_LIMIT_MS;
      if (schedule.now_ms - since_ms > limit_ms) throw new SimulationFailure('liveness', lack);
      this.#operator.poll(this.#nodes, schedule.now_ms - since_ms);
    }
  }

  /** The nodes that are members according to the leader. Removed nodes need not converge. */
  #membersOf(nodes: readonly Node[]): readonly Node[] {
    if (this.plan.spares === undefined) return nodes;
    const leader = nodes.find(({ incarnation }) => incarnation?.state.proposer.term !== undefined)
      ?.incarnation?.state;
    const members = leader?.learner.membership.members ?? [];
    return nodes.filter(({ self }) =>
      members.some((member) => indexOf(member) === self && member.role !== 'gone'),
    );
  }

  /** Why the healed majority does not yet follow a single leader; undefined if it does. */
  #lacksLeader(all: readonly Node[]): string | undefined {
    const majority = this.#membersOf(all);
    const leaders = majority.filter(({ incarnation }) => incarnation?.state.proposer.term !== undefined);
    const [leader] = leaders;
    if (leader === undefined || leaders.length > 1) return `${leaders.length} leaders`;
    if (this.#has_mismatched_lists) return undefined;
    const astray = majority.find(
      ({ self, incarnation }) => self !== leader.self && incarnation?.state.election.leader !== leader.self,
    );
    return astray && `node ${astray.index} doesn't follow ${leader.index}`;
  }

  /** Why the healed majority has not converged or is not idle; undefined if it has and is. */
  #lacks(all: readonly Node[]): string | undefined {
    const leaderless = this.#lacksLeader(all);
    if (leaderless !== undefined) return leaderless;
    const majority = this.#membersOf(all);
    const leader = majority.find(({ incarnation }) => incarnation?.state.proposer.term !== undefined)
      ?.incarnation?.state;
    const committed = leader?.learner.committed;
    const lagging = this.#lacksCommits(majority, committed);
    if (lagging !== undefined) return lagging;
    if ((leader?.proposer.term?.in_flight.size ?? 0) > 0) return 'entries are in flight';
    const damaged = majority.find(
      ({ index }) => this.#world.drafts?.processes.get(index)?.store.missing.length,
    );
    if (damaged !== undefined) return `node ${damaged.index} has not restored an attachment`;
    const problem = this.#operator.lacks(majority) ?? this.#world.states.lacks(majority);
    if (problem !== undefined) return problem;
    const changing = leader?.learner.membership.members.find(
      ({ role, leaving }) => role === 'joining' || (role === 'voter' && leaving !== undefined),
    );
    if (changing !== undefined) return `member ${changing.id} is still joining or leaving`;
    const { model } = this.#world.checker;
    if (committed !== model.length) return 'the leader has not committed all chosen entries';
    if ((model.alarms?.open ?? 0) > 0) return 'an alarm is still pending';
    const busy = this.#clients.find((client) => !client.idle);
    return busy?.describe();
  }

  /** Describes a node whose commit index differs from the leader's. */
  #lacksCommits(majority: readonly Node[], committed: number | undefined): string | undefined {
    for (const { index, incarnation } of this.#has_mismatched_lists ? [] : majority) {
      const known = incarnation?.state.learner.committed;
      if (index === this.#world.older && isCompactedAmong(majority, known ?? 0)) continue;
      if (known !== committed) {
        return `node ${index} has commit index ${known ?? 0} instead of ${committed ?? 0}`;
      }
    }
    return undefined;
  }
}

/** Whether the network or the application can fail at any time until the healing. */
function hasLastingFaults({ network, snapshots, odd_answers = 0 }: Plan): boolean {
  const { failures = 0, refusals = 0 } = snapshots ?? {};
  return !isDeepStrictEqual(network, CALM_NETWORK) || failures + refusals + odd_answers > 0;
}

/**
 * Whether injected damage has left these nodes no snapshot from which the active version can start. A cutover
 * stores one on a majority, and no older snapshot replaces it. A node that has lost its copy is therefore not
 * healthy until it has fetched another, and the others need a further member.
 */
function hasLostStartingState(nodes: readonly Node[], active: ActiveVersion | undefined): boolean {
  if (active === undefined || (active.from ?? 0) === 0) return false;
  const isUsable = ({ entry }: DurableSnapshot): boolean => mayBegin(active, entryOf(entry));
  const lost = nodes.flatMap(({ damaged_snapshots }) => damaged_snapshots).filter(isUsable);
  const lost_files = new Set(lost.flatMap(({ files }) => files));
  const stored = nodes.flatMap(({ disk }) => disk.durableSnapshots).filter(isUsable);
  return lost.length > 0 && stored.every(({ files }) => files.some((file) => lost_files.has(file)));
}

function votersOf(node: Node): readonly number[] {
  return node.state?.learner.membership.voters ?? [];
}

/** Such a leader transfers the leadership as the last step of a change of voters. */
function leadsWithoutVote(node: Node): boolean {
  return node.state?.proposer.term !== undefined && !votersOf(node).includes(node.self);
}

/** The highest configuration number among these nodes. */
function changesOf(nodes: readonly Node[]): number {
  return Math.max(...nodes.map(({ incarnation }) => incarnation?.state.learner.membership.no ?? 0));
}

/** Whether some node has compacted entry `known`. A node without snapshot support may then never catch up. */
function isCompactedAmong(nodes: readonly Node[], known: number): boolean {
  return nodes.some(({ incarnation }) => (incarnation?.state.learner.first ?? 0) > known);
}
