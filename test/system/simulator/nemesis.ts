import { configurationOf } from '../../../src/core/types/configuration.js';
import { agentIndex } from '../../../src/core/types/ids.js';
import { readIdentity } from '../../../src/journal/identity.js';
import { majorityOf } from './checkers/votes.js';
import type { Node } from './node/node.js';
import { hasChanged } from './node/releases.js';
import { changeVersion, install } from './change-version.js';
import { PacketFuzzer } from './packet-fuzzer.js';
import type { Action, Target, TimedAction } from './world/plan.js';
import { CALM_HOST, DiskSession } from './world/disk-session.js';
import { DIRECTORY } from './world/disk.js';
import { Random } from './world/random.js';
import type { World } from './world/world.js';

/** The time for which the nodes are down that return to the previous version. */
const RETURN_MS = 100;

/** Injects the faults of the plan until the cluster is healed. */
export class Nemesis {
  readonly #fuzzer: PacketFuzzer;
  /** Picks the victims of crashes during version cutovers. */
  readonly #takeovers: Random;

  constructor(
    private readonly world: World,
    private readonly nodes: readonly Node[],
  ) {
    this.#takeovers = new Random(world.plan.seed, 'takeovers');
    world.onTakeover = (node) => this.#disturb(node);
    this.#fuzzer = new PacketFuzzer(world.agents, new Random(world.plan.seed, 'enemy'));
  }

  start(): void {
    const { plan, schedule } = this.world;
    for (const action of plan.actions) schedule.after(action.at_ms, () => this.#act(action));
    if ((plan.hostile_ms ?? 0) > 0) this.#scheduleFuzzing();
  }

  #resolve(target: Target): number {
    if (target !== 'leader') return target;
    const leaders = this.nodes.filter((node) => node.incarnation?.state.proposer.term !== undefined);
    return leaders.length > 0
      ? this.world.random.pick(leaders).index
      : this.world.random.below(this.nodes.length);
  }

  #act(action: TimedAction): void {
    if (this.world.calm) return;
    this.world.counters.add(`fault: ${action.kind}`);
    if (action.kind === 'install') return this.#install(action.version);
    if (action.kind !== 'version') this.world.disturb('for_ms' in action ? action.for_ms : 0);
    if (action.kind === 'cut') return this.#cut(action);
    if (action.kind === 'restart-all') {
      this.world.trace.note('act', action.kind);
      for (const node of this.nodes) {
        const jitter_ms = this.world.random.between(0, 500);
        if (node.incarnation) node.crashFor(action.power, action.down_ms + jitter_ms);
      }
      return;
    }
    if (action.kind === 'hide-activation') return this.#hideActivation(action);
    if (action.kind === 'update') return this.update(action.down_ms);
    if (action.kind === 'version') return this.#changeVersion(action);
    const node = this.nodes[this.#resolve(action.node)];
    if (node === undefined) return;
    this.world.trace.note('act', action.kind, node.index);
    this.#actOn(node, action);
  }

  #actOn(
    node: Node,
    action: Exclude<
      Action,
      { kind: 'cut' | 'restart-all' | 'update' | 'version' | 'install' | 'hide-activation' }
    >,
  ): void {
    const { incarnation } = node;
    switch (action.kind) {
      case 'crash':
        if (incarnation) incarnation.crash_after ??= { ...action };
        return;
      case 'lose':
        return node.retire();
      case 'pause':
        return this.#pause(node, action.for_ms);
      case 'disk-hang':
        return node.diskFaults.hang(action.for_ms);
      case 'disk-slow':
        return node.diskFaults.slow(action.for_ms);
      case 'disk-fail':
        return node.failDisk(action.fault ?? 'flush', action.down_ms);
      case 'die-at-disk':
        return node.dieAfter(action.calls, action.power, action.down_ms, action.in_snapshot);
      case 'damage':
        if (this.#canLose(node)) node.damage(action.how, action.down_ms);
        return;
      case 'app-crash':
        return incarnation?.app?.crash();
      case 'app-hang':
        return incarnation?.app?.hang(action.for_ms);
      case 'app-slow':
        return incarnation?.app?.slow(action.for_ms);
      case 'hand-over':
        return incarnation?.handOver(agentIndex(action.to), action.down_ms);
      case 'voters':
        return incarnation?.changeVoter(agentIndex(action.voter));
      case 'add':
        return incarnation?.members?.add(action.replaces);
      case 'remove':
        return incarnation?.members?.remove(action.member);
      case 'go-back':
        return this.#downgrade(node, action.down_ms);
      case 'clock':
        this.world.clocks.set(node.index, action.ahead_ms);
        return;
      case 'stop':
        return this.#stop(node, action.down_ms);
      case 'bucket-outage':
        return this.world.bucket?.disconnect(node.index, action.for_ms);
      case 'cut-at-change':
        return this.#cutAtChange(action);
      case 'break-streams':
        return incarnation?.breakStreams();
    }
  }

  #pause({ incarnation }: Node, for_ms: number): void {
    if (incarnation === undefined || incarnation.paused) return;
    incarnation.pause();
    this.world.schedule.after(for_ms, () => incarnation.resume());
  }

  #stop(node: Node, down_ms: number): void {
    const { incarnation } = node;
    if (incarnation === undefined || incarnation.paused) return;
    this.world.stir();
    void incarnation.members?.leave().then(() =>
      this.world.enter(() => {
        if (node.incarnation === incarnation) node.crashFor(false, down_ms);
      }),
    );
  }

  #cutAtChange({ steps, for_ms }: Action & { kind: 'cut-at-change' }): void {
    const { world } = this;
    let victim: number | undefined;
    let left = steps;
    world.onStep = (node, { proposer, learner }) => {
      if ((proposer.term?.configures ?? 0) > learner.membership.no) victim ??= node;
      if (node !== victim || left-- > 0) return;
      world.onStep = () => undefined;
      this.#isolate(node, for_ms);
    };
  }

  #hideActivation({ version, for_ms }: Action & { kind: 'hide-activation' }): void {
    const { world } = this;
    world.onStep = (leader, { proposer }) => {
      const proposals = [...(proposer.term?.in_flight ?? [])];
      if (
        world.calm ||
        !proposals.some(([, { decree }]) => configurationOf(decree)?.app?.from !== undefined)
      ) {
        return;
      }
      world.onStep = () => undefined;
      world.counters.add('activations hidden');
      world.disturb(for_ms);
      this.#isolate(leader, for_ms);
      world.bucket?.disconnect(leader, for_ms);
      world.schedule.after(0, () => {
        for (const node of this.nodes) {
          if (node.index !== leader) changeVersion(node, version, 'kill', RETURN_MS);
        }
      });
    };
  }

  #isolate(node: number, for_ms: number): void {
    const cuts = this.nodes.flatMap(
      ({ index }) =>
        [
          [node, index],
          [index, node],
        ] as const,
    );
    if (!this.world.calm) this.#cut({ kind: 'cut', cuts, for_ms });
  }

  #install(version: number): void {
    if (!this.#has_begun) return;
    this.world.trace.note('act', 'install', version);
    for (const node of this.nodes) install(node, version);
  }

  /** Whether the cluster has a version to preserve: the log names one, or should have done so by now. */
  get #has_begun(): boolean {
    const { checker, plan } = this.world;
    const { initial, starts_unnamed } = plan.versions ?? {};
    return checker.model.responses.version !== undefined || initial !== undefined || starts_unnamed === true;
  }

  #changeVersion({ node, version, how, down_ms, installs_afterwards }: Action & { kind: 'version' }): void {
    const { trace, random } = this.world;
    if (!this.#has_begun) return;
    trace.note('act', 'version', node, version, how);
    for (const one of this.nodes) {
      if (node !== 'all' && node !== one.index) continue;
      const spread_ms = node === 'all' ? random.between(0, 500) : 0;
      changeVersion(one, version, how, down_ms + spread_ms, installs_afterwards);
    }
  }

  /**
   * Downgrades a node to a basic member, if that is both possible and interesting. That member refuses a
   * compacted journal or one with newer formats, and counts votes among the founding members. Before the
   * first configuration entry, a downgrade changes nothing.
   */
  #downgrade(node: Node, down_ms: number): void {
    const { world } = this;
    const { incarnation, disk, index } = node;
    const canDowngrade = (): boolean => {
      const states = world.checker.nodes.flatMap(({ state }) => state ?? []);
      const is_agreed = incarnation?.state.learner.configuration !== undefined;
      return (
        world.older === undefined && is_agreed && incarnation === node.incarnation && !states.some(hasChanged)
      );
    };
    if (!canDowngrade()) return;
    world.stir();
    void readIdentity(DIRECTORY, new DiskSession(disk, CALM_HOST)).then(({ format }) =>
      world.enter(() => {
        if (format !== undefined || !canDowngrade()) return;
        world.older = index;
        world.counters.add('nodes that went back to a basic member');
        node.crashFor(false, down_ms);
      }),
    );
  }

  /** May crash a node or its application during a version cutover. */
  #disturb(leader: number): void {
    const { plan, calm, counters, schedule } = this.world;
    const random = this.#takeovers;
    if (calm || !random.chance(plan.versions?.deaths ?? 0)) return;
    const victim = random.chance(0.6) ? leader : random.below(this.nodes.length);
    const is_app = random.chance(0.3);
    const death = { effects: random.below(16), power: random.chance(0.4), down_ms: random.spread(10, 2_000) };
    schedule.after(random.spread(0.1, 300), () => {
      counters.add('fault: death in a takeover');
      this.world.disturb();
      const { incarnation } = this.nodes[victim] ?? {};
      if (is_app) incarnation?.app?.crash();
      else if (incarnation) incarnation.crash_after ??= death;
    });
  }

  /** Upgrades the node that is a basic member. */
  update(down_ms: number): void {
    const { older, trace } = this.world;
    if (older === undefined) return;
    trace.note('act', 'update', older);
    this.world.older = undefined;
    this.world.counters.add('nodes updated from a basic member');
    this.nodes[older]?.crashFor(false, down_ms);
  }

  /** Whether a majority remains if this node's journal is lost. */
  #canLose(node: Node): boolean {
    const intact = this.nodes.filter((one) => one !== node && !one.damaged && !one.refused);
    return !node.refused && intact.length >= this.leastLiving;
  }

  /**
   * The number of nodes needed for a quorum, even for nodes whose peer lists contain nonexistent addresses.
   */
  get leastLiving(): number {
    // Between a change of voters and the next term, the previous voters are needed too.
    const { actions, spares, firewall } = this.world.plan;
    if (firewall !== undefined) return this.nodes.length;
    if (spares !== undefined || actions.some(({ kind }) => kind === 'voters')) return this.nodes.length;
    const longest = Math.max(...this.nodes.map(({ agents }) => agents.length));
    return majorityOf(longest);
  }

  #cut({ cuts, for_ms }: Action & { kind: 'cut' }): void {
    const { network, schedule, trace } = this.world;
    const links = cuts
      .map(([from, to]) => [this.#resolve(from), this.#resolve(to)] as const)
      .filter(([from, to]) => from !== to);
    trace.note('cut', links.map(([from, to]) => `${from}>${to}`).join(','));
    for (const [from, to] of links) network.cut(from, to);
    schedule.after(for_ms, () => {
      if (this.world.calm) return;
      trace.note('restore', links.map(([from, to]) => `${from}>${to}`).join(','));
      for (const [from, to] of links) network.restore(from, to);
    });
  }

  /** Keeps sending fuzzed packets until the cluster is healed. */
  #scheduleFuzzing(): void {
    const { schedule } = this.world;
    schedule.after(this.#fuzzer.chance.interval(this.world.plan.hostile_ms ?? 0), () => {
      if (this.world.calm) return;
      const { incarnation } = this.#fuzzer.chance.pick(this.nodes);
      const packets = incarnation && this.#fuzzer.generate(incarnation.state);
      if (packets !== undefined) incarnation?.attack(packets);
      this.#scheduleFuzzing();
    });
  }
}
